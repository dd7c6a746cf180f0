// The case `views`: whether a site remembers one user's views after many others, and what those cost a small learner.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../../../app/sample.mjs";
import { MIB, poll } from "../cluster.mjs";
import { printHeader, printRow } from "../table.mjs";
import { Client, mapParallel, registerMany } from "./client.mjs";
import { anonymousBytes, sum, watchMemory } from "./meter.mjs";

const VOTER_BUDGET_BYTES = 8_192 * MIB;
const LEARNER_BUDGET_BYTES = 256 * MIB;
const WATCHED = 100;
const RECOMMENDED = 50;
const VIEWS_PER_REQUEST = 100;
/** 1,800 views are six days of 30 minutes each. */
const REQUESTS_PER_USER = 18;
const REQUESTS_PARALLEL = 8;
const LONG_MS = 20_000;
const SHORT_MS = 5_000;
/** One in this many views is long. */
const LONG_ONE_IN = 3;
/** The leader may delay counting by a minute. Counts that stay the same for this long are final. */
const COUNTS_STALLED_MS = 180_000;
const POLL_MS = 2_000;
const PROGRESS_EVERY = 1_000_000;

export async function measure(cluster, options) {
  if (options.videos < VIEWS_PER_REQUEST * REQUESTS_PER_USER) throw new Error("--videos must be at least 1800");
  const voter = await cluster.add("--memory-bytes", `${VOTER_BUDGET_BYTES}`);
  const videos = await fill(voter, options);
  const learner = await cluster.add("--memory-bytes", `${LEARNER_BUDGET_BYTES}`, "--may-vote", "false");
  const endWatch = watchMemory(learner);
  const [{ token }] = await registerMany(voter, "user", 1);
  const watched = await watchRecommended(voter, token);
  const { views, expected } = await reportOthers(voter, videos, watched, options.views);
  await waitUntilCounted(voter, expected);
  await waitUntilSwept(voter, learner);
  const rows = [await examine(voter, token, watched, expected), await examine(learner, token, watched, expected)];
  return { views, expected: sum([...expected.values()]), rows, peakBytes: endWatch() };
}

export function report(results) {
  const answers = [`History (of ${WATCHED})`, `Watched among the next ${RECOMMENDED}`, "Counted", "Expected"];
  printHeader("Build", "Views", "Node", ...answers, "Peak MiB", "Final MiB");
  for (const { build, views, expected, rows, peakBytes } of results) {
    for (const row of rows) {
      const counts = [row.history, row.repeated, row.counted, expected].map(String);
      printRow(build, `${views}`, row.role, ...counts, row.role === "learner" ? peakBytes / MIB : "", row.bytes / MIB);
    }
  }
  for (const { build, rows } of results) {
    for (const row of rows) console.log(`\n${build}, \`yin status\` of the ${row.role}:\n${row.status.join("\n")}`);
  }
}

/** Adds videos to the only node, and returns their ids. `fill` also stores ten views of each, which count as none. */
async function fill(node, options) {
  console.error(`views: adding ${options.videos} videos`);
  await node.stop();
  const roster = `${node.cluster.dir}/roster.json`;
  const flags = ["--objects", `${options.videos}`, "--data", node.data, "--roster", roster];
  execFileSync(options.fill, ["discovery", ...flags], { stdio: "inherit" });
  // The videos are not in the log. Without its beginning, a new node must get them from a snapshot.
  await node.start({ settings: ["[raft]", "snapshot_entries = 1", "keep_entries = 1"] });
  const { applied_index } = node.status();
  await until(
    () => node.status(),
    (status) => status.snapshot_index >= applied_index && status.purged_index > 0,
  );
  await node.stop();
  await node.start();
  const [, ids] = JSON.parse(readFileSync(roster, "utf8"));
  return ids.map(String);
}

/** Lets the user finish recommended videos, and returns the set of their ids. */
async function watchRecommended(node, token) {
  const client = new Client(node);
  // The history is unavailable until the node has built its index, and the feed is not ranked before that.
  await listIds(client, token, "me/history", WATCHED);
  const ids = await listIds(client, token, "feeds/for-you", WATCHED);
  await client.send("POST", "/v1/views", { token, body: reportOf(ids, () => true) });
  await until(
    () => listIds(client, token, "me/history", WATCHED),
    (history) => history.length === WATCHED,
  );
  client.close();
  return new Set(ids);
}

/**
 * Lets new users report at least `count` views, each of a video that is new to its user. Returns the number of `views`,
 * and the `expected` view count by id for a sample that has one video of every request.
 */
async function reportOthers(node, videos, watched, count) {
  const requests = Math.ceil(count / VIEWS_PER_REQUEST);
  const users = Math.ceil(requests / REQUESTS_PER_USER);
  console.error(`views: registering ${users} users`);
  const logins = await registerMany(node, "other", users);
  const blocks = makeBlocks(videos, watched);
  const client = new Client(node);
  const began = performance.now();
  // The users take turns, and each goes through consecutive blocks.
  await mapParallel(requests, REQUESTS_PARALLEL, async (number) => {
    const user = number % users;
    const block = blocks[(user + Math.floor(number / users)) % blocks.length];
    const body = block.bodies[block.reports++ % LONG_ONE_IN];
    await client.send("POST", "/v1/views", { token: logins[user].token, body });
    const sent = (number + 1) * VIEWS_PER_REQUEST;
    if (sent % PROGRESS_EVERY === 0) console.error(`views: ${sent} after ${secondsSince(began)} s`);
  });
  client.close();
  const expected = new Map(blocks.map(({ ids, reports }) => [ids[0], reports + Number(watched.has(ids[0]))]));
  return { views: requests * VIEWS_PER_REQUEST, expected };
}

/**
 * Divides the videos into blocks with the bodies of their requests. All views of the `watched` videos are long, so that
 * "For you" would recommend them first if it had forgotten them.
 */
function makeBlocks(videos, watched) {
  return Array.from({ length: Math.floor(videos.length / VIEWS_PER_REQUEST) }, (_, number) => {
    const ids = videos.slice(number * VIEWS_PER_REQUEST, (number + 1) * VIEWS_PER_REQUEST);
    const bodyOf = (variant) => reportOf(ids, (id, at) => watched.has(id) || at % LONG_ONE_IN === variant);
    return { ids, bodies: Array.from({ length: LONG_ONE_IN }, (_, variant) => bodyOf(variant)), reports: 0 };
  });
}

function reportOf(ids, isLong) {
  const views = ids.map((id, at) => ({ video_id: id, watched_ms: isLong(id, at) ? LONG_MS : SHORT_MS }));
  return Buffer.from(JSON.stringify({ views }));
}

/** Returns when the counts are complete, or have stopped growing. The report then shows what is missing. */
async function waitUntilCounted(node, expected) {
  const goal = sum([...expected.values()]);
  let counted = -1;
  let grownAt = performance.now();
  while (counted < goal && performance.now() - grownAt < COUNTS_STALLED_MS) {
    await sleep(POLL_MS);
    const now = await sumCounts(node, expected);
    if (now <= counted) continue;
    counted = now;
    grownAt = performance.now();
    console.error(`views: ${counted} of ${goal} in the sample are counted`);
  }
}

/** Waits for the leader's next sweep of expired views, and until the learner has applied it. */
async function waitUntilSwept(leader, learner) {
  console.error("views: waiting for the sweep");
  const began = Date.now();
  await poll(() => {
    const jobs = JSON.parse(leader.admin("jobs", "--output", "json"));
    const sweep = jobs.find((job) => job.name === "sweep-expired");
    return sweep.state === "idle" && sweep.last_success_ms > began;
  }, POLL_MS);
  const { applied_index } = leader.status();
  await poll(() => learner.status().applied_index >= applied_index, POLL_MS);
}

async function examine(node, token, watched, expected) {
  const client = new Client(node);
  const history = await listIds(client, token, "me/history", WATCHED);
  const next = await listIds(client, token, "feeds/for-you", RECOMMENDED);
  client.close();
  return {
    role: node.status().role,
    history: history.length,
    repeated: next.filter((id) => watched.has(id)).length,
    counted: await sumCounts(node, expected),
    bytes: anonymousBytes(node),
    status: node.describe(),
  };
}

async function sumCounts(node, sample) {
  const client = new Client(node);
  const ids = [...sample.keys()];
  const videos = await mapParallel(ids.length, REQUESTS_PARALLEL, (at) => client.json("GET", `/v1/videos/${ids[at]}`));
  client.close();
  return sum(videos.map((video) => video.view_count));
}

/** Returns the first `count` ids of a list of videos, or all if it has fewer. */
async function listIds(client, token, list, count) {
  const ids = [];
  let cursor = "";
  for (let pages = 0; pages < count && ids.length < count; pages++) {
    const page = await client.json("GET", `/v1/${list}?limit=${count - ids.length}${cursor}`, { token });
    ids.push(...page.items.map((video) => video.id));
    if (!page.next_cursor) break;
    cursor = `&cursor=${encodeURIComponent(page.next_cursor)}`;
  }
  return ids;
}

function secondsSince(began) {
  return Math.round((performance.now() - began) / 1_000);
}
