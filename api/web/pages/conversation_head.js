// The header of a conversation, and its menu.
import { useLayoutEffect, useRef } from "preact/hooks";

import { namesGroup, reportItem } from "./message_menu.js";
import { userItems } from "./relations.js";
import { account } from "../lib/account.js";
import { clearConversation, muteConversation } from "../lib/chat.js";
import { isGroup, setMember } from "../lib/groups.js";
import { REQUESTS } from "../lib/inbox.js";
import { goBack, route } from "../lib/route.js";
import { hasFeature } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { showDialog } from "../ui/later.js";
import { Menu, confirmFirst } from "../ui/menu.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { PeerAvatar, PeerName } from "../ui/peer.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

/**
 * Has `user` or `group` once that is loaded. `details` is the list that keeps the group current.
 * @param {Props} props
 */
export function Head({ chat, user, group, details, name }) {
  const { peer, list } = chat;
  const showMembers = () => showDialog("pages/group#Members", { details });
  const openMenu = () => {
    modal.value = html`<${ConversationMenu} chat=${chat} user=${user} details=${details} name=${name} />`;
  };
  const summary = group && { id: peer, name, member_count: group.members.length };
  const title = html`<${PeerAvatar} user=${user} group=${summary} /><${PeerName} user=${user} group=${summary} />`;
  const isLoaded = Boolean(user || group);
  return html`
    <header class="bar">
      <${BackButton} parent="/messages" variant="plain back" />
      ${!isLoaded && html`<${UserLine} as="b" text=${name} />`}
      ${user && html`<a href="#/user/${user.id}">${title}</a>`}
      ${group && html`<button class="peer" aria-haspopup="dialog" onClick=${showMembers}>${title}</button>`}
      ${isLoaded && list.firstPage?.muted && html`<${MutedMark} />`}
      ${
        isLoaded &&
        html`<button class="plain last" aria-label=${t("moreActions")} onClick=${openMenu}><${Icon} name="dots" /></button>`
      }
    </header>
  `;
}

export function MutedMark() {
  const text = t("chat.muted");
  return html`<i class="muted-mark" role="img" aria-label=${text} title=${text}><${Icon} name="bellOff" /></i>`;
}

/**
 * It can be opened before the messages are loaded, and closes if the user is removed from the group.
 * @param {Props} props
 */
function ConversationMenu({ chat, user, details, name }) {
  const { list } = chat;
  useStore(list.changes);
  useStore(details.changes);
  const [group] = details.items;
  const newest = useRef(undefined);
  // The menu covers later messages. One that was just sent is shown before the list has those that precede it.
  newest.current ??= list.items.find(({ id }) => list.entries.has(id))?.id;
  const isOutside = !user && !group;
  useLayoutEffect(() => {
    if (isOutside) closeModal();
  }, [isOutside]);
  if (isOutside) return null;
  const own = ownItems(chat, newest.current);
  const items = user ? [...own, ...userItems(user)] : groupItems(chat, details, own);
  return html`<${Menu} title=${name} items=${items} />`;
}

/** Muting, and clearing up to the message `newestId`. Both affect only the user. */
function ownItems({ peer, list }, newestId) {
  if (!hasFeature("groups") || !list.firstPage || REQUESTS.has(list.firstPage.folder)) return [];
  const isMuted = list.firstPage.muted;
  const mute = async () => {
    if (await muteConversation(peer, !isMuted)) showNotice(t(isMuted ? "chat.nowUnmuted" : "chat.nowMuted"));
  };
  const clear = () =>
    confirmFirst({
      title: t("chat.confirmClear"),
      text: t(isGroup(peer) ? "group.clearHint" : "chat.clearHint"),
      action: t("clear"),
      run: () => clearConversation(peer, newestId),
    });
  return [
    { icon: isMuted ? "bell" : "bellOff", text: t(isMuted ? "chat.unmute" : "chat.mute"), run: mute },
    newestId && { icon: "trash", text: t("chat.clear"), run: clear },
  ];
}

function groupItems(chat, details, privateItems) {
  const [group] = details.items;
  const own = account.value.id;
  const isOwner = group.owner_id === own;
  const opener = (page) => () => showDialog(page, { details });
  // The report of any message shows the group's name, but it concerns that message's sender.
  const received = chat.list.items.filter((message) => message.sender_id !== own);
  const reported = received.find(namesGroup) ?? received.find((message) => message.sender_id === group.owner_id);
  return [
    { icon: "people", text: t("group.members"), run: opener("pages/group#Members") },
    isOwner && { icon: "pencil", text: t("group.rename"), run: opener("pages/group#Rename") },
    ...privateItems,
    reported && reportItem(chat.peer, reported, t("group.report")),
    { icon: "exit", text: t("group.leave"), run: () => confirmLeave(group, isOwner), isGrave: true },
  ];
}

function confirmLeave({ id, members }, isOwner) {
  const run = async () => {
    if (!(await setMember(id, account.value.id, false))) return;
    showNotice(t("group.own.left"));
    if (route.value[1] === id) goBack("/messages");
  };
  const text = t(isOwner && members.length > 1 ? "group.leaveHintOwner" : "group.leaveHint");
  confirmFirst({ title: t("group.confirmLeave"), text, action: t("group.leaveAction"), run });
}
