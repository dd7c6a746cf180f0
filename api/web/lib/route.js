// Routes within the app. They follow the `#`, so they work on every node and under every path prefix. README.md
// lists them.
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
/** Like `route`, but it also follows `rename`. */
export const shownRoute = new Store(route.value);
/** Identifies the page's entry of the history. A panel does not change it. */
export const pageVisit = new Store(null);
/** The part of the route after the `?`. */
export const query = new Store(readQuery());
/** What is open beside the page, such as `"comments"`. Back closes it. */
export const panel = new Store(null);
/** @type {Store<((isLeaving: boolean) => void) | null>} Receives the choice while ui/leaving.js shows its dialog. */
export const leaveRequest = new Store(null);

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
  shownRoute.value = readRoute();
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
  if (depth === 0) return leaveSafely(document, () => go(fallback, { isReplacing: true }));
  if (!isGoingBack) history.back();
  isGoingBack = true;
}

/**
 * Returns whether `part` has an element that is marked with `data-unsaved`, as `Form` does.
 * @param {ParentNode} part
 */
export function hasUnsavedWork(part) {
  return part.querySelector("[data-unsaved]") !== null;
}

/**
 * Calls `leave`, but asks first if `part` has unsaved work. Calls `stay` if the user keeps it.
 * @param {ParentNode} part
 * @param {() => void} leave
 * @param {() => void} [stay]
 */
export function leaveSafely(part, leave, stay) {
  if (!hasUnsavedWork(part)) return leave();
  leaveRequest.value = (isLeaving) => {
    leaveRequest.value = null;
    if (isLeaving) leave();
    else stay?.();
  };
}

export function openPanel(name) {
  if (panel.value) return;
  history.pushState({ panel: name, page: pageVisit.value }, "");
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
  pageVisit.value = history.state.page ?? history.state.visit;
}

/** A link makes an entry without a state. */
function numberEntry() {
  if (history.state?.depth !== undefined) return;
  history.replaceState({ ...history.state, depth: depth + 1, owner: ownerId() }, "");
}

/** A page cannot keep the browser from moving in its history. It can stay on the screen, and move back. */
function onMove() {
  numberEntry();
  const steps = depth - history.state.depth;
  if (steps === 0 && location.hash === address) {
    // This page is still shown. Reading its address again would replace one that was renamed.
    isGoingBack = false;
    leaveRequest.value = null;
  } else if (steps === 0 || (location.hash === address && !isOnPanel)) update();
  else leaveSafely(document, update, () => history.go(steps));
}

function update() {
  isGoingBack = false;
  leaveRequest.value = null;
  // Back from a panel, the same page continues. It may have got another address meanwhile.
  if (isOnPanel && history.state?.depth === depth - 1 && location.hash !== address) {
    history.replaceState(history.state, "", address);
  }
  numberEntry();
  hideForeignRoute();
  depth = history.state.depth;
  enterEntry();
  const parts = readRoute();
  if (parts.join("/") !== route.value.join("/")) route.value = parts;
  shownRoute.value = parts;
  query.value = readQuery();
  panel.value = history.state.panel ?? null;
  isOnPanel = panel.value !== null;
  address = location.hash;
}

// After a reload, panels are closed.
history.replaceState({ ...history.state, depth: history.state?.depth ?? 0, panel: undefined, page: undefined }, "");
enterEntry();
depth = history.state.depth;
addEventListener("popstate", onMove);
addEventListener("hashchange", onMove);
onChanges(["left"], update);
