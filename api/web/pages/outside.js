// What a group shows to a user who is not in it. One who was removed while it was open can report what it had loaded.
import { useLayoutEffect } from "preact/hooks";

import { reportItem } from "./message_menu.js";
import { account } from "../lib/account.js";
import { isGone } from "../lib/chat.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty } from "../ui/lists.js";
import { closeModal, modal } from "../ui/modal.js";
import { memberName } from "../ui/peer.js";
import { UserLine } from "../ui/text.js";

/** @param {Props} props */
export function Outside({ chat }) {
  const choose = () => {
    modal.value = html`<${Reportable} chat=${chat} />`;
  };
  const reporting = html`
    <p>${t("group.reportEarlierHint")}</p>
    <button class="button" onClick=${choose}><${Icon} name="flag" />${t("group.reportEarlier")}</button>
  `;
  return html`
    <div class="outside" role="alert">
      <${Empty} icon="people" title=${t("group.outside")} hint=${t("group.outsideHint")}>
        ${reportableIn(chat.list).length > 0 ? reporting : html`<p>${t("group.reportFromProfile")}</p>`}
      <//>
    </div>
  `;
}

/** @param {Props} props */
function Reportable({ chat }) {
  useStore(chat.list.changes);
  const messages = reportableIn(chat.list);
  const isEmpty = messages.length === 0;
  useLayoutEffect(() => {
    if (isEmpty) closeModal();
  }, [isEmpty]);
  const row = (message) => html`
    <li key=${message.id}>
      <button onClick=${reportItem(chat.peer, message).run}>
        <span>
          <small><${UserLine} text=${memberName(message.sender)} /> · ${moment(message.created_at)}</small>
          <${UserLine} text=${isGone(message) ? t("messageRemoved") : message.text || t("sharedVideo")} />
        </span>
        <${Icon} name="forward" />
      </button>
    </li>
  `;
  return html`
    <${Dialog} title=${t("group.reportEarlier")} isSheet>
      <ul class="menu options reportable">${messages.map(row)}</ul>
    <//>
  `;
}

/** Returns the other members' messages, newest first. A deleted one can still be reported. */
function reportableIn(list) {
  return list.withdrawn.filter(({ kind, sender_id }) => !kind && sender_id !== account.value?.id);
}
