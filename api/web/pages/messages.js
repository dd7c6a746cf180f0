// The inbox, and the conversation or the notifications beside it.
import { useEffect } from "preact/hooks";

import { Conversation } from "./conversation.js";
import { Activity } from "./notifications.js";
import { account } from "../lib/account.js";
import { inbox, loadMoreConversations, refreshInbox } from "../lib/inbox.js";
import { useEvents } from "../lib/live.js";
import { notices, refreshNotices } from "../lib/notices.js";
import { nameOf } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { Empty, ListEnd } from "../ui/lists.js";
import { LinkRow } from "../ui/menu.js";
import { unread } from "../ui/navigation.js";

export function Messages({ id }) {
  const own = useStore(account);
  const conversation = id && own && html`<${Conversation} peer=${id} own=${own.id} key="${own.id} ${id}" />`;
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
        <h1 id="inbox-title">${t("inbox")}</h1>
        <${Notices} isActivity=${isActivity} />
        <${Inbox} current=${current} />
      </section>
      ${pane || html`<div class="conversation none"><${Icon} name="messages" /><p>${t("chooseConversation")}</p></div>`}
    </div>
  `;
}

function Notices({ isActivity }) {
  const { requests, decisions, unseen } = useStore(notices);
  const { notifications } = useStore(unread);
  useEffect(() => { refreshNotices(); }, []);
  return html`
    <ul class="sheet menu">
      <${LinkRow} to="inbox" icon="bell" text=${t("activity")} count=${notifications} isCurrent=${isActivity} />
      ${requests > 0 && html`
        <${LinkRow} to="settings/follow-requests" icon="people" text=${t("followRequests")} count=${requests} />
      `}
      ${decisions.length > 0 && html`
        <${LinkRow} to="settings/status" icon="shield" text=${t("accountStatus")} count=${unseen} />
      `}
    </ul>
  `;
}

function Inbox({ current }) {
  const { items, cursor, failure } = useStore(inbox);
  useEffect(() => { refreshInbox(); }, []);
  useEvents(["message", "unread", "reset"], refreshInbox);
  if (!items && !failure) return html`<${Spinner} />`;
  if (!items) return html`<${ListEnd} failure=${failure} more=${refreshInbox} />`;
  if (items.length === 0) return html`<${Empty} title=${t("noConversations")} hint=${t("noConversationsHint")} />`;
  return html`
    <ul class="rows">
      ${items.map((item) => html`<${Row} key=${item.user.id} ...${item} isCurrent=${item.user.id === current} />`)}
    </ul>
    ${cursor && html`<${ListEnd} failure=${failure} more=${loadMoreConversations} />`}
  `;
}

/** @param {Props} props */
function Row({ user, last_message: message, unread_count: count, isCurrent }) {
  const { sender_id, created_at } = message;
  const text = message.text || t(message.video_id ? "sharedVideo" : "messageRemoved");
  return html`
    <li>
      <a href="#/messages/${user.id}" class=${count ? "is-unread" : ""} aria-current=${isCurrent ? "page" : undefined}>
        <img class="avatar" src=${reachable(user.avatar_url)} alt="" />
        <span><b>${nameOf(user)}</b><small>${sender_id === user.id ? text : t("you", { text })}</small></span>
        <div class="when">
          <time datetime=${created_at}>${ago(created_at)}</time>
          ${count > 0 && html`<em aria-label=${t("unread", { count })}>${count > 99 ? "99+" : count}</em>`}
        </div>
      </a>
    </li>
  `;
}
