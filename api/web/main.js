// Starts the app: the navigation, and the page that the route selects.
import { render } from "preact";
import { useEffect } from "preact/hooks";

import { Feed } from "./feed/feed.js";
import { pauseAll } from "./feed/players.js";
import { Tabs } from "./feed/tabs.js";
import { FEEDS, startingWith } from "./feed/videos.js";
import { knownUser, knownVideo, nameOf, useRecords } from "./lib/records.js";
import { confirmationRequest, loginRequest } from "./lib/account.js";
import { decoded, query, route } from "./lib/route.js";
import { siteName } from "./lib/site.js";
import { useStore } from "./lib/store.js";
import { language, locale, t, textsLoaded } from "./lib/texts.js";
import { shareLink, untilBuffered } from "./playback/scheduler.js";
import { html } from "./ui/html.js";
import { Later, loadPages } from "./ui/later.js";
import { Modal } from "./ui/modal.js";
import { Navigation, unread } from "./ui/navigation.js";
import { Notice } from "./ui/notice.js";
import "./ui/theme.js";

/** The other pages load after this time, once the first videos have filled their buffers. */
const PAGES_AFTER_MS = 2_000;

/** The component and the title of each page, by the first part of its route. */
const PAGES = new Map([
  ["upload", ["Upload", "upload"]],
  ["captions", ["EditCaptions", "captions"]],
  ["statistics", ["Statistics", "statistics"]],
  ["messages", ["Messages", "inbox"]],
  ["inbox", ["Notifications", "activity"]],
  ["search", ["Search", "search"]],
  ["tag", ["Tag"]],
  ["settings", ["Settings", "settings"]],
  ["me", ["Me", "me"]],
  ["user", ["Profile"]],
  ["name", ["NamedProfile"]],
  ["reset-password", ["ResetPassword", "resetPassword"]],
  ["verify-email", ["VerifyEmail", "verifyEmail"]],
  ["signup", ["SignUp", "register"]],
  ["oidc", ["ProviderReturn", "logIn"]],
  ["about", ["About", "about"]],
  ["moderation", ["Moderation", "moderation"]],
  ["admin", ["Admin", "administration"]],
]);

function App() {
  const parts = useStore(route);
  const isLoggingIn = useStore(loginRequest) !== null;
  const isConfirming = useStore(confirmationRequest) !== null;
  useStore(locale);
  // The route may have changed since boot.js started a video.
  useEffect(() => { if (PAGES.has(parts[0])) pauseAll(); }, []);
  useEffect(() => { document.documentElement.lang = language(); });
  return html`
    <${Title} parts=${parts} />
    <a class="skip" href="#main" onClick=${skipToMain}>${t("skip")}</a>
    <${Navigation} />
    <main id="main" tabindex="-1"><${Page} parts=${parts} /></main>
    <${Notice} />
    <${Modal} />
    ${isLoggingIn && html`<${Later} page="Login" />`}
    ${isConfirming && html`<${Later} page="ConfirmLogin" />`}
  `;
}

/** Names the page in the browser's tab. */
function Title({ parts: [page, id] }) {
  useRecords();
  const user = page === "user" && knownUser(id);
  const text = PAGES.get(page)?.[1];
  const video = page === "video" && knownVideo(id);
  const name = user ? nameOf(user) : video ? video.title : page === "tag" && id ? `#${decoded(id)}` : text && t(text);
  const { total } = useStore(unread);
  const site = useStore(siteName);
  const title = (total ? `(${total}) ` : "") + (name ? `${name} · ${site}` : site);
  useEffect(() => { document.title = title; }, [title]);
  return null;
}

/** @param {Props} props */
function Page({ parts: [page, id, kind, video] }) {
  const parameters = useStore(query);
  if (page === "video" && id) {
    const key = new URLSearchParams(parameters).get("key");
    return html`<${Feed} list=${startingWith(id, key)} key="${id} ${key}" />`;
  }
  if (page === "user" && video) {
    return html`<${Later} page="VideosOf" user=${id} kind=${kind} start=${video} key=${`${id} ${kind}`} />`;
  }
  if (!PAGES.has(page)) {
    const name = FEEDS.has(page) ? page : "";
    return html`<${Feed} list=${FEEDS.get(name)} key="feed ${name}"><${Tabs} current=${name} /><//>`;
  }
  // These pages must outlive their query.
  const key = ["search", "oidc"].includes(page) ? page : `${page} ${id} ${parameters}`;
  return html`<${Later} page=${PAGES.get(page)[0]} id=${id} tab=${kind} key=${key} />`;
}

function skipToMain(event) {
  event.preventDefault();
  document.getElementById("main").focus();
}

Promise.all([textsLoaded, stylesLoaded]).then(() => render(html`<${App} />`, document.getElementById("app")));

setTimeout(() => untilBuffered().then(() => shareLink(loadPages())), PAGES_AFTER_MS);
