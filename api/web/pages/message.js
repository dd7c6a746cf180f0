// One message of a conversation. `chat` is described in pages/conversation.js.
import { useMemo } from "preact/hooks";

import { copyItem, deleteItem, itemsOf, showMessageMenu, showReactions } from "./message_menu.js";
import { Quote, nameById, senderName } from "./quote.js";
import { account } from "../lib/account.js";
import { byEmoji, isGone, reactionsOf } from "../lib/chat.js";
import { isolated } from "../lib/direction.js";
import { isGroup } from "../lib/groups.js";
import { cacheVideo, nameOf } from "../lib/records.js";
import { language, t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { isVeiled } from "../lib/video.js";
import { AiLabel } from "../ui/ai_label.js";
import { Avatar } from "../ui/avatar.js";
import { Cover } from "../ui/cover.js";
import { FoldedText } from "../ui/folded.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { useLongPress } from "../ui/long_press.js";
import { showMenu } from "../ui/menu.js";
import { memberName, sentenceOf } from "../ui/peer.js";
import { Restriction } from "../ui/restriction.js";
import { UserLine } from "../ui/text.js";
import { SendStatus, deleteUnsent } from "../ui/unsent.js";

/** After a longer gap, the time is shown. */
const GAP_MS = 15 * 60_000;

/**
 * `receipt` names the text below the message, if any.
 * @param {Props} props
 */
export function Message({ chat, message, previous, receipt, hasDivider }) {
  const { id, kind, created_at } = message;
  const isOwn = message.sender_id === account.value?.id;
  const isAfterGap = !previous || Date.parse(created_at) - Date.parse(previous.created_at) > GAP_MS;
  const continues = !isAfterGap && !hasDivider && !previous.kind && previous.sender_id === message.sender_id;
  const hasSender = isGroup(chat.peer) && !isOwn && !kind;
  const time = useMemo(() => moment(created_at), [created_at]);
  const openMenu = itemsOf(chat, message).length > 0 ? () => showMessageMenu(chat, id) : undefined;
  const variants = [
    kind ? "is-change" : isOwn && "is-own",
    hasSender && "has-sender",
    id === chat.foundId && "is-found",
  ];
  return html`
    ${hasDivider && html`<p class="unread-divider">${t("unreadMessages")}</p>`}
    ${isAfterGap && html`<time datetime=${created_at}>${time}</time>`}
    <${Line} id=${id} variant=${variants.filter(Boolean).join(" ")} time=${time} openMenu=${openMenu}
      sender=${senderName(message)} isSenderHidden=${!kind && (!hasSender || continues)}>
      ${hasSender && !continues && html`<${Sender} sender=${message.sender} />`}
      ${kind && html`<p class="change">${sentenceOf(message)}</p>`}
      ${!kind && html`<${Content} chat=${chat} message=${message} isOwn=${isOwn} />`}
    <//>
    ${receipt && !isGone(message) && html`<small class="receipt">${t(receipt)}</small>`}
  `;
}

/**
 * An entry of the outbox. Pending ones in a row share the status of the last.
 * @param {{ chat: any, entry: OutboxEntry, next?: OutboxEntry }} props
 */
export function UnsentMessage({ chat, entry, next }) {
  const openMenu = () => showMenu(entry.text, [copyItem(entry.text), deleteItem(() => deleteUnsent(entry))]);
  return html`
    <${Line} id=${entry.key} variant="is-own" openMenu=${openMenu} sender=${t("chat.you")} isSenderHidden>
      ${entry.body.reply_to && html`<${Quote} chat=${chat} id=${entry.body.reply_to} />`}
      <${FoldedText} class="bubble is-own is-unsent" text=${entry.text} />
    <//>
    ${(entry.state !== "pending" || next?.state !== "pending") && html`<${SendStatus} entry=${entry} />`}
  `;
}

/**
 * A long press, or the button that appears on hover or focus, calls `openMenu` if there is one. `isSenderHidden`: only a
 * screen reader gets the name `sender`.
 */
function Line({ id, variant, time, sender, isSenderHidden, openMenu, children }) {
  return html`
    <div class="line ${variant}" tabindex="-1" data-id=${id}>
      ${isSenderHidden && html`<span class="off-screen">${t("chat.from", { name: sender })}</span>`}
      <div class="parts" title=${time} ...${useLongPress(() => openMenu?.())}>${children}</div>
      ${
        openMenu &&
        html`<button class="plain" aria-label="${t("messageActions")} (${isolated(sender)})" onClick=${openMenu}><${Icon} name="dots" /></button>`
      }
    </div>
  `;
}

function Sender({ sender }) {
  const name = html`<${UserLine} text=${memberName(sender)} />`;
  if (!sender?.name) return html`<span class="sender"><i class="avatar"></i>${name}</span>`;
  return html`<a class="sender" href="#/user/${sender.id}"><${Avatar} user=${sender} />${name}</a>`;
}

/** @param {Props} props */
function Content({ chat, message, isOwn }) {
  const { text, video, video_id, reply_to, quoted = null } = message;
  if (isGone(message)) return html`<p class="bubble is-gone">${t("messageRemoved")}</p>`;
  return html`
    ${reply_to && html`<${Quote} chat=${chat} id=${reply_to} quoted=${quoted} />`}
    ${video_id && html`<${SharedVideo} loaded=${video} isOwn=${isOwn} />`}
    ${text && html`<${FoldedText} class="bubble ${isOwn ? "is-own" : ""}" text=${text} />`}
    <${Chips} chat=${chat} message=${message} />
  `;
}

/**
 * The reactions, as one button that shows who has reacted.
 * @param {Props} props
 */
function Chips({ chat, message }) {
  const own = account.value?.id;
  const used = byEmoji(reactionsOf(chat.peer, message, own));
  if (used.length === 0) return null;
  const names = (ids) => new Intl.ListFormat(language()).format(ids.map((id) => isolated(nameById(id))));
  const summary = used.map(([emoji, ids]) => `${emoji} ${names(ids)}`).join("; ");
  const chip = ([emoji, ids]) => html`
    <span class=${ids.includes(own) ? "is-chosen" : ""} aria-hidden="true">
      ${emoji}${ids.length > 1 && html`<b>${ids.length}</b>`}
    </span>
  `;
  return html`
    <button class="reactions" title=${summary} onClick=${() => showReactions(chat, message.id)}>
      <i class="off-screen">${t("chat.reactionsAre", { summary })}</i>
      ${used.map(chip)}
    </button>
  `;
}

/** `loaded` is missing if the viewer may not see the video. */
function SharedVideo({ loaded, isOwn }) {
  const video = useMemo(() => loaded && cacheVideo(loaded), [loaded]);
  if (!video) return html`<p class="shared is-gone"><${Icon} name="eyeOff" />${t("videoGone")}</p>`;
  return html`
    <a class="shared ${isVeiled(video) ? "is-veiled" : ""}" href="#/video/${video.id}">
      <${Cover} video=${video} loading="lazy" />
      <${AiLabel} video=${video} />
      <${Icon} name="play" />
      <span><${UserLine} as="b" text=${video.title} /><${UserLine} text=${nameOf(video.author)} /></span>
    </a>
    ${isOwn && html`<${Restriction} video=${video} />`}
  `;
}
