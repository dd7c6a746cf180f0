// Long tests of imports into a site with the defaults of `yin up`.
//
//   YIN_APP_STORY=hundred|large|move YIN_APP_PROGRAM=YIN node long-imports.mjs BROWSER OUT
import { strict as assert } from "node:assert";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";

import { chooseFiles, recordRequests, tinyClip, videosOf } from "./imports.mjs";
import { DESKTOP, PASSWORD, PHONE, arrivePaused, openBrowser } from "./people.mjs";
import { call, register, until } from "./sample.mjs";
import { lookAt } from "./screens.mjs";
import { SECRET, instagramExport, zipOf } from "./zip.mjs";

const [program, out] = process.argv.slice(2);
const work = mkdtempSync(`${out}/work-`);
const archive = `${work}/export.zip`;
const nodes = [];
process.on("exit", () => {
  for (const node of nodes) node.kill("SIGKILL");
  rmSync(work, { recursive: true, maxRetries: 10 });
});

const [site, browser] = await Promise.all([startSite("new"), openBrowser(program)]);
await { hundred, large, move }[process.env.YIN_APP_STORY]();
await browser.close();
process.exit();

/** A new user imports 100 videos, although the tab is closed and the node is killed twice. */
async function hundred() {
  const titles = Array.from({ length: 100 }, (_, at) => `Noodles, day ${at + 1} #soup`);
  writeFileSync(archive, await zipOf(instagramExport(await tinyClip(work), titles)));
  const mei = await arrivePaused(browser, `${site.url}/#/import`, PHONE, site.user);
  const sent = recordRequests(mei);
  const reach = (count) =>
    until(
      async () => sent.filter((it) => it.includes("import_key")).length,
      (it) => it >= count,
      400,
    );
  const begin = async () => {
    await chooseFiles(mei, archive);
    await mei.page.getByLabel("Audience for").selectOption("public");
    await lookAt(mei, "import-review", out);
    await mei.button("Import \\d+ videos").click();
  };
  await begin();
  await reach(50);
  await mei.page.close();
  await site.restart();
  mei.page = await mei.context.newPage();
  mei.page.setDefaultTimeout(400_000);
  await mei.page.goto(`${site.url}/#/import`);
  await begin();
  await reach(75);
  await site.restart(() => lookAt(mei, "import-waiting", out));
  await mei.reads("videos imported");
  await lookAt(mei, "import-done", out);
  const videos = (await videosOf(site.user)).reverse();
  assert.deepEqual(
    videos.map((it) => [it.title, it.audience, it.captions.length]),
    titles.map((it) => [it, "public", 1]),
  );
  assert.ok(sent.join().includes("reel-99.") && !sent.join().includes(SECRET));
  mei.hasNoErrors(404, 429);
  console.log(`${videos.length} of 100 videos, each once; none of ${sent.length} requests has a message`);
}

/** An archive above 4 GiB is imported in constant memory. */
async function large() {
  const count = 35;
  await tinyClip(work);
  execFileSync("python3", [new URL("large-archive.py", import.meta.url).pathname, `${work}/tiny.mp4`, count, archive]);
  assert.ok(statSync(archive).size > 2 ** 32);
  const mei = await arrivePaused(browser, `${site.url}/#/import`, DESKTOP, site.user);
  await chooseFiles(mei, archive);
  await stopInspectingRequests(mei);
  await mei.button(`Import ${count} videos`).click();
  // Without a GPU, drawing the spinner takes much CPU time.
  await mei.page.locator(".video-rows").evaluate((rows) => rows.toggleAttribute("hidden"));
  const samples = [];
  while (samples.length < count) {
    await mei.page.waitForFunction(
      (done) => document.querySelectorAll(".is-done").length > done || !document.querySelector("progress"),
      samples.length,
      { polling: 500 },
    );
    samples.push(browserMebibytes());
  }
  console.log(`${statSync(archive).size} bytes; MiB of the browser after each video: ${samples.join(" ")}`);
  assert.equal((await videosOf(site.user)).length, count);
  const median = (values) => values.sort((one, other) => one - other)[values.length >> 1];
  assert.ok(median(samples.slice(-9)) - median(samples.slice(2, 11)) < 128, "the memory grew by a whole video");
  mei.hasNoErrors();
}

/** Videos move from another yin site unchanged. Their trimmed parts are red. */
async function move() {
  const old = await startSite("old");
  await tinyClip(work, "color=blue:s=72x128:r=10:d=4,drawbox=c=red:t=fill:enable='lt(t,1.95)+gt(t,3.45)'");
  const trim = { trim_start_ms: 2_000, trim_end_ms: 3_500 };
  for (const fields of [
    { audience: "public", description: "面条\n\n#soup", language: "zh", ...trim },
    { audience: "unlisted", sensitive: true, downloads_enabled: true, ...trim },
    { audience: "followers", ai_generated: true, automatic_captions: false },
    { audience: "private", comments_enabled: false },
  ]) {
    const { id } = await old.user.publish(`Mei’s ${fields.audience} clip`, `${work}/tiny.mp4`, fields);
    await old.user.call("PUT", `videos/${id}/captions/en`, new Blob(["00:00:00,100 --> 00:00:00,900\nSalt & pepper"]));
  }
  const before = await describe(old.user);
  await download((await old.user.call("POST", "me/exports", { password: PASSWORD })).url, archive);
  const mei = await arrivePaused(browser, `${site.url}/#/import`, DESKTOP, site.user);
  await chooseFiles(mei, archive);
  await mei.field("1 video was for followers").selectOption("followers");
  await mei.button("Import 4 videos").click();
  await mei.sees("4 videos imported");
  assert.deepEqual(await describe(site.user), before);
  assert.ok(hasRed(`${work}/tiny.mp4`));
  const urls = [];
  for (const { id, share_url } of (await videosOf(site.user)).slice(2)) {
    const video = await call(site.url, undefined, "GET", `videos/${id}${new URL(share_url).search}`);
    urls.push(
      video.play_url,
      video.cover_url,
      video.thumbnail_url ?? video.cover_url,
      ...video.sources.map((it) => it.url),
    );
  }
  for (const url of urls) assert.ok(!hasRed(await download(url, `${work}/fetched`)), url);
  mei.hasNoErrors();
  console.log(`${before.length} videos are equal; none of a guest's ${urls.length} files has a removed frame`);
}

async function describe(user) {
  const names =
    "title description created_at audience duration_ms language labels comments_enabled downloads_enabled automatic_captions";
  const videos = await until(
    () => videosOf(user),
    (all) => all.every((it) => it.status === "ready"),
    300,
  );
  const fieldsOf = async (it) => [
    ...names.split(" ").map((name) => it[name]),
    await (await fetch(it.captions[0].url)).text(),
  ];
  return Promise.all(videos.map(fieldsOf));
}

async function download(url, path) {
  const response = await fetch(url);
  assert.equal(response.status, 200, url);
  const bytes = Buffer.from(await response.arrayBuffer());
  const saved = response.headers.get("Content-Type").startsWith("video/") ? `${path}.mp4` : path;
  writeFileSync(saved, bytes);
  return saved;
}

/** Also decodes the frames that an edit list hides. */
function hasRed(path) {
  const input = [...(path.endsWith(".mp4") ? ["-ignore_editlist", "1"] : []), "-i", path];
  const pixels = execFileSync("ffmpeg", [...input, ..."-v error -s 2x2 -pix_fmt rgb24 -f rawvideo -".split(" ")]);
  assert.ok(pixels.length > 0);
  return pixels.some((value, at) => at % 3 === 0 && value > 200);
}

/** Otherwise the browser encodes and keeps each request's body for Playwright, which has no public option for this. */
function stopInspectingRequests({ page, usesFirefox }) {
  const { delegate } = page._connection.toImpl(page);
  if (usesFirefox) return delegate._session.send("session.unsubscribe", { events: ["network"] });
  return delegate._mainFrameSession._client.send("Network.disable");
}

/** Returns the resident memory of all processes of the browser. A heap's size would miss blobs and buffers. */
function browserMebibytes() {
  const rows = execFileSync("ps", ["-eo", "pid=,ppid=,rss="], { encoding: "utf8" }).trim().split("\n");
  const all = rows
    .map((row) => row.trim().split(/\s+/).map(Number))
    .filter(([pid]) => !nodes.some((it) => it.pid === pid));
  const below = (root) => all.reduce((sum, [pid, parent, size]) => sum + (parent === root ? size + below(pid) : 0), 0);
  return below(process.pid) >> 10;
}

/** Returns the `url` of a new site, the client of an invited `user`, and `restart(meanwhile)`, which kills its node. */
async function startSite(name) {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const address = `127.0.0.1:${probe.address().port}`;
  probe.close();
  const url = `http://${address}`;
  const flags = ["--http-listen", address, "--cluster-listen", address];
  let node = null;
  let printed = "";
  const start = () => {
    node = spawn(process.env.YIN_APP_PROGRAM, ["up", "--data", `${work}/${name}`, ...flags], {
      env: { PATH: process.env.PATH },
    });
    nodes.push(node);
    for (const stream of [node.stdout, node.stderr]) stream.on("data", (bytes) => (printed += bytes));
    const features = () =>
      call(url, undefined, "GET", "site").then(
        (it) => it.features,
        () => [],
      );
    return until(features, (it) => it.includes("conversion"));
  };
  const restart = async (meanwhile) => {
    node.kill("SIGKILL");
    await once(node, "exit");
    await meanwhile?.();
    await start();
  };
  process.on("exit", (code) => code && console.error(printed.slice(-2_000)));
  await start();
  const admin = await register(
    url,
    "ada",
    await until(async () => printed.match(/invite=([^&\s]+)&admin/)?.[1], Boolean),
  );
  return { url, restart, user: await register(url, "mei", (await admin.call("POST", "invites", {})).code) };
}
