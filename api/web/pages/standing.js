// The account's status: its suspension, the moderators' decisions about it, and appeals.
import { useEffect, useMemo, useState } from "preact/hooks";

import { TEXT_MAX } from "./report.js";
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { me } from "../lib/me.js";
import { markSeen, notices, refreshNotices } from "../lib/notices.js";
import { knownVideo, useRecords } from "../lib/records.js";
import { route } from "../lib/route.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t, term } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { ActionCard } from "../moderation/action.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, joined, usePages } from "../ui/lists.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

export function Standing() {
  const actions = usePages("me/actions");
  const contact = useStore(site)?.contact;
  useRecords();
  const isLoaded = actions.items.length > 0;
  useEffect(() => { if (isLoaded) markSeen(actions.items); }, [isLoaded]);
  // A decision may arrive while the page is open.
  useEffect(() => notices.subscribe(() => actions.setItems((items) => joined(notices.value.decisions, items))), []);
  if (actions.isEmpty) return html`<${Empty} icon="shield" title=${t("goodStanding")} hint=${t("goodStandingHint")} />`;
  const onAppealed = (action, text) => {
    const appealed = { ...action, can_appeal: false, appeal: { text, status: "open" } };
    actions.setItems((items) => items.map((item) => (item === action ? appealed : item)));
  };
  return html`
    <${Suspension} hasLink=${false} />
    <ul class="cards">
      ${actions.items.map((action) => html`
        <${ActionCard} key=${action.id} action=${action} title=${titleOf(action)}>
          ${action.can_appeal && html`
            <button class="button" onClick=${() => {
              modal.value = html`<${Appeal} action=${action} onSent=${(text) => onAppealed(action, text)} />`;
            }}>${t("appeal")}</button>
          `}
        <//>
      `)}
    </ul>
    <${ListEnd} ...${actions} />
    ${isLoaded && html`
      <p class="other"><a class="link" href="#/about">${t(contact ? "rulesAndContact" : "about")}</a></p>
    `}
  `;
}

function titleOf({ kind, role, target }) {
  if (kind === "set_role" && role) return t("roleSet", { role: term("role", role) });
  // A video that its author has deleted does not return.
  if (kind === "restore" && (target.kind !== "video" || !knownVideo(target.video_id))) return t("told.reversed");
  return term("told", kind === "take_down" && target.kind === "comment" ? "take_down.comment" : kind);
}

function Appeal({ action, onSent }) {
  const [text, setText] = useState("");
  const key = useMemo(newKey, [text]);
  const send = async () => {
    await call("POST", "appeals", { body: { action_id: action.id, text: text.trim() }, key });
    onSent(text.trim());
    closeModal();
    showNotice(t("appealSent"));
  };
  return html`
    <${Dialog} title=${t("appealTitle")} isSheet isSticky>
      <${Form} action=${t("sendAppeal")} onSubmit=${send}>
        <blockquote>${action.reason}</blockquote>
        <${Field} label=${t("appealText")} name="text" rows="4" maxlength=${TEXT_MAX} required autofocus
          hint=${t("appealHint")} value=${text} onInput=${(event) => setText(event.target.value)} />
      <//>
    <//>
  `;
}

/** Reports that the account is suspended. Renders nothing if it is not. */
export function Suspension({ hasLink = true }) {
  const isSuspended = useStore(me)?.suspended;
  const until = useStore(notices).decisions.find(({ kind }) => kind === "suspend")?.expires_at;
  useEffect(() => { if (isSuspended) refreshNotices(); }, [isSuspended]);
  return isSuspended && html`
    <div class="warning" role="status">
      <${Icon} name="warning" />
      <p>
        <b>${until ? t("suspendedUntil", { time: moment(until) }) : t("suspended")}</b>
        ${t("suspendedHint")}
        ${hasLink && html`<a href="#/settings/status">${t("seeWhy")}</a>`}
      </p>
    </div>
  `;
}

/** Tells the user about a suspension once, wherever they are in the app. */
let wasSuspended = false;
me.subscribe((loaded) => {
  const isNews = loaded?.suspended && !wasSuspended;
  wasSuspended = Boolean(loaded?.suspended);
  if (!isNews || route.value[0] === "settings") return;
  modal.value = html`
    <${Dialog} title=${t("suspended")} icon="warning" key="suspended">
      <p class="hint">${t("suspendedHint")}</p>
      <a class="button main" href="#/settings/status" autofocus>${t("seeWhy")}</a>
    <//>
  `;
});
