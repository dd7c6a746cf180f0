// The inbox, and a conversation, the message requests or the notifications beside it.
import { useEffect } from "preact/hooks";

import { Conversation } from "./conversation.js";
import { MutedMark } from "./conversation_head.js";
import { Activity } from "./notifications.js";
import { Unsent } from "./unsent.js";
import { account } from "../lib/account.js";
import { isKnown } from "../lib/chat.js";
import { REQUESTS, idOf, inbox } from "../lib/inbox.js";
import { notices, refreshNotices } from "../lib/notices.js";
import { outbox } from "../lib/outbox.js";
import { closeNotifications } from "../lib/push.js";
import { cacheUser } from "../lib/records.js";
import { useStore } from "../lib/store.js";
import { short, t } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { showDialog } from "../ui/later.js";
import { Empty, ListEnd, usePages, useSharedList } from "../ui/lists.js";
import { LinkRow } from "../ui/menu.js";
import { isModerator, unread } from "../ui/navigation.js";
import { PeerAvatar, PeerName, memberName, sentenceOf } from "../ui/peer.js";
import { PersonRow } from "../ui/person.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

/** The server counts a group's unread messages up to this number. */
const COUNTED_MAX = 99;

export function Messages({ id }) {
  const own = useStore(account);
  if (REQUESTS.has(id)) return html`<${Frame} current=${id} pane=${html`<${Requests} name=${id} />`} />`;
  if (id === "blocked") return html`<${Frame} current=${id} pane=${html`<${BlockedSenders} />`} />`;
  if (id === "unsent") return html`<${Frame} current=${id} pane=${html`<${Unsent} />`} />`;
  const conversation = id && own && html`<${Conversation} peer=${id} key="${own.id} ${id}" />`;
  return html`<${Frame} current=${id} pane=${conversation} />`;
}

export function Notifications() {
  return html`<${Frame} isActivity pane=${html`<${Activity} />`} />`;
}

/** The inbox, with `pane` beside it or, on a phone, in its place. */
function Frame({ current, isActivity, pane }) {
  const own = useStore(account);
  if (!own) return html`<${Invitation} icon="messages" text=${t("logInToTalk")} />`;
  return html`
    <div class="messages ${pane ? "is-open" : ""}" key=${own.id}>
      <section class="inbox" aria-labelledby="inbox-title">
        <header class="bar">
          <h1 id="inbox-title">${t("inbox")}</h1>
          <${Starters} />
        </header>
        <${Notices} isActivity=${isActivity} isRequests=${REQUESTS.has(current)} isUnsent=${current === "unsent"} />
        <${Conversations} folder=${inbox} current=${current}>
          <${Empty} title=${t("noConversations")} hint=${t("noConversationsHint")} />
        <//>
      </section>
      ${pane || html`<div class="conversation none"><${Icon} name="messages" /><p>${t("chooseConversation")}</p></div>`}
    </div>
  `;
}

/** The buttons that begin a conversation. Beside the title, there is room for only one label. */
function Starters() {
  const label = t("group.new");
  const newGroup = html`
    <button class="round" aria-label=${label} title=${label} onClick=${() => showDialog("pages/group#NewGroup")}>
      <${Icon} name="people" />
    </button>
  `;
  return html`
    <div class="starters last">
      ${newGroup}
      <button class="button small" onClick=${() => showDialog("pages/recipients#NewMessage")}>
        <${Icon} name="pencil" />${t("newMessage")}
      </button>
    </div>
  `;
}

function Notices({ isActivity, isRequests, isUnsent }) {
  const { requests, decisions, unseen } = useStore(notices);
  const { notifications, requests: count } = useStore(unread);
  const entries = useStore(outbox);
  // Not during an ordinary send, which would move the list each time.
  const hasUnsent = entries.some((entry) => entry.state !== "pending" || entry.waitsFor);
  useEffect(() => {
    refreshNotices();
  }, []);
  return html`
    <ul class="sheet menu">
      <${LinkRow} to="inbox" icon="bell" text=${t("activity")} count=${notifications} isCurrent=${isActivity} />
      <${LinkRow} to="messages/requests" icon="mail" text=${t("folder.requests")} value=${count > 0 && short(count)}
        isCurrent=${isRequests} />
      ${
        hasUnsent &&
        html`
        <${LinkRow} to="messages/unsent" icon="warning" text=${t("outbox.title")} count=${entries.length} isCurrent=${isUnsent} />
      `
      }
      ${
        requests > 0 &&
        html`
        <${LinkRow} to="settings/follow-requests" icon="people" text=${t("followRequests")} count=${requests} />
      `
      }
      ${
        decisions.length > 0 &&
        html`
        <${LinkRow} to="settings/status" icon="shield" text=${t("accountStatus")} count=${unseen} />
      `
      }
      ${useStore(isModerator) && html`<${LinkRow} to="moderation" icon="flag" text=${t("moderation")} isOnlyOnPhone />`}
    </ul>
  `;
}

/** `name` is a key of `REQUESTS`. */
function Requests({ name }) {
  const title = t(`folder.${name}`);
  return html`
    <section class="conversation folder" aria-label=${title}>
      <header class="bar">
        <${BackButton} parent="/messages" variant=${name === "requests" ? "plain back" : "plain"} />
        <h2>${title}</h2>
        ${name === "requests" && html`<a class="button small last" href="#/messages/declined">${t("declined")}</a>`}
      </header>
      <div class="scroll">
        <p class="hint">${t(`folderHint.${name}`)}</p>
        <${Conversations} folder=${REQUESTS.get(name)}><${Empty} icon="mail" title=${t(`folderEmpty.${name}`)} /><//>
        <p class="hint"><a class="link" href="#/messages/blocked">${t("chat.fromBlocked")}</a></p>
      </div>
    </section>
  `;
}

/** No folder lists the conversations with blocked accounts, but their messages can still be read and reported. */
function BlockedSenders() {
  const people = usePages("me/blocks", { keep: cacheUser, staleAfter: ["* users/*/block"] });
  const row = (user) => html`<${PersonRow} key=${user.id} user=${user} to="messages/${user.id}" />`;
  return html`
    <section class="conversation folder" aria-label=${t("blockedAccounts")}>
      <header class="bar">
        <${BackButton} parent="/messages/requests" />
        <h2>${t("blockedAccounts")}</h2>
      </header>
      <div class="scroll">
        <p class="hint">${t("chat.fromBlockedHint")}</p>
        ${people.isEmpty && html`<${Empty} icon="ban" title=${t("noBlocks")} />`}
        <ul class="rows">${people.items.map(row)}</ul>
        <${ListEnd} ...${people} />
      </div>
    </section>
  `;
}

/** `children` replace an empty list. */
function Conversations({ folder, current, children }) {
  const { items, isEmpty, isComplete, failure } = useSharedList(folder);
  // They may have been read on another device.
  useEffect(() => {
    if (folder.isLoading) return;
    closeNotifications(items.filter((item) => !item.unread_count).map((item) => `conversation-${idOf(item)}`));
  }, [items]);
  if (isEmpty && !failure) return children;
  return html`
    <ul class="rows">
      ${items.map((item) => html`<${Row} key=${idOf(item)} ...${item} isCurrent=${idOf(item) === current} />`)}
    </ul>
    ${(!isComplete || failure) && html`<${ListEnd} ...${folder} />`}
  `;
}

/** @param {Props} props */
function Row({ user, group, muted, last_message: message, unread_count: count, isCurrent }) {
  const variants = [count > 0 && "is-unread", muted && "is-muted"].filter(Boolean).join(" ");
  const path = `conversations/${idOf({ user, group })}/messages`;
  const hasFailed = useStore(outbox).some((entry) => entry.path === path && entry.state !== "pending");
  const preview = hasFailed
    ? html`<small class="is-unsent"><${Icon} name="warning" />${t("outbox.title")}</small>`
    : message && isKnown(message) && previewOf(message, Boolean(group));
  const isCapped = group ? count >= COUNTED_MAX : count > COUNTED_MAX;
  return html`
    <li>
      <a href="#/messages/${idOf({ user, group })}" class=${variants} aria-current=${isCurrent ? "page" : undefined}>
        <${PeerAvatar} user=${user} group=${group} />
        <${PeerName} user=${user} group=${group}>${preview}<//>
        <div class="when">
          ${message && html`<time datetime=${message.created_at}>${ago(message.created_at)}</time>`}
          <div>
            ${muted && html`<${MutedMark} />`}
            ${count > 0 && html`<em aria-label=${t("unread", { count })}>${isCapped ? `${COUNTED_MAX}+` : count}</em>`}
          </div>
        </div>
      </a>
    </li>
  `;
}

function previewOf(message, isOfGroup) {
  const { kind, sender, sender_id, deleted } = message;
  if (kind) return html`<small>${sentenceOf(message)}</small>`;
  const text = message.text || t(message.video_id && !deleted ? "sharedVideo" : "messageRemoved");
  if (sender_id === account.value?.id && !deleted) return html`<small>${t("you", { text })}</small>`;
  if (isOfGroup && !deleted) return html`<small>${t("group.preview", { name: memberName(sender), text })}</small>`;
  return html`<${UserLine} as="small" text=${text} />`;
}
