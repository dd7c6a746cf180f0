// `make bench NAME=transcode`: the CPU time and the bytes of renditions, against an older build and PeerTube's options.
//
// CPU time is that of a node's child processes, from the response to the upload on. For quality, each clip is first
// converted to a lossless SDR reference at 720p and 30 frames per second at most, and that is uploaded. Its renditions
// are compared with the plain options `X264` at the same VMAF, interpolated between CRF values.
// For `popular`, the clips are uploaded as they are, so its VMAF is right only for SDR.
import { spawnSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { parseArgs } from "node:util";

import { cpuSeconds, poll, startSite } from "./cluster.mjs";
import { printHeader, printRow } from "./table.mjs";

const options = Object.fromEntries(["yin", "before", "vmaf", "dir", "only"].map((name) => [name, { type: "string" }]));
const { values: args, positionals } = parseArgs({ options, allowPositionals: true });
const dir = resolve(args.dir, "transcode");
const clips = positionals.map((it) => resolve(it));
const CASES = ["cpu", "bytes", "popular"];
const cases = args.only?.split(",") ?? CASES;
const SDR = "setparams=colorspace=bt709:color_primaries=bt709:color_trc=bt709";
const fit = (side) => `scale='min(${side},iw)':'min(${side},ih)':force_original_aspect_ratio=decrease:force_divisible_by=2,format=yuv420p`;
const X264 = "-threads 1 -preset veryfast -maxrate 3M -bufsize 6M -force_key_frames expr:gte(t,n_forced*2)";
/** PeerTube's default profile, which does not tone-map. */
const PEERTUBE = `${X264} -b_strategy 1 -bf 16`;

if (clips.length === 0) throw new Error("name some recordings of 10 seconds or more: make bench NAME=transcode CLIPS='a.mov b.mp4'");
if (!cases.every((it) => CASES.includes(it))) throw new Error(`ONLY takes ${CASES.join(", ")}`);
rmSync(dir, { recursive: true, force: true });
const before = await startSite(resolve(args.before), `${dir}/before`);
const now = await startSite(resolve(args.yin), `${dir}/now`);
for (const site of [before, now]) site.admin("config set media.av1_views_min 1");
if (cases.includes("cpu")) await table(["Playable, s before", "now", "÷", "PeerTube ÷", "Ladder ÷", "PeerTube ÷", "Stored MB before", "now"], costs);
if (cases.includes("bytes")) await table(["VMAF of plain x264", "first H.264", "popular: phone", "desktop", "First bytes ÷", "phone ÷", "desktop ÷", "PeerTube ÷"], quality);
if (cases.includes("popular")) await printPopular();
process.exit();

async function table(names, measure) {
  printHeader("Clip", ...names);
  const rows = [];
  for (const clip of clips) printRow(basename(clip), ...rows[rows.push(await measure(clip)) - 1]);
  printRow("geometric mean", ...names.map((_, at) => rows.reduce((all, row) => all * row[at], 1) ** (1 / rows.length)));
}

function run(program, input, line) {
  const done = spawnSync(program, ["-threads", "1", "-i", input, ...line.split(" ")], { cwd: dir, encoding: "utf8" });
  if (done.status !== 0) throw new Error(`${program} ${line}: ${done.error ?? done.stderr}`);
  return done;
}

function childSeconds(pid) {
  return cpuSeconds(pid).children;
}

async function upload(site, clip) {
  const { id } = await site.author.publish("Clip", clip);
  const began = childSeconds(site.pid);
  const read = () => site.author.call("GET", `videos/${id}`);
  await poll(async () => (await read()).status !== "processing", 100);
  const playable = childSeconds(site.pid) - began;
  await site.idle();
  const { sources, failure_reason } = await read();
  if (failure_reason) throw new Error(failure_reason);
  const renditions = sources.filter((it) => it.kind !== "original");
  const megabytes = renditions.reduce((sum, it) => sum + it.bytes, readFileSync(clip).length) / 1e6;
  return { id, read, playable, ladder: childSeconds(site.pid) - began, megabytes };
}

/** Returns the source that a `phone` loads, which is the largest H.264, and that of a `desktop`, which may be AV1. */
function largest({ sources, play_url }) {
  const phone = sources.find((it) => it.url === play_url);
  return { phone, desktop: sources.find((it) => it.kind === "av1" && it.bytes < phone.bytes) ?? phone };
}

/** Views an upload, and waits for the jobs that follow. They may store no file. */
async function makePopular(site, { id, read }) {
  await site.viewer.call("POST", "views", { views: [{ video_id: id, watched_ms: 10_000 }] });
  // The command that counts the view also queues the jobs.
  await poll(async () => (await read().catch(read)).view_count > 0, 100);
  await site.idle();
  const { failures } = JSON.parse(site.admin("jobs --backlog --output json"));
  if (failures.length > 0) throw new Error(`jobs have failed: ${JSON.stringify(failures)}`);
  return largest(await read());
}

/** Saves a source as out.mp4. The first try may use a connection that was closed while ffmpeg blocked this process. */
async function download({ url }) {
  const response = await fetch(url).catch(() => fetch(url));
  if (!response.ok) throw new Error(`${url}: status ${response.status}`);
  writeFileSync(`${dir}/out.mp4`, Buffer.from(await response.arrayBuffer()));
}

/** Returns the results of `measure` for the files of a phone and a desktop, each of which is then in out.mp4. */
async function measureBoth({ phone, desktop }, measure) {
  const results = [];
  for (const source of new Set([phone, desktop])) {
    await download(source);
    results.push(measure(source));
  }
  return [results[0], results.at(-1)];
}

async function costs(clip) {
  const old = await upload(before, clip);
  const fresh = await upload(now, clip);
  const began = childSeconds("self");
  const [first, both] = [1280, 640].map((side) => {
    run("ffmpeg", clip, `-filter_threads 1 -map 0:V:0 -map 0:a:0? -vf ${fit(side)} -fps_mode vfr ${PEERTUBE} -y out.mp4`);
    return childSeconds("self") - began;
  });
  return [old.playable, fresh.playable, fresh.playable / old.playable, first / old.playable, fresh.ladder / old.ladder, both / old.ladder, old.megabytes, fresh.megabytes];
}

/** Returns the VMAF of every seventh frame of out.mp4, and the bytes of its video track. */
function score() {
  const paired = "settb=1/30,setpts=N";
  const { stderr } = run(args.vmaf, "out.mp4", `-i reference.mkv -lavfi [0:v]${paired}[a];[1:v]${paired}[b];[a][b]libvmaf=n_subsample=7:n_threads=2 -f null -`);
  const sizes = run("ffprobe", "out.mp4", "-select_streams v -show_entries packet=size -of csv=p=0").stdout.match(/\d+/g);
  return { vmaf: Number(stderr.match(/VMAF score: (\S+)/)[1]), bytes: sizes.reduce((sum, it) => sum + Number(it), 0) };
}

async function quality(clip) {
  run("ffmpeg", clip, `-map 0:V:0 -vf ${fit(1280)},${SDR} -fps_mode cfr -fpsmax 30 -c:v libx264 -preset ultrafast -qp 0 -y reference.mkv`);
  const video = await upload(now, `${dir}/reference.mkv`);
  const { phone } = largest(await video.read());
  await download(phone);
  const first = score();
  const files = [first, ...(await measureBoth(await makePopular(now, video), score))];
  const encode = (options) => run("ffmpeg", "reference.mkv", `${options} -y out.mp4`) && score();
  const [low, usual, high] = [27, 23, 20].map((crf) => encode(`${X264} -crf ${crf}`));
  const peertube = encode(PEERTUBE);
  const ratio = ({ vmaf, bytes }) => {
    const other = vmaf < usual.vmaf ? low : high;
    return bytes / usual.bytes / (other.bytes / usual.bytes) ** ((vmaf - usual.vmaf) / (other.vmaf - usual.vmaf));
  };
  return [usual.vmaf, ...files.map((it) => it.vmaf), ...[...files, peertube].map(ratio)];
}

/** Returns the VMAF of every seventh frame of out.mp4, against the clip in that size. */
function scoreAgainst(clip, { width, height }) {
  const common = `format=yuv420p,${SDR}:range=tv,settb=AVTB,setpts=PTS-STARTPTS`;
  const inputs = `[1:v]scale=out_range=tv,${common}[a];[0:V:0]scale=${width}:${height}:out_range=tv,${common}[b]`;
  const { stderr } = run(args.vmaf, clip, `-i out.mp4 -lavfi ${inputs};[a][b]libvmaf=n_subsample=7:n_threads=2:ts_sync_mode=nearest:shortest=1 -an -f null -`);
  return Number(stderr.match(/VMAF score: (\S+)/)[1]);
}

/** Returns, for a phone and for a desktop, the `bytes` and `vmaf` of what they load before and now. */
async function popular(clip) {
  // Nothing is timed, so both builds work at once.
  const sources = await Promise.all([before, now].map(async (site) => makePopular(site, await upload(site, clip))));
  const measure = (source) => ({ kind: source.kind, bytes: source.bytes, vmaf: scoreAgainst(clip, source) });
  const old = await measureBoth(sources[0], measure);
  const fresh = await measureBoth(sources[1], measure);
  return old.map((it, device) => [it, fresh[device]]);
}

async function printPopular() {
  const columns = (device) => [`${device}, kB before`, "now", "÷", "VMAF before", "change"];
  const cells = ([old, fresh]) => [old.bytes / 1e3, fresh.bytes / 1e3, (fresh.bytes / old.bytes).toFixed(3), old.vmaf, fresh.vmaf - old.vmaf];
  printHeader("Clip", ...columns("Phone"), ...columns("Desktop"), "AV1 before; now");
  const rows = [];
  for (const clip of clips) {
    const row = await popular(clip);
    rows.push(row);
    printRow(basename(clip), ...row.flatMap(cells), row[1].map((it) => (it.kind === "av1" ? "yes" : "no")).join("; "));
  }
  const total = (device, build) => {
    const sum = (name) => rows.reduce((all, row) => all + row[device][build][name], 0);
    return { bytes: sum("bytes"), vmaf: sum("vmaf") / rows.length };
  };
  printRow("all bytes, mean VMAF", ...[0, 1].flatMap((device) => cells([total(device, 0), total(device, 1)])), "");
}
