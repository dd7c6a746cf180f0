// The exit status of deploy/import-videos.mjs, against a site without videos.
import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";

const SCRIPT = new URL("../../../deploy/import-videos.mjs", import.meta.url).pathname;
const TABLE = "Takeout/YouTube and YouTube Music/video metadata/videos.csv";
const VIDEO = "Takeout/YouTube and YouTube Music/videos/Crème.mp4";
const ROWS = "Video ID;Video Title (Original);Privacy;Video Create Timestamp\r\nid1;Crème;Public;2024-03-01T09:00:00Z";

/** Returns the exit status and the output of a dry run on a folder with these files. */
async function dryRun(context, files) {
  const folder = await mkdtemp(join(tmpdir(), "yin-import-"));
  context.after(() => rm(folder, { recursive: true }));
  for (const [path, contents] of Object.entries(files)) {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    await writeFile(join(folder, path), contents);
  }
  const site = createServer((_, response) => {
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify({ id: "1", items: [], features: [], max_upload_bytes: 100 }));
  });
  await once(site.listen(0, "127.0.0.1"), "listening");
  context.after(() => site.close());
  const words = [SCRIPT, "--dry-run", `http://127.0.0.1:${site.address().port}`, folder];
  return new Promise((resolve) => {
    const done = (error, output, errors) => resolve({ status: error?.code ?? 0, printed: output + errors });
    execFile(process.execPath, words, { env: { YIN_API_TOKEN: "token" } }, done);
  });
}

test("the script imports a table with semicolons", async (context) => {
  const { status, printed } = await dryRun(context, { [TABLE]: ROWS, [VIDEO]: "video" });
  assert.match(printed, /2024-03-01 public Crème\n1 to import/);
  assert.equal(status, 0);
});

test("the script fails if it finds nothing to import", async (context) => {
  for (const [files, cause] of [
    [{ [TABLE]: Buffer.from(ROWS, "latin1"), [VIDEO]: "video" }, /videos.csv:2: This file isn’t UTF-8/],
    [{ [VIDEO]: "video" }, /nothing was imported/],
  ]) {
    const { status, printed } = await dryRun(context, files);
    assert.equal(status, 1, printed);
    assert.match(printed, cause);
  }
});
