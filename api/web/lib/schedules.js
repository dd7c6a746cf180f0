// Learns that a scheduled video has been published. No event announces that.
import { useEffect } from "preact/hooks";

import { reloadVideo } from "./video.js";

/** The site publishes a little after the time, and this device's clock may be wrong. The pause doubles. */
const PAUSE_MS = 1_000;
const RELOADS_MAX = 10;
/** Timers stand still while a device sleeps, so the clock is read this often. */
const CHECK_MS = 10_000;

/**
 * Reloads `video` from its scheduled time on, until it is published. Returns a function that cancels it.
 * @param {Props["video"]} video
 * @returns {() => void}
 */
export function watchSchedule(video) {
  let timer;
  let isOver = false;
  const check = async (reloads = 0) => {
    if (isOver || !video.publish_at || reloads === RELOADS_MAX) return;
    const leftMs = Date.parse(video.publish_at) - Date.now();
    if (leftMs > 0) {
      timer = setTimeout(check, Math.min(leftMs, CHECK_MS));
      return;
    }
    const { isNotFound } = await reloadVideo(video);
    if (!isNotFound) timer = setTimeout(check, PAUSE_MS * 2 ** reloads, reloads + 1);
  };
  check();
  return () => {
    isOver = true;
    clearTimeout(timer);
  };
}

/**
 * Calls `watchSchedule` while the component shows `videos`.
 * @param {Props["video"][]} videos
 */
export function useSchedules(videos) {
  const scheduled = videos.filter((video) => video.publish_at);
  useEffect(() => {
    const cancels = scheduled.map(watchSchedule);
    return () => {
      for (const cancel of cancels) cancel();
    };
  }, [scheduled.map((video) => `${video.id} ${video.publish_at}`).join()]);
}
