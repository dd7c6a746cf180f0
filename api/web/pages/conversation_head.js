// The header of a conversation, and its menu.
import { useLayoutEffect } from "preact/hooks";

import { userItems } from "./relations.js";
import { showReport } from "./report.js";
import { account } from "../lib/account.js";
import { clearerOf, muteConversation } from "../lib/chat.js";
import { isGroup, setMember } from "../lib/groups.js";
import { REQUESTS } from "../lib/inbox.js";
import { goBack, route } from "../lib/route.js";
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
 * Has `user` or `group` once that is loaded. `details` is the list that keeps the group current, and
 * `shown` are the messages in the log.
 * @param {Props} props
 */
export function Head({ chat, user, group, details, name, shown }) {
  const { peer, list } = chat;
  const showMembers = () => showDialog("pages/group#Members", { details });
  const openMenu = () => {
    // The menu covers later messages.
    const clear = clearerOf(peer, list, shown);
    modal.value = html`<${ConversationMenu} chat=${chat} user=${user} details=${details} name=${name} clear=${clear} />`;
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
function ConversationMenu({ chat, user, details, name, clear }) {
  const { list } = chat;
  useStore(list.changes);
  useStore(details.changes);
  const [group] = details.items;
  const isOutside = !user && !group;
  useLayoutEffect(() => {
    if (isOutside) closeModal();
  }, [isOutside]);
  if (isOutside) return null;
  const own = ownItems(chat, clear);
  const items = user ? [...own, ...userItems(user)] : groupItems(details, own);
  return html`<${Menu} title=${name} items=${items} />`;
}

/** Muting, and clearing if there is a function `clear`. Both affect only the user. */
function ownItems({ peer, list }, clear) {
  if (!list.firstPage || REQUESTS.has(list.firstPage.folder)) return [];
  const isMuted = list.firstPage.muted;
  const mute = async () => {
    if (await muteConversation(peer, !isMuted)) showNotice(t(isMuted ? "chat.nowUnmuted" : "chat.nowMuted"));
  };
  const confirmClear = () =>
    confirmFirst({
      title: t("chat.confirmClear"),
      text: t(isGroup(peer) ? "group.clearHint" : "chat.clearHint"),
      action: t("clear"),
      run: clear,
    });
  return [
    { icon: isMuted ? "bell" : "bellOff", text: t(isMuted ? "chat.unmute" : "chat.mute"), run: mute },
    clear && { icon: "trash", text: t("chat.clear"), run: confirmClear },
  ];
}

function groupItems(details, privateItems) {
  const [group] = details.items;
  const isOwner = group.owner_id === account.value.id;
  const opener = (page) => () => showDialog(page, { details });
  const report = () => showReport("group", { group_id: group.id });
  return [
    { icon: "people", text: t("group.members"), run: opener("pages/group#Members") },
    isOwner && { icon: "pencil", text: t("group.rename"), run: opener("pages/group#Rename") },
    ...privateItems,
    !isOwner && { icon: "flag", text: t("report.group"), run: report, isGrave: true },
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
