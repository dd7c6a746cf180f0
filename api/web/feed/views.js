// Measures how long each video is watched, and reports that in batches.
import { account, call, linkKeys } from "../lib/account.js";
import { has } from "../lib/site.js";

const REPORT_AFTER_MS = 5_000;
/** If more views wait, because the cluster is unreachable, the oldest are dropped. */
const BATCH_MAX = 50;

/** The view in progress: its `video`, `watched_ms`, and the `position` (s) and `time` (ms) of the last measurement. */
let current = null;
let waiting = [];
let timer = null;

/** Call this whenever the element that plays `video` has advanced. Neither seeking nor stalling counts. */
export function measureView(video, { currentTime: position, duration, paused }) {
  if (current?.video !== video) endView();
  if (document.hidden || !duration) return;
  const time = performance.now();
  current ??= { video, watched_ms: 0, position, time };
  // Videos loop.
  const played = ((position - current.position + duration) % duration) * 1_000;
  if (!paused) current.watched_ms += Math.min(played, time - current.time);
  Object.assign(current, { position, time });
}

/** Ends the view in progress, unless it is one of `video`. */
export function endView(video) {
  if (!current || current.video === video) return;
  const { video: { id }, watched_ms } = current;
  current = null;
  if (watched_ms >= 1) queue([{ video_id: id, watched_ms: Math.round(watched_ms), key: linkKeys.get(id) }]);
}

/** Sends the views that have ended. Never fails. A repeated report is harmless: a user counts once per video. */
export async function reportViews() {
  clearTimeout(timer);
  timer = null;
  const views = waiting.splice(0);
  const own = account.value;
  if (views.length === 0 || !own || !has("discovery")) return;
  try {
    await call("POST", "views", { body: { views }, keepalive: true });
  } catch (failure) {
    if (!failure.isRefusal && account.value === own) queue(views);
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

account.follow(forgetViews);
// This is the last event that a page reliably gets before it is closed.
document.addEventListener("visibilitychange", () => {
  if (!document.hidden) return;
  endView();
  reportViews();
});
