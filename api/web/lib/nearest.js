// Selects the nearest node that has room. Latency is measured after the first video has started, when the network
// changes, and when a response names a nearer node.
import { cutOffNodes } from "./outage.js";
import { currentNode, failOverTo, nearerNode, nodes, quickestMs, request } from "./server.js";

/** Another node must be nearer by so much, by a quarter, and by the jitter of the own link, to be worth a change. */
export const MARGIN_MS = 20;
/** The first request to a node also opens the connection, so it does not count. */
const PROBES = 4;
const CANDIDATES = 3;
/** A node that needs longer is not the nearest. */
const TIMEOUT_MS = 2_000;
/** The video that plays comes first. */
const CALM_MS = 1_000;
const PAUSE_MS = 60_000;
/** How long the app does not return to a node that was too slow, however near it is. */
const AVOID_MS = 600_000;

/** When each such node was left. */
const leftAt = new Map();
let lookedAt = -Infinity;
let timer;

/** @param {string} node */
export function avoid(node) {
  leftAt.set(node, performance.now());
}

/**
 * Returns the list of `node` itself, because its `load` is that of the node that responds. Each URL ends with a slash.
 * @type {(node: string, limit: number, among?: string[]) => Promise<NearestNodes>}
 */
export async function nearestAt(node, limit, among = []) {
  const query = new URLSearchParams({ limit: `${limit}`, among: among.join(" ") });
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(`${node}edge/nearest?${query}`, { cache: "no-store", signal });
  if (!response.ok) throw new Error(`status ${response.status}`);
  const reply = await response.json();
  return { ...reply, nodes: reply.nodes.map((it) => ({ ...it, url: `${it.url}/` })) };
}

/** Measures the ways to the nodes that the cluster calls the nearest, and changes to one that is clearly nearer. */
async function lookForNearest() {
  if (nodes.length < 2) return;
  lookedAt = performance.now();
  // The policy of this page forbids all others.
  const among = nodes.filter((node) => !cutOffNodes.has(node) && !(lookedAt - leftAt.get(node) < AVOID_MS));
  const reply = await request("GET", "edge/nearest", { query: { limit: CANDIDATES, among: among.join(" ") } });
  const known = reply.nodes.map(({ url }) => `${url}/`).filter((url) => among.includes(url));
  const current = currentNode.value;
  const ways = await Promise.all([...new Set([current, ...known])].map(measure));
  // On a slow link, the probes of the current node wait behind its video. Some other requests did not.
  if (!ways[0].isRefused) ways[0].time = Math.min(ways[0].time, quickestMs.get(current) ?? Infinity);
  const measured = ways.filter(({ time }) => time < Infinity).sort((one, other) => one.time - other.time);
  if (measured.length === 0) return;
  // After a failure, the next one is asked.
  const rank = (node) => measured.findIndex((way) => way.node === node) + 1 || nodes.length + 1;
  nodes.sort((one, other) => rank(one) - rank(other));
  const here = ways[0].time;
  // Of those that are about as near, the cluster lists the ones with room first.
  const near = measured.filter(({ time }) => time < measured[0].time + MARGIN_MS);
  const nearest = known.map((node) => near.find((way) => way.node === node)).find(Boolean) ?? near[0];
  const isNearer = here - nearest.time >= Math.max(MARGIN_MS, here / 4, Math.min(ways[0].jitter, nearest.jitter));
  if (isNearer && currentNode.value === current) {
    if (here === Infinity) failOverTo(nearest.node);
    else currentNode.value = nearest.node;
  }
  const times = Object.fromEntries(measured.filter(({ id }) => id).map(({ id, time }) => [id, time]));
  await fetch(`${currentNode.value}edge/probe`, { method: "POST", body: JSON.stringify(times) });
}

/** Returns the shortest time that a node took to respond, or `Infinity` if it did not, and how much the times varied. */
async function measure(node) {
  const failed = { node, id: null, time: Infinity, jitter: 0, isRefused: true };
  const times = [];
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  let id = null;
  try {
    for (let probe = 0; probe < PROBES; probe += 1) {
      const began = performance.now();
      const response = await fetch(`${node}edge/probe`, { cache: "no-store", signal });
      if (response.status !== 204) return failed;
      if (probe > 0) times.push(performance.now() - began);
      id = response.headers.get("X-Yin-Node");
    }
  } catch {
    return { ...failed, id, isRefused: !signal.aborted };
  }
  const time = Math.min(...times);
  return { node, id, time, jitter: Math.max(...times) - time, isRefused: false };
}

/** Without a response, the app stays where it is. */
function look() {
  lookForNearest().catch(() => {});
}

setTimeout(look, CALM_MS);
addEventListener("online", () => {
  quickestMs.clear();
  look();
});
nearerNode.subscribe((node) => {
  clearTimeout(timer);
  if (!node) return;
  // The viewer may be on another network now.
  quickestMs.clear();
  timer = setTimeout(look, lookedAt + PAUSE_MS - performance.now());
});
