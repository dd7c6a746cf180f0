// The story about a creator who moves in: an import, the operator's script, bulk changes and a schedule.
import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";

import { PASSWORD, PHONE, arrivePaused } from "./people.mjs";
import { register } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";
import { SECRET, instagramExport, zipOf } from "./zip.mjs";

const SCRIPT = new URL("../../deploy/import-videos.mjs", import.meta.url).pathname;
const run = promisify(execFile);

export async function importsStory({ browser, home, out, step }) {
  const client = await register(home.url, "mei");
  const mei = await arrivePaused(browser, `${home.url}/#/import`, PHONE, client);
  const files = instagramExport(await tinyClip(out), ["Noodles\nwith @lin", "Dumplings", "", "Not this one"]);
  const listed = async (...names) => (await videosOf(client)).map((it) => names.map((name) => it[name]).join(" "));

  await step("mei imports an archive with a damaged entry, and only her choice leaves the phone", async () => {
    const zip = await zipOf(files);
    const sent = recordRequests(mei);
    zip[zip.indexOf("reel-1.")] ^= 1;
    writeFileSync(`${out}/export.zip`, zip);
    await chooseFiles(mei, `${out}/export.zip`);
    await mei.page.getByLabel("Not this one").uncheck();
    await glanceAt(mei, "import-review", out);
    await mei.button("Import 3 videos").click();
    await mei.sees("2 videos imported");
    await mei.reads("The file is damaged");
    assert.deepEqual(await listed("title", "audience", "created_at"), [
      "2024-03-03 private 2024-03-03T10:00:00.000Z",
      "Noodles private 2024-03-01T10:00:00.000Z",
    ]);
    assert.match(sent.join(), /reel-0/);
    assert.doesNotMatch(sent.join(), new RegExp(`${SECRET}|reel-3|Not this one`));
  });

  await step("the script imports the rest from a folder", async () => {
    for (const [path, content] of Object.entries(files)) {
      mkdirSync(dirname(`${out}/export/${path}`), { recursive: true });
      writeFileSync(`${out}/export/${path}`, path.endsWith(".json") ? JSON.stringify(content) : content);
    }
    const { token } = await client.call("POST", "me/tokens", {
      name: "import",
      scopes: ["read", "upload"],
      password: PASSWORD,
    });
    const { stdout } = await run(process.execPath, [SCRIPT, home.url, `${out}/export`], {
      env: { YIN_API_TOKEN: token },
    });
    assert.match(stdout, /2 imported, 2 already present, 0 not imported, 1 skipped/);
    assert.deepEqual(
      (await videosOf(client)).map((it) => it.captions.length),
      [1, 1, 1, 1],
    );
  });

  await step("she schedules one video, shares three, and deletes all", async () => {
    await mei.link("Your posts").click();
    await mei.button("Edit video: Noodles").click();
    await mei.field("Who can watch").selectOption("public");
    await mei.field("Post later").check();
    await mei.press("Save");
    await mei.reads("Everyone · from");
    await mei.page.getByLabel("Select all").click();
    await mei.sees("4 selected");
    await mei.page.getByRole("checkbox", { name: "Noodles" }).uncheck();
    await glanceAt(mei, "own-videos", out);
    await mei.button("Change audience").click();
    await mei.field("Who can watch").selectOption("followers");
    await mei.press("Save");
    await mei.seesNotice("3 videos changed");
    assert.deepEqual(await listed("audience", "publish_audience"), [...Array(3).fill("followers "), "private public"]);
    await mei.page.getByLabel("Select all").click();
    await mei.button("Delete").click();
    await mei.press("Delete");
    await mei.seesNotice("4 videos deleted");
    assert.deepEqual(await videosOf(client), []);
  });

  await step("several videos that she drops on the upload page are all offered", async () => {
    await mei.open("#/upload");
    const dataTransfer = await mei.page.evaluateHandle(() => {
      const dropped = new DataTransfer();
      for (const name of ["a", "b", "c"]) dropped.items.add(new File([name], `${name}.mp4`, { type: "video/mp4" }));
      return dropped;
    });
    await mei.page.locator(".upload .chooser").dispatchEvent("drop", { dataTransfer });
    await mei.button("Import 3 videos").waitFor();
  });
  mei.hasNoErrors(404);
  await mei.context.close();
}

/** Returns an MP4 file of an ffmpeg `source`, which is also saved as `tiny.mp4`. */
export async function tinyClip(folder, source = "testsrc2=s=72x128:r=10:d=1") {
  await run("ffmpeg", ["-v", "error", "-y", "-f", "lavfi", "-i", source, "-pix_fmt", "yuv420p", `${folder}/tiny.mp4`]);
  return readFileSync(`${folder}/tiny.mp4`);
}

export function chooseFiles(person, paths) {
  return person.page.locator("input[multiple]").setInputFiles(paths);
}

/** Appends the URL, headers and body of each request to `sent`, and returns that. Works only in Chromium. */
export function recordRequests({ context }, sent = []) {
  context.on("request", (it) =>
    sent.push(`${it.url()} ${JSON.stringify(it.headers())} ${it.postDataBuffer()?.toString("latin1")}`),
  );
  return sent;
}

/** Returns all videos of an API client's user, newest first. */
export async function videosOf(client, cursor) {
  const page = await client.call("GET", `users/${client.id}/videos?limit=100${cursor ? `&cursor=${cursor}` : ""}`);
  return [...page.items, ...(page.next_cursor ? await videosOf(client, page.next_cursor) : [])];
}
