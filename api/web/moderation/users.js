// Finding a user, and a user's page with their role, the measures against them, and their history.
import { accountKinds, showDecision } from "./decision.js";
import { Log } from "./log.js";
import { Queue } from "./queue.js";
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { loadMe, me as own } from "../lib/me.js";
import { cacheUser } from "../lib/records.js";
import { site } from "../lib/site.js";
import { sizeOf, t, term } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { useKeptState } from "../lib/visits.js";
import { VideoLink } from "../pages/action.js";
import { CopyDialog } from "../ui/copy_dialog.js";
import { Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Empty, ListEnd, usePages, useResource } from "../ui/lists.js";
import { confirmFirst, showMenu } from "../ui/menu.js";
import { modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { PersonRow } from "../ui/person.js";
import { SearchField } from "../ui/search_field.js";
import { NO_NAMES, UserText } from "../ui/text.js";

const ROLE_REQUIRED = 2040;
const ROLES = { user: "person", moderator: "shield", admin: "key" };
const DECISIONS = { staleAfter: ["POST moderation/*", "PUT users/*/role"] };

export function FindUser() {
  const [q, setQ] = useKeptState("q", "");
  const [isStaff, setStaff] = useKeptState("isStaff", false);
  return html`
    <div class="stack">
      <${SearchField} label=${t(site.value?.oidc_provider && own.value?.role === "admin" ? "findUsersOrIdentity" : "findUsers")} value=${q} onSearch=${setQ} />
      <div class="switches"><${Switch} label=${t("staffOnly")} isOn=${isStaff} onChange=${setStaff} /></div>
      <${Found} key="${isStaff} ${q}" query=${{ q, role: isStaff && "moderator" }} />
    </div>
  `;
}

function Found({ query }) {
  const accounts = usePages("moderation/users", undefined, query);
  if (accounts.isEmpty) return html`<${Empty} icon="people" title=${t("noUsersFound")} />`;
  return html`
    <ul class="rows flush">
      ${accounts.items.map(
        ({ id, user, role, stored_bytes }) => html`
        <${PersonRow} key=${id} user=${user} to="moderation/user/${id}" detail=${sizeOf(stored_bytes)}>
          ${user.suspended && html`<span class="status is-upheld">${t("suspendedTag")}</span>`}
          ${role !== "user" && html`<span class="status">${term("role", role)}</span>`}
        <//>
      `,
      )}
    </ul>
    <${ListEnd} ...${accounts} />
  `;
}

/** @param {Props} props */
export function UserPage({ id, me }) {
  return html`
    <div class="stack">
      <${Account} id=${id} isAdmin=${me.role === "admin"} />
      <h2>${t("count.open_cases")}</h2>
      <div><${Queue} queue="reports" user=${id} /></div>
      <h2>${t("history")}</h2>
      <div><${Log} user=${id} /></div>
      <${Comments} user=${id} />
    </div>
  `;
}

function Comments({ user }) {
  const comments = usePages(`moderation/users/${user}/comments`, {
    ...DECISIONS,
    keep: ({ comment, video_id }) => ({ ...comment, video_id }),
  });
  return (
    !comments.isEmpty &&
    !comments.failure?.isNotFound &&
    html`
    <h2>${t("comments")}</h2>
    <ul class="cards">
      ${comments.items.map(
        ({ id, text, video_id, created_at }) => html`
        <li class="card" key=${id}>
          <p class="quoted"><small>${ago(created_at)}</small><${UserText} as="span" text=${text} /></p>
          <${VideoLink} id=${video_id} isComment />
        </li>
      `,
      )}
    </ul>
    <${ListEnd} ...${comments} />
  `
  );
}

function Account({ id, isAdmin }) {
  const standing = useResource(`moderation/users/${id}`, DECISIONS);
  const profile = useResource(`users/${id}`, { ...DECISIONS, keep: cacheUser });
  if (!standing.value) return html`<${ListEnd} ...${standing} />`;
  if (!profile.value && !profile.failure?.isNotFound) return html`<${ListEnd} ...${profile} />`;
  const { role, suspended, legal_hold, stored_bytes, identity } = standing.value;
  // A deleted account has no profile, but its data can still be held.
  const user = profile.value ?? { id, name: "", bio: "" };
  const [first, ...others] = [
    ...accountKinds({ ...user, suspended }),
    ...(!legal_hold ? ["legal_hold"] : isAdmin ? ["release_hold"] : []),
  ];
  const button = (text, onClick, kind = "") => html`
    <button class="button ${kind}" onClick=${onClick}>${t(text)}</button>
  `;
  const managesLogin = isAdmin && user.name && !profile.value.remote_url;
  const decide = (kinds) => () => showDecision({ target: { user_id: id }, user, kinds });
  return html`
    <ul class="rows flush">
      <${PersonRow} user=${user} detail=${!profile.value?.remote_url && `${t(`role.${role}`)} · ${sizeOf(stored_bytes)}`}>
        ${legal_hold && html`<span class="status is-open">${t("underLegalHold")}</span>`}
        ${suspended && html`<span class="status is-upheld">${t("suspendedTag")}</span>`}
      <//>
    </ul>
    ${user.bio && html`<${UserText} class="quoted" text=${user.bio} ...${user.remote_url && NO_NAMES} />`}
    ${identity && html`<p class="quoted"><small>${t("identityAt", identity)}</small>${identity.subject}</p>`}
    <div class="buttons choices">
      ${
        first &&
        (isAdmin || role === "user") &&
        html`
        ${button(`kind.${first}`, decide([first]), "main")}
        ${others.length > 0 && button("otherDecision", decide(others))}
      `
      }
      ${managesLogin && button("changeRole", () => chooseRole({ ...user, role }))}
      ${managesLogin && role === "user" && !site.value?.provider_only && button("resetLink", () => offerResetLink(user))}
    </div>
  `;
}

function offerResetLink(user) {
  // No idempotency key: each attempt generates another code, which replaces the earlier one.
  const run = async () => {
    const { url } = await call("POST", `admin/users/${user.id}/reset-link`).catch((failure) => {
      if (failure.code === ROLE_REQUIRED) failure.explanation = t("resetLinkFormerStaff", user);
      throw failure;
    });
    modal.value = html`<${CopyDialog} title=${t("resetLink")} icon="key" hint=${t("resetLinkOnce", user)} text=${url} />`;
  };
  confirmFirst({ title: t("resetLink"), text: t("resetLinkWarning", user), action: t("createInvite"), run });
}

function chooseRole(user) {
  const confirm = (role) =>
    confirmFirst({
      title: t(`confirmRole.${role}`, user),
      text: t(`roleHint.${role}`),
      action: t("changeRole"),
      run: async () => {
        await call("PUT", `users/${user.id}/role`, { body: { role }, key: newKey() });
        showNotice(t("roleSet", { role: t(`role.${role}`) }));
        // An admin can also give up their own role.
        await loadMe();
      },
    });
  const item = ([role, icon]) => role !== user.role && { icon, text: t(`role.${role}`), run: () => confirm(role) };
  showMenu(t("changeRole"), Object.entries(ROLES).map(item));
}
