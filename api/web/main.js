// Starts the app: the navigation, and the page that the route selects.
import { render } from "preact";
import { useEffect, useState } from "preact/hooks";

import { Feed, LinkedVideo } from "./feed/feed.js";
import { pauseAll } from "./feed/players.js";
import { Tabs } from "./feed/tabs.js";
import { FEEDS } from "./feed/videos.js";
import { exclusion, isAccessUndecided, isMembersOnly } from "./lib/access.js";
import { account, confirmationRequest, departures, loginRequest } from "./lib/account.js";
import { importModule } from "./lib/code.js";
import { isolated } from "./lib/direction.js";
import { isCutOff } from "./lib/outage.js";
import { knownUser, knownVideo, nameOf, useRecords } from "./lib/records.js";
import { decoded, leaveRequest, query, route, shownRoute } from "./lib/route.js";
import { siteName } from "./lib/site.js";
import { useStore } from "./lib/store.js";
import { language, locale, t, textsLoaded } from "./lib/texts.js";
import { untilBuffered } from "./playback/scheduler.js";
import { html } from "./ui/html.js";
import { Icon } from "./ui/icon.js";
import { Boundary, Later } from "./ui/later.js";
import { closeModal, modal } from "./ui/modal.js";
import { Navigation, unread } from "./ui/navigation.js";
import { Notice } from "./ui/notice.js";
import "./ui/scroll.js";
import "./ui/theme.js";

/** Other code is loaded in advance after this time, once the first videos have filled their buffers. */
const PREFETCH_AFTER_MS = 2_000;
/** The account's events and the choice of a nearer node wait at most this long for the video. */
const BACKGROUND_AFTER_S = 10;
/** These pages lead to a login, and must outlive the previous session. */
const ENTRANCES = ["oidc", "reset-password", "verify-email"];
/** The routes that a members-only site has for everybody, and those that a suspended account keeps. */
const OPEN = [...ENTRANCES, "about", "signup"];
const OWN_SETTINGS = [
  "export",
  "delete",
  "reports",
  "security",
  "password",
  "login",
  "recovery-codes",
  "email",
  "sessions",
  "tokens",
  "secure",
  "recovered",
];

/** The component and the title of each page, by the first part of its route. */
const PAGES = new Map([
  ["upload", ["pages/upload#Upload", "upload"]],
  ["remix", ["pages/remix#Remix", "upload"]],
  ["sound", ["pages/sound#Sound", "sound.original"]],
  ["import", ["import/page#Import", "import"]],
  ["videos", ["pages/own_videos#OwnVideos", "own"]],
  ["captions", ["pages/edit_captions#EditCaptions", "captions"]],
  ["statistics", ["pages/statistics#Statistics", "statistics"]],
  ["messages", ["pages/messages#Messages", "inbox"]],
  ["inbox", ["pages/messages#Notifications", "activity"]],
  ["search", ["pages/search#Search", "search"]],
  ["tag", ["pages/search#Tag"]],
  ["settings", ["pages/settings#Settings", "settings"]],
  ["me", ["pages/me#Me", "me"]],
  ["user", ["pages/profile#Profile"]],
  ["name", ["pages/profile#NamedProfile"]],
  ["reset-password", ["pages/recovery#ResetPassword", "resetPassword"]],
  ["verify-email", ["pages/recovery#VerifyEmail", "verifyEmail"]],
  ["signup", ["pages/login#SignUp", "register"]],
  ["oidc", ["pages/oidc#ProviderReturn", "logIn"]],
  ["about", ["pages/about#About", "about"]],
  ["moderation", ["pages/staff#Moderation", "moderation"]],
  ["admin", ["pages/staff#Admin", "administration"]],
]);

function App() {
  const parts = useStore(route);
  const isLoggingIn = useStore(loginRequest) !== null;
  const isConfirming = useStore(confirmationRequest) !== null;
  useStore(locale);
  useStore(departures);
  useStore(isMembersOnly);
  const reason = useStore(exclusion);
  const isUndecided = useStore(isAccessUndecided);
  const entrance = entranceFor(parts, reason, isUndecided);
  const hasMenu = !reason && !isUndecided;
  const scope = ENTRANCES.includes(parts[0]) ? "entrance" : departures.value;
  // The route may have changed since boot.js started a video.
  useEffect(() => {
    if (entrance || (parts[0] !== "video" && !FEEDS.has(parts[0] ?? ""))) pauseAll();
  }, []);
  useEffect(() => {
    if (reason === "suspended") closeModal();
  }, [reason]);
  const page = entrance ? html`<${Later} page=${entrance} />` : html`<${Page} parts=${parts} />`;
  useEffect(() => {
    document.documentElement.lang = language();
  });
  return html`
    <${Title} isBare=${Boolean(entrance)} />
    ${hasMenu && html`<a class="skip" href="#main" onClick=${skipToMain}>${t("skip")}</a><${Navigation} />`}
    <main id="main" tabindex="-1">
      <div class="outage" role="status">${useStore(isCutOff) && html`<p><${Icon} name="info" />${t("cutOff")}</p>`}</div>
      <div class="content"><${Boundary} key=${scope}>${page}<//></div>
    </main>
    <${Notice} />
    <${Dialogs} />
    ${useStore(account) && html`<${Background} />`}
    ${isLoggingIn && html`<${Later} page="pages/login#Login" onClose=${loginRequest.value} />`}
    ${isConfirming && html`<${Later} page="pages/login#ConfirmLogin" onClose=${() => confirmationRequest.value(false)} />`}
    ${useStore(leaveRequest) && html`<${Later} page="ui/leaving#LeaveQuestion" onClose=${() => leaveRequest.value?.(false)} />`}
  `;
}

/**
 * Returns the page that replaces the one of this route, if any.
 * @param {string[]} parts
 * @param {"guest" | "suspended" | null} reason
 * @param {boolean} isUndecided
 */
function entranceFor([page, id], reason, isUndecided) {
  if (isUndecided) return "pages/entrance#AccessQuestion";
  if (!reason || OPEN.includes(page)) return null;
  if (reason === "guest") return "pages/entrance#Guest";
  return page === "settings" && OWN_SETTINGS.includes(id) ? null : "pages/entrance#Suspended";
}

function Dialogs() {
  const dialog = useStore(modal);
  return dialog && html`<${Boundary} onClose=${closeModal}>${dialog}<//>`;
}

/** Starts what an account needs on every page. It shows something only if that fails. */
function Background() {
  const [hasFailed, setFailed] = useState(false);
  useEffect(() => {
    untilBuffered(BACKGROUND_AFTER_S)
      .then(() => importModule("pages/background.js"))
      .catch(() => setFailed(true));
  }, []);
  return hasFailed && html`<${Later} page="pages/background#Background" onClose=${() => setFailed(false)} />`;
}

/**
 * Names the page in the browser's tab, or with `isBare` only the site.
 * @param {{ isBare: boolean }} props
 */
function Title({ isBare }) {
  const [page, id] = useStore(shownRoute);
  useRecords();
  const user = page === "user" && knownUser(id);
  const text = PAGES.get(page)?.[1];
  const video = page === "video" && knownVideo(id);
  const name = user ? nameOf(user) : video ? video.title : page === "tag" && id ? `#${decoded(id)}` : text && t(text);
  const { total } = useStore(unread);
  const site = useStore(siteName);
  const title = isBare ? site : (total ? `(${total}) ` : "") + (name ? `${isolated(name)} · ${site}` : site);
  useEffect(() => {
    document.title = title;
  }, [title]);
  return null;
}

/** @param {Props} props */
function Page({ parts: [page = "", id, kind, video] }) {
  const parameters = useStore(query);
  if (page === "video" && id) return html`<${LinkedVideo} />`;
  if (page === "user" && video) {
    return html`<${Later} page="pages/profile#VideosOf" user=${id} kind=${kind} start=${video} key=${`${id} ${kind}`} />`;
  }
  if (FEEDS.has(page)) return html`<${Feed} list=${FEEDS.get(page)} key="feed ${page}"><${Tabs} current=${page} /><//>`;
  if (!PAGES.has(page)) return html`<${Later} page="pages/not_found#NotFound" />`;
  // These pages must outlive their query.
  const key = ["search", "oidc"].includes(page) ? page : `${page} ${id} ${parameters}`;
  return html`<${Later} page=${PAGES.get(page)[0]} id=${id} tab=${kind} key=${key} />`;
}

function skipToMain(event) {
  event.preventDefault();
  document.getElementById("main").focus();
}

// Browsers do not request a failed image again.
addEventListener("online", () => {
  for (const image of document.querySelectorAll("img")) {
    if (image.src && image.complete && !image.naturalWidth) image.setAttribute("src", image.src);
  }
});

const resuming = history.state?.isResumed && importModule("feed/resume.js").catch(console.warn);
textsLoaded.then(() => resuming).then(() => render(html`<${App} />`, document.getElementById("app")));

setTimeout(
  () =>
    untilBuffered(BACKGROUND_AFTER_S)
      .then(() => importModule("ui/prefetch.js"))
      .catch(console.warn),
  PREFETCH_AFTER_MS,
);
