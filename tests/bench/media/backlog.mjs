// `make bench-backlog`: the time from the start of a short upload until it is playable, on a node with one worker.
//
// Each round measures an idle node, and then each backlog of other users. Fails if a median ratio exceeds 1.5.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { register } from "../../app/sample.mjs";
import { poll, printHeader, printRow, startSite } from "./site.mjs";

const { values: args } = parseArgs({ options: Object.fromEntries(["yin", "dir", "rounds"].map((name) => [name, { type: "string" }])) });
const dir = resolve(args.dir, "backlog");
rmSync(dir, { recursive: true, force: true });
const site = await startSite(resolve(args.yin), dir);
const [anna, ben, cleo] = [site.author, site.viewer, await register(`http://127.0.0.1:${site.port}`, "cleo")];

// Matroska does not play everywhere. The MP4 file does, and gets its renditions in the background.
const ffmpeg = (line) => execFileSync("ffmpeg", `-v error ${line}`.split(" "), { cwd: dir });
ffmpeg("-f lavfi -i testsrc2=s=720x1280:r=30:d=5 -preset ultrafast -b:v 1M short.mkv");
for (const name of ["long.mkv", "long.mp4"]) ffmpeg(`-stream_loop 35 -i short.mkv -c copy ${name}`);

const series = ["long.mkv", ...Array(5).fill("short.mkv")];
const imports = series.map((file, at) => [anna, file, { import_key: `${at}` }]);
const backlogs = {
  none: [],
  "a long upload and 5 short ones": series.map((file) => [anna, file]),
  "a long import and 5 short ones": imports,
  "those imports, a long upload and a long backfill": [...imports, [cleo, "long.mp4"], [cleo, "long.mkv"]],
};
const rounds = [];
while (rounds.length < Number(args.rounds ?? 5)) {
  const times = [];
  for (const backlog of Object.values(backlogs)) times.push(await measure(backlog));
  console.error(`round ${rounds.push(times)}: ${times.map((it) => it.toFixed(1)).join(", ")} s`);
}
printHeader("Backlog", "Playable, s", "÷ idle", "Highest");
for (const [at, name] of Object.keys(backlogs).entries()) {
  const median = (values) => values.sort((a, b) => a - b)[values.length >> 1];
  const ratios = rounds.map((it) => it[at] / it[0]);
  printRow(name, median(rounds.map((it) => it[at])), median(ratios), Math.max(...ratios));
  if (median(ratios) > 1.5) process.exitCode = 1;
}

/** Returns seconds, and leaves the node idle. */
async function measure(backlog) {
  const videos = [];
  const publish = async (user, file, fields) => {
    const { id } = await user.publish("Clip", `${dir}/${file}`, fields);
    videos.unshift((method) => user.call(method, `videos/${id}`));
    return videos[0];
  };
  for (const [user, file, fields] of backlog) {
    const video = await publish(user, file, fields);
    if (file === "long.mkv") await poll(async () => (await video("GET")).progress_percent > 0, 200);
  }
  // Workers look for jobs once per second.
  await sleep(Math.random() * 1_000);
  const [began, video] = [performance.now(), await publish(ben, "short.mkv")];
  await poll(async () => (await video("GET")).status !== "processing", 50);
  const seconds = (performance.now() - began) / 1_000;
  assert.equal((await video("GET")).status, "ready");
  for (const each of videos) await each("DELETE");
  await poll(() => JSON.parse(site.admin("jobs --output json")).every((it) => it.state !== "running" || !/^(transcode|backfill)/.test(it.name)), 500);
  return seconds;
}
