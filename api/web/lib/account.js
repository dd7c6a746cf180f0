// The account that is logged in at this browser, and requests to /v1 in its name.
import { exclusion, isMembersOnly, isSuspended } from "./access.js";
import { announce, logicalTime, setReadTime } from "./changes.js";
import { isCutOff, watchingNode } from "./outage.js";
import { Failure, request } from "./server.js";
import { loadSite } from "./site.js";
import { Store, databaseOf, keep, persistentStore, readStored, removeStored, storedNames } from "./store.js";
import { t, textsLoaded } from "./texts.js";
import { showNotice } from "../ui/notice.js";

/** The options of requests that hash a password, which may take long. */
export const SLOW = { isSlow: true };

/** `{ id, name, token }`, or `null`. */
export const account = persistentStore("account", null);

/** Whether the OpenID provider may still be logged in as somebody who has left this browser. */
export const needsReauthentication = persistentStore("reauthenticate", null);

/** While the login dialog is open: the function that closes it. */
export const loginRequest = new Store(null);
/** The name of the text that says why the login dialog is open, such as `logInTo.like`. */
export const loginReason = new Store("logIn");

/** While the user is asked to log in again for a sensitive change: the function that ends this, with its success. */
export const confirmationRequest = new Store(null);
const LOGIN_TOO_OLD = 2015;
const LOGIN_REQUIRED = 2002;

/** The name of the account whose session has ended without a logout here, until the next login. */
export const endedName = new Store(undefined);

/** The link keys of unlisted videos, by video id. `call` adds the key to every request about such a video. */
export const linkKeys = new Map();

/** What live events announce. The node that serves a read may lag the one that sent the event. */
const ANNOUNCED = /^(conversations|groups|notifications|me)\b/;
const LAG_MAX_MS = 10_000;
/** What a guest can read. At a node that is cut off, it is read without the token: the node may have missed a logout. */
const PUBLIC = /^(feeds\/(?!following)|videos\/(?!.*stats)|users|tags|search)/;
/** What a members-only site refuses to guests and suspended accounts. The app does not ask for it. */
const OF_MEMBERS = /^(feeds|videos|views|tags|search|conversations|groups|notifications|me\/unread)\b/;
/** What a node that is cut off still tells an admin. */
const OF_NODES = /^admin\/(nodes|health)$/;
/** The stored values that belong to the browser. All others belong to the account. */
const OF_BROWSER = [
  "account",
  "autoplay",
  "captionLanguage",
  "captions",
  "commentOrder",
  "language",
  "pushPaused",
  "quality",
  "reauthenticate",
  "receipts",
  "sound",
  "theme",
];
/** The stored values that outlast a session that has expired, or that a restore has lost. */
const UNSENT = /^(outbox\.|draft\.|owner$)/;
/** How far this device's clock may be behind that of the cluster. */
const CLOCK_ERROR_MS = 5 * 60_000;

/** Counts the accounts that have left. Components below a key with this value lose their state. */
export const departures = new Store(0);
/** The promise of the latest write. */
export const lastWrite = new Store(null);
/** The last task of each queue of `inOrder`. */
const queues = new Map();
let presence = new AbortController();
let current = account.value;
let hasReadAsGuest = false;
let announcedAt = -Infinity;

/** Makes the next reads of what events announce linearizable. Other reads need no leader, and stay available. */
export function expectChanges() {
  announcedAt = performance.now();
}

/**
 * Returns `send(token)`; without a login, the token is undefined. If the session has ended, forgets it and throws.
 * If the request needs a recent login, asks for one and repeats the request.
 */
export async function withToken(send) {
  const token = account.value?.token;
  try {
    return await send(token);
  } catch (failure) {
    if (failure.code === LOGIN_TOO_OLD && account.value?.token === token && (await isConfirmed()))
      return withToken(send);
    // The site may have been closed since this page was loaded. The entrance then replaces what would show the failure.
    if (failure.status === 401 && !token && !isMembersOnly.value) await loadSite();
    if (failure.isExcluded && account.value?.token === token) {
      isSuspended.value = true;
      isMembersOnly.value = true;
    }
    // The node may have missed the login.
    if (failure.status === 401 && token && isCutOff.value) throw unavailable();
    if (failure.status === 401 && token && account.value?.token === token) {
      const keepsUnsent = isExpiryDue() || (mayKeepAfterRestore() && (await wasRestored()));
      if (account.value?.token === token) endSession(keepsUnsent, failure.notice);
    }
    throw failure;
  }
}

/** `notice` names a text that replaces the usual one. */
function endSession(keepsUnsent, notice) {
  const hasUnsent = storedNames().some((name) => name.startsWith("outbox."));
  if (keepsUnsent) keep("owner", { id: account.value.id, hasExpired: true });
  endedName.value = account.value.name;
  account.value = null;
  textsLoaded.then(() => showNotice(t(notice ?? (hasUnsent ? "sessionEndedUnsent" : "sessionEnded"))));
}

function mayKeepAfterRestore() {
  const hasUnsent = storedNames().some((name) => name !== "owner" && UNSENT.test(name));
  return hasUnsent && readStored("owner")?.timeline !== undefined;
}

/** Returns whether the site has gone back to an earlier state since it last accepted the session. */
async function wasRestored() {
  const timeline = await readTimeline();
  return timeline !== null && timeline !== readStored("owner")?.timeline;
}

async function readTimeline() {
  const { timeline } = await request("GET", "v1/site");
  return timeline ?? null;
}

/**
 * Sends a request to `/v1/{path}`, with the token if there is one, and announces it if it is a write. The options are
 * those of `request`. It fails if the account leaves before the response arrives.
 * @type {Send<"/v1/">}
 */
export async function call(method, path, given) {
  if (exclusion.value && OF_MEMBERS.test(path)) throw excluded();
  const { signal } = presence;
  const query = { key: linkKeyOf(path), ...given?.query };
  const options = { ...given, query, signal };
  try {
    const result = await (method === "GET" ? get(path, options) : write(method, path, options));
    if (!signal.aborted) return result;
  } catch (failure) {
    if (!signal.aborted || failure.status === 401) throw failure;
  }
  throw accountLeft();
}

/**
 * Returns the link key that a request to `path` needs, if this page knows one.
 * @param {string} path
 * @returns {string | undefined}
 */
export function linkKeyOf(path) {
  return linkKeys.get(path.match(/^videos\/(\d+)/)?.[1]);
}

/** @type {<P extends string>(path: Readable<P>, query?: object) => Promise<Resource<P>>} */
export function read(path, query) {
  return call("GET", /** @type {any} */ (path), { query });
}

/**
 * Reads the next page of a list. Skips empty pages, which the API may return before the end.
 * @type {<P extends string>(path: Readable<P>, cursor?: string, query?: object) => Promise<Resource<P>>}
 */
export async function readPage(path, cursor, query) {
  /** @type {any} */
  let page = { next_cursor: cursor };
  do page = await read(path, { ...query, cursor: page.next_cursor });
  while (page.items.length === 0 && page.next_cursor);
  return page;
}

/** Returns whether there is an account, after showing the login dialog if necessary. `reason` names its title. */
export async function isLoggedIn(reason = "logIn") {
  if (account.value) return true;
  loginRequest.value?.();
  loginReason.value = reason;
  return new Promise((resolve) => {
    loginRequest.value = () => {
      loginRequest.value = null;
      resolve(account.value !== null);
    };
  });
}

/** Returns `send()`. If there is no valid session, asks the user to log in first; returns `undefined` if they don't. */
export async function asUser(send, reason) {
  let user;
  while (await isLoggedIn(reason)) {
    user ??= account.value.id;
    // What one person began is not repeated for another.
    if (user !== account.value.id) return;
    try {
      return await send();
    } catch (failure) {
      if (failure.status !== 401) throw failure;
    }
  }
}

/** Returns `send()`, after the earlier calls with this `name` have ended. Fails if the account leaves until then. */
export function inOrder(name, send) {
  const { signal } = presence;
  const run = () => (signal.aborted ? Promise.reject(accountLeft()) : send());
  const task = (queues.get(name) ?? Promise.resolve()).then(run, run);
  queues.set(name, task);
  return task.finally(() => queues.get(name) === task && queues.delete(name));
}

/**
 * Stores when the session expires, and in which timeline of the site it is valid, unless both are known. A 401 does not
 * distinguish an expiry or a restore from a revocation. `loadedTimeline` is the one that this page has loaded.
 */
export async function noteExpiry(loadedTimeline = null) {
  const known = readStored("owner");
  if (known?.expiresAt && known.timeline === loadedTimeline && !isExpiryDue()) return;
  // The page may have been open during a restore.
  const timeline = await readTimeline();
  const { items } = await read("me/sessions", { limit: 100 });
  const session = items.find((it) => it.current);
  const owner = readStored("owner");
  if (session && owner) keep("owner", { ...owner, expiresAt: Date.parse(session.expires_at), timeline });
}

function isExpiryDue() {
  return Date.now() + CLOCK_ERROR_MS > readStored("owner")?.expiresAt;
}

async function get(path, options) {
  if (account.value && isCutOff.value) return (OF_NODES.test(path) ? getWhileCutOff : getAsGuest)(path, options);
  const isFresh = ANNOUNCED.test(path) && performance.now() - announcedAt < LAG_MAX_MS;
  if (!account.value) return exchange("GET", path, options);
  return watchingNode((cutOff) => {
    const signal = AbortSignal.any([options.signal, cutOff]);
    const retry = (failure) =>
      cutOff.aborted && !options.signal.aborted ? get(path, options) : Promise.reject(failure);
    return exchange("GET", path, { isFresh, ...options, signal }).catch(retry);
  });
}

function getWhileCutOff(path, options) {
  return exchange("GET", path, { ...options, isSlow: true });
}

async function getAsGuest(path, options) {
  if (isMembersOnly.value || !PUBLIC.test(path)) throw unavailable();
  hasReadAsGuest = true;
  const { cursor, ...query } = options.query;
  try {
    // The earliest time, so that it does not replace what is known about the account's likes and follows.
    return setReadTime(
      await request("GET", /** @type {any} */ (`v1/${path}`), { ...options, isOnce: Boolean(cursor) }),
      0,
    );
  } catch (failure) {
    // A cursor may be valid only for the account, or at a node that is ahead.
    if (cursor && failure.code) return getAsGuest(path, { ...options, query });
    // What a guest cannot see may still exist.
    throw failure.isRejection ? unavailable() : failure;
  }
}

async function write(method, path, options) {
  const tell = (change) => options.signal.aborted || announce({ kind: `${method} ${path}`, isOwn: true, ...change });
  const send = () => exchange(method, path, options);
  try {
    const sending = options.isSlow ? send() : watchingNode(send);
    lastWrite.value = sending;
    const result = await sending;
    tell({ result });
    return result;
  } catch (failure) {
    // What was to be deleted may be gone already, or an earlier attempt may have been applied.
    if (!failure.isRejection || failure.isRepeated || failure.status === 404) tell({ isUncertain: true });
    throw failure;
  }
}

async function exchange(method, path, options) {
  const time = logicalTime();
  const send = (token) => request(method, /** @type {any} */ (`v1/${path}`), { ...options, token });
  return setReadTime(await withToken(send), time);
}

function unavailable() {
  return new Failure({ status: 503, code: 5001 });
}

function excluded() {
  return new Failure(account.value ? { status: 403, name: "members_only" } : { status: 401, code: LOGIN_REQUIRED });
}

function updateExclusion() {
  const reason = account.value ? (isSuspended.value ? "suspended" : null) : "guest";
  exclusion.value = isMembersOnly.value ? reason : null;
}

function accountLeft() {
  return Object.assign(new Failure({ status: 409 }), { text: "sessionEnded" });
}

function isConfirmed() {
  confirmationRequest.value?.(false);
  return new Promise((resolve) => {
    confirmationRequest.value = (isConfirmed) => {
      confirmationRequest.value = null;
      resolve(isConfirmed);
    };
  });
}

/** Discards all that the page holds for the account. Every way of leaving, in every tab, ends here. */
function discardState() {
  presence.abort();
  presence = new AbortController();
  queues.clear();
  linkKeys.clear();
  confirmationRequest.value?.(false);
  announce({ kind: "left" });
  departures.value += 1;
}

/**
 * Erases what an earlier session has stored, unless another tab has done so: this one may have slept through a logout
 * and a login. `before` is the account that has just left this tab, if any.
 *
 * The stored value `owner` is `{ id, token, expiresAt, timeline }`, or `{ id, hasExpired }` until the login after an
 * expiry or a restore.
 */
function handOverStorage(before) {
  const own = account.value;
  const owner = readStored("owner");
  if (own && owner?.token === own.token) return;
  const keepsUnsent = owner?.hasExpired && (!own || own.id === owner.id);
  const stays = (name) =>
    OF_BROWSER.includes(name) || (keepsUnsent && UNSENT.test(name)) || (!before && isGuestDraft(name));
  // Releases up to 0.12.0 stored no owner.
  if (before || owner || !own) removeStored((name) => !stays(name));
  const former = before ?? owner;
  if (former && !keepsUnsent) removeDatabase(databaseOf(former.id)).catch(console.warn);
  if (own) keep("owner", { id: own.id, token: own.token });
}

/** A guest's own comments have no `writer`. */
function isGuestDraft(name) {
  return name.startsWith("draft.comment.") && !readStored(name)?.writer;
}

async function removeDatabase(name) {
  globalThis.indexedDB?.deleteDatabase(name);
}

/** Deletes the databases that remain because the browser was closed during a logout. */
async function removeForeignDatabases() {
  for (const { name } of (await globalThis.indexedDB?.databases()) ?? []) {
    const owner = readStored("owner") ?? account.value;
    if (name.startsWith(databaseOf("")) && name !== databaseOf(owner?.id)) await removeDatabase(name);
  }
}

updateExclusion();
handOverStorage();
removeForeignDatabases().catch(console.warn);
account.subscribe((own) => {
  const before = current;
  current = own;
  if (before?.token === own?.token) return;
  updateExclusion();
  handOverStorage(before);
  if (before) discardState();
  if (own) endedName.value = undefined;
  if (own) announce({ kind: "viewer" });
});
isSuspended.subscribe(updateExclusion);
isMembersOnly.subscribe((isOn) => {
  updateExclusion();
  // What a guest has loaded or is playing must go.
  if (isOn && !account.value) discardState();
});
// No event tells a guest that the site was closed or opened.
document.addEventListener("visibilitychange", () => document.hidden || account.value || loadSite());
isCutOff.subscribe((isOn) => {
  if (!isOn && hasReadAsGuest) announce({ kind: "viewer" });
  hasReadAsGuest = false;
});
