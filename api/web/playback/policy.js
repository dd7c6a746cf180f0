// What to download next, and in which size. These are pure functions: see tests/app/unit/policy.test.mjs.
//
// Times are in seconds, and rates in bytes per second. A quality is `null` (automatic), "saver" or "best".
// The buffers grow with the `speed` of playback.

/** The share of the link that a video may take, without and with a buffer of `SAFE_S`. */
const SHARES = [0.55, 0.8];
const SAFE_S = 2.5;
/** Below this buffer, nothing may compete with the current video, unless the link is fast. */
export const URGENT_S = 1.7;
/** A fast link has at most this latency. Its lowest recent rate is at least this, and this multiple of the video's. */
const FAST = { latency: 0.08, rate: 600_000, multiple: 2.5, urgentS: 1.2 };
const SAVER_HEIGHT = 360;
/** A group is replaced at most this long before it plays, because the viewer may leave. */
const REPLACE_S = 5;
/** The decoder reads about this far ahead. */
const DECODED_S = 0.4;

const heightOf = ({ width, height }) => Math.min(width, height) || 0;

/** Returns whether the link refills the buffer so quickly that a short one is enough. */
export function isFastLink(sources, { quality, lowestRate, latency, isUnsteady }) {
  const largest = chooseSource(sources, { quality, rate: Infinity });
  return !isUnsteady && latency <= FAST.latency && lowestRate >= Math.max(FAST.rate, FAST.multiple * largest.rate);
}

/** Returns the buffer below which nothing may compete with the current video. */
export function urgentBuffer({ isFast, speed = 1 }) {
  return (isFast ? FAST.urgentS : URGENT_S) * speed;
}

/**
 * Returns the index of the video to load, or -1. `videos` are the current one and those that follow, each with its
 * `position`, the seconds `ahead` that are loaded or requested, and whether a request `isPending`.
 *
 * A third of all viewers leave within three seconds, so the buffer grows only with the time watched. What it holds
 * at a swipe is most of the data that is never shown.
 */
export function chooseVideo(videos, { quality, isUnsteady, isFast, speed = 1 }) {
  const isSaver = quality === "saver";
  const urgent = urgentBuffer({ isFast });
  const { position } = videos[0];
  const grown = isFast ? Math.max(urgent, position / 6) : 2 + position / 4;
  const buffer = Math.min(isSaver ? 3 : 5, grown) + (isUnsteady && !isSaver ? 2 : 0);
  const goals = [
    [0, urgent],
    [1, 0.9],
    [0, Math.min(2, buffer)],
    ...(isSaver
      ? []
      : [
          [1, 1.9],
          [2, 0.9],
        ]),
    [0, buffer],
  ];
  if (videos[0].isPending && videos[0].ahead < urgent * speed) return -1;
  return goals.find(([at, goal]) => videos[at]?.ahead < goal * speed && !videos[at].isPending)?.[0] ?? -1;
}

/** Returns the tallest of `sources` that the link carries, or else the lightest. Each has its `rate`. */
export function chooseSource(sources, { quality, rate, speed = 1 }, ahead = 0) {
  const limit = quality === "best" ? Infinity : rate * SHARES[Number(ahead >= SAFE_S * speed)];
  const byRate = [...sources].sort((one, other) => one.rate - other.rate);
  const fitting = byRate.filter((it) => it.rate <= limit && (quality !== "saver" || heightOf(it) <= SAVER_HEIGHT));
  return fitting.reduce((best, it) => (heightOf(it) > heightOf(best) ? it : best), byRate[0]);
}

/**
 * Returns the `number` of a group to load again from a taller `source`, or `null`. The download must end before the
 * group plays, in this loop or the next, and before the `gap` becomes urgent. A group whose source is no longer among
 * `sources` is replaced in any size.
 */
export function chooseReplacement(
  { sources, loaded, gap, duration },
  { quality, rate, latency, isUnsteady, isFast, speed = 1 },
) {
  const mayEnlarge = quality !== "saver" && !isUnsteady;
  const source = chooseSource(sources, { quality, rate });
  const group = loaded.find(({ source: present, seconds, ahead }) => {
    const download = (source.rate * seconds) / rate + latency;
    const playsIn = ahead > download + DECODED_S * speed ? ahead : ahead + duration;
    const isBetter = !sources.includes(present) || (mayEnlarge && heightOf(present) < heightOf(source));
    return isBetter && playsIn < REPLACE_S * speed && gap.ahead - download > urgentBuffer({ isFast, speed });
  });
  return group ? { number: group.number, source } : null;
}

/**
 * Returns whether to drop a partly loaded group of frames for a lighter source: its `missingBytes` would arrive too
 * late, and much later than the whole group in `lighterBytes`.
 */
export function shouldAbandon({ missingBytes, lighterBytes, ahead }, { rate, latency }) {
  const staying = missingBytes / rate;
  const changing = lighterBytes / rate + 2 * latency;
  return staying > ahead + 0.5 && staying > 1.5 * changing;
}

/** Returns the sources of a video that any browser plays, each with its `rate`. With `hasAv1`, also AV1. */
export function sourcesOf({ sources = [], play_url, duration_ms = 1 }, hasAv1 = false) {
  const usable = sources.filter(
    ({ kind, url }) => url === play_url || kind === "rendition" || (hasAv1 && kind === "av1"),
  );
  const all = usable.length > 0 ? usable : [{ url: play_url, bytes: 0 }];
  return all.map((source) => ({ ...source, rate: (1_000 * source.bytes) / Math.max(duration_ms, 1) }));
}
