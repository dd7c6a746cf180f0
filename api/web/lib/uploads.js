// The current upload. It begins when a file is chosen, continues while other pages are open, and resumes after a
// reload when the same file is chosen again.
import { account } from "./account.js";
import { keepAwake } from "./awake.js";
import { announce, onChanges } from "./changes.js";
import { cacheVideo } from "./records.js";
import { site } from "./site.js";
import { Store, keep, readStored } from "./store.js";
import { t } from "./texts.js";
import { UPLOAD_NOT_FOUND, abandon, fingerprintOf, persistently, transfer } from "./tus.js";
import { showNotice } from "../ui/notice.js";

/** How long a node may take to check and store a video, before another one is asked. */
const CHECK_MS = 60_000;
export const NOT_A_VIDEO = 3008;

/** The id of the person that the upload belongs to. */
let owner = account.value?.id;

/**
 * `file`, `title`, `failure`, and `step`: `"editing"`, `"sending"` once the user has posted, `"checking"` when the last
 * byte is sent too, or `"done"` when the cluster has accepted the `video`. `access` has the other
 * fields that the user has changed. `sent` counts bytes, `isMoving` says that more are being sent, and `isWaiting` that
 * there is no connection. `stored` is `{ id, fingerprint, name, isPosted }` of the upload in the cluster.
 */
export const upload = new Store(blank());
/** Aborts all requests for the current file. */
let sending = new AbortController();
/** The running or finished transfer of the current file: a promise of its upload's id. */
let transferring = null;
/** The ids of the uploads that this tab has sent to. It holds a Web Lock for each, which other tabs can see. */
const used = new Set();

export function edit(changes) {
  const { title, access, failure } = { ...upload.value, ...changes };
  keep(`draft.title.${owner}`, title || null);
  keep(`draft.access.${owner}`, access);
  if (changes.trim) keep(`draft.trim.${owner}`, { file: identify(upload.value.file), trim: changes.trim });
  // A problem with the file remains.
  set({ ...changes, failure: ["title", "description"].includes(failure?.field) ? null : failure });
}

export function choose(file) {
  stop();
  // A resumed upload keeps its cut, like its title.
  const draft = readStored(`draft.trim.${owner}`);
  set({ file, trim: draft?.file === identify(file) ? draft.trim : {}, sent: 0, failure: null });
  if (!site.value || file.size > site.value.max_upload_bytes) return;
  const { signal } = sending;
  start().catch((failure) => signal.aborted || set({ failure }));
}

/** Removes the file from the form and from the cluster. */
export function discard() {
  stop();
  forgetStored();
  set({ file: null, sent: 0, failure: null });
}

/** `defaults` are the access fields that were shown to the user before any change. */
export async function publish(defaults) {
  const { title, access, trim } = upload.value;
  const { signal } = sending;
  set({ step: "sending", failure: null });
  try {
    const fields = { title: title.trim(), ...defaults, ...access, ...trim };
    const posted = await postUpload(fields, signal);
    transferring = null;
    store(null);
    for (const draft of ["title", "access", "trim"]) keep(`draft.${draft}.${owner}`, null);
    set({ step: "done", video: cacheVideo(posted.response) });
    announce({ kind: "POST videos", isOwn: true });
    tell(t("uploaded"));
  } catch (failure) {
    if (signal.aborted) return;
    set({ step: "editing", isWaiting: false, failure });
    tell(t("upload.failed"));
  }
}

/** Stops sending. The cluster keeps what it has, so posting again continues there. */
export function cancel() {
  if (upload.value.step === "checking") showNotice(t("mayAppear"));
  stop();
}

export function resetUpload() {
  upload.value = blank();
}

function start() {
  const { signal } = sending;
  transferring ??= sendFile(upload.value.file, signal).catch((failure) => {
    if (!signal.aborted) transferring = null;
    throw failure;
  });
  return transferring;
}

function stop() {
  sending.abort();
  [sending, transferring] = [new AbortController(), null];
  set({ step: "editing", isMoving: false, isWaiting: false });
}

async function sendFile(file, signal) {
  set({ isMoving: true });
  try {
    const fingerprint = await fingerprintOf(file);
    signal.throwIfAborted();
    // First, because it counts against the quota.
    if (upload.value.stored?.fingerprint !== fingerprint) await forgetStored();
    const { stored } = upload.value;
    if (stored) use(stored.id);
    // A published upload looks like an expired one. Posting it again returns the same video.
    if (stored?.isPosted) {
      set({ sent: file.size });
      return stored.id;
    }
    const report = ({ id, ...changes }) => {
      if (signal.aborted) return;
      if (id) store({ id: use(id), fingerprint, name: file.name });
      set(changes);
    };
    return await transfer(file, stored?.id, { signal, report });
  } catch (failure) {
    if (failure.code === NOT_A_VIDEO) forgetStored();
    throw failure;
  } finally {
    if (!signal.aborted) set({ isMoving: false, isWaiting: false });
  }
}

async function postUpload(fields, signal, mayRestart = true) {
  const body = JSON.stringify({ ...fields, upload_id: await start() });
  store({ ...upload.value.stored, isPosted: true });
  set({ step: "checking" });
  const post = (send) =>
    send("POST", "v1/videos", { "Content-Type": "application/json" }, body, {
      timeoutMs: CHECK_MS,
      onProgress: () => set({ isWaiting: false }),
    });
  try {
    return await persistently(post, { signal, report: set });
  } catch (failure) {
    if (failure.code !== UPLOAD_NOT_FOUND || !mayRestart) throw failure;
    // It has expired while the form was open.
    transferring = null;
    store(null);
    set({ step: "sending" });
    return postUpload(fields, signal, false);
  }
}

function identify({ name, size }) {
  return `${size} ${name}`;
}

function blank() {
  const [title, access, stored] = ["title", "access", "upload"].map((draft) => readStored(`draft.${draft}.${owner}`));
  const progress = { step: "editing", sent: 0, isMoving: false, isWaiting: false, failure: null };
  return { file: null, title: title ?? "", access: access ?? {}, stored, ...progress };
}

function set(changes) {
  upload.value = { ...upload.value, ...changes };
}

function store(stored) {
  keep(`draft.upload.${owner}`, stored);
  set({ stored });
}

function use(id) {
  if (!used.has(id)) navigator.locks?.request(`yin.upload.${id}`, { mode: "shared" }, () => new Promise(() => {}));
  used.add(id);
  return id;
}

/** Also deletes the upload, unless it belongs to another open tab. */
async function forgetStored() {
  const { stored } = upload.value;
  store(null);
  if (!stored) return;
  const locks = used.has(stored.id) ? undefined : await navigator.locks?.query();
  if (!locks?.held.some(({ name }) => name === `yin.upload.${stored.id}`)) await abandon(stored.id);
}

/** Tells the outcome to a user who has left the upload page. */
function tell(text) {
  if (!location.hash.startsWith("#/upload")) showNotice(text);
}

function isBusy() {
  return upload.value.isMoving || ["sending", "checking"].includes(upload.value.step);
}

onChanges(["left", "viewer"], ({ kind }) => {
  if (kind === "viewer" && owner === account.value?.id) return;
  owner = account.value?.id;
  stop();
  resetUpload();
});

addEventListener("beforeunload", (event) => {
  if (["sending", "checking"].includes(upload.value.step)) event.preventDefault();
});

keepAwake(upload, isBusy);
