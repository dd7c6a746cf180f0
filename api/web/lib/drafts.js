// The storage of drafts: videos that the account has not posted yet. See `Draft` in types.d.ts.
//
// The file is in the account's IndexedDB database, in numbered parts, so that a recording is stored while it grows.
// The record is stored twice, and the newer copy counts. localStorage takes a write just before a reload, tells other
// tabs, and works when the database is full. But browsers flush it late, so only the database survives a crash.
import { account } from "./account.js";
import { newKey } from "./keys.js";
import { databaseOf, keep, onStorage, readStored, storedNames } from "./store.js";

const PREFIX = "draft.video.";
const LOCK = "yin.draft.";
/** After this time, a database that does not open counts as unavailable. */
const OPEN_MS = 15_000;

let lock = { id: null, release() {} };

/**
 * Returns the drafts that no tab has locked: first those with a video, and of these the latest.
 * @returns {Promise<Draft[]>}
 */
export async function listDrafts() {
  upgradeDraft();
  const durable = await transact(["drafts"], "readonly", (drafts) => drafts.getAll()).catch(warnAnd([]));
  const locks = await navigator.locks?.query().catch(warnAnd(null));
  const names = storedNames().filter((name) => name.startsWith(PREFIX));
  const copies = [...durable, ...names.map(readStored)].filter(Boolean);
  copies.sort((one, other) => one.savedAt - other.savedAt);
  const drafts = [...new Map(copies.map((it) => [it.id, it])).values()];
  for (const { id } of drafts.filter((it) => it.isDeleted)) deleteDraft(id);
  return drafts
    .filter((it) => !it.isDeleted && !locks?.held.some(({ name }) => name === LOCK + it.id))
    .sort((one, other) => Number(!one.source) - Number(!other.source) || other.savedAt - one.savedAt);
}

/** Returns whether any draft has a video. */
export function hasVideoDraft() {
  return storedNames().some((name) => name.startsWith(PREFIX) && readStored(name)?.source);
}

/** @param {Draft} draft */
export function saveDraft({ id, title, access, trim, source, stored, wantsSound = null }) {
  const record = { id, title, access, trim, source, stored, wantsSound, savedAt: Date.now() };
  keep(PREFIX + id, record);
  transact(["drafts"], "readwrite", (drafts) => drafts.put(record, id)).catch(console.warn);
}

/** Deletes a draft with its file. If the page is closed meanwhile, `listDrafts` finishes that. */
export async function deleteDraft(id) {
  keep(PREFIX + id, { id, isDeleted: true, savedAt: Date.now() });
  const remove = (drafts, parts) => {
    parts.delete(partsOf(id));
    return drafts.delete(id);
  };
  await transact(["drafts", "parts"], "readwrite", remove).catch(console.warn);
  keep(PREFIX + id, null);
}

/** Stores the part `index`, from 0, of a draft's file. Returns whether the browser has accepted it. */
export function savePart(id, index, blob) {
  const saving = transact(["parts"], "readwrite", (parts) => parts.put({ index, blob }, [id, index]));
  return saving.then(() => true, warnAnd(false));
}

/**
 * Returns a draft's file up to the first missing part. It is empty if nothing was stored.
 * @param {Draft} draft
 */
export async function readFile({ id, source }) {
  const found = await transact(["parts"], "readonly", (parts) => parts.getAll(partsOf(id))).catch(warnAnd([]));
  const blobs = found.filter(({ index }, place) => index === place).map(({ blob }) => blob);
  return new File(blobs, source.name, { type: source.type });
}

/**
 * Hides the draft `id` from `listDrafts` until this is called with another one or with `null`, or this tab ends. Not
 * over plain HTTP.
 */
export function lockDraft(id) {
  if (id === lock.id) return;
  lock.release();
  const released = new Promise((resolve) => {
    lock = { id, release: () => resolve(null) };
  });
  if (id) navigator.locks?.request(LOCK + id, { mode: "shared" }, () => released).catch(console.warn);
}

/** Calls `listener` with the draft `currentId()` when another tab may have changed it, and with `null` if it is gone. */
export function watchDraft(currentId, listener) {
  const load = () => {
    if (!currentId()) return;
    const draft = readStored(PREFIX + currentId());
    listener(draft?.isDeleted ? null : draft);
  };
  onStorage((name) => name === PREFIX + currentId(), load);
}

/**
 * Calls `use` with the stores `names`, and returns the result of its request after the commit. Transactions run in
 * the order of the calls. No connection stays open: that of a frozen tab would block the deletion at a logout.
 */
function transact(names, mode, use) {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open(databaseOf(account.value.id));
    const timer = setTimeout(() => reject(new Error("the database does not open")), OPEN_MS);
    opening.onerror = () => reject(opening.error);
    opening.onupgradeneeded = () => {
      for (const name of ["drafts", "parts"]) opening.result.createObjectStore(name);
    };
    opening.onsuccess = () => {
      clearTimeout(timer);
      try {
        const transaction = opening.result.transaction(names, mode);
        const request = use(...names.map((name) => transaction.objectStore(name)));
        transaction.oncomplete = () => resolve(request.result);
        transaction.onabort = () => reject(transaction.error);
      } catch (error) {
        reject(error);
      }
      opening.result.close();
    };
  });
}

function partsOf(id) {
  return IDBKeyRange.bound([id, 0], [id, Infinity]);
}

function warnAnd(fallback) {
  return (error) => {
    console.warn(error);
    return fallback;
  };
}

/** Releases up to 0.12.0 kept one draft in four values, without its file. */
function upgradeDraft() {
  const names = ["title", "access", "trim", "upload"].map((part) => `draft.${part}.${account.value.id}`);
  const [title, access, cut, stored] = names.map(readStored);
  const source = stored && { name: stored.name, size: parseInt(stored.fingerprint, 10) };
  const trim = source && cut?.file === `${source.size} ${source.name}` ? cut.trim : {};
  if (title || access || stored)
    saveDraft({ id: newKey(), title: title ?? "", access: access ?? {}, trim, source, stored });
  for (const name of names) keep(name, null);
}
