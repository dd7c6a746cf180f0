// The main menu: a bottom bar on phones, a sidebar on wide screens.
import { newest } from "../feed/videos.js";
import { account } from "../lib/account.js";
import { route } from "../lib/route.js";
import { Store, keptStore, useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";

/** The number of unread messages. */
export const unread = new Store(0);
/** The number of follow requests and unread moderation decisions: see lib/notices.js. */
export const noticeCount = new Store(0);
/** Whether the account may use the moderation console: see lib/me.js. */
export const isModerator = new Store(false);
/** Kept, because /v1/site is loaded only after the first video. */
export const siteName = keptStore("siteName", "yin");

export function Navigation() {
  const [page, id] = useStore(route);
  const count = useStore(unread) + useStore(noticeCount);
  const name = useStore(siteName);
  const own = useStore(account)?.id;
  const isOwn = page === "user" && id === own;
  return html`
    <nav aria-label=${t("mainMenu")}>
      <a class="brand" href="#/" aria-label=${name} tabindex="-1"><${Icon} name="logo" /><b>${name}</b></a>
      <${Entry} icon="home" to="" isHere=${!page} onClick=${() => !page && newest.refresh()}>${t("home")}<//>
      <${Entry} icon="plus" to="upload" isHere=${page === "upload"}>${t("upload")}<//>
      <${Entry} icon="messages" to="messages" isHere=${page === "messages"} count=${count}>${t("messages")}<//>
      ${useStore(isModerator) && html`
        <${Entry} icon="shield" to="moderation" isHere=${page === "moderation"}>${t("moderation")}<//>
      `}
      <${Entry} icon="person" to=${own ? `user/${own}` : "me"} isHere=${isOwn || page === "me"}>${t("me")}<//>
      <${Entry} icon="settings" to="settings" isHere=${page === "settings"}>${t("settings")}<//>
    </nav>
  `;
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
