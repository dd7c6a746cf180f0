// The case `tabs`: a node with a small memory budget is offered more idle tabs than that can hold.
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../../../app/sample.mjs";
import { printHeader, printRow } from "../table.mjs";
import { mapParallel, registerMany, statusOf } from "./client.mjs";
import { MIB } from "../cluster.mjs";
import { anonymousBytes, openFiles, watchMemory } from "./meter.mjs";
import { Tab } from "./tab.mjs";

const BUDGET_BYTES = 256 * MIB;
/** A node allows 32 streams per user. */
const TABS_PER_USER = 25;
const OPENING_PARALLEL = 100;
/** A tab is served if it gets this many pings, 3 s apart, after the last tab was offered. */
const PINGS = 5;
const PINGS_TIMEOUT_MS = 45_000;
const POLL_MS = 250;
/** The number of files that a node may open meanwhile for other purposes. */
const OTHER_FILES_MAX = 50;

export async function measure(cluster, options) {
  const node = await cluster.add("--memory-bytes", `${BUDGET_BYTES}`);
  // The second round has other users, so that the limit per user cannot affect it.
  const first = await registerMany(node, "first", Math.ceil(options.tabs / TABS_PER_USER));
  const second = await registerMany(node, "second", Math.ceil(options["tabs-again"] / TABS_PER_USER));
  const emptyBytes = anonymousBytes(node);
  const rounds = [await offer(node, options.tabs, first), await offer(node, options["tabs-again"], second)];
  return { emptyBytes, rounds };
}

export function report(results) {
  const outcomes = ["Offered", "Served", "Turned away", "Lost", "Failed", "Still connected"];
  printHeader("Build", ...outcomes, "Peak MiB", "Final MiB", "kB per served tab", "`/healthz`");
  for (const { build, emptyBytes, rounds } of results) {
    for (const round of rounds) {
      const { served = 0, "turned away": turnedAway = 0, lost = 0 } = round.states;
      const failed = round.offered - served - turnedAway - lost;
      const counts = [round.offered, served, turnedAway, lost, failed, round.connected].map(String);
      // The second round reuses the memory of the first.
      const perTab = round === rounds[0] && served > 0 ? (round.finalBytes - emptyBytes) / served / 1_000 : "";
      printRow(build, ...counts, round.peakBytes / MIB, round.finalBytes / MIB, perTab, round.health);
    }
  }
  for (const { build, rounds } of results) {
    for (const round of rounds) {
      console.log(`\n${build}, ${round.offered} tabs: ${JSON.stringify(round.states)}. \`yin status\`:`);
      console.log(round.status.join("\n"));
    }
  }
}

/** Opens `count` tabs, examines the node while they are open, and closes them. */
async function offer(node, count, logins) {
  const filesBefore = openFiles(node);
  const endWatch = watchMemory(node);
  const tabs = await mapParallel(count, OPENING_PARALLEL, (number) => {
    if (number % 1_000 === 0) console.error(`tabs: opening ${number} of ${count}`);
    return Tab.open(node, number, logins[number % logins.length].token);
  });
  const states = await countStates(tabs);
  const connected = tabs.filter((tab) => tab.client.isConnected).length;
  const health = await checkHealth(node);
  const finalBytes = anonymousBytes(node);
  const peakBytes = endWatch();
  const status = checkStatus(node);
  for (const tab of tabs) tab.client.close();
  await until(
    () => openFiles(node),
    (files) => files <= filesBefore + OTHER_FILES_MAX,
  );
  return { offered: count, states, connected, health, finalBytes, peakBytes, status };
}

/** Waits for the pings, and returns the number of tabs in each state. A streaming one is then `served` or `lost`. */
async function countStates(tabs) {
  for (const tab of tabs) tab.pings = 0;
  const isWaiting = (tab) => tab.state === "streaming" && tab.pings < PINGS;
  const deadline = performance.now() + PINGS_TIMEOUT_MS;
  while (tabs.some(isWaiting) && performance.now() < deadline) await sleep(POLL_MS);
  const counts = {};
  for (const tab of tabs) {
    let state = tab.state;
    if (state === "streaming") state = isWaiting(tab) ? "lost" : "served";
    counts[state] = (counts[state] ?? 0) + 1;
  }
  return counts;
}

/** Returns the status and the latency of `/healthz` on a new connection, or its error. */
async function checkHealth(node) {
  const began = performance.now();
  try {
    const status = await statusOf(node, "/healthz");
    return `${status} in ${Math.round(performance.now() - began)} ms`;
  } catch (error) {
    return error.message;
  }
}

/** Returns lines of `yin status`, or its error. */
function checkStatus(node) {
  try {
    return node.describe();
  } catch (error) {
    return [error.message];
  }
}
