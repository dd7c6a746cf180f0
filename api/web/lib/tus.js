// Sends a file with the tus protocol. It outlasts any loss of the connection, and continues at any node.
import { withToken } from "./account.js";
import { newKey } from "./keys.js";
import { Failure, withFailover, checked } from "./server.js";

/** Small enough for proxies that buffer or limit bodies. A node also keeps the start of a broken request. */
const CHUNK_BYTES = 8 << 20;
/** When a proxy rejects a chunk as too large, its size is halved, down to this. */
const CHUNK_BYTES_MIN = 1 << 18;
const TOO_LARGE = 4003;
export const DISK_LOW = 5006;
/** After this time without progress or a response, the connection counts as lost. */
const STALL_MS = 15_000;
/** The user is told earlier. */
const DOUBT_MS = 6_000;
const PAUSE_MS = 3_000;
const TUS = { "Tus-Resumable": "1.0.0" };
const UPLOAD_NOT_FOUND = 3093;

/**
 * Sends what the upload `id` lacks of `file`, and returns its id. Creates an upload if there is none, or it has expired.
 * `report` gets changes of `id`, `sent` (bytes), `isWaiting` and `waitsFor` ("network" or "server"). Throws only
 * rejections, and when `signal` aborts. `creation` has further headers for a new upload.
 */
export async function transfer(file, id, { signal, report, creation = {} }) {
  const sendRequest = (send) => persistently(send, { signal, report });
  const onSilence = () => report({ isWaiting: true, waitsFor: "network" });
  /** Unknown after a failure. */
  let offset;
  let chunkBytes = CHUNK_BYTES;
  const sendChunk = async (tus) => {
    const start = offset ?? offsetOf(await tus("HEAD", `v1/uploads/${id}`, TUS, null, { onSilence }));
    offset = undefined;
    report({ sent: start, isWaiting: false });
    if (start === file.size) return start;
    // An unreadable file would look like a network error. Phones delete the copy that they gave to the browser.
    const chunk = await file
      .slice(start, start + chunkBytes)
      .arrayBuffer()
      .catch(unreadable);
    const headers = { ...TUS, "Upload-Offset": start, "Content-Type": "application/offset+octet-stream" };
    // These bytes may only have reached a buffer, so they never complete the file.
    const onProgress = ({ loaded }) => report({ sent: Math.min(start + loaded, file.size - 1), isWaiting: false });
    const end = offsetOf(await tus("PATCH", `v1/uploads/${id}`, headers, chunk, { onProgress, onSilence }));
    if (end > start) return end;
    // Sending the chunk again would never end, as behind a proxy that drops the header.
    throw Object.assign(new Failure({ status: 400 }), { text: "upload.stuck" });
  };
  for (let isNew = false; offset !== file.size;) {
    if (!id) {
      const headers = { ...TUS, ...creation, "Upload-Length": file.size, "Idempotency-Key": newKey() };
      const created = await sendRequest((tus) => tus("POST", "v1/uploads", headers, null, { onSilence }));
      id = created.getResponseHeader("Location").split("/").pop();
      offset = 0;
      isNew = true;
      report({ id });
    }
    try {
      offset = await sendRequest(sendChunk);
    } catch (failure) {
      if (failure.code === TOO_LARGE && chunkBytes > CHUNK_BYTES_MIN) chunkBytes /= 2;
      else if (failure.code === UPLOAD_NOT_FOUND && !isNew) id = null;
      else throw failure;
    }
  }
  report({ sent: file.size });
  return id;
}

/** Returns how many bytes the upload `id` has, or `null` if it is published or has expired. See `transfer`. */
export async function receivedBytes(id, { signal, report }) {
  try {
    return offsetOf(await persistently((tus) => tus("HEAD", `v1/uploads/${id}`, TUS), { signal, report }));
  } catch (failure) {
    if (failure.code === UPLOAD_NOT_FOUND) return null;
    throw failure;
  } finally {
    report({ isWaiting: false });
  }
}

/** Deletes an upload. If that fails, the upload expires. */
export function abandon(id) {
  return sendRequest((tus) => tus("DELETE", `v1/uploads/${id}`, TUS)).catch(() => {});
}

/** Deletes an upload for certain, so that no request can post it. Returns false if it is published or has expired. */
export async function revoke(id, { signal, report }) {
  const headers = { ...TUS, "Idempotency-Key": newKey() };
  try {
    await persistently((tus) => tus("DELETE", `v1/uploads/${id}`, headers), { signal, report });
    return true;
  } catch (failure) {
    if (failure.code === UPLOAD_NOT_FOUND) return false;
    throw failure;
  } finally {
    report({ isWaiting: false });
  }
}

/** Like [ask], but repeats until a node accepts or rejects the request. */
export async function persistently(send, { signal, report }) {
  for (;;) {
    try {
      return await sendRequest(send, signal);
    } catch (failure) {
      if (signal.aborted || failure.isRejection || !(failure instanceof Failure)) throw failure;
      // Every node was tried. Waiting would look like a lost connection.
      if (failure.code === DISK_LOW) throw failure;
      report({ isWaiting: true, waitsFor: failure.isUnanswered ? "network" : "server" });
    }
    await new Promise((resolve) => {
      const over = AbortSignal.any([signal, AbortSignal.timeout(PAUSE_MS)]);
      over.addEventListener("abort", resolve);
      addEventListener("online", resolve, { signal: over });
    });
  }
}

/** Calls `send` for one node after another, with a function that sends a request there. */
function sendRequest(send, signal) {
  return withToken((token) =>
    withFailover(
      (node, signal) =>
        send((method, path, headers, body, options) => {
          return exchange(method, node + path, { ...headers, Authorization: `Bearer ${token}` }, body, {
            ...options,
            signal,
          });
        }),
      { signal, isSlow: true },
    ),
  );
}

/**
 * Identifies a file by samples of its content. An iPhone gives the same video a new date, and often a new name, each
 * time it is chosen. The result begins with the size. (`crypto.subtle` is missing on plain HTTP.)
 */
export async function fingerprintOf(file) {
  const inner = Array.from({ length: 32 }, (_, part) => Math.floor((file.size * part) / 32));
  const samples = [file.slice(0, 1 << 18), file.slice(-1 << 18), ...inner.map((at) => file.slice(at, at + 4_096))];
  const bytes = new Uint8Array(await new Blob(samples).arrayBuffer().catch(unreadable));
  return `${file.size}-${bytes.reduce((hash, byte) => Math.imul(hash ^ byte, 16_777_619), 2_166_136_261) >>> 0}`;
}

/** @returns {never} */
function unreadable() {
  throw Object.assign(new Failure({ status: 400, detail: "the file cannot be read" }), { isUnreadable: true });
}

function offsetOf(request) {
  return Number(request.getResponseHeader("Upload-Offset"));
}

/** Returns the finished `XMLHttpRequest`, or throws a [Failure]. `fetch` cannot tell how much is sent. */
function exchange(method, url, headers, body, { signal, onProgress, onSilence, timeoutMs = STALL_MS }) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open(method, url);
    for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
    request.responseType = "json";
    let timers = [];
    const watch = () => {
      timers.forEach(clearTimeout);
      timers = [setTimeout(() => request.abort(), timeoutMs), setTimeout(() => onSilence?.(), DOUBT_MS)];
    };
    request.upload.onprogress = (event) => {
      watch();
      onProgress?.(event);
    };
    const ended = new AbortController();
    request.onloadend = () => {
      timers.forEach(clearTimeout);
      ended.abort();
      try {
        resolve(succeeded(request));
      } catch (failure) {
        reject(failure);
      }
    };
    if (signal.aborted) return reject(new Failure({ detail: "cancelled" }));
    // A connection does not survive a change of the network.
    for (const [target, event] of [
      [signal, "abort"],
      [window, "offline"],
    ]) {
      target.addEventListener(event, () => request.abort(), { signal: ended.signal });
    }
    request.send(body);
    watch();
  });
}

function succeeded(request) {
  const { status } = request;
  if (status >= 200 && status < 300) return request;
  let problem = request.response;
  if (request.getResponseHeader("Tus-Resumable")) {
    if (problem?.code === DISK_LOW) throw new Failure({ ...problem, status: 503 });
    // Both mean: get the offset again, and continue.
    if (status === 409 || status === 423) throw new Failure({ status: 503, detail: "interrupted" });
    // A response to HEAD has no body.
    problem ??= { code: { 401: 2002, 404: UPLOAD_NOT_FOUND }[status], detail: `status ${status}` };
  }
  // A proxy's response has no problem object.
  if (status === 413 && !problem?.code) problem = { code: TOO_LARGE };
  if (status === 0) throw new Failure({ detail: "the connection was lost" });
  return checked(status, problem, request.getResponseHeader("Retry-After"));
}
