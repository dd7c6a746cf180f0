// Divides the bytes of one visit of playback.mjs by their purpose.
//
// - *H.264* and *AV1*: fragments of which at least one frame was on the screen.
// - *Ahead*: fragments after the position at which the viewer left.
// - *Replaced*: fragments that were loaded in two sizes, in the size that was not shown.
// - *Unreached*: the beginnings of the videos after the last one.
// - *App*: its files.
// - *Other*: the API, indexes, aborted requests, plain files, protocol headers and retransmissions.
export const PURPOSES = ["H.264", "AV1", "Ahead", "Replaced", "Unreached", "App", "Other"];

/** Runs in the page: records the range requests that were completed, and the bytes of the app. */
export function recordDownloads() {
  const downloads = { ranges: [], appBytes: 0 };
  globalThis.downloads = downloads;
  new PerformanceObserver((list) => {
    for (const { name, transferSize } of list.getEntries()) if (name.includes("/app/")) downloads.appBytes += transferSize;
  }).observe({ type: "resource" });
  const original = fetch;
  globalThis.fetch = async (url, options) => {
    const response = await original(url, options);
    const range = options?.headers?.Range;
    if (!range) return response;
    const [first, last] = range.match(/\d+/g).map(Number);
    const record = () => downloads.ranges.push({ url, first, last });
    response.clone().arrayBuffer().then(record, () => {});
    return response;
  };
}

/** Returns the bytes for each of `PURPOSES`. `bytes` are all on the link, and `samples` tell what was on the screen. */
export async function bytesByPurpose(site, { ranges, appBytes }, { bytes, samples }) {
  const purposes = Object.fromEntries(PURPOSES.map((it) => [it, 0]));
  purposes.App = appBytes;
  purposes.Other = bytes - appBytes;
  for (const { url, first, last } of ranges) {
    const { pathname, hash } = new URL(url);
    const place = Number(hash.slice(1));
    const source = site.videos.flatMap((it) => it.sources).find((it) => it.url.endsWith(pathname));
    const seen = samples.filter((it) => it.place === place);
    source.fragments ??= await readIndex(source);
    for (const fragment of source.fragments.filter(({ offset }) => first <= offset && offset <= last)) {
      purposes[purposeOf(fragment, source, seen)] += fragment.bytes;
      purposes.Other -= fragment.bytes;
    }
  }
  return purposes;
}

function purposeOf({ start, end }, { kind, width, height }, samples) {
  if (samples.length === 0) return "Unreached";
  const during = samples.filter(({ position }) => start <= position && position < end);
  if (during.some((it) => it.height === Math.min(width, height))) return kind === "av1" ? "AV1" : "H.264";
  return samples.some(({ position }) => position >= start) ? "Replaced" : "Ahead";
}

/** Returns the fragments that the `sidx` box of a source lists. */
async function readIndex({ url, index_range }) {
  const response = await fetch(url, { headers: { Range: `bytes=${index_range}` } });
  const view = new DataView(await response.arrayBuffer());
  const fragments = [];
  let offset = Number(index_range.split("-")[1]) + 1;
  let start = 0;
  for (let at = 32; at < view.byteLength; at += 12) {
    const bytes = view.getUint32(at);
    const end = start + view.getUint32(at + 4) / view.getUint32(16);
    fragments.push({ offset, bytes, start, end });
    offset += bytes;
    start = end;
  }
  return fragments;
}
