// Requests to the cluster. Every node serves all of them, so when one fails or does not respond, the next is tried.
//
// A request that is sent twice must have the effect of one, even if the first attempt arrives last. Writes therefore
// carry an idempotency key: the cluster returns the first response for a repeated key.
import { Store } from "./store.js";

/** After this time without a response, the next node is asked as well. */
export const HEDGE_MS = 2_000;
/** For requests that may take long: uploads, long polls, passwords. */
const TIMEOUT_MS = 3_600_000;
/** While such a request waits, its node is probed at this interval, and has as long to respond. */
const PROBE_MS = 3_000;
/** How many other nodes are compared with one that ignores a probe. */
const PROBED_MAX = 3;
/** How often each node is asked before a request fails. After a node's death the others elect a leader. */
const ROUNDS = 3;
const PAUSE_MS = 700;
/** How long the last attempt may take. */
const SILENCE_MAX_MS = 60_000;
/** After each node was asked, those that live are asked so many more times in all: they may be overloaded. */
const REPEATS_MAX = 2;
/** A node reports when to ask it again (`Retry-After`). That is respected up to this time. */
const BACKOFF_MAX_MS = 5_000;
/** A node whose data may be older than this counts as cut off. An ordinary election is shorter. */
const STALENESS_MAX_MS = 3_000;
export const REQUEST_EXPIRED = 3010;
const PATH_UNKNOWN = 4001;
/** All nodes use the same mail server, and each attempt counts against the account's limit of codes. */
const MAIL_FAILED = 5009;
const PROVIDER_UNAVAILABLE = 5010;

/** The URL of this page, with a slash at the end. */
export const home = new URL("./", document.baseURI).href;
/** The few nodes that the page names, in the order in which they are asked. */
export const nodes = [...new Set([home, ...urlsIn("yin-nodes")])];
/** This page's node as it calls itself in links, such as `localhost:8080` behind a proxy that replaces `Host`. */
const [homeAlias = home] = urlsIn("yin-url");
/** The site's `api.public_url`, if it has one. It may be that of a node which is down, or which the page omits. */
const publicUrls = urlsIn("yin-public-url");
/** The node that is asked first. A crowded node names another. */
export const currentNode = new Store(urlsIn("yin-node")[0] ?? home);
/** Whether the app has left a node that failed for one that responds. */
export const hasFailedOver = new Store(false);
/** The node that the last response called nearer, or null. */
export const nearerNode = new Store(null);
/** @type {Map<string, number>} The shortest time that each node has taken to respond: see lib/nearest.js. */
export const quickestMs = new Map();
/** Counts the responses that pass `isLagging`: see lib/outage.js. */
export const laggingResponses = new Store(0);

/** A failed request, with the members of the API's problem object. `status` and `code` are 0 if there was none. */
export class Failure extends Error {
  /** More than one attempt was made, so an earlier one may have been applied. */
  isRepeated = false;
  /** How long to wait before the next request to the node that responded. */
  backoffMs = 0;
  /** The time at which the server allows another attempt, as a `Date`, if it named one. */
  retryAt = null;
  /** The name of a text that explains a failure within the app. */
  text = undefined;
  /** A translated text that replaces the usual one, such as one that names a person. */
  explanation = undefined;
  /** The status of a response without a problem object, as from a proxy. */
  proxyStatus = 0;

  constructor({ status = 0, code = 0, name = "", detail = "", errors = [] }) {
    super(errors[0]?.detail ?? detail);
    this.status = status;
    this.code = code;
    /** The request field that was rejected, if any. */
    this.field = errors[0]?.field;
    /** The feature is unavailable until all nodes are upgraded. */
    this.isUpgrading = name === "upgrade_in_progress";
    /** The site is for members only, and the account is suspended. */
    this.isExcluded = name === "members_only" && status === 403;
  }

  /** Nothing has responded, not even a proxy. */
  get isUnanswered() {
    return !this.status && !this.code && !this.proxyStatus;
  }

  /** The id in the request is unknown or malformed. */
  get isNotFound() {
    return this.isRejection && (this.status === 404 || this.status === 400);
  }

  /** Every node would reject the request. An unknown route does not count: a newer node may know it. */
  get isRejection() {
    if (this.isUpgrading || [MAIL_FAILED, PROVIDER_UNAVAILABLE].includes(this.code)) return true;
    return this.status >= 400 && this.status < 500 && this.status !== 405 && this.code !== PATH_UNKNOWN;
  }
}

/**
 * Sends a request with failover. Returns the response body (`{}` if there is none), or throws a [Failure].
 *
 * `body` is a Blob or is sent as JSON. `key` is the idempotency key. With `keepalive`, the request outlives the page.
 * With `isFresh`, a read sees every committed write. No attempt begins after `expiresAt`, a value of `Date.now()`:
 * a device can sleep between two attempts until the key is forgotten. The other options are those of [withFailover].
 * @type {Send<"/">}
 */
export function request(
  method,
  path,
  { query = {}, body, token, key, keepalive, isFresh, expiresAt, ...options } = /** @type {any} */ ({}),
) {
  const search = new URLSearchParams(given(query)).toString();
  const isJson = body !== undefined && !(body instanceof Blob);
  const headers = given({
    Authorization: token && `Bearer ${token}`,
    "Idempotency-Key": key,
    // For the mails that a write causes.
    "Accept-Language": method !== "GET" && document.documentElement.lang,
    "X-Yin-Consistency": isFresh && "linearizable",
    "Content-Type": isJson && "application/json",
  });
  const sent = { method, headers, keepalive, body: isJson ? JSON.stringify(body) : body };
  const asked = new Set();
  const send = (node, signal) => {
    if (Date.now() > expiresAt) return Promise.reject(new Failure({ status: 409, code: REQUEST_EXPIRED }));
    const cache = cacheMode(node, asked.has(node));
    asked.add(node);
    return bodyOf(node, path + (search && `?${search}`), { ...sent, cache, signal });
  };
  return withFailover(send, options);
}

/**
 * Returns the option `cache` for a call of the API at `node`. The responses forbid storing in either mode.
 *
 * With "no-store", Chromium repeats the preflight of every request to another origin. Without it, a GET waits for the
 * headers of an earlier one with the same URL, which a repeated attempt must not do.
 */
export function cacheMode(node, isRepeated = false) {
  return node === home || isRepeated ? "no-store" : "default";
}

/**
 * Calls `send(node, signal)` for one node after the other until one responds.
 *
 * `isSlow`: silence is no reason to query another node, unless the node also ignores a probe.
 * `isOnce`: the request is not safe to retry, and is sent once.
 */
export function withFailover(send, { isSlow = false, isOnce = false, signal = undefined } = {}) {
  // The order can change meanwhile.
  const ring = [...nodes];
  const first = ring.indexOf(currentNode.value);
  const silence = isSlow ? TIMEOUT_MS : HEDGE_MS;
  const over = new AbortController();
  const ends = signal ? AbortSignal.any([signal, over.signal]) : over.signal;
  let attempts = 0;
  let awaited = 0;
  /** How many of the requests got no response because the node is gone. */
  let lost = 0;
  /** When each busy node may be asked again. */
  const backoffUntil = new Map();
  let timer;

  const reply = new Promise((resolve, reject) => {
    const isEnough = () =>
      attempts >= (isOnce ? 1 : ring.length * ROUNDS) || attempts - lost >= ring.length + REPEATS_MAX;
    const tryNext = () => {
      // Nodes that never respond must not block what waits for this request.
      if (isEnough()) {
        const failure = Object.assign(new Failure({ detail: "no response" }), { isRepeated: attempts > 1 });
        timer = setTimeout(() => reject(failure), SILENCE_MAX_MS);
        return;
      }
      const node = ring[(first + attempts) % ring.length];
      const rest = (backoffUntil.get(node) ?? 0) - performance.now();
      if (rest > 0) {
        timer = setTimeout(tryNext, rest);
        return;
      }
      attempts += 1;
      awaited += 1;
      timer = setTimeout(tryNext, silence);
      const isWatched = isSlow && ring.length > 1;
      (isWatched ? sendUnlessFrozen(send, node, ends) : send(node, ends)).then(
        (body) => {
          // An old request must not lead back to the node that it asked first.
          if (!ends.aborted && node !== ring[first]) failOverTo(node);
          resolve(body);
        },
        (failure) => {
          awaited -= 1;
          if (!failure.code) lost += 1;
          failure.isRepeated = attempts > 1;
          if (ends.aborted || failure.isRejection) return reject(failure);
          if (failure.backoffMs) backoffUntil.set(node, performance.now() + failure.backoffMs);
          clearTimeout(timer);
          if (!isEnough()) {
            timer = setTimeout(tryNext, attempts % ring.length === 0 ? PAUSE_MS : 0);
          } else if (awaited === 0) {
            reject(failure);
          } else {
            // The others may never respond.
            timer = setTimeout(() => reject(failure), silence);
          }
        },
      );
    };
    // Also between two requests.
    ends.addEventListener("abort", () => reject(new Failure({ detail: "cancelled" })));
    tryNext();
  });
  return reply.finally(() => {
    clearTimeout(timer);
    over.abort();
  });
}

/** Returns the parsed `body` of a successful response, or throws a [Failure]. `retryAfter` is that header. */
export function checked(status, body, retryAfter) {
  if (status === 202 || status === 204) return {};
  if (status < 300 && body) return body;
  // A response without a problem object comes from a proxy.
  const failure = new Failure(body?.code ? { ...body, status } : { detail: `status ${status}` });
  if (!failure.code) failure.proxyStatus = status;
  failure.backoffMs = Math.min(Number(retryAfter) * 1_000, BACKOFF_MAX_MS);
  if (Number(retryAfter)) failure.retryAt = new Date(Date.now() + retryAfter * 1_000);
  throw failure;
}

/** Returns the address of a video or picture at the node that responds now. A CDN's address stays as it is. */
export function reachable(url) {
  const path = pathInSite(url);
  return path === undefined ? url : currentNode.value + path;
}

/** Returns `url` without the address of its node, or `undefined` if it belongs to no node of this site. */
export function pathInSite(url) {
  return pathBelow([...nodes, homeAlias, ...publicUrls], url);
}

/**
 * Moves a URL from a node of this page's list to `node`, for use outside of this page. Any other stays as it is, and so
 * does the public URL: it outlives the nodes, and people are logged in there.
 * @type {(url: string, node?: string) => string}
 */
export function atNode(url, node = currentNode.value) {
  const isPublic = pathBelow(publicUrls, url) !== undefined;
  const path = pathBelow(isPublic ? [homeAlias] : [...nodes, homeAlias], url);
  return path === undefined ? url : (isPublic ? home : node) + path;
}

/** @type {(bases: string[], url: string) => string | undefined} */
function pathBelow(bases, url) {
  const base = bases.find((it) => url.startsWith(it));
  return base && url.slice(base.length);
}

/** Continues at `node`, which has responded, because the current node has failed. */
export function failOverTo(node) {
  currentNode.value = node;
  hasFailedOver.value = true;
}

/** Continues at the next node, because this one does not send a video. */
export function leaveNode() {
  const next = nodes[(nodes.indexOf(currentNode.value) + 1) % nodes.length];
  if (next === currentNode.value) return;
  currentNode.value = next;
  if (hasFailedOver.value) return;
  // Without a response, the network has failed and not the node.
  responds(next).then((isWorking) => {
    hasFailedOver.value ||= isWorking && currentNode.value !== home;
  });
}

/** Returns whether a response comes from a node that has not heard from a leader recently. */
export function isLagging({ headers }) {
  const staleness = headers.get("X-Yin-Staleness-Ms");
  return staleness === "unknown" || Number(staleness) > STALENESS_MAX_MS;
}

/** Calls `send(node, signal)`, and aborts that if the node turns out to be frozen. */
function sendUnlessFrozen(send, node, signal) {
  const frozen = new AbortController();
  const probes = setInterval(async () => (await isFrozen(node)) && frozen.abort(), PROBE_MS);
  signal.addEventListener("abort", () => clearInterval(probes));
  return send(node, AbortSignal.any([signal, frozen.signal])).finally(() => clearInterval(probes));
}

/** Returns whether `node` is silent although another one responds. If all are silent, the link is slow or down. */
async function isFrozen(node) {
  if (await responds(node)) return false;
  const others = nodes.filter((it) => it !== node).slice(0, PROBED_MAX);
  return (await Promise.all(others.map(responds))).includes(true);
}

function responds(node) {
  return fetch(`${node}healthz`, { cache: "no-store", signal: AbortSignal.timeout(PROBE_MS) }).then(
    ({ ok }) => ok,
    () => false,
  );
}

async function bodyOf(node, path, options) {
  const began = performance.now();
  let response;
  try {
    response = await fetch(node + path, options);
  } catch (error) {
    throw new Failure({ detail: error.message });
  }
  if (response.ok) quickestMs.set(node, Math.min(performance.now() - began, quickestMs.get(node) ?? Infinity));
  nearerNode.value = response.headers.get("X-Yin-Nearest");
  if (isLagging(response)) laggingResponses.value += 1;
  if (response.status === 201 && response.headers.get("Content-Length") === "0") return {};
  return checked(response.status, await response.json().catch(() => null), response.headers.get("Retry-After"));
}

function given(parameters) {
  return Object.entries(parameters).filter(([, value]) => value);
}

/** Returns the URLs in a `<meta>` element of the page, each with a slash at the end. */
function urlsIn(name) {
  const list = document.querySelector(`meta[name=${name}]`)?.getAttribute("content") ?? "";
  return list
    .split(" ")
    .filter(Boolean)
    .map((url) => url.replace(/\/*$/, "/"));
}
