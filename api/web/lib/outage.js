// Notices that the current node is cut off from its cluster, and moves to one that is not. Such a node still serves
// guests, but lets each request with a token wait until it fails.
import { announce } from "./changes.js";
import { currentNode, failOverTo, isLagging, laggingResponses, nodes } from "./server.js";
import { Store } from "./store.js";

/** While a request waits, the node is checked at this interval. */
const LATE_MS = 1_000;
const RECHECK_MS = 2_000;
const TIMEOUT_MS = 3_000;
/** The viewer waits this long for another node. One that responds later is still used. */
const GRACE_MS = 500;
const CANDIDATES = 6;

/** Whether the current node is cut off, and no other one is known to work. */
export const isCutOff = new Store(false);
/** The nodes that were cut off when they were last checked. */
export const cutOffNodes = new Set();
let detection = new AbortController();
/** A response was stale, and no node has proved to be current since. A guest may cause no further response. */
let isInDoubt = false;
let isChecking = false;
let checkedAt = -Infinity;
let timer;

/** Returns `send(signal)`. The signal aborts when the node turns out to be cut off. */
export function watchingNode(send) {
  const late = setInterval(check, LATE_MS);
  return send(detection.signal).finally(() => clearInterval(late));
}

async function check() {
  if (isChecking || performance.now() - checkedAt < LATE_MS / 2) return;
  isChecking = true;
  clearTimeout(timer);
  const node = currentNode.value;
  const state = await probe(node);
  if (state === "current") recover();
  else if (node === currentNode.value && (state === "lagging" || isInDoubt || isCutOff.value)) await leave(node, state);
  isChecking = false;
  checkedAt = performance.now();
  if (isCutOff.value || isInDoubt) timer = setTimeout(check, RECHECK_MS);
}

/** Moves from `node`, whose probe found `state`, to one that is current, or else to one that at least responds. */
async function leave(node, state) {
  const others = nodes.filter((it) => it !== node);
  while (others.length > CANDIDATES) others.splice(Math.floor(Math.random() * others.length), 1);
  const stay = () => {
    isCutOff.value = true;
    interrupt();
  };
  const grace = setTimeout(stay, GRACE_MS);
  const working = others.map(async (other) => {
    const otherState = await probe(other);
    if (otherState === "lagging" && state === "unreachable" && currentNode.value === node) failOverTo(other);
    return otherState === "current" ? other : Promise.reject();
  });
  const found = await Promise.any(working).catch(() => null);
  clearTimeout(grace);
  if (!found) return stay();
  failOverTo(found);
  interrupt();
  recover();
}

function interrupt() {
  detection.abort();
  detection = new AbortController();
}

function recover() {
  isInDoubt = false;
  if (!isCutOff.value) return;
  isCutOff.value = false;
  announce({ kind: "reset" });
}

async function probe(node) {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(`${node}v1/site`, { method: "HEAD", cache: "no-store", signal }).catch(() => null);
  if (!response?.ok) return "unreachable";
  cutOffNodes[isLagging(response) ? "add" : "delete"](node);
  return isLagging(response) ? "lagging" : "current";
}

function onLaggingResponse() {
  if (isCutOff.value) return;
  isInDoubt = true;
  // The check below is skipped if another one has just ended.
  clearTimeout(timer);
  timer = setTimeout(check, RECHECK_MS);
  check();
}

laggingResponses.subscribe(onLaggingResponse);
// lib/site.js can run, and get its response, before this module does. For a guest, that response is the only one.
if (laggingResponses.value > 0) onLaggingResponse();
