// Reloads the page between two videos, and continues the feed at the same place. Only a new page has a policy that
// allows other nodes. After the reload, main.js imports this module before it draws anything.
import { speed } from "./speed.js";
import { FEEDS, startingWith } from "./videos.js";
import { reportViews } from "./views.js";
import { account, confirmationRequest, lastWrite, linkKeys, loginRequest } from "../lib/account.js";
import { onChanges } from "../lib/changes.js";
import { isReloadHeld } from "../lib/holds.js";
import { pageVisit, panel, route } from "../lib/route.js";
import { atNode, home } from "../lib/server.js";
import { readStored } from "../lib/store.js";
import { modal } from "../ui/modal.js";

const SAVED = "yin.feed";
const RELOADED_AT = "yin.reloadedAt";
/** A tab reloads at most once in this time. */
const PAUSE_MS = 600_000;
/** So many videos before the current one are kept. */
const EARLIER_MAX = 50;

/** @type {(() => void) | null} */
let stopWaiting = null;
let pendingWrites = 0;

/**
 * Reloads when the viewer next moves to another video of this feed, if nothing would be lost and `isUseful` agrees.
 * @param {() => Promise<boolean>} isUseful
 */
export function reloadBetweenVideos(isUseful) {
  cancelReload();
  const list = shownList();
  if (!list) return;
  let { place, moves } = list;
  stopWaiting = list.changes.subscribe(() => {
    // The place also changes when the list loses an earlier video, or restarts.
    const isSwipe = list.place !== place && list.moves === moves;
    ({ place, moves } = list);
    if (isSwipe) tryReload(list, isUseful).catch(console.warn);
  });
}

export function cancelReload() {
  stopWaiting?.();
  stopWaiting = null;
}

/** @type {(list: import("../lib/list.js").List, isUseful: () => Promise<boolean>) => Promise<void>} */
async function tryReload(list, isUseful) {
  if (!mayReload(list)) return;
  if (!(await isUseful())) return cancelReload();
  await reportViews();
  if (pendingWrites > 0 || !mayReload(list)) return;
  cancelReload();
  // These throw if the browser forbids storage. The page then stays.
  sessionStorage.setItem(RELOADED_AT, `${Date.now()}`);
  save(list);
  // With `api.redirect_to_nearest`, the page could otherwise open at another origin, without the login and the drafts.
  const state = { ...history.state, isResumed: true, search: location.search };
  history.replaceState(state, "", `${home}?redirected${location.hash}`);
  // The viewer can move on until the new page arrives.
  addEventListener("pagehide", () => history.state?.isResumed && save(list), { once: true });
  location.reload();
}

/** @param {import("../lib/list.js").List} list */
function mayReload(list) {
  const isWatching = list === shownList() && list.items[list.place] && !document.hidden;
  const isOpen = [panel, modal, loginRequest, confirmationRequest].some((it) => it.value);
  const isEnlarged = document.fullscreenElement || document.pictureInPictureElement;
  const isDue = Date.now() - Number(sessionStorage.getItem(RELOADED_AT)) >= PAUSE_MS;
  const isLoginKept = readStored("account")?.id === account.value?.id;
  if (!isWatching || isOpen || isEnlarged || !isDue || !isLoginKept || isReloadHeld()) return false;
  // Whatever holds unsaved work cancels this event.
  return dispatchEvent(new Event("beforeunload", { cancelable: true }));
}

/** Returns the list of a feed or of a shared video. Other pages have none that can be resumed. */
function shownList() {
  const [page = "", id] = route.value;
  return page === "video" && id ? startingWith(id, linkKeys.get(id), pageVisit.value) : FEEDS.get(page);
}

/** @param {import("../lib/list.js").List} list */
function save(list) {
  const first = Math.max(0, list.place - EARLIER_MAX);
  // An entry has the reason for a video, and its record the latest state.
  const items = list.items.slice(first).map((video) => ({ ...list.entries.get(video.id), ...video }));
  const page = { items, next_cursor: list.cursor };
  const saved = { page, place: list.place - first, speed: speed.value, owner: account.value?.id };
  sessionStorage.setItem(SAVED, JSON.stringify(saved, withHomeUrls));
}

/**
 * The next page may not name the node that has sent a video, and its policy then forbids that node's URLs.
 * @type {(name: string, value: unknown) => unknown}
 */
function withHomeUrls(name, value) {
  return typeof value === "string" && /(^|_)url$/.test(name) ? atNode(value, home) : value;
}

function resume() {
  const { search = "", ...state } = history.state;
  history.replaceState({ ...state, isResumed: false }, "", home + search + location.hash);
  const saved = JSON.parse(sessionStorage.getItem(SAVED));
  sessionStorage.removeItem(SAVED);
  if (!saved || saved.owner !== account.value?.id) return;
  speed.value = saved.speed;
  shownList()?.resume(saved.page, saved.place);
}

/** A reload can be cancelled, or arrive at another route. Its feed may have private videos and link keys. */
function forgetSaved() {
  try {
    sessionStorage.removeItem(SAVED);
  } catch {
    // A browser that forbids this has saved nothing.
  }
}

onChanges(["left"], forgetSaved);
lastWrite.subscribe(async (write) => {
  pendingWrites += 1;
  await Promise.allSettled([write]);
  pendingWrites -= 1;
});
if (history.state?.isResumed) resume();
else forgetSaved();
