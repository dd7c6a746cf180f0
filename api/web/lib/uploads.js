// This tab's draft, and its upload. The upload begins when a file is chosen, and continues while other pages are open.
//
// Each video gets a draft of its own, so a tab never overwrites the video of another. Tabs that show the same draft
// follow each other's changes. They therefore post the same upload, from which the cluster makes one video.
import { account } from "./account.js";
import { keepAwake } from "./awake.js";
import { announce, onChanges } from "./changes.js";
import { deleteDraft, listDrafts, lockDraft, readFile, saveDraft, savePart, watchDraft } from "./drafts.js";
import { newKey } from "./keys.js";
import { cacheVideo } from "./records.js";
import { recipeOf, withRecipe } from "./remixes.js";
import { Failure } from "./server.js";
import { Store, readStored } from "./store.js";
import { t } from "./texts.js";
import { DISK_LOW, abandon, fingerprintOf, persistently, receivedBytes, revoke, transfer } from "./tus.js";
import { isTooLarge, isTooLong, measureLength } from "./upload_limits.js";
import { completeSizeOf } from "./webm.js";
import { showNotice } from "../ui/notice.js";

/** How long a node may take to check and store a video, before another one is asked. */
const CHECK_MS = 60_000;
export const NOT_A_VIDEO = 3008;
/** The code of the failure when the source of a remix is no longer visible. */
export const SOURCE_GONE = 3002;
/** The codes with which the server rejects a source: it is gone, does not allow remixes, or has too many sources. */
const SOURCE_REJECTED = [SOURCE_GONE, 3034, 3035];
/** The statuses with which the server rejects the file or the fields of a post. */
const REJECTIONS = [400, 403, 404, 413, 415, 422];
/** The `text` of the failure when neither this browser nor the cluster has the whole file. */
export const FILE_MISSING = "draft.missing";
/** The `text` of the failure when a post got no response, and the cluster has forgotten its upload since. */
export const MAYBE_POSTED = "draft.maybePosted";
/** The `text` of the failure when the file was not sent, because of `isTooLong`. */
export const TOO_LONG = "error3014";

/** @type {Store<Upload>} */
export const upload = new Store(blank());
/** Aborts all requests for the current file. */
let sending = new AbortController();
/** The running or finished transfer of the current file: a promise of its upload's id. */
let transferring = null;
/** The argument of the last `publish`. */
let lastDefaults;

/** Opens a stored draft, if possible `preferredId`, and continues its upload. Does nothing if this tab has a draft. */
export async function restore(preferredId) {
  const before = upload.value;
  if (before.id || before.step === "done") return;
  const drafts = await listDrafts();
  const draft = drafts.find(({ id }) => id === preferredId) ?? drafts[0];
  if (!draft || upload.value !== before) return;
  const file = draft.source && (await readFile(draft));
  if (upload.value !== before) return;
  const { source, stored } = draft;
  const isWhole = file?.size > 0 && file.size === source.size;
  if (drafts.some(({ id }) => id === source?.replaces)) {
    // The page was closed during an edit of photos.
    deleteDraft(isWhole ? source.replaces : draft.id);
    if (!isWhole) return restore(source.replaces);
  }
  set({ ...draft, file: isWhole ? file : null, isKept: isWhole });
  if (!source) return;
  const { signal } = sending;
  // The upload of a finished recording may have more than the browser has kept.
  const isInterrupted = source.recording && !isWhole && !(source.size && stored);
  if (isInterrupted) await inBackground(() => recoverRecording(file, signal));
  // A recording leaves the device only when the user has accepted it, and photos when they are posted.
  const isHeldBack = source.recording || (source.hasPhotos && isWhole);
  if (!signal.aborted && (stored || !isHeldBack)) inBackground(() => resume(file, signal));
}

/** Changes the draft's `title`, `access`, `trim` or `wantsSound`. */
export function edit(changes) {
  const { failure } = upload.value;
  // A problem with the file remains.
  save({ ...changes, failure: ["title", "description"].includes(failure?.field) ? null : failure });
}

/** Makes the draft a remix with this recipe, or with `null` an ordinary video. */
export function setRecipe(recipe) {
  if (mayBePosted()) return;
  const { access, failure } = upload.value;
  const isSolved = isSourceRejected() && recipe?.remix_of !== access.remix_of;
  save({ access: withRecipe(upload.value, recipe), failure: isSolved ? null : failure });
}

/** Returns whether the upload may have become a video. Posting it again would then ignore every change. */
export function mayBePosted() {
  const { stored, failure } = upload.value;
  return Boolean(stored?.isPosted) && failure?.text !== MAYBE_POSTED;
}

/** Returns whether the last post has failed because of the remix's source. */
export function isSourceRejected() {
  return SOURCE_REJECTED.includes(upload.value.failure?.code);
}

/** Begins a draft with this recipe. A video that the tab has stays stored as a draft of its own. */
export function beginRemix(recipe) {
  const { source, step } = upload.value;
  if (source) showNotice(t("draft.setAside"));
  if (source || step === "done") resetUpload();
  // Another tab may show the draft that has the fields.
  replaceVideo({ access: withRecipe(upload.value, recipe), wantsSound: null });
}

/** Removes the recipe and the choice of the microphone from a draft without a video. Returns whether it had any. */
export function forgetPreparation() {
  if (!isPrepared(upload.value)) return false;
  save({ access: withRecipe(upload.value, null), wantsSound: null });
  return true;
}

/** Returns whether `beginRemix` would interrupt a post, or lose a file that the browser has not stored. */
export function wouldLoseVideo() {
  return isPosting() || Boolean(upload.value.file && upload.value.isKept === false);
}

/** Makes the `file` of lib/photos.js the draft's video. It is sent only with the post, as each edit replaces it. */
export function choosePhotos(file) {
  const { name, size, type } = file;
  const replaces = upload.value.source?.hasPhotos ? upload.value.id : undefined;
  forgetStored();
  const id = replaceVideo({ file, source: { name, size, type, hasPhotos: true, replaces } });
  keepPhotos(id, file, replaces);
}

/** Stores the file of the draft `id`, and then deletes the draft `replaces`, if there is one. */
async function keepPhotos(id, file, replaces) {
  await keepFile(id, file);
  if (!replaces) return;
  await deleteDraft(replaces);
  // The browser may have had room for only one of the two.
  if (upload.value.id === id && upload.value.isKept === false) await keepFile(id, file);
}

/** Makes `file` the draft's video, and sends it. If it is the same video again, its upload and its trim remain. */
export function choose(file) {
  const { name, size, type } = file;
  const { source, trim } = upload.value;
  const id = replaceVideo({ file, source: { name, size, type }, trim: source?.size === size ? trim : {} });
  keepFile(id, file);
  beginUpload();
}

/**
 * Makes a new recording of the media `type` the draft's video. `add` stores its next chunk, `finish` ends it, and
 * `abort` removes it. They do nothing once the draft is gone.
 */
export function beginRecording(type, recording) {
  const source = { name: type.replace("video/", "recording."), type, recording };
  const access = withRecipe(upload.value, recipeOf(upload.value));
  const id = replaceVideo({ source, access, step: "recording" });
  const isCurrent = () => upload.value.id === id;
  const chunks = [];
  let saving;
  const add = (chunk) => {
    if (!isCurrent()) return;
    saving = savePart(id, chunks.length, chunk).then((isKept) => !isKept && isCurrent() && set({ isKept }));
    chunks.push(chunk);
  };
  const finish = async ({ isAtLimit }) => {
    if (!isCurrent()) return;
    const file = new File(chunks, source.name, { type });
    save({ file, source: { ...source, size: file.size, recording: { ...recording, isAtLimit } }, step: "editing" });
    await saving;
    if (isCurrent()) set({ isKept: upload.value.isKept ?? true });
  };
  return { add, finish, abort: () => isCurrent() && removeVideo() };
}

/** Sends the file in advance, while the user fills in the form. */
export function beginUpload() {
  if (!isTooLarge(upload.value)) inBackground(start);
}

/** Removes the video from this browser and from the cluster. The other fields remain. */
export function removeVideo() {
  forgetStored();
  replaceVideo({});
}

/** Deletes the draft and its upload. */
export function discard() {
  set({ title: "", access: {}, wantsSound: null });
  removeVideo();
}

/**
 * Posts the draft, and deletes it. `defaults` are the access fields that were shown to the user before any change.
 * After the failure `MAYBE_POSTED`, this is the user's decision to upload the video again.
 */
export async function publish(defaults) {
  const { id, failure } = upload.value;
  const { signal } = sending;
  lastDefaults = defaults;
  if (failure?.text === MAYBE_POSTED) forgetExpired();
  set({ step: "sending", failure: null });
  try {
    const posted = await postUpload(defaults, signal);
    stop();
    deleteDraft(id);
    upload.value = { ...blank(), step: "done", video: cacheVideo(posted.response) };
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

/** Ends `mayBePosted`: revokes the upload, so that the draft can be changed again, or finds the video that it became. */
export function withdraw() {
  const { file, stored } = upload.value;
  const { signal } = sending;
  // Without the file, the upload is the only copy.
  if (!file || !mayBePosted()) return;
  return inBackground(async () => {
    const isRevoked = await revoke(stored.id, { signal, report: set });
    if (signal.aborted || isPosting() || upload.value.stored?.id !== stored.id) return;
    if (!isRevoked) return publish({});
    forgetExpired();
    set({ failure: null });
    showNotice(t("upload.withdrawn"));
  });
}

/** Empties this tab's form. It deletes nothing. */
export function resetUpload() {
  stop();
  upload.value = blank();
}

/** Continues the upload of a restored draft. `file` is what the browser has kept. */
async function resume(file, signal) {
  const { source, stored } = upload.value;
  if (isTooLarge(upload.value)) return;
  try {
    await start();
  } catch (failure) {
    if (failure.text !== FILE_MISSING || !source.recording) throw failure;
    return recoverRecording(file, signal);
  }
  if (!stored?.isPosted) return;
  // If the upload has ended, posting it cannot publish anything, but returns the video that it has become.
  if ((await hasEnded(stored, signal)) && upload.value.step === "editing" && !upload.value.failure) await publish({});
}

async function hasEnded(stored, signal) {
  return (await receivedBytes(stored.id, { signal, report: set })) === null;
}

/** Makes the stored `beginning` of a recording the draft's file. */
async function recoverRecording(beginning, signal) {
  const { name, type } = beginning;
  // The chunks of an MP4 recording are whole fragments.
  const size = type === "video/webm" ? await completeSizeOf(beginning) : beginning.size;
  signal.throwIfAborted();
  if (size === 0) throw failureOf(FILE_MISSING);
  const file = new File([beginning.slice(0, size)], name, { type });
  save({ file, source: { ...upload.value.source, size: undefined }, isKept: true, failure: null });
}

/** Moves the fields to a new draft, and returns its id. The upload remains until the next file is known to differ. */
function replaceVideo(changes) {
  const { id, title, access, stored, wantsSound } = upload.value;
  stop();
  if (id && id !== changes.source?.replaces) deleteDraft(id);
  save({ ...blank(), title, access, stored, wantsSound, ...changes });
  return upload.value.id;
}

function keepFile(id, file) {
  const saving = isTooLarge(upload.value) ? Promise.resolve(false) : savePart(id, 0, file);
  return saving.then((isKept) => upload.value.id === id && set({ isKept }));
}

/** Runs `task`, and shows its failure in the form. */
function inBackground(task) {
  const { signal } = sending;
  return task().catch((failure) => signal.aborted || set({ failure }));
}

function start() {
  const { signal } = sending;
  transferring ??= completeUpload(signal).catch((failure) => {
    if (!signal.aborted) transferring = null;
    throw failure;
  });
  return transferring;
}

function stop() {
  sending.abort();
  sending = new AbortController();
  transferring = null;
  set({ step: "editing", isMoving: false, isWaiting: false });
}

/** Returns the id of an upload that has the whole file. */
async function completeUpload(signal) {
  const { file } = upload.value;
  set({ isMoving: true });
  try {
    if (!file) return await confirmUpload(signal);
    return await sendFile(file, signal).catch((failure) => sendCopy(failure, signal));
  } catch (failure) {
    if (failure.code === NOT_A_VIDEO) forgetStored();
    throw failure;
  } finally {
    if (!signal.aborted) set({ isMoving: false, isWaiting: false });
  }
}

/** Without its file, a draft can still be posted if the cluster has all of it. */
async function confirmUpload(signal) {
  const { source, stored } = upload.value;
  if (!stored) throw failureOf(FILE_MISSING);
  const size = parseInt(stored.fingerprint, 10);
  // The upload may still be that of the file which this one has replaced.
  if (!source.recording && size !== source.size) throw failureOf(FILE_MISSING);
  const sent = stored.isPosted ? size : await receivedBytes(stored.id, { signal, report: set });
  if (sent !== size) throw failureOf(FILE_MISSING);
  set({ sent });
  return stored.id;
}

async function sendFile(file, signal) {
  const [fingerprint] = await Promise.all([fingerprintOf(file), measureLength(upload.value)]);
  signal.throwIfAborted();
  // First, because it counts against the quota.
  if (upload.value.stored?.fingerprint !== fingerprint) await forgetStored();
  signal.throwIfAborted();
  const { stored } = upload.value;
  // A published upload looks like an expired one. Posting it again returns the same video.
  if (stored?.isPosted) {
    set({ sent: file.size });
    return stored.id;
  }
  if (isTooLong(upload.value)) throw failureOf(TOO_LONG);
  const report = ({ id, ...changes }) => {
    if (signal.aborted) return;
    if (id) save({ stored: { id, fingerprint } });
    set(changes);
  };
  return transfer(file, stored?.id, { signal, report });
}

/** Continues with the stored copy if the original file has been deleted. Throws any other `failure`. */
async function sendCopy(failure, signal) {
  if (!failure.isUnreadable || signal.aborted) throw failure;
  const file = await readFile(upload.value);
  if (signal.aborted || file.size !== upload.value.source.size) throw failure;
  set({ file });
  return sendFile(file, signal);
}

async function postUpload(defaults, signal, mayRestart = true) {
  const upload_id = await start();
  signal.throwIfAborted();
  // Only now, because another tab may have changed the fields during the transfer.
  const { title, access, trim, stored } = upload.value;
  const fields = { title: title.trim(), ...defaults, ...access, ...recipeOf(upload.value), ...trim };
  const body = JSON.stringify({ ...fields, upload_id });
  // The attempts that may have made a video.
  let inDoubt = stored.isPosted ? 1 : 0;
  save({ stored: { ...stored, isPosted: true }, step: "checking" });
  const post = async (send) => {
    inDoubt += 1;
    try {
      return await send("POST", "v1/videos", { "Content-Type": "application/json" }, body, {
        timeoutMs: CHECK_MS,
        onProgress: () => set({ isWaiting: false }),
      });
    } catch (failure) {
      if (failure.isRejection || failure.code === DISK_LOW) inDoubt -= 1;
      throw failure;
    }
  };
  try {
    return await persistently(post, { signal, report: set });
  } catch (failure) {
    signal.throwIfAborted();
    const hasExpired = failure.status === 404 && failure.code !== SOURCE_GONE;
    if (inDoubt > 0 && hasExpired) throw failureOf(MAYBE_POSTED);
    if (inDoubt > 0 && !REJECTIONS.includes(failure.status)) throw failure;
    // The server checks the fields first, so their rejection can hide that the upload has expired.
    if (inDoubt > 0 && (await hasEnded(stored, signal))) throw failureOf(MAYBE_POSTED);
    // This attempt was rejected, and no earlier one has made a video.
    save({ stored: { id: stored.id, fingerprint: stored.fingerprint } });
    if (!hasExpired || !mayRestart) throw failure;
    forgetExpired();
    set({ step: "sending" });
    return postUpload(defaults, signal, false);
  }
}

function forgetExpired() {
  transferring = null;
  save({ stored: null, sent: 0 });
}

/** Also deletes the upload in the cluster. */
async function forgetStored() {
  const { stored } = upload.value;
  if (!stored) return;
  save({ stored: null });
  await abandon(stored.id);
  announce({ kind: "abandoned" });
}

/** Adopts what another tab has made of this tab's draft. */
function follow(draft) {
  if (!draft) {
    if (upload.value.source && readStored("account")) showNotice(t("draft.closedElsewhere"));
    return resetUpload();
  }
  const isSameUpload = JSON.stringify(draft.stored) === JSON.stringify(upload.value.stored);
  const wasPosting = isPosting();
  set(draft);
  if (isSameUpload) return;
  stop();
  set({ failure: null });
  if (wasPosting) publish(lastDefaults);
  else if (draft.stored) beginUpload();
}

/** @returns {Upload} */
function blank() {
  const draft = { id: null, title: "", access: {}, trim: {}, source: null, stored: null, wantsSound: null };
  const progress = { sent: 0, isMoving: false, isWaiting: false, failure: null };
  return { ...draft, ...progress, step: "editing", file: null, isKept: null };
}

function set(changes) {
  upload.value = { ...upload.value, ...changes };
}

/** Like `set`, but also stores the draft. An empty one is deleted, as it would hide the others. */
function save(changes) {
  const next = { ...upload.value, ...changes };
  const isEmpty = !next.source && !next.title && Object.keys(next.access).length === 0 && !isPrepared(next);
  if (isEmpty && next.id) deleteDraft(next.id);
  next.id = isEmpty ? null : (next.id ?? newKey());
  upload.value = next;
  if (next.id && account.value) saveDraft(next);
}

function failureOf(text) {
  return Object.assign(new Failure({ status: 400 }), { text });
}

/** Tells the outcome to a user who has left the upload page. */
function tell(text) {
  if (!location.hash.startsWith("#/upload")) showNotice(text);
}

/** Returns whether a draft has settings for a video that is still to be recorded or chosen. */
function isPrepared({ source, access, wantsSound = null }) {
  return !source && (Boolean(access.remix_of) || wantsSound !== null);
}

function isPosting() {
  return ["sending", "checking"].includes(upload.value.step);
}

onChanges(["left"], resetUpload);
onChanges(["DELETE videos/*"], ({ isUncertain }, id) => !isUncertain && id === upload.value.video?.id && resetUpload());
watchDraft(() => upload.value.id, follow);
keepAwake(upload, () => upload.value.isMoving || isPosting());

upload.subscribe(({ id, step, source, file, isKept }) => {
  const isStoringEdit = source?.replaces && file && isKept === null;
  const isBusy = step === "recording" || isPosting() || isPrepared(upload.value) || isStoringEdit;
  lockDraft(isBusy ? id : null);
});

addEventListener("beforeunload", (event) => {
  const { step, file, isKept } = upload.value;
  if (step === "recording" || isPosting() || (file && !isKept)) event.preventDefault();
});
