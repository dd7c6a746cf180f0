// Measures how much of each video is watched, in the time of the video, and reports that in batches.
import { account, call, linkKeys } from "../lib/account.js";
import { onChanges } from "../lib/changes.js";
import { isCutOff } from "../lib/outage.js";

const REPORT_AFTER_MS = 5_000;
/** If more views wait, because the cluster is unreachable, the oldest are dropped. */
const BATCH_MAX = 50;
/** A play that is shorter than this, and than half of the video, counts as a skip. */
const VIEW_MS = 3_000;
/** Browsers report the progress of a video at about this interval. */
const STEP_MS = 250;
const HAVE_FUTURE_DATA = 3;

/**
 * The view in progress: its `video` and `watched_ms`. Once it plays, also its `element`, and the `position` (s),
 * `time` (ms) and `playbackRate` of the last measurement.
 */
let current = null;
/** The last report. If its video resumes, as after a visit to a profile, the parts must not count as two short views. */
let previous = null;
let waiting = [];
let timer = null;
/** @type {Promise<unknown>} Ends with the reports that are on their way. */
let sending = Promise.resolve();
/** Grows when the views are forgotten, so that a failed report does not bring them back. */
let generation = 0;

/**
 * Ends the view in progress, and begins one of `video` unless that is `null`. A video that never played, or that was
 * left because it stalled or failed, is not reported as a skip.
 */
export function beginView(video) {
  if (current?.video === video) return;
  if (current?.element) {
    const { element } = current;
    measureView(current.video, element);
    const video_id = current.video.id;
    // A guest's second report would count as another view.
    const resumed = previous?.video_id === video_id && (account.value || waiting.includes(previous)) ? previous : null;
    const watched_ms = Math.round(current.watched_ms) + (resumed?.watched_ms ?? 0);
    const isStalled = element.error || element.videoWidth === 0 || element.readyState < HAVE_FUTURE_DATA;
    const isView = watched_ms >= VIEW_MS || watched_ms >= current.video.duration_ms / 2;
    if (isView || !isStalled) {
      previous = { video_id, watched_ms, key: linkKeys.get(video_id) };
      waiting = waiting.filter((it) => it !== resumed);
      queue([previous]);
    }
  }
  current = video && { video, watched_ms: 0 };
}

/** Ends the view of a video that the viewer has chosen not to play. Without a report, it would count as unseen. */
export function skipView() {
  const video_id = current?.video.id;
  if (!video_id || current.element || !account.value) return;
  queue([{ video_id, watched_ms: 0, key: linkKeys.get(video_id) }]);
  current = null;
}

/** Call this whenever the element that plays `video` has advanced. Stalls and the distance of a seek do not count. */
export function measureView(video, element) {
  const { currentTime: position, duration, paused, playbackRate } = element;
  if (document.hidden || paused || !duration) return;
  beginView(video);
  if (!current.element && element.readyState < HAVE_FUTURE_DATA) return;
  const time = performance.now();
  // Videos loop.
  const played = ((position - current.position + duration) % duration) * 1_000;
  // The speed may have changed at any moment since.
  const playable = (time - current.time) * Math.max(playbackRate, current.playbackRate);
  if (current.element) current.watched_ms += Math.min(played, playable);
  Object.assign(current, { element, position, time, playbackRate });
}

/** Call this when `element` begins to seek, so that the time of a pause or a stall does not count for the jump. */
export function seekView(element) {
  if (current?.element !== element) return;
  current.time = Math.max(current.time, performance.now() - STEP_MS);
  measureView(current.video, element);
  current.position = element.currentTime;
}

/** Sends the views that have ended, and waits for earlier reports too. Never fails. */
export function reportViews() {
  sending = Promise.all([sending, sendViews()]).then(() => {});
  return sending;
}

/** A user counts once per video, but a guest's report must not be repeated. */
async function sendViews() {
  clearTimeout(timer);
  timer = null;
  if (isCutOff.value) return queue([]);
  const views = waiting.splice(0);
  const own = account.value;
  const sentIn = generation;
  if (views.length === 0) return;
  try {
    await call("POST", "views", { body: { views }, keepalive: true, isOnce: !own });
  } catch (failure) {
    if (own && !failure.isRejection && sentIn === generation) queue(views);
  }
}

export function forgetViews() {
  current = null;
  previous = null;
  waiting = [];
  generation += 1;
}

function queue(views) {
  waiting = [...waiting, ...views].slice(-BATCH_MAX);
  timer ??= setTimeout(reportViews, REPORT_AFTER_MS);
}

account.subscribe(forgetViews);
onChanges(["DELETE me/history"], forgetViews);
// This is the last event that a page reliably gets before it is closed.
document.addEventListener("visibilitychange", () => {
  if (!document.hidden) return;
  beginView(null);
  reportViews();
});
