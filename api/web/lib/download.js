// Downloads media files, and decides how one is saved. The attribute `download` works only within the page's origin:
// with any other link, the browser would replace the app with an error response. The Content Security Policy allows no
// frame for it.
import { Failure, HEDGE_MS, checked, home, pathInSite, withFailover } from "./server.js";

/** A larger file is never held in memory. */
const BUFFERED_BYTES_MAX = 64 * 2 ** 20;
const PROBE_MS = 15_000;
const TRANSFER_MS = 10 * 60_000;
/** A download fails after this time without data. */
const STALL_MS = 20_000;

/**
 * Returns a `url` that has just served the file, or else its `blob`. With `needsTab`, the URL has another origin, and
 * may be opened only in a new tab. Throws a [Failure] if the file is unavailable.
 * @returns {Promise<{ url?: string, blob?: Blob, needsTab?: boolean }>}
 */
export async function prepareDownload(address) {
  const { url, size } = await locate(address);
  if (new URL(url).origin === new URL(home).origin) return { url };
  if (!(size <= BUFFERED_BYTES_MAX)) return { url, needsTab: true };
  const response = await fetchMedia(url, { signal: AbortSignal.timeout(TRANSFER_MS) });
  return { blob: await response.blob().catch(throwFailure) };
}

/** Returns a media file as a blob, from any node. `onProgress` gets the part that has arrived, from 0 to 1. */
export function downloadMedia(address, { signal, onProgress }) {
  const path = pathInSite(address);
  if (path === undefined) return receive(address, signal, onProgress);
  return withFailover((node, ended) => receive(node + path, ended, onProgress), { isSlow: true, signal });
}

async function receive(url, signal, onProgress) {
  const stalled = new AbortController();
  let timer = setTimeout(() => stalled.abort(), STALL_MS);
  try {
    const response = await fetchMedia(url, { signal: AbortSignal.any([signal, stalled.signal]) });
    const size = Number(response.headers.get("Content-Length")) || Infinity;
    const reader = response.body.getReader();
    const chunks = [];
    let received = 0;
    for (;;) {
      const { done, value } = await reader.read().catch(throwFailure);
      if (done) return new Blob(chunks, { type: response.headers.get("Content-Type") ?? "" });
      clearTimeout(timer);
      timer = setTimeout(() => stalled.abort(), STALL_MS);
      chunks.push(value);
      received += value.length;
      onProgress(received / size);
    }
  } finally {
    clearTimeout(timer);
  }
}

/** Prefers the page's node. A CDN's address stays as it is. */
async function locate(address) {
  const path = pathInSite(address);
  if (path === undefined) return probe(address, AbortSignal.timeout(PROBE_MS));
  const atHome = await probe(home + path, AbortSignal.timeout(HEDGE_MS)).catch(() => null);
  return atHome ?? withFailover((node, signal) => probe(node + path, signal));
}

/** Reads the first byte, which also tests the bucket. `size` is `NaN` if it is unknown. */
async function probe(url, signal) {
  const response = await fetchMedia(url, { headers: { Range: "bytes=0-0" }, signal });
  if (response.status === 206) await response.blob().catch(throwFailure);
  else response.body?.cancel();
  const size = response.headers.get("Content-Range")?.split("/")[1] ?? response.headers.get("Content-Length");
  return { url, size: Number.parseInt(size, 10) };
}

async function fetchMedia(url, options) {
  const response = await fetch(url, { ...options, cache: "no-store" }).catch(throwFailure);
  if (!response.ok) checked(response.status, await response.json().catch(() => null));
  return response;
}

/** @returns {never} */
function throwFailure(error) {
  throw new Failure({ detail: error?.message });
}
