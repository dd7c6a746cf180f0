// What the players do about downloads besides the scheduler: probes, and measuring and prefetching plain files.
import { nodes, withFailover } from "../lib/server.js";
import * as scheduler from "../playback/scheduler.js";

/** A larger video is not prefetched, because the viewer may never reach it. */
const PREFETCH_BYTES_MAX = 8_000_000;
/** A smaller and shorter download measures the latency rather than the bandwidth. */
const SAMPLE = { bytes: 50_000, ms: 2_000 };

let isProbing = false;

/**
 * The next video normally starts from its element's buffer. If the browser declines to preload it, this puts the
 * file into the HTTP cache instead. It must be the whole file: Chromium revalidates a part before it plays it.
 * @param {HTMLVideoElement} element
 * @param {number | undefined} bytes The size of its file.
 * @returns {AbortController | null} `null` if nothing is loaded.
 */
export function prefetchFile(element, bytes) {
  const isCheap = bytes > 0 && bytes <= PREFETCH_BYTES_MAX;
  if (!isCheap || element.readyState !== HTMLMediaElement.HAVE_NOTHING) return null;
  const prefetching = new AbortController();
  // If this fails, the element loads the video when it plays.
  fetch(element.src, { priority: "low", signal: prefetching.signal })
    .then((response) => response.blob())
    .catch(() => {});
  return prefetching;
}

/**
 * Tells the scheduler how much of a file of `size` bytes has arrived in `ms`.
 * @type {(element: HTMLVideoElement, size: number, ms: number) => void}
 */
export function measureDownload({ buffered, duration }, size, ms) {
  const bytes = (size * buffered.end(0)) / duration;
  if (bytes >= SAMPLE.bytes || ms >= SAMPLE.ms) scheduler.link.add(bytes, ms / 1_000);
}

/**
 * Returns whether the element has loaded these `seconds` after its position, or all up to the end.
 * @type {(element: HTMLVideoElement, seconds: number) => boolean}
 */
export function hasAhead({ buffered, currentTime, duration }, seconds) {
  const end = buffered.length ? buffered.end(buffered.length - 1) : 0;
  return end >= Math.min(currentTime + seconds, duration - 0.1);
}

/**
 * A CDN that sends no CORS headers still serves plain files.
 * @param {string} url
 */
export async function isOnlyPlain(url) {
  const responds = (mode) => fetch(url, { method: "HEAD", mode, cache: "no-store" }).catch(() => null);
  return (await responds("no-cors")) && !(await responds("cors"));
}

/** A stopped node rejects connections, but an unreachable host sends no response. This probe then fails over. */
export async function probeNode() {
  if (nodes.length === 1 || isProbing) return;
  isProbing = true;
  await withFailover((node, signal) => fetch(`${node}healthz`, { signal, cache: "no-store" })).catch(() => {});
  isProbing = false;
}
