// The friends of the person, and the conversation with one of them.
import { useState } from "preact/hooks";

import { Conversation } from "./conversation.js";
import { account } from "../lib/account.js";
import { friends, hasMoreFriends, loadMoreFriends } from "../lib/inbox.js";
import { reachable } from "../lib/server.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { Empty, ListEnd } from "../ui/lists.js";

export function Messages({ id }) {
  const own = useStore(account);
  if (!own) return html`<${Invitation} icon="messages" text=${t("logInToTalk")} />`;
  return html`
    <div class="messages ${id ? "is-open" : ""}">
      <section class="friends" aria-labelledby="friends-title">
        <h1 id="friends-title">${t("messages")}</h1>
        <${Friends} current=${id} />
      </section>
      ${id
        ? html`<${Conversation} peer=${id} key=${id} />`
        : html`<div class="conversation none"><${Icon} name="messages" /><p>${t("chooseFriend")}</p></div>`}
    </div>
  `;
}

function Friends({ current }) {
  const list = useStore(friends);
  const hasMore = useStore(hasMoreFriends);
  const [failure, setFailure] = useState(null);
  const more = () => loadMoreFriends().then(() => setFailure(null), setFailure);
  if (!list) return html`<div class="spinner" role="status" aria-label=${t("loading")}></div>`;
  if (list.length === 0) return html`<${Empty} title=${t("noFriends")} hint=${t("noFriendsHint")} />`;
  return html`
    <ul class="rows">
      ${list.map((friend) => html`
        <li key=${friend.user.id}>
          <a href="#/messages/${friend.user.id}" class=${friend.unread ? "is-unread" : ""}
            aria-current=${friend.user.id === current ? "page" : undefined}>
            <img class="avatar" src=${reachable(friend.user.avatar)} alt="" />
            <span><b>${friend.user.name}</b><small>${preview(friend)}</small></span>
            ${friend.unread > 0 && html`<em aria-label=${t("unread", { count: friend.unread })}>${friend.unread}</em>`}
          </a>
        </li>
      `)}
    </ul>
    ${hasMore && html`<${ListEnd} failure=${failure} more=${more} />`}
  `;
}

function preview({ text, isOwn }) {
  if (!text) return t("newFriend");
  return isOwn ? t("you", { text }) : text;
}
