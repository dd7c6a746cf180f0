// One message of a conversation, and its menu.
import { useMemo } from "preact/hooks";

import { showReport } from "./report.js";
import { asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { cacheVideo, nameOf } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { isVeiled } from "../lib/video.js";
import { AiLabel } from "../ui/ai_label.js";
import { Cover } from "../ui/cover.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { useLongPress } from "../ui/long_press.js";
import { confirmFirst, showMenu } from "../ui/menu.js";
import { UserLine, UserText } from "../ui/text.js";
import { SendStatus, copyText, deleteUnsent } from "../ui/unsent.js";

/** After a longer gap, the time is shown. */
const GAP_MS = 15 * 60_000;

/**
 * `peer` is the id of the other user, and `receipt` names the text below the message, if any.
 * @param {Props} props
 */
export function Message({ message, previous, peer, receipt, hasDivider }) {
  const { id, text, video, video_id, created_at } = message;
  const isOwn = message.sender_id !== peer;
  const isGone = !text && !video_id;
  const isAfterGap = !previous || Date.parse(created_at) - Date.parse(previous.created_at) > GAP_MS;
  const time = useMemo(() => moment(created_at), [created_at]);
  const report = () => showReport("message", { user_id: peer, message_id: id });
  const items = [
    text && copyItem(text),
    video && { icon: "link", text: t("copyLink"), run: () => copyText(reachable(video.share_url)) },
    isOwn && !isGone && deleteItem(() => confirmDelete(peer, id)),
    // A deleted message can still be reported.
    !isOwn && { icon: "flag", text: t("report.message"), run: report, isGrave: true },
  ];
  return html`
    ${hasDivider && html`<p class="unread-divider">${t("unreadMessages")}</p>`}
    ${isAfterGap && html`<time datetime=${created_at}>${time}</time>`}
    <${Line} id=${id} isOwn=${isOwn} time=${time} title=${text || time} items=${items.filter(Boolean)}>
      ${video_id && html`<${SharedVideo} loaded=${video} />`}
      ${text && html`<${UserText} class="bubble ${isOwn ? "is-own" : ""}" text=${text} />`}
      ${isGone && html`<p class="bubble is-gone">${t("messageRemoved")}</p>`}
    <//>
    ${receipt && !isGone && html`<small class="receipt">${t(receipt)}</small>`}
  `;
}

/**
 * An entry of the outbox. Pending ones in a row share the status of the last.
 * @param {{ entry: OutboxEntry, next?: OutboxEntry }} props
 */
export function UnsentMessage({ entry, next }) {
  const items = [copyItem(entry.text), deleteItem(() => deleteUnsent(entry))];
  return html`
    <${Line} id=${entry.key} isOwn title=${entry.text} items=${items}>
      <${UserText} class="bubble is-own is-unsent" text=${entry.text} />
    <//>
    ${(entry.state !== "pending" || next?.state !== "pending") && html`<${SendStatus} entry=${entry} />`}
  `;
}

/** A long press, or the button that appears on hover or focus, opens a menu with `title` and `items`. */
function Line({ id, isOwn, time, title, items, children }) {
  const openMenu = () => items.length > 0 && showMenu(title, items);
  return html`
    <div class="line ${isOwn ? "is-own" : ""}" tabindex="-1" data-id=${id}>
      <div class="parts" title=${time} ...${useLongPress(openMenu)}>${children}</div>
      ${
        items.length > 0 &&
        html`<button class="plain" aria-label=${t("messageActions")} onClick=${openMenu}><${Icon} name="dots" /></button>`
      }
    </div>
  `;
}

/** `loaded` is missing if the viewer may not see the video. */
function SharedVideo({ loaded }) {
  const video = useMemo(() => loaded && cacheVideo(loaded), [loaded]);
  if (!video) return html`<p class="shared is-gone"><${Icon} name="eyeOff" />${t("videoGone")}</p>`;
  return html`
    <a class="shared ${isVeiled(video) ? "is-veiled" : ""}" href="#/video/${video.id}">
      <${Cover} video=${video} loading="lazy" />
      <${AiLabel} video=${video} />
      <${Icon} name="play" />
      <span><${UserLine} as="b" text=${video.title} /><${UserLine} text=${nameOf(video.author)} /></span>
    </a>
  `;
}

function copyItem(text) {
  return { icon: "copy", text: t("copy"), run: () => copyText(text) };
}

function deleteItem(run) {
  return { icon: "trash", text: t("deleteMessage"), run, isGrave: true };
}

function confirmDelete(peer, id) {
  const run = () => asUser(() => call("DELETE", `conversations/${peer}/messages/${id}`, { key: newKey() }));
  confirmFirst({ title: t("confirmDeleteMessage"), text: t("deleteMessageHint"), action: t("delete"), run });
}
