// `make bench NAME=ready`: how long an author waits for a video, and what a transcode costs others, against an older
// build. Each build has its own site, and one is idle while the other is measured.
import { mkdirSync, rmSync } from "node:fs";
import { basename, resolve } from "node:path";
import { parseArgs } from "node:util";

import { Files } from "./ready/files.mjs";
import { feedRates, manyAtOnce, shortDuringLong } from "./ready/neighbours.mjs";
import { Site } from "./ready/site.mjs";
import { printHeader, printRow, quantile } from "./table.mjs";

const KINDS = ["trim", "recording", "photos", "sound", "duet", "stitch"];
const CASES = ["uploads", ...KINDS, "queue", "feed"];
const LENGTHS = ["short", "long"];
const TRIMMED_MS = 500;

const options = Object.fromEntries(["yin", "before", "dir", "only", "rounds"].map((it) => [it, { type: "string" }]));
const { values: args, positionals } = parseArgs({ options, allowPositionals: true });
const only = args.only?.split(",").flatMap((name) => (name === "kinds" ? KINDS : name)) ?? [];
const rounds = Number(args.rounds ?? 1);
const unknown = only.find((name) => ![...CASES, ...LENGTHS].includes(name));
if (unknown !== undefined) throw new Error(`"${unknown}" is none of ${[...CASES, "kinds", ...LENGTHS].join(", ")}`);
if (!Number.isInteger(rounds) || rounds < 1) throw new Error("ROUNDS must be a whole number from 1");
if (positionals.length === 0) throw new Error("name recordings of about 30 seconds, as in CLIPS='a.mov b.mp4'");
const [cases, lengths] = [CASES, LENGTHS].map((all) => {
  const named = all.filter((name) => only.includes(name));
  return named.length > 0 ? named : all;
});

const dir = resolve(args.dir, "ready");
rmSync(dir, { recursive: true, force: true });
mkdirSync(dir, { recursive: true });
const files = new Files(dir);
const clips = positionals.map((it) => files.clip(resolve(it)));
const [first] = clips;
const before = await Site.start(resolve(args.before), `${dir}/before`);
const now = await Site.start(resolve(args.yin), `${dir}/now`);
const order = [now, before];

if (cases.some((name) => name === "uploads" || KINDS.includes(name))) await printTimes();
if (cases.includes("queue")) await printQueue();
// This is last, because it adds nodes.
if (cases.includes("feed")) await printFeed();
process.exit();

/** Returns the medians of the numbers that `measure` returns, before and now. The builds take turns to go first. */
async function compare(measure) {
  const results = new Map(order.map((site) => [site, []]));
  for (let round = 0; round < rounds; round++) {
    for (const site of order.reverse()) {
      results.get(site).push(await measure(site));
      await site.idle();
    }
  }
  return [before, now].map((site) => {
    const all = results.get(site);
    const valuesOf = (name) => all.map((it) => it[name]);
    return { all, ...Object.fromEntries(Object.keys(all[0]).map((name) => [name, quantile(valuesOf(name), 0.5)])) };
  });
}

function withRatio([old, fresh], name) {
  return [old[name], fresh[name], fresh[name] / old[name]];
}

async function printTimes() {
  printHeader("Upload", "Length, s", "Ready, s before", "now", "÷", "Plain ffmpeg, s", "CPU s before", "now", "÷");
  for (const clip of cases.includes("uploads") ? clips : []) {
    for (const length of lengths) await printTime(basename(clip.long), { file: clip[length] });
  }
  for (const kind of KINDS.filter((it) => cases.includes(it))) {
    for (const length of lengths) await printTime(kind, uploadOf(kind, length));
  }
}

/** Returns the `file`, its form's `fields`, and the file that is the `source` of a remix. */
function uploadOf(kind, length) {
  const file = first[length];
  if (kind === "recording") return { file: files.recording(first)[length] };
  if (kind === "photos") return { file: files.photos(file) };
  if (kind !== "trim") return { file, fields: { remix_kind: kind }, source: files.recording(first)[length] };
  const endMs = Math.round(1_000 * files.seconds(file)) - TRIMMED_MS;
  return { file, fields: { trim_start_ms: TRIMMED_MS, trim_end_ms: endMs } };
}

async function printTime(name, { file, fields, source }) {
  const results = await compare(async (site) => {
    const remix = source && { remix_of: await site.sourceOf(source) };
    const cpuBefore = site.cpuSeconds();
    const { seconds, video } = await site.ready(await site.upload(file, { ...fields, ...remix }));
    await site.idle();
    // The API of 0.13.0 lacks this field.
    if (name === "photos" && site === now && !video.photo_post) throw new Error(`${file} is no photo post`);
    if (name === "recording") site.sources.set(file, video.id);
    return { seconds, cpu: site.cpuSeconds() - cpuBefore, length: video.duration_ms / 1_000 };
  });
  const plain = files.plainSeconds(file, rounds);
  printRow(name, results[1].length, ...withRatio(results, "seconds"), plain, ...withRatio(results, "cpu"));
}

async function printQueue() {
  printHeader("Queue", "before", "now", "÷");
  const many = await compare((site) => manyAtOnce(site, first.short));
  printRow("ten short uploads at once, s", ...withRatio(many, "seconds"));
  const long = files.endless(first.long);
  const short = await compare((site) => shortDuringLong(site, first.short, long));
  printRow("a short upload during a long one, s", ...withRatio(short, "seconds"));
  printRow("it overtook", ...short.map(({ all }) => `${all.filter((it) => it.hasOvertaken).length} of ${rounds}`), "");
}

async function printFeed() {
  printHeader("Feed", "before", "now", "÷");
  const long = files.endless(first.long);
  for (const site of order) await site.prepareFeed();
  const results = await compare((site) => feedRates(site, long));
  const total = (name) => results.map(({ all }) => `${all.reduce((sum, it) => sum + it[name], 0)}`);
  printRow("requests per second, alone", ...withRatio(results, "alone"));
  printRow("during a transcode", ...withRatio(results, "during"));
  printRow("during ÷ alone", ...withRatio(results, "share"));
  printRow("failed requests", ...total("errors"), "");
  printRow("new Raft terms", ...total("terms"), "");
}
