// `make bench NAME=playback`: a scripted guest watches and swipes in Chromium, over HTTP/2 on the links of link.mjs.
//
// A visit opens a share link with an empty cache, and swipes ten times. *Start* and *swipe* are the seconds until the
// picture moves. *Total wait* is their sum plus the stalls, per visit.
// *kB/s* is the bytes on the link, including the app, per second watched. bytes.mjs divides them by their purpose.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { parseArgs } from "node:util";

import { PURPOSES, bytesByPurpose, recordDownloads } from "./bytes.mjs";
import { shape } from "./link.mjs";
import { measureMemory } from "./memory.mjs";
import { poll, startSite } from "./cluster.mjs";
import { printHeader, printRow, quantile } from "./table.mjs";
import { measureTransfers } from "./transfer.mjs";
import { repeatFeed, synthesize } from "./videos.mjs";
import { DESKTOP, PHONE, openBrowser } from "../../app/people.mjs";

const text = (value) => ({ type: "string", default: value });
const { values: args, positionals: traces } = parseArgs({
  allowPositionals: true,
  options: {
    yin: text(),
    before: text(),
    browser: text(),
    dir: text(),
    only: text(""),
    viewers: text("phone"),
    clips: text(""),
    visits: text("10"),
    seed: text("1"),
    keep: { type: "boolean" },
  },
});
const dir = resolve(args.dir, "playback");
/** The seconds for which each video is watched. A third of real viewers leave within three. */
const WATCHED = [6, 1.5, 3, 15, 2, 1.2, 10, 4.5, 2, 15, 3];
/** Name, round trip in milliseconds, Mbit/s for each 100 ms, and loss. A trace is given as FILE:ROUND_TRIP. */
const LINKS = [["0.8", 150, [0.8]], ["2", 100, [2]], ["10", 40, [10]], ["lossy", 100, [5], 0.02], ...traces.map((it) => {
  const [file, roundTrip] = it.split(":");
  return [basename(file, ".txt"), Number(roundTrip), readFileSync(file, "utf8").trim().split("\n").map(Number)];
})];
const DEVICES = { phone: PHONE, desktop: DESKTOP };
const clips = args.clips.split(" ").filter(Boolean);
const isChosen = (name) => !args.only || args.only.split(",").includes(name);
const sum = (numbers) => numbers.reduce((all, it) => all + it, 0);

if (!args.keep) rmSync(dir, { recursive: true, force: true });
const builds = [["before", args.before], ["now", args.yin]].filter(([, yin]) => yin);
const sites = await Promise.all(builds.map(prepare));
if (isChosen("transfer")) await measureTransfers(sites);
// With `--ignore-certificate-errors`, Chromium would not cache the app's files, and so load them twice.
const browser = await openBrowser(args.browser, `--ignore-certificate-errors-spki-list=${sites.map((it) => it.pin)}`);
const links = LINKS.filter(([name]) => isChosen(name));
if (links.length > 0) await measureVisits();
if (isChosen("first")) await measureFirstVisits();
await browser.close();
if (isChosen("memory")) await measureMemory(args.browser, `${dir}/profile`, `https://127.0.0.1:${sites.at(-1).port}/#/latest`, repeatFeed);
console.log(`\nThe plots are in ${dir}.`);
process.exit();

/** Publishes the clips and makes them popular, so that they get AV1. Without clips, publishes synthetic videos. */
async function prepare([name, yin]) {
  const site = await startSite(resolve(yin), `${dir}/${name}`, "0.0.0.0");
  const latest = async () => (await site.author.call("GET", "feeds/latest")).items;
  if (site.isNew) {
    const files = clips.length > 0 ? clips : [0, 1, 2].map((number) => synthesize(dir, number));
    for (const [number, file] of files.entries()) await site.author.publish(`Video ${number}`, file);
  }
  await site.idle();
  if (clips.length > 0) {
    site.admin("config set media.av1_views_min 1");
    const views = (await latest()).map(({ id }) => ({ video_id: id, watched_ms: 10_000 }));
    await site.viewer.call("POST", "views", { views });
    await poll(async () => (await latest()).some(({ sources }) => sources.some((it) => it.kind === "av1")), 1_000);
    await site.idle();
  }
  return { ...site, name, videos: await latest() };
}

async function measureVisits() {
  printHeader("Link", "Viewer", "Build", "Start", "Swipe p50", "Swipe p90", "Stalled %", "Total wait", "Mean height", "Dropped frames %", "kB/s");
  const byteRows = [];
  for (const link of links) {
    for (const device of args.viewers.split(",")) {
      const visits = sites.map(() => []);
      // The builds take turns, so that other load on the machine affects both.
      for (let number = 0; number < args.visits; number++) {
        for (const [at, site] of sites.entries()) visits[at].push(await visit(site, link, device, number));
      }
      for (const [at, site] of sites.entries()) {
        const labels = [link[0], device, site.name];
        report(labels, visits[at]);
        const rates = PURPOSES.map((purpose) => kilobytesPerSecond(visits[at], (it) => it.purposes[purpose]));
        byteRows.push([...labels, ...rates]);
      }
    }
  }
  printHeader("Link", "Viewer", "Build", ...PURPOSES.map((it) => `${it}, kB/s`));
  for (const row of byteRows) printRow(...row);
}

function kilobytesPerSecond(visits, bytesOf) {
  const played = sum(visits.flatMap((it) => it.samples).map((it) => it.step));
  return sum(visits.map(bytesOf)) / played / 1_000;
}

async function visit(site, [, roundTrip, rates, loss], device, number) {
  let state = Number(args.seed) * 7_919 + number * 104_729;
  const random = () => (state = (state * 48_271) % 2_147_483_647);
  const watched = [WATCHED[0], ...WATCHED.slice(1).map((it) => [random(), it]).sort((a, b) => a[0] - b[0]).map(([, it]) => it)];
  const context = await browser.newContext(DEVICES[device]);
  const page = await context.newPage();
  page.on("pageerror", (error) => { throw error; });
  await page.addInitScript(viewer, watched);
  await page.addInitScript(repeatFeed);
  await page.addInitScript(recordDownloads);
  // Each visit begins 40 s later in a trace.
  const link = await shape(site.port, { roundTrip, loss, rates: rates.map((_, at) => rates[(at + 400 * number) % rates.length]) });
  await page.goto(`${link.url}/v/${site.videos[0].id}`, { waitUntil: "commit" });
  // Just after the commit, `evaluate` can still reach the empty first page.
  await page.waitForFunction(() => "viewed" in globalThis);
  const result = { ...(await page.evaluate(() => globalThis.viewed)), bytes: await link.end() };
  const downloads = await page.evaluate(() => globalThis.downloads);
  await context.close();
  return { ...result, purposes: await bytesByPurpose(site, downloads, result) };
}

/** Runs in the page. The viewer gives up on a video after waiting for 8 seconds in all, or 15 for the first. */
function viewer(watched) {
  const waits = [];
  const samples = [];
  const frames = { total: 0, dropped: 0 };
  const now = () => performance.now() / 1_000;
  const watch = async (place, began) => {
    let played = 0;
    let stalled = 0;
    let position = 0;
    let movedAt = null;
    let quality = null;
    const isPatient = () => now() - began - played < (place ? 8 : 15);
    while ((played < watched[place] && isPatient()) || (!document.querySelectorAll(".feed article")[place + 1]?.ariaPosInSet && now() - began < 60)) {
      await new Promise((done) => setTimeout(done, movedAt ? 50 : 5));
      const video = document.querySelector(`#first video, article[aria-posinset="${place + 1}"][tabindex="0"] video`);
      const step = Math.max(0, (video?.currentTime ?? 0) - position);
      position = video?.currentTime ?? 0;
      if (step === 0 || video.paused) continue;
      waits[place] ??= now() - began;
      const late = now() - (movedAt ?? now()) - step;
      played = played + step;
      movedAt = now();
      stalled = stalled + (late > 0.08 ? late : 0);
      const ahead = video.buffered.length ? video.buffered.end(video.buffered.length - 1) - position : 0;
      samples.push({ time: now(), place, position, step, ahead, height: Math.min(video.videoWidth, video.videoHeight) });
      quality = video.getVideoPlaybackQuality();
    }
    frames.total += quality?.totalVideoFrames ?? 0;
    frames.dropped += quality?.droppedVideoFrames ?? 0;
    waits[place] ??= now() - began;
    return stalled + now() - (movedAt ?? now());
  };
  globalThis.viewed = (async () => {
    let stalled = await watch(0, 0);
    for (let place = 1; place < watched.length; place++) {
      document.querySelectorAll(".feed article")[place].scrollIntoView({ behavior: "instant" });
      stalled += await watch(place, now());
    }
    return { waits, samples, stalled, frames };
  })();
}

function report(labels, visits) {
  const samples = visits.flatMap((it) => it.samples);
  const swipes = visits.flatMap((it) => it.waits.slice(1));
  const integral = (of) => sum(samples.map((it) => it.step * of(it)));
  const played = integral(() => 1);
  const stalled = sum(visits.map((it) => it.stalled));
  const dropped = sum(visits.map((it) => it.frames.dropped)) / sum(visits.map((it) => it.frames.total));
  printRow(...labels, quantile(visits.map((it) => it.waits[0]), 0.5), quantile(swipes, 0.5), quantile(swipes, 0.9),
    (100 * stalled) / (played + stalled), (stalled + sum(visits.flatMap((it) => it.waits))) / visits.length,
    integral((it) => it.height) / played, 100 * dropped, kilobytesPerSecond(visits, (it) => it.bytes));
  writeFileSync(`${dir}/${labels.join("-")}.svg`, plot(visits));
}

/** Draws one row for each visit. Gaps are waits, and vertical lines are swipes. */
function plot(visits) {
  const scale = 1_100 / Math.max(...visits.map((it) => it.samples.at(-1)?.time ?? 1));
  const rows = visits.map(({ samples }, row) => {
    const path = (list, color, draw) => `<path stroke="${color}" d="${list.map((it) => `M${(it.time * scale).toFixed(1)} ${draw(it)}`).join("")}"/>`;
    const labels = [240, 480, 720].map((it) => `<text x="-84" y="${4 - it / 6}">${it}p, ${it / 80} s</text>`);
    for (let time = 0; time * scale < 1_100; time += 10) labels.push(`<text x="${time * scale}" y="16">${time} s</text>`);
    return `<g transform="translate(90 ${170 + 170 * row})">${labels.join("")}
      ${path(samples, "#8ab", (it) => `0v${-Math.round((Math.min(it.ahead, 10) * 40) / 3)}`)}
      ${path(samples, "#c23", (it) => `${-it.height / 6}v3`)}
      ${path(samples.filter((it, at) => it.place !== samples[at - 1]?.place), "#555", () => "0v-135")}</g>`;
  });
  return `<svg xmlns="http://www.w3.org/2000/svg" width="1220" height="${30 + 170 * rows.length}" font-family="sans-serif" font-size="13">
    <text x="90" y="20">Size (red) and seconds buffered (blue) over time</text>${rows.join("")}</svg>`;
}

/** A guest opens the home page on the slowest link, watches for six seconds, and opens the comments. */
async function measureFirstVisits() {
  printHeader("Build", "Start", "Stalls", "Controls", "Code until controls, kB", "Then until comments, kB");
  for (let number = 0; number < args.visits; number++) {
    for (const site of sites) {
      const page = await browser.newPage(PHONE);
      await page.addInitScript(viewer, [6]);
      await page.addInitScript(() => new MutationObserver(() => {
        if (document.querySelector(".actions")) globalThis.controlsMs ??= performance.now();
      }).observe(document, { childList: true, subtree: true }));
      const link = await shape(site.port, { roundTrip: 150, rates: [0.8] });
      await page.goto(`${link.url}/`, { waitUntil: "commit" });
      const { waits, stalled } = await page.evaluate(() => globalThis.viewed);
      await page.keyboard.press("c");
      await page.locator(".panel textarea").waitFor();
      const [controls, files] = await page.evaluate(() => [controlsMs, performance.getEntriesByType("resource").map((it) => it.toJSON())]);
      writeFileSync(`${dir}/first-${site.name}.json`, JSON.stringify(files));
      const code = files.filter((it) => it.name.includes("/app/") && it.transferSize > 0);
      const size = (isLater) => sum(code.filter((it) => it.startTime > controls === isLater).map((it) => it.encodedBodySize)) / 1_000;
      printRow(site.name, waits[0], stalled, controls / 1_000, size(false), size(true));
      await page.close();
    }
  }
}
