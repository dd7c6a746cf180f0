// The account's status: its suspension, the moderators' decisions about it, and appeals.
import { useEffect, useMemo, useState } from "preact/hooks";

import { ActionCard } from "./action.js";
import { toldOf } from "./outcomes.js";
import { TEXT_MAX } from "./report.js";
import { Suspension } from "./suspension.js";
import { exclusion } from "../lib/access.js";
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { markSeen } from "../lib/notices.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { reasonOf, t } from "../lib/texts.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { UserText } from "../ui/text.js";

/** While one of these is appealed, moderators can play its video. */
const SHOWS_VIDEO = ["take_down", "hold", "label", "warn"];

export function Standing() {
  const actions = usePages("me/actions", { staleAfter: ["notification", "POST appeals"] });
  const contact = useStore(site)?.contact;
  const isLoaded = actions.items.length > 0;
  useEffect(() => {
    if (isLoaded) markSeen(actions.items);
  }, [actions.items]);
  if (actions.isEmpty && !exclusion.value)
    return html`<${Empty} icon="shield" title=${t("goodStanding")} hint=${t("goodStandingHint")} />`;
  return html`
    <${Suspension} hasLink=${false} />
    <ul class="cards">
      ${actions.items.map(
        (action) => html`
        <${ActionCard} key=${action.id} action=${action} title=${toldOf(action)}>
          ${
            action.can_appeal &&
            html`
            <button class="button" onClick=${() => {
              modal.value = html`<${Appeal} action=${action} />`;
            }}>${t(action.appeal ? "appealAgain" : "appeal")}</button>
          `
          }
        <//>
      `,
      )}
    </ul>
    <${ListEnd} ...${actions} />
    ${
      isLoaded &&
      html`
      <p class="other"><a class="link" href="#/about">${t(contact ? "rulesAndContact" : "about")}</a></p>
    `
    }
  `;
}

function Appeal({ action }) {
  const [text, setText] = useState("");
  const key = useMemo(newKey, [text]);
  const send = async () => {
    await call("POST", "appeals", { body: { action_id: action.id, text: text.trim() }, key });
    showNotice(t("appealSent"));
  };
  return html`
    <${Dialog} title=${t("appealTitle")} isSheet isSticky>
      <${Form} action=${t("sendAppeal")} onSubmit=${send} onDone=${closeModal}>
        <${UserText} as="blockquote" text=${reasonOf(action)} />
        ${action.appeal?.status === "open" && html`<p class="hint">${t("appealReplaces")}</p>`}
        ${action.target.kind === "video" && SHOWS_VIDEO.includes(action.kind) && html`<p class="hint">${t("appealShowsVideo")}</p>`}
        <${Field} label=${t("appealText")} name="text" rows="4" maxlength=${TEXT_MAX} required autofocus
          hint=${t("appealHint")} value=${text} onInput=${(event) => setText(event.target.value)} />
      <//>
    <//>
  `;
}

export function SuspensionDialog() {
  return html`
    <${Dialog} title=${t("suspended")} icon="warning" key="suspended">
      <p class="hint">${t("suspendedHint")}</p>
      <a class="button main" href="#/settings/status" autofocus>${t("seeWhy")}</a>
    <//>
  `;
}
