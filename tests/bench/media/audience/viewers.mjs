// The case `viewers`: the cost of a viewer-minute, which is ten swipes of a logged-in person in 720p.
//
// The viewers use one follower of three voters and a learner. What they cost the other nodes is too small to measure
// at that rate, so a second phase sends only the API requests of fifty times as many viewers.
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../../../app/sample.mjs";
import { printHeader, printRow, quantile } from "../table.mjs";
import { Client, mapParallel, registerMany, statusOf } from "./client.mjs";
import { anonymousBytes, cpuMs, logBytes, sum } from "./meter.mjs";
import { Tab } from "./tab.mjs";

/** The requests of a viewer-minute besides the event stream, as recorded in Chromium. 2% of the views get a like. */
const API_MIX = [
  { perMinute: 5, send: reportViews },
  { perMinute: 1, send: loadFeed },
  { perMinute: 0.2, send: like },
  { perMinute: 0.02, send: comment },
  { perMinute: 0.02, send: follow },
];
const MEDIA_MIX = [
  { perMinute: 177, send: loadRange },
  { perMinute: 10, send: loadAvatar },
];
/** 177 ranges make 23.3 MB. */
const RANGE_BYTES = 131_600;
/** The second phase has this many connections per viewer of the first, and each is `API_SPEED` times as fast. */
const API_CONNECTIONS = 5;
const API_SPEED = 10;
/** A repeated view is cheaper than a new one. With these videos, none is repeated in a phase of one minute. */
const VIDEOS = 120;
const AUTHORS = 10;
const SMALL_CLIP = new URL("../../../fixtures/clip3.mp4", import.meta.url);
const OPENING_PARALLEL = 50;
/** The multiples of this number, modulo 1, are evenly distributed. */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;

export async function measure(cluster, { viewers, seconds }) {
  const first = await startNodes(cluster);
  const catalog = await publish(cluster, first);
  const logins = await registerMany(first, "viewer", viewers * (1 + API_CONNECTIONS));
  const nodes = findRoles(cluster);
  await warmUp(nodes.follower, catalog);
  const idle = await measureIdle(nodes, seconds / 4);
  const site = { nodes, idle, ...catalog, users: logins.map((it) => it.user) };
  const whole = await runPhase(site, logins.slice(0, viewers), { mix: [...API_MIX, ...MEDIA_MIX], speed: 1, seconds });
  const api = await runPhase(site, logins.slice(viewers), { mix: API_MIX, speed: API_SPEED, seconds });
  if (findRoles(cluster).leader !== nodes.leader) throw new Error("the leader has changed: repeat on an idle machine");
  return { whole, api };
}

export function report(results) {
  console.log("\nA viewer-minute at the serving follower:");
  printHeader("Build", "Viewers", "Seconds", "Requests", "MB", "CPU ms", "kB of memory per viewer");
  for (const { build, whole } of results) {
    const cost = [whole.requests, whole.bytes / 1e6, whole.cpuMs.follower, whole.memoryBytes / 1_000];
    printRow(build, `${whole.viewers}`, whole.seconds, ...cost);
  }
  console.log("\nIts API requests alone, in CPU ms and as a share of the CPU time above:");
  printHeader("Build", "Viewers", "Seconds", "Follower", "Leader", "Other voter", "Learner", "Log bytes");
  for (const { build, whole, api } of results) {
    const format = (ms) => `${ms.toFixed(3)} (${((100 * ms) / whole.cpuMs.follower).toFixed(2)}%)`;
    const { follower, leader, voter, learner } = api.cpuMs;
    printRow(build, `${api.viewers}`, api.seconds, ...[follower, leader, voter, learner].map(format), api.logBytes);
  }
}

async function startNodes(cluster) {
  const first = await cluster.add();
  await cluster.add();
  await cluster.add();
  await cluster.add("--may-vote", "false");
  await until(
    () => first.status(),
    (status) => status.voters.length === 3 && !status.voters_changing,
  );
  return first;
}

function findRoles({ nodes }) {
  const roles = nodes.map((node) => node.status().role);
  const withRole = (role) => nodes.filter((_, at) => roles[at] === role);
  const [follower, voter] = withRole("voter");
  const found = { follower, voter, leader: withRole("leader")[0], learner: withRole("learner")[0] };
  if (Object.values(found).includes(undefined)) throw new Error(`the nodes have unexpected roles: ${roles}`);
  return found;
}

/** Returns the ids of `authors` and small `videos`, and one `file` for all ranges. More cached files cost the same. */
async function publish(cluster, node) {
  console.error("viewers: publishing videos");
  const authors = await registerMany(node, "author", AUTHORS);
  const client = new Client(node);
  const small = await mapParallel(VIDEOS, 2, (number) => upload(client, authors[number % AUTHORS], SMALL_CLIP));
  const clip = `${cluster.dir}/clip.mp4`;
  const source = ["-f", "lavfi", "-i", "testsrc2=180x320:r=30,noise=alls=40:allf=t", "-t", "16"];
  const encoding = ["-pix_fmt", "yuv420p", "-preset", "ultrafast", "-b:v", "2150k"];
  execFileSync("ffmpeg", ["-v", "error", ...source, ...encoding, clip]);
  const large = await upload(client, authors[0], clip);
  client.close();
  const file = { path: pathOf(large.play_url), bytes: large.sources[0].bytes };
  return { authors: authors.map((it) => it.user.id), videos: small.map((it) => it.id), file };
}

async function upload(client, { token, user }, file) {
  const form = new FormData();
  form.append("title", `Last boat home #${user.name}`);
  form.append("file", new Blob([readFileSync(file)]));
  const encoded = new Response(form);
  const headers = { "content-type": encoded.headers.get("content-type") };
  return client.json("POST", "/v1/videos", { token, headers, body: Buffer.from(await encoded.arrayBuffer()) });
}

/** Loads the file into the node's cache. */
async function warmUp(node, { file }) {
  await until(
    () => statusOf(node, file.path),
    (status) => status === 200,
  );
}

/** Returns each node's CPU ms per second: the median of three periods, because the uploads may affect the first. */
async function measureIdle(nodes, seconds) {
  console.error("viewers: measuring the idle nodes");
  const periods = await mapParallel(3, 1, () => measureCpu(nodes, () => sleep(seconds * 1_000)));
  return mapValues(nodes, (_, role) => {
    const rates = periods.map((it) => it.ms[role] / it.seconds);
    return quantile(rates, 0.5);
  });
}

/** Returns the cost of a viewer-minute beyond that of idle nodes. Handshakes are not included. */
async function runPhase(site, logins, plan) {
  console.error(`viewers: ${logins.length} connections at ${plan.speed} times the speed of a viewer`);
  const { follower, learner } = site.nodes;
  const logBefore = logBytes(learner);
  const memoryBefore = anonymousBytes(follower);
  const viewers = await mapParallel(logins.length, OPENING_PARALLEL, async (number) => {
    const { token } = logins[number];
    const tab = await Tab.open(follower, number, token);
    return { site, number, token, tab, client: tab.client };
  });
  const total = (name) => sum(viewers.map((it) => it.client[name]));
  const before = { requests: total("requests"), bytes: total("bytes") };
  const used = await measureCpu(site.nodes, () => Promise.all(viewers.map((it) => watch(it, plan))));
  const broken = viewers.find((it) => it.tab.state !== "streaming");
  if (broken) throw new Error(`the event stream of viewer ${broken.number} has failed: ${broken.tab.state}`);
  const minutes = (viewers.length * plan.speed * plan.seconds) / 60;
  const result = {
    viewers: viewers.length * plan.speed,
    seconds: used.seconds,
    requests: (total("requests") - before.requests) / minutes,
    bytes: (total("bytes") - before.bytes) / minutes,
    cpuMs: mapValues(used.ms, (ms, role) => (ms - site.idle[role] * used.seconds) / minutes),
    memoryBytes: (anonymousBytes(follower) - memoryBefore) / viewers.length,
    logBytes: (logBytes(learner) - logBefore) / minutes,
  };
  for (const { client } of viewers) client.close();
  return result;
}

/** Returns the `seconds` that `work` takes, and the CPU time of each node in `ms`. */
async function measureCpu(nodes, work) {
  const began = performance.now();
  const before = mapValues(nodes, cpuMs);
  await work();
  const ms = mapValues(nodes, (node, role) => cpuMs(node) - before[role]);
  return { ms, seconds: (performance.now() - began) / 1_000 };
}

/** Sends each kind of request at its own rate. The viewers are out of step, so rare kinds have the right total. */
function watch(viewer, { mix, speed, seconds }) {
  const began = performance.now();
  const repeat = async ({ perMinute, send }, kind) => {
    const intervalMs = 60_000 / perMinute / speed;
    const offset = (viewer.number * GOLDEN_RATIO + kind / mix.length) % 1;
    for (let turn = 0; (turn + offset) * intervalMs < seconds * 1_000; turn++) {
      await sleep(Math.max(0, began + (turn + offset) * intervalMs - performance.now()));
      await send(viewer, turn);
    }
  };
  return Promise.all(mix.map(repeat));
}

function loadRange({ site, client, number }, turn) {
  const first = ((number + turn) % Math.floor(site.file.bytes / RANGE_BYTES)) * RANGE_BYTES;
  return client.send("GET", site.file.path, { headers: { range: `bytes=${first}-${first + RANGE_BYTES - 1}` } });
}

function loadAvatar(viewer, turn) {
  return viewer.client.send("GET", pathOf(pick(viewer.site.users, viewer, turn).avatar_url));
}

function loadFeed({ client, token }) {
  return client.send("GET", "/v1/feeds/for-you?limit=10", { token, headers: { "accept-encoding": "gzip, br, zstd" } });
}

/** Reports two swipes: a long view, and a skip. */
function reportViews(viewer, turn) {
  const videoAt = (swipe) => pick(viewer.site.videos, viewer, 2 * turn + swipe);
  const views = [10_000, 200].map((watched_ms, swipe) => ({ video_id: videoAt(swipe), watched_ms }));
  return viewer.client.send("POST", "/v1/views", { token: viewer.token, body: JSON.stringify({ views }) });
}

function like(viewer, turn) {
  return write(viewer, "PUT", `/v1/videos/${pick(viewer.site.videos, viewer, turn)}/like`);
}

function comment(viewer, turn) {
  const body = JSON.stringify({ text: "I could watch this all evening." });
  return write(viewer, "POST", `/v1/videos/${pick(viewer.site.videos, viewer, turn)}/comments`, body);
}

function follow(viewer, turn) {
  return write(viewer, "PUT", `/v1/users/${pick(viewer.site.authors, viewer, turn)}/follow`);
}

function write({ client, token }, method, path, body) {
  return client.send(method, path, { token, body, headers: { "idempotency-key": randomUUID() } });
}

/** Each viewer goes through a list from another start. */
function pick(list, viewer, turn) {
  return list[(7 * viewer.number + turn) % list.length];
}

function pathOf(url) {
  const { pathname, search } = new URL(url);
  return pathname + search;
}

function mapValues(object, map) {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, map(value, key)]));
}
