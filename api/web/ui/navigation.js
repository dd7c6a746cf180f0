// The main menu: a bottom bar on phones, a sidebar on wide screens.
import { newest } from "../feed/videos.js";
import { account } from "../lib/account.js";
import { route } from "../lib/route.js";
import { Store, useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";

/** The number of unread messages. */
export const unread = new Store(0);

export function Navigation() {
  const [page, id] = useStore(route);
  const count = useStore(unread);
  const own = useStore(account)?.id;
  const isOwn = page === "user" && id === own;
  return html`
    <nav aria-label=${t("mainMenu")}>
      <a class="brand" href="#/" aria-label=${t("appName")} tabindex="-1"><${Icon} name="logo" /><b>yin</b></a>
      <${Entry} icon="home" to="" isHere=${!page} onClick=${() => !page && newest.refresh()}>${t("home")}<//>
      <${Entry} icon="plus" to="upload" isHere=${page === "upload"}>${t("upload")}<//>
      <${Entry} icon="messages" to="messages" isHere=${page === "messages"} count=${count}>${t("messages")}<//>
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
