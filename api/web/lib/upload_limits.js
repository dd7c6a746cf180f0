// The site's limits on the size and the length of a video, which are checked before it is sent.
import { addedMsOf, recipeOf } from "./remixes.js";
import { site } from "./site.js";

const MEASURE_MS = 10_000;

/** @type {WeakMap<File, number>} The lengths that this browser could read, in ms. */
const lengths = new WeakMap();

/** @param {Draft} draft */
export function isTooLarge({ source }) {
  return source?.size > site.value?.max_upload_bytes;
}

/**
 * Returns whether the posted video would exceed the limit, which the server applies to whole seconds. That is known
 * only after `measureLength`.
 * @param {Upload} draft
 */
export function isTooLong(draft) {
  const { trim_start_ms: start = 0, trim_end_ms: end = Infinity } = draft.trim;
  const totalMs = Math.min(end, lengths.get(draft.file)) - start + addedMsOf(recipeOf(draft));
  return Math.floor(totalMs / 1_000) * 1_000 > site.value?.max_duration_ms;
}

/**
 * Reads the length of a draft's file, if the site has a limit. Only the server can check a format that this browser
 * does not know.
 * @param {Upload} draft
 */
export async function measureLength({ file, source }) {
  if (!site.value?.max_duration_ms || source.hasPhotos || lengths.has(file)) return;
  const url = URL.createObjectURL(file);
  const video = Object.assign(document.createElement("video"), { muted: true, preload: "metadata", src: url });
  await new Promise((resolve) => {
    for (const type of ["loadedmetadata", "error"]) video.addEventListener(type, resolve);
    setTimeout(resolve, MEASURE_MS);
  });
  // Chromium keeps the times of a file that does not begin at 0.
  const lengthMs = (video.duration - video.currentTime) * 1_000;
  lengths.set(file, Number.isFinite(lengthMs) ? lengthMs : NaN);
  video.removeAttribute("src");
  video.load();
  URL.revokeObjectURL(url);
}
