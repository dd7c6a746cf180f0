// The main menu: a bottom bar on phones, a sidebar on wide screens.
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { FEEDS, forYou } from "../feed/videos.js";
import { account, isLoggedIn } from "../lib/account.js";
import { accountStore } from "../lib/changes.js";
import { route } from "../lib/route.js";
import { siteName } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";

/** The sidebar shows a longer site name in smaller letters. */
const SHORT_NAME_MAX = 10;

/** The numbers of unread `messages`, `requests` and `notifications`, and the badge's `total`: see lib/unread.js. */
export const unread = accountStore({ messages: 0, requests: 0, notifications: 0, total: 0 });
/** Whether the account may use the moderation console: see lib/me.js. */
export const isModerator = accountStore(false);

export function Navigation() {
  const [page = "", id] = useStore(route);
  const count = useStore(unread).total;
  const name = useStore(siteName);
  const own = useStore(account)?.id;
  const isOwn = page === "user" && id === own;
  const isHome = FEEDS.has(page);
  const hasMark = isHome || isOwn || (["messages", "inbox", "me"].includes(page) && !id);
  return html`
    ${hasMark && html`<header class="site-mark brand ${isHome ? "is-over" : ""}"><${Icon} name="logo" /><span>${name}</span></header>`}
    <nav aria-label=${t("mainMenu")}>
      <a class="brand" href="#/" aria-label=${name} tabindex="-1"><${Icon} name="logo" /><b class=${name.length > SHORT_NAME_MAX ? "is-long" : ""}>${name}</b></a>
      <${Entry} icon="home" to="" isHere=${isHome} onClick=${() => !page && forYou.restart()}>
        ${t("home")}
      <//>
      <${Entry} icon="search" to="search" isHere=${page === "search" || page === "tag"}>${t("search")}<//>
      <${Entry} icon="plus" to="upload" isHere=${page === "upload"}>${t("upload")}<//>
      <${Entry} icon="messages" to="messages" isHere=${page === "messages" || page === "inbox"} count=${count}>
        ${t("inbox")}
      <//>
      ${
        useStore(isModerator) &&
        html`
        <${Entry} icon="shield" to="moderation" isHere=${page === "moderation" || page === "admin"}>${t("moderation")}<//>
      `
      }
      <${Entry} icon="person" to=${own ? `user/${own}` : "me"} isHere=${isOwn || page === "me"}>${t("me")}<//>
      ${!own && html`<${Entry} icon="key" to="me" onClick=${logIn}>${t("logIn")}<//>`}
      <${Entry} icon="settings" to="settings" isHere=${page === "settings"}>${t("settings")}<//>
    </nav>
  `;
}

/** @param {MouseEvent} event */
function logIn(event) {
  event.preventDefault();
  isLoggedIn();
}

function Entry({ icon, to, isHere, count = 0, onClick, children }) {
  return html`
    <a class="entry to-${icon}" href="#/${to}" aria-current=${isHere ? "page" : undefined} onClick=${onClick}>
      <${Icon} name=${icon} />
      <span>${children}</span>
      ${count > 0 && html`<em aria-label=${t("unread", { count })}>${count > 99 ? "99+" : count}</em>`}
    </a>
  `;
}
