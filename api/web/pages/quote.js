// Quotes: above a reply, and above the composer while one is written. Only the id of the original is ever stored.
import { account } from "../lib/account.js";
import { originalOf } from "../lib/chat.js";
import { knownUser, nameOf } from "../lib/records.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { memberName } from "../ui/peer.js";
import { UserLine } from "../ui/text.js";

/**
 * The quote of the message with this `id`. `quoted` is its content, or `null` if the reader may not see it. Without
 * `quoted`, as for a reply that is not sent yet, the content comes from the chat's list.
 * @param {Props} props
 */
export function Quote({ chat, id, quoted }) {
  const original = originalOf(chat.list, id);
  const shown = quoted === undefined || original === null ? original : quoted;
  if (!shown) return html`<p class="quote is-gone">${absenceOf(shown)}</p>`;
  const content = html`
    <i class="off-screen">${t("chat.inReplyTo")}</i>
    <${Icon} name="reply" />
    <${UserLine} as="b" text=${senderName(shown)} />
    <${UserLine} as="span" text=${excerptOf(shown)} />
  `;
  return html`<button class="quote" onClick=${() => chat.showMessage(id)}>${content}</button>`;
}

/** `original` is a result of `originalOf`. */
export function ReplyBar({ original, onCancel }) {
  const isOwn = original?.sender_id === account.value?.id;
  const title = original && !isOwn ? t("replyingTo", { name: senderName(original) }) : t("chat.replying");
  // If the button took the focus, a phone would close its keyboard.
  const keepFocus = (event) => event.preventDefault();
  return html`
    <div class="reply-bar">
      <${Icon} name="reply" />
      <p role="status">
        <b>${title}</b>
        <${UserLine} as="span" text=${original ? excerptOf(original) : absenceOf(original)} />
      </p>
      <button type="button" class="plain" aria-label=${t("chat.cancelReply")} onMouseDown=${keepFocus} onClick=${onCancel}>
        <${Icon} name="close" />
      </button>
    </div>
  `;
}

/** Returns "You", or the name of a user who is not at hand as an object. */
export function nameById(id) {
  if (id === account.value?.id) return t("chat.you");
  const user = knownUser(id);
  return (user && nameOf(user)) || t("someone");
}

/** @param {Props} message */
export function senderName({ sender, sender_id }) {
  return sender && sender_id !== account.value?.id ? memberName(sender) : nameById(sender_id);
}

function excerptOf({ text }) {
  return text || t("sharedVideo");
}

function absenceOf(original) {
  return t(original === null ? "chat.originalGone" : "chat.earlierMessage");
}
