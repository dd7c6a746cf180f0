// Routes within the app. They follow the `#`, so they work on every node and under every path prefix:
//
//   #/                     the recommended videos; the other feeds are #/following and #/latest
//   #/search               trending videos; with ?q=…, results; also /users, /tags, and /videos/7 to watch them
//   #/tag/cats             the videos with a hashtag; /7 watches them from this one on
//   #/inbox                the notifications
//   #/video/7              one video, followed by the newest; /v/7 leads here; an unlisted one adds ?key=…
//   #/video/7?comment=9    the same, with this comment or reply shown first
//   #/captions/7           the editor for its captions
//   #/statistics/7         its statistics
//   #/user/5               a profile; also /liked, /followers, /following, and one's own /bookmarks and /reposts
//   #/name/ada             redirects to the profile with this name; /@ada leads here
//   #/user/5/video/7       the videos of a user, from this one on; also /liked/7
//   #/messages/5           a conversation with a user or a group; #/messages/requests and /declined list those with strangers
//   #/messages/unsent      the messages and comments that have not been sent
//   #/settings             also /profile, /password, /recovery-codes, /email, /sessions, /privacy, /reports and more
//   #/reset-password       links in emails add ?name=…&code=…
//   #/verify-email         likewise
//   #/oidc                 where the OpenID provider returns to
//   #/signup               invitations add ?invite=…
//   #/moderation           the reports; also /review, /appeals, /manage, /log, /invites, /people, /user/5
//   #/admin                health and a checklist; also /settings, /settings/site.name, /history
//   #/about                /about leads here; also /terms and /privacy
//   #/upload               also /record
//   #/remix/7/duet         the first step of a duet with this video; also /stitch and /sound
//   #/sound/7              the sound of a video, and its remixes; /9 watches them from this one on
//   #/import               videos from other sites
//   #/videos               one's own videos, to change many at once
//   #/me
import { onChanges } from "./changes.js";
import { newKey } from "./keys.js";
import { Store, readStored } from "./store.js";
import { enterVisit, forgetVisit } from "./visits.js";

/** The end of such a route tells what a user has searched for, saved or watched, or with whom they talk. */
const PRIVATE =
  /^(#\/(?:search|messages|moderation|settings\/history|user\/\d+\/(?:liked|bookmarks|reposts)|video\/\d+))[/?].*/;

hideForeignRoute();

/** The parts of the address, such as `["user", "5"]`. */
export const route = new Store(readRoute());
/** The part of the route after the `?`. */
export const query = new Store(readQuery());
/** What is open beside the page, such as `"comments"`. Back closes it. */
export const panel = new Store(null);

/** How many pages of the app lie before this one in the browser's history. */
let depth = 0;
/** Does the current entry of the history have a panel? */
let isOnPanel = false;
/** The browser goes back asynchronously. A second click until then must not go back further. */
let isGoingBack = false;
/** What the address bar shows, from the `#` on. */
let address = location.hash;

export function go(path, { isReplacing = false } = {}) {
  if (isReplacing) forgetVisit(history.state?.visit);
  if (isReplacing) history.replaceState({ depth, owner: ownerId() }, "", `#${path}`);
  else history.pushState(null, "", `#${path}`);
  update();
}

/** Changes only what the address bar shows, because another part of this page is on the screen. */
export function rename(path) {
  history.replaceState(history.state, "", `#${path}`);
  address = location.hash;
}

/**
 * Assigns the current entry of the history to the account, also if it was opened directly or before the login. Call
 * this once the session is known to be valid: a link must survive one that has expired.
 */
export function claimRoute() {
  history.replaceState({ ...history.state, owner: ownerId() }, "");
}

/** Returns whether another page of the app has led to this one. */
export function canGoBack() {
  return depth > (isOnPanel ? 1 : 0);
}

/** Goes back within the app, or to `fallback` if this was its first page. */
export function goBack(fallback) {
  if (depth === 0) return go(fallback, { isReplacing: true });
  if (!isGoingBack) history.back();
  isGoingBack = true;
}

export function openPanel(name) {
  if (panel.value) return;
  history.pushState({ panel: name }, "");
  update();
}

export function closePanel() {
  if (!panel.value) return;
  // Now, since a second click may come before the browser is back.
  panel.value = null;
  history.back();
}

/** Decodes a part of a route. Unlike `decodeURIComponent`, this accepts malformed input. */
export function decoded(part) {
  return new URLSearchParams(`part=${part.replace(/[+&]/g, encodeURIComponent)}`).get("part");
}

function readRoute() {
  return location.hash
    .replace(/^#\/?|\?.*/g, "")
    .split("/")
    .filter(Boolean);
}

function readQuery() {
  return location.hash.replace(/^[^?]*\??/, "");
}

function ownerId() {
  return readStored("account")?.id;
}

/** A page cannot delete entries of the history, so it shortens those of an account that has left when they are shown. */
function hideForeignRoute() {
  const { owner, depth } = history.state ?? {};
  if (owner && owner !== ownerId())
    history.replaceState({ depth }, "", location.hash.replace(PRIVATE, "$1") || undefined);
}

function enterEntry() {
  if (!history.state.visit) history.replaceState({ ...history.state, visit: newKey() }, "");
  enterVisit(history.state.visit);
}

function update() {
  isGoingBack = false;
  // Back from a panel, the same page continues. It may have got another address meanwhile.
  if (isOnPanel && history.state?.depth === depth - 1 && location.hash !== address) {
    history.replaceState(history.state, "", address);
  }
  // A link makes an entry without a state.
  if (history.state?.depth === undefined) {
    history.replaceState({ ...history.state, depth: depth + 1, owner: ownerId() }, "");
  }
  hideForeignRoute();
  depth = history.state.depth;
  enterEntry();
  const parts = readRoute();
  if (parts.join("/") !== route.value.join("/")) route.value = parts;
  query.value = readQuery();
  panel.value = history.state.panel ?? null;
  isOnPanel = panel.value !== null;
  address = location.hash;
}

// After a reload, panels are closed.
history.replaceState({ ...history.state, depth: history.state?.depth ?? 0, panel: undefined }, "");
enterEntry();
depth = history.state.depth;
addEventListener("popstate", update);
addEventListener("hashchange", update);
onChanges(["left"], update);
