// `make bench NAME=crowd`: a guest watches in Chromium while a crowd fills the link of the page's node. Two other nodes
// are idle. The crowd loads ranges over HTTP/2, as the app does, and never moves.
//
// The figures cover the videos that are watched beside the crowd. *Load* is the median of what the filled node reports.
import { strict as assert } from "node:assert";
import { cpSync, existsSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:http2";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { startSite } from "./cluster.mjs";
import { LINKED_HOST, shape } from "./link.mjs";
import { printHeader, printRow, quantile } from "./table.mjs";
import { repeatFeed, synthesize } from "./videos.mjs";
import { PHONE, openBrowser } from "../../app/people.mjs";

const text = (value) => ({ type: "string", default: value });
const { values: args } = parseArgs({
  options: {
    yin: text(),
    before: text(),
    browser: text(),
    dir: text(),
    only: text(""),
    visits: text("3"),
    keep: { type: "boolean" },
  },
});
const dir = resolve(args.dir, "crowd");
/** That of each node. */
const LINK = { roundTrip: 20, rates: [8] };
/** A request is for a second of a small rendition. Below 32 kB, the one address of the crowd would add little load. */
const CROWD = { viewers: 20, requestBytes: 50_000, warmUpMs: 3_000 };
const WATCHED_MS = 5_000;
const SAMPLE_MS = 100;
/** The videos that are measured. */
const VIDEOS = 5;
/**
 * `calm` is the number of videos before the crowd comes. With `isJoining`, the idle nodes join after the page has
 * loaded, which a cluster allows only once. `ownMbits` limits the viewer's own link. It is the slow part only if the
 * crowd has so few `viewers` that each gets more.
 */
const CASES = {
  joins: { calm: 2, isJoining: true },
  none: { calm: 2, isEmpty: true },
  arrives: { calm: 2 },
  opens: { calm: 0 },
  slow: { calm: 2, ownMbits: 0.5, viewers: 4 },
};
const sum = (numbers) => numbers.reduce((all, it) => all + it, 0);

const builds = [
  ["before", args.before],
  ["now", args.yin],
].filter(([, yin]) => yin);
await publish(resolve(builds[0][1]));
const sites = [];
for (const [name, yin] of builds) sites.push(await start(name, resolve(yin)));
const browser = await openBrowser(args.browser, `--ignore-certificate-errors-spki-list=${sites.map((it) => it.pin)}`);
printHeader("Case", "Build", "Mean height", "Of each visit", "Waited, s", "Visits that moved", "Reloads", "Load");
for (const [name, options] of Object.entries(CASES)) {
  if (args.only && !args.only.split(",").includes(name)) continue;
  const visits = sites.map(() => []);
  // The builds take turns, so that other load on the machine affects both.
  for (let number = 0; number < (options.isJoining ? 1 : args.visits); number++) {
    for (const [at, site] of sites.entries()) visits[at].push(await visit(site, options));
  }
  for (const [at, site] of sites.entries()) report(name, site.name, visits[at]);
}
await browser.close();
process.exit();

/** Prepares the data that each site begins with. The older build does that, because the newer one can open it. */
async function publish(yin) {
  if (args.keep && existsSync(`${dir}/published/done`)) return;
  rmSync(dir, { recursive: true, force: true });
  const site = await startSite(yin, `${dir}/published`);
  await site.author.publish("Video", synthesize(dir, 0));
  await site.idle();
  await site.cluster.nodes[0].stop();
  await site.cluster.kill();
  writeFileSync(`${dir}/published/done`, "");
}

async function start(name, yin) {
  rmSync(`${dir}/${name}`, { recursive: true, force: true });
  cpSync(`${dir}/published`, `${dir}/${name}`, { recursive: true, filter: (path) => !path.endsWith(".sock") });
  const site = await startSite(yin, `${dir}/${name}`, "0.0.0.0", LINKED_HOST);
  const [video] = (await site.author.call("GET", "feeds/latest")).items;
  const link = await shape(site.port, LINK);
  return { ...site, name, home: link.url, file: video.sources.find((it) => it.kind === "rendition") };
}

async function addIdleNodes({ cluster }) {
  while (cluster.nodes.length < 3) await shape((await cluster.add()).port, LINK);
}

/** Fills the link of the site's first node. Returns a function that ends this. */
function startCrowd({ home, file }, length = CROWD.viewers) {
  const viewers = Array.from({ length }, () => connect(home, { rejectUnauthorized: false }));
  const headers = { ":path": new URL(file.url).pathname, range: `bytes=0-${CROWD.requestBytes - 1}` };
  const download = (viewer) => {
    const stream = viewer.request(headers).resume();
    stream.on("response", (response) => assert.equal(response[":status"], 206));
    stream.on("close", () => viewer.destroyed || download(viewer));
  };
  viewers.forEach(download);
  return () => viewers.forEach((it) => it.destroy());
}

async function visit(site, { calm, isJoining, isEmpty, ownMbits, viewers }) {
  const seen = { samples: [], loads: [], reloads: -1, lastUrl: "" };
  if (!isJoining) await addIdleNodes(site);
  const context = await browser.newContext(PHONE);
  const page = await context.newPage();
  page.on("pageerror", (error) => {
    throw error;
  });
  page.on("request", (request) => {
    if (request.isNavigationRequest()) seen.reloads += 1;
    if (request.url().includes("/media/video/") && request.url().includes(".mp4")) seen.lastUrl = request.url();
  });
  await page.exposeFunction("record", (sample) => seen.samples.push(sample));
  await page.addInitScript(repeatFeed);
  await page.addInitScript(sample, SAMPLE_MS);
  if (ownMbits) await limitOwnLink(page, ownMbits);
  const open = () => page.goto(`${site.home}/#/latest`, { waitUntil: "commit" });
  if (calm > 0) await open();
  if (isJoining) await addIdleNodes(site);
  for (let place = 0; place < calm; place++) await watch(page, place);
  const endCrowd = isEmpty ? null : startCrowd(site, viewers);
  if (calm === 0) await sleep(CROWD.warmUpMs).then(open);
  seen.samples.length = 0;
  const began = performance.now();
  for (let place = calm; place < calm + VIDEOS; place++) {
    await watch(page, place);
    const { nodes } = await (await fetch(`${site.url}/edge/nearest`)).json();
    seen.loads.push(nodes.find((it) => it.node === 1).load);
  }
  const seconds = (performance.now() - began) / 1_000;
  endCrowd?.();
  await context.close();
  return { ...seen, seconds, hasMoved: !seen.lastUrl.startsWith(site.home) };
}

async function limitOwnLink(page, mbits) {
  const session = await page.context().newCDPSession(page);
  const conditions = { offline: false, latency: 0, downloadThroughput: 125_000 * mbits, uploadThroughput: -1 };
  await session.send("Network.enable");
  await session.send("Network.emulateNetworkConditions", conditions);
}

/** Swipes to the video at `place`, and stays for a while. Fails if the app is elsewhere by then. */
async function watch(page, place) {
  const article = page.locator(`.feed article[aria-posinset="${place + 1}"]`);
  await article.evaluate((it) => it.scrollIntoView({ behavior: "instant" }), null, { timeout: 120_000 });
  await sleep(WATCHED_MS);
  assert.equal(await article.getAttribute("tabindex", { timeout: 120_000 }), "0", "the viewer's place is lost");
}

/** Runs in the page: records the seconds that have played since the last sample, and the height of the picture. */
function sample(intervalMs) {
  const positions = new WeakMap();
  setInterval(() => {
    const video = [...document.querySelectorAll("video")].find((it) => !it.paused);
    if (!video) return;
    const step = video.currentTime - (positions.get(video) ?? 0);
    positions.set(video, video.currentTime);
    if (step > 0) globalThis.record({ step, height: Math.min(video.videoWidth, video.videoHeight) });
  }, intervalMs);
}

function report(name, build, visits) {
  const played = (samples) => sum(samples.map((it) => it.step));
  const height = (samples) => sum(samples.map((it) => it.step * it.height)) / played(samples);
  const all = visits.flatMap((it) => it.samples);
  printRow(
    name,
    build,
    height(all),
    visits.map((it) => height(it.samples).toFixed()).join(", "),
    (sum(visits.map((it) => it.seconds)) - played(all)) / visits.length,
    `${visits.filter((it) => it.hasMoved).length} of ${visits.length}`,
    `${sum(visits.map((it) => it.reloads))}`,
    `${quantile(
      visits.flatMap((it) => it.loads),
      0.5,
    )}`,
  );
}
