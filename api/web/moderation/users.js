// Finding a user, and a user's page with their role, the measures against them, and their history.
import { useState } from "preact/hooks";

import { accountKinds, showDecision } from "./decision.js";
import { Log } from "./log.js";
import { call, read } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { loadMe } from "../lib/me.js";
import { keepUser, useRecords } from "../lib/records.js";
import { go } from "../lib/route.js";
import { Failure } from "../lib/server.js";
import { t } from "../lib/texts.js";
import { Form, NameField } from "../ui/form.js";
import { html } from "../ui/html.js";
import { ListEnd, useResource } from "../ui/lists.js";
import { askFirst, showMenu } from "../ui/menu.js";
import { say } from "../ui/notice.js";
import { PersonRow } from "../ui/person.js";

const USER_NOT_FOUND = 3001;
const ROLES = { user: "person", moderator: "shield", admin: "key" };

export function FindUser() {
  const find = async ({ name }) => {
    const { items: [user] } = await read("users", { name: name.trim().replace(/^@/, "") });
    if (!user) throw new Failure({ status: 404, code: USER_NOT_FOUND });
    go(`/moderation/user/${user.id}`);
  };
  return html`
    <${Form} action=${t("find")} onSubmit=${find}>
      <p class="hint">${t("findHint")}</p>
      <${NameField} autocomplete="off" />
    <//>
  `;
}

export function UserPage({ id, me }) {
  const loaded = useResource(`users/${id}`, keepUser);
  const [changes, setChanges] = useState(0);
  useRecords();
  const user = loaded.value;
  const onDone = () => {
    loaded.more();
    setChanges((changes) => changes + 1);
  };
  const isAdmin = me.role === "admin";
  const decide = (kinds) => showDecision({ target: { user_id: id }, user: user ?? { name: `#${id}` }, kinds, onDone });
  const holds = ["legal_hold", ...(isAdmin ? ["release_hold"] : [])];
  const [suspension, ...others] = user ? accountKinds(user).filter((kind) => kind !== "legal_hold") : [];
  return html`
    <div class="stack">
      ${user && html`
        <ul class="rows flush">
          <${PersonRow} user=${user} detail=${user.role && t(`role.${user.role}`)}>
            ${user.suspended && html`<span class="status is-upheld">${t("suspendedTag")}</span>`}
          <//>
        </ul>
        ${user.bio && html`<p class="quoted">${user.bio}</p>`}
        <div class="buttons choices">
          <button class="button main" onClick=${() => decide([suspension])}>${t(`kind.${suspension}`)}</button>
          <button class="button" onClick=${() => decide([...others, ...holds])}>${t("otherDecision")}</button>
          ${isAdmin && html`<button class="button" onClick=${() => chooseRole(user, onDone)}>${t("changeRole")}</button>`}
        </div>
      `}
      ${loaded.failure?.isNotFound
        ? html`
          <p class="hint">${t("profileGone")}</p>
          <button class="button" onClick=${() => decide(holds)}>${t("kind.legal_hold")}</button>
        `
        : !user && html`<${ListEnd} ...${loaded} />`}
      <h2>${t("history")}</h2>
      <div><${Log} user=${id} key=${changes} /></div>
    </div>
  `;
}

function chooseRole(user, onDone) {
  const ask = (role) => askFirst({
    title: t(`askRole.${role}`, user), text: t(`roleHint.${role}`), action: t("changeRole"),
    run: async () => {
      await call("PUT", `users/${user.id}/role`, { body: { role }, key: newKey() });
      say(t("roleSet", { role: t(`role.${role}`) }));
      // An admin can also give up their own role.
      await loadMe();
      onDone();
    },
  });
  const item = ([role, icon]) => role !== user.role && { icon, text: t(`role.${role}`), run: () => ask(role) };
  showMenu(t("changeRole"), Object.entries(ROLES).map(item));
}
