// Requests to the cluster. Every node serves all of them, so when one fails or does not respond, the next is tried.
//
// A request that is sent twice must have the effect of one, even if the first attempt arrives last. Writes therefore
// carry an idempotency key: the cluster returns the first response for a repeated key.
import { Store } from "./store.js";

/** After this time without an answer, the next node is asked as well. */
export const SILENCE_MS = 2_000;
/** For requests that may take long: uploads, long polls, passwords. */
const PATIENCE_MS = 3_600_000;
/** How often each node is asked before a request fails. After a node's death the others elect a leader. */
const ROUNDS = 3;
const PAUSE_MS = 700;
/** After each node was asked, those that live are asked so many more times in all: they may be overloaded. */
const REPEATS_MAX = 2;
/** A node says when to ask it again (`Retry-After`). That is respected up to this time. */
const REST_MAX_MS = 5_000;
const PATH_UNKNOWN = 4001;
/** All nodes use the same mail server, and each attempt counts against the account's limit of codes. */
const MAIL_FAILED = 5009;

/** The URL of this page, with a slash at the end. */
export const home = new URL("./", document.baseURI).href;
/** All nodes, in the order in which they are asked: see lib/nearest.js. */
export const nodes = [home, ...otherNodes()];
/** The node that is asked first. */
export const currentNode = new Store(home);
/** The node that the last answer called nearer, or null. */
export const nearerNode = new Store(null);

/** A failed request, with the members of the API's problem object. `status` and `code` are 0 if there was none. */
export class Failure extends Error {
  /** More than one attempt was made, so an earlier one may have been applied. */
  isRepeated = false;
  /** How long to wait before the next request to the node that responded. */
  restMs = 0;
  /** The time at which the server allows another attempt, as a `Date`, if it named one. */
  retryAt = null;

  constructor({ status = 0, code = 0, name, detail, errors = [] }) {
    super(errors[0]?.detail ?? detail);
    this.status = status;
    this.code = code;
    /** The request field that was rejected, if any. */
    this.field = errors[0]?.field;
    /** The feature is unavailable until all nodes are upgraded. */
    this.isUpgrading = name === "upgrade_in_progress";
  }

  /** The id in the request is unknown or malformed. */
  get isNotFound() {
    return this.isRefusal && (this.status === 404 || this.status === 400);
  }

  /** The cluster does not have this route until it is upgraded. */
  get isUnsupported() {
    return this.isUpgrading || this.code === PATH_UNKNOWN;
  }

  /** Every node would reject the request. An unknown path does not count: a newer node may know it. */
  get isRefusal() {
    if (this.isUpgrading || this.code === MAIL_FAILED) return true;
    return this.status >= 400 && this.status < 500 && this.code !== PATH_UNKNOWN;
  }
}

/**
 * Sends a request with failover. Returns the response body (`{}` if there is none), or throws a [Failure].
 *
 * `body` is a Blob or is sent as JSON. `key` is the idempotency key. With `keepalive`, the request outlives the page.
 * With `isFresh`, a read sees every committed write. The other options are those of [askNodes].
 */
export function request(method, path, { query = {}, body, token, key, keepalive, isFresh, ...options } = {}) {
  const search = new URLSearchParams(given(query)).toString();
  const isJson = body !== undefined && !(body instanceof Blob);
  const headers = given({
    Authorization: token && `Bearer ${token}`,
    "Idempotency-Key": key,
    "X-Yin-Consistency": isFresh && "linearizable",
    "Content-Type": isJson && "application/json",
  });
  const sent = { method, headers, keepalive, body: isJson ? JSON.stringify(body) : body };
  return askNodes((node, signal) => bodyOf(node + path + (search && `?${search}`), { ...sent, signal }), options);
}

/**
 * Calls `send(node, signal)` for one node after the other until one answers.
 *
 * `isPatient`: silence is no reason to ask another node.
 */
export function askNodes(send, { isPatient = false, signal } = {}) {
  // The order can change meanwhile.
  const ring = [...nodes];
  const first = ring.indexOf(currentNode.value);
  const silence = isPatient ? PATIENCE_MS : SILENCE_MS;
  const over = new AbortController();
  const ends = signal ? AbortSignal.any([signal, over.signal]) : over.signal;
  let asked = 0;
  let awaited = 0;
  /** How many of the requests got no answer because the node is gone. */
  let lost = 0;
  /** When each busy node may be asked again. */
  const restsUntil = new Map();
  let timer;

  const answer = new Promise((resolve, reject) => {
    const isEnough = () => asked >= ring.length * ROUNDS || asked - lost >= ring.length + REPEATS_MAX;
    const askNext = () => {
      if (isEnough()) return;
      const node = ring[(first + asked) % ring.length];
      const rest = (restsUntil.get(node) ?? 0) - performance.now();
      if (rest > 0) {
        timer = setTimeout(askNext, rest);
        return;
      }
      asked += 1;
      awaited += 1;
      timer = setTimeout(askNext, silence);
      send(node, ends).then(
        (body) => {
          // An old request must not lead back to the node that it asked first.
          if (!ends.aborted && node !== ring[first]) currentNode.value = node;
          resolve(body);
        },
        (failure) => {
          awaited -= 1;
          if (!failure.code) lost += 1;
          failure.isRepeated = asked > 1;
          if (ends.aborted || failure.isRefusal) return reject(failure);
          if (failure.restMs) restsUntil.set(node, performance.now() + failure.restMs);
          clearTimeout(timer);
          if (!isEnough()) {
            timer = setTimeout(askNext, asked % ring.length === 0 ? PAUSE_MS : 0);
          } else if (awaited === 0) {
            reject(failure);
          } else {
            // The others may never answer.
            timer = setTimeout(() => reject(failure), silence);
          }
        },
      );
    };
    // Also between two requests.
    ends.addEventListener("abort", () => reject(new Failure({ detail: "cancelled" })));
    askNext();
  });
  return answer.finally(() => {
    clearTimeout(timer);
    over.abort();
  });
}

/** Returns the parsed `body` of a successful response, or throws a [Failure]. `retryAfter` is that header. */
export function checked(status, body, retryAfter) {
  if (status === 202 || status === 204) return {};
  if (status < 300 && body) return body;
  // A response without a problem object comes from a proxy, or from a node that is too old to have /v1.
  const failure = new Failure(body?.code ? { ...body, status } : { detail: `status ${status}` });
  failure.restMs = Math.min(Number(retryAfter) * 1_000, REST_MAX_MS);
  if (Number(retryAfter)) failure.retryAt = new Date(Date.now() + retryAfter * 1_000);
  throw failure;
}

/** Returns the address of a video or picture at the node that answers now. A CDN's address stays as it is. */
export function reachable(url) {
  const node = nodes.find((node) => url.startsWith(node));
  return node ? currentNode.value + url.slice(node.length) : url;
}

/** Goes on at the next node, because this one does not send a video. */
export function leaveNode() {
  currentNode.value = nodes[(nodes.indexOf(currentNode.value) + 1) % nodes.length];
}

async function bodyOf(url, options) {
  let response;
  try {
    response = await fetch(url, { cache: "no-store", ...options });
  } catch (error) {
    throw new Failure({ detail: error.message });
  }
  nearerNode.value = response.headers.get("X-Yin-Nearest");
  if (response.status === 201 && response.headers.get("Content-Length") === "0") return {};
  return checked(response.status, await response.json().catch(() => null), response.headers.get("Retry-After"));
}

function given(parameters) {
  return Object.entries(parameters).filter(([, value]) => value);
}

function otherNodes() {
  const list = document.querySelector("meta[name=yin-nodes]")?.content ?? "";
  return list.split(" ").filter(Boolean).map((url) => url.replace(/\/*$/, "/"));
}
