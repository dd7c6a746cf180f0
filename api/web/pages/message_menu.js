// The dialogs of a message: its menu, and the people who have reacted. They close if the message is hidden meanwhile.
import { useLayoutEffect } from "preact/hooks";

import { nameById } from "./quote.js";
import { blockItem } from "./relations.js";
import { showReport } from "./report.js";
import { account, asUser, call, read } from "../lib/account.js";
import { EMOJIS, byEmoji, isGone, react, reactionsOf } from "../lib/chat.js";
import { isGroup } from "../lib/groups.js";
import { newKey } from "../lib/keys.js";
import { cacheUser, knownUser, useRecords } from "../lib/records.js";
import { atNode } from "../lib/server.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { Avatar } from "../ui/avatar.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Menu, attempt, confirmFirst } from "../ui/menu.js";
import { closeModal, markPlace, modal } from "../ui/modal.js";
import { UserLine } from "../ui/text.js";
import { copyText } from "../ui/unsent.js";

export function showMessageMenu(chat, id) {
  modal.value = html`<${WhileListed} chat=${chat} id=${id} as=${MessageMenu} />`;
}

export function showReactions(chat, id) {
  modal.value = html`<${WhileListed} chat=${chat} id=${id} as=${Reactions} />`;
}

/** Returns the items of a message's menu. Without any, it has no menu. */
export function itemsOf(chat, message) {
  const { id, kind, text, video, sender } = message;
  const isOwn = message.sender_id === account.value?.id;
  if (kind) return [];
  const items = [
    chat.canRespond && !isGone(message) && { icon: "reply", text: t("reply"), run: () => chat.replyTo(id) },
    text && copyItem(text),
    video && { icon: "link", text: t("copyLink"), run: () => copyText(atNode(video.share_url)) },
    isOwn && !isGone(message) && deleteItem(() => confirmDelete(chat.peer, id)),
    // A deleted message can still be reported.
    !isOwn && reportItem(chat.peer, message),
    !isOwn && sender?.name && blockSenderItem(sender),
  ];
  return items.filter(Boolean);
}

export function reportItem(peer, message) {
  const target = { user_id: message.sender_id, message_id: message.id, ...(isGroup(peer) && { group_id: peer }) };
  return { icon: "flag", text: t("report.message"), run: () => showReport("message", target), isGrave: true };
}

export function copyItem(text) {
  return { icon: "copy", text: t("copy"), run: () => copyText(text) };
}

export function deleteItem(run) {
  return { icon: "trash", text: t("deleteMessage"), run, isGrave: true };
}

/** Shows the dialog `as` for the current state of a message. */
function WhileListed({ chat, id, as }) {
  useStore(chat.list.changes);
  const message = chat.list.items.find((it) => it.id === id);
  const isUseless = !message || itemsOf(chat, message).length === 0;
  useLayoutEffect(() => {
    if (isUseless) closeModal();
  }, [isUseless]);
  return !isUseless && html`<${as} chat=${chat} message=${message} />`;
}

/** @param {Props} props */
function MessageMenu({ chat, message }) {
  const own = account.value?.id;
  const chosen = reactionsOf(chat.peer, message, own).find((it) => it.user_id === own)?.emoji;
  const title = message.text || moment(message.created_at);
  const option = (emoji) => html`
    <button aria-pressed=${emoji === chosen} onClick=${() => choose(chat, message, emoji === chosen ? undefined : emoji)}>
      ${emoji}
    </button>
  `;
  const canReact = chat.canRespond && !isGone(message);
  return html`
    <${Menu} title=${title} items=${itemsOf(chat, message)}>
      ${canReact && html`<div class="emojis" role="group" aria-label=${t("chat.react")}>${EMOJIS.map(option)}</div>`}
    <//>
  `;
}

/** @param {Props} props */
function Reactions({ chat, message }) {
  useRecords();
  const own = account.value?.id;
  const row = (emoji, id) => html`
    <li key=${id}>
      ${knownUser(id) ? html`<${Avatar} user=${knownUser(id)} />` : html`<i class="avatar"></i>`}
      <${UserLine} as="b" text=${nameById(id)} />
      ${id === own && html`<button class="button small" onClick=${() => choose(chat, message)}>${t("remove")}</button>`}
      <span>${emoji}</span>
    </li>
  `;
  const rows = byEmoji(reactionsOf(chat.peer, message, own)).flatMap(([emoji, ids]) => ids.map((id) => row(emoji, id)));
  return html`<${Dialog} title=${t("chat.reactions")} isSheet><ul class="rows reactors">${rows}</ul><//>`;
}

function choose({ peer }, { id }, emoji) {
  closeModal();
  attempt(() => react(peer, id, emoji));
}

/** A message has only a part of its sender, and one who has left the group may not be loaded. */
function blockSenderItem(sender) {
  const run = async () => {
    const isHere = markPlace();
    const user = knownUser(sender.id) ?? cacheUser(await read(`users/${sender.id}`));
    if (isHere() && !user.blocked) await blockItem(user).run();
  };
  return { ...blockItem(sender), run };
}

function confirmDelete(peer, id) {
  const run = () => asUser(() => call("DELETE", `conversations/${peer}/messages/${id}`, { key: newKey() }));
  const text = t(isGroup(peer) ? "group.deleteMessageHint" : "deleteMessageHint");
  confirmFirst({ title: t("confirmDeleteMessage"), text, action: t("delete"), run });
}
