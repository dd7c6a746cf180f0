// The current import. It sends one video at a time, and continues while other pages are open.
import { list } from "./archive.js";
import { captionsOf, fieldsOf, headersOf, plan, withinQuotas } from "./plan.js";
import { account, call } from "../lib/account.js";
import { keepAwake } from "../lib/awake.js";
import { accountStore, announce, onChanges } from "../lib/changes.js";
import { holdReload } from "../lib/holds.js";
import { newKey } from "../lib/keys.js";
import { loadSite, site } from "../lib/site.js";
import { keep, readStored } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { abandon, persistently, transfer } from "../lib/tus.js";
import { showNotice } from "../ui/notice.js";

const SUSPENDED = 2020;
const RATE_LIMITED = 4004;
/** How long a node may take to check and store a video, before another one is asked. */
const CHECK_MS = 120_000;
/** The stored `{ key, size, id }` of the unfinished upload. */
const PENDING = "draft.import";
const BLANK = { step: "choosing", failure: null };

/**
 * `step` is `"choosing"`, `"reading"`, `"reviewing"`, `"sending"` or `"done"`. From the third on, there are the results
 * of `plan`, `usage`, and the `choices` of audiences. Items get `isExcluded`, `isDone`, `declaresAi`,
 * `failure` and `warning`.
 * `batch` has the items of the last start, and `current` is being sent.
 */
export const job = accountStore(BLANK);
/** The bytes of the current item that are `sent`, and whether the job `isWaiting`, and what it `waitsFor`. */
export const progress = accountStore({});
let running = new AbortController();

/** Reads the chosen files, and sends nothing of them. */
export async function choose(chosen) {
  const signal = restart();
  job.value = { step: "reading" };
  try {
    const [{ files, skipped }, own, usage] = await Promise.all([list(chosen), ownVideos(), loadUsage(), loadSite()]);
    const planned = await plan(files, site.value, own);
    planned.skipped = files.length > 0 || skipped.length === 0 ? [...skipped, ...planned.skipped] : skipped;
    if (!signal.aborted) job.value = { step: "reviewing", ...planned, usage, choices: {} };
  } catch (failure) {
    if (!signal.aborted) job.value = { ...BLANK, failure };
  }
}

export function edit(changes = {}) {
  job.value = { ...job.value, ...changes };
}

/** Returns the selected items that are `fitting`, and the quotas that the others have `exceeded`. */
export function nextBatch() {
  const { items, usage } = job.value;
  return withinQuotas(
    items.filter((it) => !it.isDone && !it.isExcluded),
    site.value.quotas ?? {},
    usage,
  );
}

export async function start() {
  const signal = restart();
  const batch = nextBatch().fitting;
  for (const item of batch) item.failure = null;
  edit({ step: "sending", batch, failure: null });
  try {
    for (const item of batch) await importItem(item, signal);
    edit({ step: "done", current: null });
  } catch (failure) {
    if (signal.aborted) return;
    review(failure);
  }
  announce({ kind: "POST videos", isOwn: true });
  if (!location.hash.startsWith("#/import")) showNotice(t("import.ended"));
}

/** Stops sending, and shows what remains. */
export async function review(failure = null) {
  const signal = restart();
  edit({ step: "reviewing", current: null, failure });
  // If this request fails, the page shows the previous usage. The server enforces the quotas.
  const usage = await loadUsage().catch(() => null);
  if (usage && !signal.aborted) edit({ usage });
}

export function reset() {
  restart();
  job.value = BLANK;
}

/** Throws only if no other video could be imported either. */
async function importItem(item, signal) {
  progress.value = { sent: 0 };
  edit({ current: item });
  const report = ({ id = undefined, ...changes }) => {
    if (signal.aborted) return;
    if (id) keep(PENDING, { key: item.video.key, size: item.file.size, id });
    progress.value = { ...progress.value, ...changes };
  };
  try {
    await withinRateLimit(() => sendItem(item, { signal, report }), { signal, report });
    item.isDone = true;
  } catch (failure) {
    if (signal.aborted || !(failure.status < 500) || failure.status === 401 || failure.code === SUSPENDED)
      throw failure;
    item.failure = failure;
    await forgetPending();
  }
  signal.throwIfAborted();
}

async function sendItem(item, context) {
  const { video, file } = item;
  const request = (method, path, headers, body) =>
    persistently((send) => send(method, path, headers, body, { timeoutMs: CHECK_MS }), context);
  if (!item.id) {
    const pending = readStored(PENDING);
    const resumed = pending?.key === video.key && pending.size === file.size ? pending.id : await forgetPending();
    const upload_id = await transfer(file.open(context.signal), resumed, { ...context, creation: headersOf(video) });
    const fields = fieldsOf(video, job.value.choices);
    const body = JSON.stringify({ ...fields, upload_id });
    const { response } = await request("POST", "v1/videos", { "Content-Type": "application/json" }, body);
    Object.assign(item, { id: response.id, audience: response.audience, status: response.status });
    if (response.status === "needs_consent") item.warning = "consent.imported";
    item.declaresAi = response.label_reason === "file_metadata";
    keep(PENDING, null);
  }
  for (; item.tracks.length > 0; item.tracks.shift()) {
    const [[language, track]] = item.tracks;
    try {
      const path = `v1/videos/${item.id}/captions/${encodeURIComponent(language)}`;
      await request("PUT", path, { "Idempotency-Key": newKey() }, await captionsOf(track));
    } catch (failure) {
      if (context.signal.aborted || failure.code === RATE_LIMITED) throw failure;
      item.warning ??= "import.noCaptions";
    }
  }
}

async function withinRateLimit(run, { signal, report }) {
  for (;;) {
    try {
      signal.throwIfAborted();
      return await run();
    } catch (failure) {
      if (failure.code !== RATE_LIMITED) throw failure;
      const pause = Math.max(failure.retryAt - Date.now(), 1_000);
      report({ isWaiting: pause > 3_000, waitsFor: "server" });
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }
}

async function forgetPending() {
  const pending = readStored(PENDING);
  keep(PENDING, null);
  if (pending) await abandon(pending.id);
}

/** The unfinished upload is continued or deleted, so its space is available. */
async function loadUsage() {
  const usage = await call("GET", "me/usage");
  return { ...usage, stored_bytes: Math.max(0, usage.stored_bytes - (readStored(PENDING)?.size ?? 0)) };
}

async function ownVideos() {
  const videos = [];
  const { id } = account.value;
  let cursor;
  do {
    const page = await call("GET", `users/${String(id)}/videos`, { query: { cursor, limit: 100 }, isFresh: true });
    videos.push(...page.items);
    cursor = page.next_cursor;
  } while (cursor);
  return videos;
}

function restart() {
  running.abort();
  running = new AbortController();
  return running.signal;
}

onChanges(["left"], restart);
keepAwake(job, () => job.value.step === "sending");
holdReload(() => {
  const { step, items } = job.value;
  return step === "done" ? items.some((it) => !it.isDone && !it.isExcluded) : step !== "choosing";
});
addEventListener("beforeunload", (event) => {
  if (job.value.step === "sending") event.preventDefault();
});
