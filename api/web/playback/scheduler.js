// Makes all requests of adaptive playback, so that they never compete by accident.
//
// boot.js loads this folder before the app, so it imports nothing else.
import { Link } from "./link.js";
import {
  chooseReplacement,
  chooseSource,
  chooseVideo,
  isFastLink,
  shouldAbandon,
  sourcesOf,
  urgentBuffer,
} from "./policy.js";
import { MediaSourceClass, Stream, typeOf } from "./stream.js";

const TICK_MS = 100;
/** A request that gets no data for this long has failed. */
const TIMEOUT_S = 8;
/** That of a later video gives up sooner, because it would distort the measurement, and then pauses. */
const PREFETCH = { timeoutS: 1.5, pauseS: 3 };
const BACKOFF_MAX_S = 3;
/** An aborted response still drains from the network's buffers, so requests are small unless latency forbids it. */
const REQUEST_BYTES = 200_000;
/** While a small size loops, nothing else measures the link. The interval doubles with each probe. */
const PROBE = { bytes: 64_000, intervalS: 4, intervalMaxS: 30 };

const now = () => performance.now() / 1_000;
export const urgentS = () => urgentBuffer(conditions());
/** What the app tells the scheduler, and wants to know. */
export const options = {
  quality: null,
  /** How many seconds of video a second of playback needs; at least 1. */
  speed: 1,
  /** Returns the URL of a file at the node that responds now. */
  resolve: (url) => url,
  /** A request for `url` has failed, `count` times in a row. It is repeated. */
  onError: (_url, _count) => {},
  /** Set by feed/decoder.js. */
  monitor: null,
};
export let link = new Link();
/** By the id of their video. */
const streams = new Map();
/** The streams to load: that of the current video, and of the next ones. A video without a stream has `null`. */
let wanted = [];
let errors = 0;
let retryAt = 0;
let timer = null;

// The headers of a video arrive together with its first data. Taking that wait for the latency would inflate the rate.
for (const { requestStart, responseStart } of /** @type {PerformanceNavigationTiming[]} */ (
  performance.getEntriesByType("navigation")
)) {
  if (responseStart > requestStart) link.responded((responseStart - requestStart) / 1_000);
}

/** Returns the conditions that the policy decides by, in the time of the video: at double speed, the link is half as fast. */
export function conditions() {
  const quality = options.quality ?? (navigator.connection?.saveData ? "saver" : null);
  const divisor = (link.rivals > 0 ? 2 : 1) * options.speed;
  const measured = {
    quality,
    speed: options.speed,
    rate: link.rate / divisor,
    lowestRate: link.lowestRate(now()) / divisor,
    latency: link.latency * options.speed,
    isUnsteady: link.isUnsteady(now()),
  };
  // At a low frame rate, a short buffer may have too few frames for the decoder to begin.
  const isDecoding = wanted[0]?.element?.readyState >= HTMLMediaElement.HAVE_FUTURE_DATA;
  return { ...measured, isFast: isDecoding && isFastLink(wanted[0].sources, measured) };
}

/** Returns the stream of a video, or `null` if it needs a `nativeSource`. */
export function streamOf(video) {
  if (!streams.has(video.id)) {
    const sources = sourcesOf(video, true).filter(
      (it) => it.index_range && MediaSourceClass?.isTypeSupported(typeOf(it)),
    );
    if (sources.every((it) => it.kind === "av1")) return null;
    streams.set(video.id, new Stream(sources));
  }
  return streams.get(video.id);
}

/** Returns the source for an `element` without a stream, and prepares the element for it. HLS has `isHls`. */
export function nativeSource(video, element, isPlain = false) {
  // The browser's player would ignore a chosen quality.
  const isHls =
    !isPlain && video.hls_url && !conditions().quality && element.canPlayType("application/vnd.apple.mpegurl");
  // Chromium needs CORS for HLS from another origin. A plain file must play without it.
  element.crossOrigin = isHls ? "anonymous" : null;
  return isHls ? { url: video.hls_url, isHls: true } : chooseSource(sourcesOf(video), conditions());
}

/** Waits until the current video can spare the link for a moment, or for `timeoutS` at most. */
export async function untilBuffered(timeoutS = Infinity) {
  const isBusy = () => wanted.some((it) => it?.request) || (!wanted[0]?.failure && wanted[0]?.gap.ahead < urgentS());
  for (const end = now() + timeoutS; now() < end && isBusy();) await new Promise((done) => setTimeout(done, TICK_MS));
}

/** Until `loading` settles, for three seconds at most, the link is not measured, and the video gets half of it. */
export async function shareLink(loading) {
  const meter = link;
  meter.rivals += 1;
  await Promise.race([Promise.allSettled([loading]), new Promise((done) => setTimeout(done, 3_000))]);
  meter.rivals -= 1;
}

export function release(stream) {
  stream.close();
  for (const [id, known] of streams) if (known === stream) streams.delete(id);
  wanted = wanted.map((it) => (it === stream ? null : it));
}

/** Loads `list` from now on; see `wanted`. Other requests are aborted, and other streams stay only with an element. */
export function schedule(list) {
  wanted = list;
  for (const stream of streams.values()) {
    if (list.includes(stream)) continue;
    if (stream.element) stream.request?.abort();
    else release(stream);
  }
  clearInterval(timer);
  if (list.some(Boolean)) timer = setInterval(tick, TICK_MS);
  tick();
}

/** Changes `options`, and forgets the failures so far: until the app is there, requests cannot go to another node. */
export function configure(changes) {
  Object.assign(options, changes);
  errors = 0;
  retryAt = 0;
}

/** Repeats failed and pending requests at once. */
export function retry() {
  errors = 0;
  retryAt = 0;
  for (const stream of streams.values()) stream.request?.abort();
  tick();
}

/** Returns for how many seconds the request of `stream` has had no data. */
export function silenceOf({ request }) {
  return request ? now() - request.dataAt : 0;
}

function tick() {
  link.received(0, now());
  options.monitor?.observe(wanted[0]?.isDecodingAv1 ? wanted[0].element : null, now());
  for (const stream of wanted) if (stream?.request) supervise(stream);
  for (const stream of wanted) stream?.check();
  sendNext();
}

function supervise(stream) {
  const {
    request,
    gap: { number, count, ahead },
  } = stream;
  if (silenceOf(stream) > (stream === wanted[0] ? TIMEOUT_S : PREFETCH.timeoutS + link.latency))
    return request.abort("timeout");
  if (request.isOptional && (stream !== wanted[0] || ahead < urgentS())) return request.abort();
  if (request.isOptional || request.fragments.length === 0) return;
  // The viewer has moved elsewhere in the video, or the browser has evicted data.
  if (request.fragments[0] !== request.source.groups[number][count]) return request.abort();
  const lighter = chooseSource(stream.sources, conditions());
  const group = request.source.groups[number];
  const missingBytes = group.at(-1).offset + group.at(-1).bytes - request.offset;
  const lighterBytes = lighter.rate * (group.at(-1).end - group[0].start);
  // During an outage, no source is faster.
  const isFlowing = count === 0 || silenceOf(stream) < 0.5;
  if (
    lighter.rate < request.source.rate &&
    isFlowing &&
    shouldAbandon({ missingBytes, lighterBytes, ahead }, conditions())
  ) {
    request.abort();
    stream.abandon();
  }
}

/** Sends a request if it is urgent, or if the link would otherwise be idle when its response begins. */
function sendNext() {
  const isWatched = !document.hidden || document.pictureInPictureElement;
  const isPlaying = wanted[0]?.element?.paused === false;
  if (wanted.length === 0 || !(isWatched || isPlaying) || now() < retryAt) return;
  const outstanding = wanted.reduce((sum, it) => sum + (it?.request ? it.request.end - it.request.offset : 0), 0);
  const states = wanted.map((it, at) => {
    if (!it || it.failure || it.gap.isDeferred || (at > 0 && now() < it.prefetchAt))
      return { position: 0, ahead: Infinity };
    const requested = it.request?.fragments.reduce((sum, { start, end }) => sum + end - start, 0) ?? 0;
    return { position: it.position, ahead: it.gap.ahead + requested, isPending: Boolean(it.request) };
  });
  const stream = wanted[chooseVideo(states, conditions())];
  const isUrgent = stream === wanted[0] && states[0].ahead < urgentS();
  if (stream && (isUrgent || outstanding <= link.rate * link.latency)) fillGap(stream);
  else if (isWatched && isPlaying && !wanted.some((it) => it?.request)) improve(wanted[0]);
}

function fillGap(stream) {
  const { gap } = stream;
  const source = gap.source ?? chooseSource(stream.sources, conditions(), gap.ahead);
  const bytesMax = Math.max(REQUEST_BYTES, 3 * link.rate * link.latency);
  send(stream, partOf(source, gap.number, source.groups && stream.nextFragments(source, bytesMax)));
}

/** Uses the idle link to replace a group of a small size, or to find out whether that has become possible. */
function improve(stream) {
  if (stream.failure || link.rivals > 0 || now() < stream.prefetchAt) return;
  const better = chooseReplacement(stream, conditions());
  // A partly loaded group could not be continued afterwards.
  if (better && stream.gap.source) return fillGap(stream);
  if (better) {
    const { source, number } = better;
    return send(stream, { ...partOf(source, number, source.groups?.[number]), isOptional: true });
  }
  const isDue = now() - stream.idleSince > Math.min(PROBE.intervalS * 2 ** stream.probes, PROBE.intervalMaxS);
  if (!isDue || stream.gap.ahead < Infinity || !chooseReplacement(stream, { ...conditions(), rate: Infinity })) return;
  const source = stream.sources.findLast((it) => it.groups);
  if (!source) return;
  stream.probes += 1;
  link.expire();
  send(stream, { source, fragments: [], offset: 0, end: Math.min(PROBE.bytes, source.bytes), isOptional: true });
}

/** Describes the request for `fragments` of a group or, without any, for the head of `source`. */
function partOf(source, number, fragments = []) {
  const [offset, end] =
    fragments.length > 0
      ? [fragments[0].offset, fragments.at(-1).offset + fragments.at(-1).bytes]
      : [parseInt(source.init_range, 10), Number(source.index_range.split("-")[1]) + 1];
  return { source, number, fragments: [...fragments], offset, end };
}

/** If `part.isOptional`, playback does not depend on it. */
async function send(stream, part) {
  const controller = new AbortController();
  const url = options.resolve(part.source.url);
  const meter = link;
  const abort = (reason) => controller.abort(reason);
  stream.request = { ...part, dataAt: now(), abort };
  meter.begin(now());
  try {
    await receive(stream, url, controller.signal);
    errors = 0;
  } catch {
    const hasFailed = !controller.signal.aborted || controller.signal.reason === "timeout";
    if (hasFailed && (part.isOptional || stream !== wanted[0])) {
      stream.prefetchAt = now() + PREFETCH.pauseS;
    } else if (hasFailed) {
      retryAt = now() + Math.min(BACKOFF_MAX_S, 0.05 * 2 ** ++errors);
      options.onError(url, errors);
    }
  }
  if (stream.failure) abort();
  meter.end(now());
  Object.assign(stream, { request: null, idleSince: now() });
  sendNext();
}

/** Hands each fragment to the stream as soon as it is complete, but a replacement only as a whole. */
async function receive(stream, url, signal) {
  const { request } = stream;
  const { source, fragments, offset: first, end } = request;
  const early = globalThis.firstIndex?.url === url && globalThis.firstIndex.response;
  globalThis.firstIndex = null;
  // A response from the browser's cache would say nothing about the link.
  const response =
    (await early) || (await fetch(url, { headers: { Range: `bytes=${first}-${end - 1}` }, cache: "no-store", signal }));
  if (!early) link.responded(now() - request.dataAt);
  if (response.status === 404) return stream.removeSource(source);
  // The URL of a replaced file redirects to another one, and some proxies ignore ranges.
  const size = Number(response.headers.get("Content-Range")?.split("/")[1] ?? source.bytes);
  if ([403, 410, 416].includes(response.status) || size !== source.bytes) stream.failure = "gone";
  else if (response.status === 200) stream.failure = "unsupported";
  else if (response.status !== 206) throw new Error(`status ${response.status}`);
  if (stream.failure) return;
  const bytes = new Uint8Array(end - first);
  const reader = response.body.getReader();
  for (let chunk; (chunk = (await reader.read()).value);) {
    signal.throwIfAborted();
    bytes.set(chunk, request.offset - first);
    Object.assign(request, { offset: request.offset + chunk.length, dataAt: now() });
    link.received(chunk.length, now());
    const count = fragments.findLastIndex((it) => it.offset + it.bytes <= request.offset) + 1;
    if (count > 0 && (!request.isOptional || request.offset === end)) {
      const part = partOf(source, request.number, fragments.splice(0, count));
      stream.addFragments(source, part.number, part.fragments, bytes.subarray(part.offset - first, part.end - first));
    }
    sendNext();
  }
  if (request.offset < end) throw new Error("the response is incomplete");
  if (!source.groups) stream.addHead(source, bytes);
}

function restart() {
  link = new Link();
  retry();
}

let connectionType = navigator.connection?.type;
navigator.connection?.addEventListener?.("change", () => {
  if (navigator.connection.type !== connectionType) restart();
  connectionType = navigator.connection.type;
});
addEventListener("online", restart);
