// Measures how long each video is watched, and reports that in batches.
import { account, call, linkKeys } from "../lib/account.js";
import { isCutOff } from "../lib/outage.js";
import { hasFeature } from "../lib/site.js";

const REPORT_AFTER_MS = 5_000;
/** If more views wait, because the cluster is unreachable, the oldest are dropped. */
const BATCH_MAX = 50;

/** The view in progress: its `video`, `watched_ms`, and the `position` (s) and `time` (ms) of the last measurement. */
let current = null;
let waiting = [];
let timer = null;

/** Ends the view in progress, and begins one of `video` unless that is `null`. A skipped video counts as seen. */
export function beginView(video) {
  if (current?.video === video) return;
  if (current) {
    const {
      video: { id },
      watched_ms,
    } = current;
    queue([{ video_id: id, watched_ms: Math.round(watched_ms), key: linkKeys.get(id) }]);
  }
  current = video && { video, watched_ms: 0 };
}

/** Call this whenever the element that plays `video` has advanced. Stalls and the distance of a seek do not count. */
export function measureView(video, { currentTime: position, duration, paused }) {
  if (document.hidden || paused || !duration) return;
  beginView(video);
  const time = performance.now();
  // Videos loop.
  const played = ((position - current.position + duration) % duration) * 1_000;
  if (current.time) current.watched_ms += Math.min(played, time - current.time);
  Object.assign(current, { position, time });
}

/** Sends the views that have ended. Never fails. A user counts once per video, but a guest's report must not be repeated. */
export async function reportViews() {
  clearTimeout(timer);
  timer = null;
  if (isCutOff.value) return queue([]);
  const views = waiting.splice(0);
  const own = account.value;
  if (views.length === 0 || !(own || hasFeature("everyday"))) return;
  try {
    await call("POST", "views", { body: { views }, keepalive: true, isOnce: !own });
  } catch (failure) {
    if (own && !failure.isRejection && account.value === own) queue(views);
  }
}

export function forgetViews() {
  current = null;
  waiting = [];
}

function queue(views) {
  waiting = [...waiting, ...views].slice(-BATCH_MAX);
  timer ??= setTimeout(reportViews, REPORT_AFTER_MS);
}

account.subscribe(forgetViews);
// This is the last event that a page reliably gets before it is closed.
document.addEventListener("visibilitychange", () => {
  if (!document.hidden) return;
  beginView(null);
  reportViews();
});
