// Chooses among the files of a video by the bandwidth that earlier videos had.
import { keep, readStored } from "../lib/store.js";

/** A file may use this share of the bandwidth. The rest absorbs peaks and loads the next video. */
const SHARE = 0.7;
/** A smaller and shorter download measures the latency rather than the bandwidth. */
const SAMPLE_BYTES_MIN = 100_000;
const SAMPLE_MS_MIN = 2_000;

/** Milliseconds per byte, or 0 until measured. Averaging this lets slow samples outweigh those from the cache. */
let pace = readStored("pace") ?? 0;

/** Returns the largest source that plays everywhere and loads fast enough, or else the smallest. */
export function chooseSource(video) {
  const usual = usualSource(video);
  const smaller = (video.sources ?? []).filter(({ kind, bytes }) => kind === "rendition" && bytes < usual.bytes);
  const choices = [usual, ...smaller];
  return choices.find(({ bytes }) => bytes * pace <= video.duration_ms * SHARE) ?? choices.at(-1);
}

/** Returns the source of `play_url`. */
export function usualSource(video) {
  return video.sources?.find(({ url }) => url === video.play_url) ?? { url: video.play_url, bytes: 0 };
}

/** Records that `bytes` arrived in `ms`. */
export function measureBandwidth(bytes, ms) {
  if (bytes < SAMPLE_BYTES_MIN && ms < SAMPLE_MS_MIN) return;
  const sample = ms / Math.max(bytes, SAMPLE_BYTES_MIN);
  pace = pace ? (pace + sample) / 2 : sample;
  keep("pace", pace);
}
