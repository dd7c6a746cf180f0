// Finds a node with room, for a viewer whose video needs more than it gets. Rates are in bytes per second.
//
// The loads of the nodes only suggest one. A short download from it decides, because the viewer's own link may be the
// slow part. Loads also say nothing about capacity: a large node may have room although it has more load.
import { MARGIN_MS, avoid, nearestAt } from "./nearest.js";
import { currentNode, home, nodes } from "./server.js";

/** A node has room if the current one has twice its load, and this much more. */
const LOAD_MARGIN = 8;
/** As many as a page knows. */
const CANDIDATES = 9;
/** How many nodes without apparent room are tried for one problem. */
const BUSY_TRIALS_MAX = 3;
/** Another node must be so many times as fast. */
export const GAIN = 2;
/** The size of a trial: two seconds at the present rate, within these limits. */
const TRIAL = { seconds: 2, bytesMin: 64_000, bytesMax: 256_000 };
/** For opening a connection, and for the node to fetch the file. */
const WARM_UP_MS = 3_000;

/** @typedef {{ path: string, bytes: number, rate: number }} Download A file, and the rate at which it arrives. */

/** @type {Set<string>} The nodes without apparent room that have been no faster. */
const triedBusy = new Set();

/** Allows new trials, because the problem is over or the node has changed. */
export function forgetTrials() {
  triedBusy.clear();
}

/**
 * Moves to a node that sends `download` much faster. `shareLink` gets each trial. Throws if the current node fails.
 *
 * The outcome is "moved", "stayed", "deferred" if others should move first, or "outside" if only nodes that this page's
 * policy forbids have room.
 * @type {(download: Download, shareLink: (trial: Promise<unknown>) => void) => Promise<{ outcome: string, rate?: number }>}
 */
export async function moveToRoom(download, shareLink) {
  const current = currentNode.value;
  const reply = await nearestAt(current, CANDIDATES, nodes);
  // `cutOffNodes` does not count here: an idle node's first response can look stale, and this list is newer.
  const roomy = withRoom(reply, reply.load).filter(({ url }) => nodes.includes(url));
  const near = roomy.filter((it) => it.round_trip_ms < roomy[0].round_trip_ms + MARGIN_MS);
  const tried = near[Math.floor(Math.random() * near.length)];
  if (tried && !isChosen(reply.load, near)) return { outcome: "deferred" };
  const trials = [];
  if (tried) trials.push({ url: tried.url, run: measureRate });
  const busy = busyCandidate(reply, current);
  if (busy) trials.push({ url: busy.url, run: measureBusy });
  for (const { url, run } of trials) {
    const trial = run(url, download);
    shareLink(trial);
    const rate = await trial;
    if (currentNode.value !== current) return { outcome: "stayed" };
    if (rate >= GAIN * download.rate) {
      avoid(current);
      currentNode.value = url;
      return { outcome: "moved", rate };
    }
  }
  if (!(reply.load >= LOAD_MARGIN)) return { outcome: "stayed" };
  // A node that is no nearer than the one that was tried would be no faster.
  const outside = (await roomOutside(reply.load)).filter(
    (it) => !tried || it.round_trip_ms + MARGIN_MS < tried.round_trip_ms,
  );
  if (outside.length === 0) return { outcome: "stayed" };
  return { outcome: isChosen(reply.load, outside) ? "outside" : "deferred" };
}

/** Returns whether the page's node responds, and knows a node with room that a new page could use. */
export async function isReloadUseful() {
  const { load } = await nearestAt(currentNode.value, 1);
  return (await roomOutside(load)).length > 0;
}

/** Asks the page's node, because that chooses the nodes of a new page. */
async function roomOutside(load) {
  return withRoom(await nearestAt(home, CANDIDATES), load).filter(({ url }) => !nodes.includes(url));
}

function withRoom(reply, load) {
  return reply.cut_off ? [] : reply.nodes.filter((it) => load >= 2 * it.load + LOAD_MARGIN);
}

/**
 * Returns a near node that has no apparent room and has not been tried. The busiest is the most likely to be large.
 * @type {(reply: NearestNodes, current: string) => NearestNodes["nodes"][number] | undefined}
 */
function busyCandidate(reply, current) {
  if (reply.cut_off || triedBusy.size >= BUSY_TRIALS_MAX) return undefined;
  const nearestMs = Math.min(...reply.nodes.map((it) => it.round_trip_ms));
  const roomy = withRoom(reply, reply.load);
  return reply.nodes
    .filter((it) => it.round_trip_ms < nearestMs + MARGIN_MS && !roomy.includes(it))
    .filter(({ url }) => url !== current && nodes.includes(url) && !triedBusy.has(url))
    .toSorted((one, other) => other.load - one.load)[0];
}

/**
 * Like `measureRate`, but also 0 unless `node` wins against the same trial at the current one. No load suggests that
 * the current node is the problem, and the rate of `download` may be out of date.
 * @type {(node: string, download: Download) => Promise<number>}
 */
async function measureBusy(node, download) {
  triedBusy.add(node);
  const rate = await measureRate(node, download);
  if (rate < GAIN * download.rate) return 0;
  // This ends as soon as the current node has lost.
  const here = await measureRate(currentNode.value, { ...download, rate: rate / GAIN ** 2 });
  return rate >= GAIN * here ? rate : 0;
}

/** Draws lots, so that only as many viewers leave a node with `load` as would make it equal to the `others`. */
function isChosen(load, others) {
  const mean = others.reduce((sum, it) => sum + it.load, load) / (others.length + 1);
  return Math.random() * load >= mean;
}

/**
 * Returns the rate at which `node` sends the start of a file, or 0 as soon as that cannot be worth a move.
 * @type {(node: string, download: Download) => Promise<number>}
 */
async function measureRate(node, { path, bytes, rate }) {
  const time = async (size, timeoutMs) => {
    const began = performance.now();
    const signal = AbortSignal.timeout(Math.ceil(timeoutMs));
    const response = await fetch(node + path, { headers: { Range: `bytes=0-${size - 1}` }, cache: "no-store", signal });
    if (response.status !== 206) throw new Error(`status ${response.status}`);
    await response.arrayBuffer();
    return performance.now() - began;
  };
  const size = Math.round(Math.min(bytes, TRIAL.bytesMax, Math.max(TRIAL.bytesMin, TRIAL.seconds * rate)));
  try {
    await time(1, WARM_UP_MS);
    const latencyMs = await time(1, WARM_UP_MS);
    const ms = await time(size, latencyMs + (1_000 * size) / (GAIN * rate));
    return (1_000 * size) / Math.max(ms - latencyMs, ms / 2);
  } catch {
    return 0;
  }
}
