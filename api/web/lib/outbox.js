// The messages and comments that the user has written, until the cluster has acknowledged them.
//
// Each entry is stored under its idempotency key, so tabs do not overwrite each other's entries. Tabs need no lock:
// each sends only the first entry of a path, and waits for its outcome. If two send the same entry, the key makes
// that one write.
import { account, call, endedName, isLoggedIn, linkKeyOf } from "./account.js";
import { onChanges } from "./changes.js";
import { isGroup } from "./groups.js";
import { newKey } from "./keys.js";
import { partsOf } from "./links.js";
import { Failure, REQUEST_EXPIRED, request } from "./server.js";
import { Store, keep, onStorage, readStored, storedNames } from "./store.js";
import { explain, t } from "./texts.js";

const PREFIX = "outbox.";
const ENTRIES_MAX = 200;
/** The cluster remembers a key for an hour. The remainder allows for a request that is delayed on its way. */
const KEY_LIFETIME_MS = 50 * 60_000;
/** The pause after a temporary failure doubles between these bounds. */
const PAUSE_MIN_MS = 1_000;
const PAUSE_MAX_MS = 15_000;
/** If another tab makes no progress for this time, this one sends too. That tab may be closed or frozen. */
const TAKEOVER_MS = 5_000;
const USER_NOT_FOUND = 3001;
const VIDEO_NOT_FOUND = 3002;
export const MESSAGE_NOT_FOUND = 3040;
const RATE_LIMITED = 4004;

/** @type {Store<OutboxEntry[]>} The account's entries, oldest first. */
export const outbox = new Store([]);
/** @type {Store<OutboxEntry>} The entry that this tab has last stopped sending. */
export const lastFailed = new Store(null);

/** The entries that the browser could not store, by key. They last as long as the page. */
const unstored = new Map();
/** By the path that this tab is sending to: a function that ends the current pause. */
const senders = new Map();
/** The entries of a session that was revoked. They are only in memory, until the next login. */
let interrupted = [];
let takeover;

/**
 * Adds an entry for the account that is logged in, and begins to send it. Returns its key.
 * Throws a [Failure] if the outbox already has `ENTRIES_MAX` entries.
 * @param {Pick<OutboxEntry, "path" | "title" | "text" | "body" | "after" | "thread">} written
 */
export function enqueue(written) {
  if (reload().length >= ENTRIES_MAX) throw Object.assign(new Failure({}), { text: "outbox.full" });
  const linkKey = linkKeyOf(written.path);
  const key = newKey();
  store({ ...written, linkKey, key, writer: account.value.id, writtenAt: nextTime(), state: "pending" });
  sendAll();
  return key;
}

/** Sends a rejected or unconfirmed entry again. A rejected one moves to the end, since others have passed it. */
export function retry({ key, state, writtenAt }) {
  const time = state === "rejected" ? nextTime() : writtenAt;
  update(key, { state: "pending", writtenAt: time, attemptedAt: undefined, waitsFor: undefined });
  sendAll();
}

/** Deletes an entry. An attempt that has already begun may still succeed. */
export function discard({ key }) {
  remove(key);
  sendAll();
}

/** Returns why an entry was rejected, in the current language. */
export function explainRejection(entry) {
  const isToGroup = isMessage(entry) && isGroup(entry.path.split("/")[1]);
  if (entry.rejection.code === USER_NOT_FOUND && isToGroup) return t("outbox.notMember");
  // A user who blocks the writer looks like a missing one, although the conversation has their name.
  if (entry.rejection.code === USER_NOT_FOUND) return t("outbox.unreachable");
  return explain(entry.rejection, isMessage(entry) ? "conversations" : "comments");
}

/** Returns the highest id of these messages or comments, as the `after` of an entry. */
export function newestId(items) {
  return Math.max(0, ...items.map((item) => Number(item.id)));
}

/**
 * Returns whether `items` already have the message or comment of an entry: a list can load it before the response
 * arrives. This only avoids showing it twice; the entry stays until it is acknowledged.
 * @param {OutboxEntry} entry
 */
export function isListed({ state, attemptedAt, after, writer, body }, items) {
  const isSame = (item) =>
    Number(item.id) > after &&
    (item.sender_id ?? item.author.id) === writer &&
    item.text === (body.text ?? "") &&
    (!body.video_id || item.video_id === body.video_id);
  return state === "pending" && attemptedAt !== undefined && items.some(isSame);
}

function sendAll() {
  for (const path of new Set(reload().map((entry) => entry.path))) {
    if (senders.has(path)) senders.get(path)();
    else sendInOrder(path);
  }
}

async function sendInOrder(path) {
  senders.set(path, () => {});
  let pauseMs = PAUSE_MIN_MS;
  for (let entry = firstOf(path); entry?.state === "pending"; entry = firstOf(path)) {
    // A longer wait means that the clock was set back.
    const waitMs = entry.notBefore - Date.now();
    if (waitMs > 0 && waitMs < KEY_LIFETIME_MS) {
      await pause(path, waitMs);
    } else if (await attempt(entry)) {
      await pause(path, pauseMs);
      pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS);
    } else {
      pauseMs = PAUSE_MIN_MS;
    }
  }
  senders.delete(path);
}

/** Waits for `ms`, or until `sendAll` is called. */
function pause(path, ms) {
  return new Promise((resolve) => {
    senders.set(path, resolve);
    setTimeout(resolve, ms);
  });
}

/**
 * An unconfirmed entry holds back the later ones, because the user may yet send it. A rejected one does not.
 * @returns {OutboxEntry & { notBefore?: number }}
 */
function firstOf(path) {
  return reload().find((entry) => entry.path === path && entry.state !== "rejected");
}

/** Sends an entry once, and records the outcome. Returns the failure if it is temporary. */
async function attempt(entry) {
  const { key, path, requestKey = key } = entry;
  // The writer may not have seen all messages, so the read mark stays.
  const body = isMessage(entry) ? { ...entry.body, keep_unread: true } : entry.body;
  // The clock may have been set back.
  if (Math.abs(Date.now() - entry.attemptedAt) > KEY_LIFETIME_MS) return stop(key, { state: "unconfirmed" });
  try {
    // An attempt without a network would leave the outcome in doubt. A local node can work without one.
    if (navigator.onLine === false) await request("GET", "v1/site");
  } catch (failure) {
    return postpone(entry, failure);
  }
  const attemptedAt = entry.attemptedAt ?? Date.now();
  if (!update(key, { attemptedAt })) return;
  try {
    // The link may have been replaced since the entry was written.
    const query = { key: linkKeyOf(path) ?? entry.linkKey };
    const { id } = await call("POST", path, { body, query, key: requestKey, expiresAt: attemptedAt + KEY_LIFETIME_MS });
    remove(key);
    update(firstOf(path)?.key, { after: Number(id) });
  } catch (failure) {
    return handleFailure(entry, failure);
  }
}

function handleFailure(entry, failure) {
  const { key, text, body } = entry;
  const { reply_to, ...unquoted } = body;
  // The only request was rejected, so there is no doubt. After an expiry, `update` would not find the entry.
  if (failure.status === 401 && !failure.isRepeated && readStored(PREFIX + key)) keep(PREFIX + key, entry);
  if (failure.status === 401) isLoggedIn();
  const hasSessionEnded = failure.status === 401 || failure.text === "sessionEnded";
  const isTemporary = failure.status === 408 || [RATE_LIMITED, REQUEST_EXPIRED].includes(failure.code);
  if (hasSessionEnded || isTemporary || !failure.isRejection) return postpone(entry, failure);
  // A link to a video that cannot be shared is ordinary text.
  const hasLink = partsOf(text).some((part) => part.href?.startsWith(`#/video/${body.video_id}`));
  if (hasLink && failure.code === VIDEO_NOT_FOUND) update(key, { body: { text, reply_to } });
  // The original is hidden by now. The new key is derived, because another tab may be sending this entry too.
  else if (reply_to && failure.code === MESSAGE_NOT_FOUND)
    update(key, { body: unquoted, requestKey: `${key}-unquoted` });
  else
    stop(key, {
      state: "rejected",
      rejection: { ...failure, message: failure.message, retryAt: Number(failure.retryAt) },
    });
}

/** `notBefore` makes every tab honour `Retry-After`. Only a rate limit holds at all nodes, and so for its whole time. */
function postpone({ key }, failure) {
  const notBefore = failure.code === RATE_LIMITED ? Number(failure.retryAt) : Date.now() + (failure.backoffMs || 0);
  update(key, { waitsFor: failure.isUnanswered ? "network" : "server", notBefore });
  return failure;
}

function stop(key, changes) {
  lastFailed.value = update(key, changes);
}

function isMessage({ path }) {
  return path.startsWith("conversations/");
}

function nextTime() {
  return Math.max(Date.now(), (reload().at(-1)?.writtenAt ?? 0) + 1);
}

/** Returns the changed entry, or `null` if it has been sent or deleted meanwhile. */
function update(key, changes) {
  const entry = reload().find((it) => it.key === key);
  return entry ? store({ ...entry, ...changes }) : null;
}

function store(entry) {
  if (keep(PREFIX + entry.key, entry)) unstored.delete(entry.key);
  else unstored.set(entry.key, entry);
  reload();
  return entry;
}

function remove(key) {
  keep(PREFIX + key, null);
  unstored.delete(key);
  reload();
}

/** Reads the entries again, since another tab may have changed them, and returns them. */
function reload() {
  const names = storedNames().filter((name) => name.startsWith(PREFIX));
  const stored = names.map(readStored).filter((entry) => entry && !unstored.has(entry.key));
  const own = [...stored, ...unstored.values()].filter((entry) => entry.writer === account.value?.id);
  outbox.value = own.sort((one, other) => one.writtenAt - other.writtenAt || one.key.localeCompare(other.key));
  return outbox.value;
}

onChanges(["left"], () => {
  const isErased = ({ key }) => !readStored(PREFIX + key);
  interrupted = endedName.value && !account.value ? outbox.value.filter(isErased) : [];
  unstored.clear();
  lastFailed.value = null;
  reload();
});
onChanges(["viewer"], () => {
  if (!account.value) return;
  for (const entry of interrupted.splice(0)) if (entry.writer === account.value.id) store(entry);
  sendAll();
});
onChanges(["reset", "resumed"], sendAll);
onStorage(
  (name) => name.startsWith(PREFIX),
  () => {
    reload();
    clearTimeout(takeover);
    takeover = setTimeout(sendAll, TAKEOVER_MS);
  },
);
addEventListener("online", sendAll);
addEventListener("beforeunload", (event) => unstored.size + interrupted.length > 0 && event.preventDefault());
sendAll();
