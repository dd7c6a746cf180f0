// `make bench NAME=transcode`: the CPU time and the bytes of renditions, against an older build and PeerTube's options.
//
// CPU time is that of a node's child processes, from the response to the upload on. For quality, each clip is first
// converted to a lossless SDR reference at 720p and 30 frames per second at most, and that is uploaded. Its renditions
// are compared with the plain options `X264` at the same VMAF, interpolated between CRF values.
import { spawnSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { parseArgs } from "node:util";

import { poll, startSite } from "./cluster.mjs";
import { printHeader, printRow } from "./table.mjs";

const options = Object.fromEntries(["yin", "before", "vmaf", "dir", "only"].map((name) => [name, { type: "string" }]));
const { values: args, positionals } = parseArgs({ options, allowPositionals: true });
const dir = resolve(args.dir, "transcode");
const clips = positionals.map((it) => resolve(it));
const fit = (side) => `scale='min(${side},iw)':'min(${side},ih)':force_original_aspect_ratio=decrease:force_divisible_by=2,format=yuv420p`;
const X264 = "-threads 1 -preset veryfast -maxrate 3M -bufsize 6M -force_key_frames expr:gte(t,n_forced*2)";
/** PeerTube's default profile, which does not tone-map. */
const PEERTUBE = `${X264} -b_strategy 1 -bf 16`;

if (clips.length === 0) throw new Error("name some recordings of 10 seconds or more: make bench NAME=transcode CLIPS='a.mov b.mp4'");
rmSync(dir, { recursive: true, force: true });
const before = await startSite(resolve(args.before), `${dir}/before`);
const now = await startSite(resolve(args.yin), `${dir}/now`);
now.admin("config set media.av1_views_min 1");
if (args.only !== "bytes") await table(["Playable, s before", "now", "÷", "PeerTube ÷", "Ladder ÷", "PeerTube ÷", "Stored MB before", "now"], costs);
if (args.only !== "cpu") await table(["VMAF of plain x264", "H.264", "AV1", "H.264 bytes ÷", "AV1 bytes ÷", "PeerTube ÷"], quality);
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

/** Returns the CPU seconds of the finished children of a process. */
function childSeconds(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
  return (Number(fields[13]) + Number(fields[14])) / 100;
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
  const colors = "setparams=colorspace=bt709:color_primaries=bt709:color_trc=bt709";
  run("ffmpeg", clip, `-map 0:V:0 -vf ${fit(1280)},${colors} -fps_mode cfr -fpsmax 30 -c:v libx264 -preset ultrafast -qp 0 -y reference.mkv`);
  const { id, read } = await upload(now, `${dir}/reference.mkv`);
  await now.viewer.call("POST", "views", { views: [{ video_id: id, watched_ms: 10_000 }] });
  const encode = (options) => run("ffmpeg", "reference.mkv", `${options} -y out.mp4`) && score();
  const [low, usual, high] = [27, 23, 20].map((crf) => encode(`${X264} -crf ${crf}`));
  const peertube = encode(PEERTUBE);
  const download = async (kind) => {
    const { url } = await poll(async () => (await read().catch(read)).sources.find((it) => it.kind === kind), 1_000);
    writeFileSync(`${dir}/out.mp4`, Buffer.from(await (await fetch(url)).arrayBuffer()));
    return score();
  };
  const h264 = await download("rendition");
  const av1 = await download("av1");
  const ratio = ({ vmaf, bytes }) => {
    const other = vmaf < usual.vmaf ? low : high;
    return bytes / usual.bytes / (other.bytes / usual.bytes) ** ((vmaf - usual.vmaf) / (other.vmaf - usual.vmaf));
  };
  return [usual.vmaf, h264.vmaf, av1.vmaf, ...[h264, av1, peertube].map(ratio)];
}
