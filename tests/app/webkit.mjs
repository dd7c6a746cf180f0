// The viewer's story in WebKitGTK, which Playwright cannot drive.
//
//   node webkit.mjs WEBKIT_WEB_DRIVER OUT URL=PID
//
// `tests/tests/blackbox/social/app.rs` starts this in long runs.
import { strict as assert } from "node:assert";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";

import { publishLadder, watchThoroughly } from "./playback.mjs";
import { register, until } from "./sample.mjs";

const [program, out, node] = process.argv.slice(2);
const author = await register(node.split("=")[0], "zoe");
await publishLadder(author, out);
const video = await publishLadder(author, out);

const screen = spawn("Xvfb", ["-displayfd", "1", "-screen", "0", "600x900x24", "-nolisten", "tcp"], {
  stdio: ["ignore", "pipe", "ignore"],
});
const port = Number(execFileSync(new URL("../scripts/free-port.py", import.meta.url).pathname));
const env = { ...process.env, DISPLAY: `:${Number(await once(screen.stdout, "data"))}` };
const driver = spawn(program, [`--port=${port}`], { env, stdio: "ignore" });
process.on("exit", () => [driver, screen].forEach((it) => it.kill()));

async function send(method, path, body) {
  const response = await fetch(`http://127.0.0.1:${port}/${path}`, { method, body: JSON.stringify(body) });
  const { value } = await response.json();
  assert.ok(response.ok, `${path}: ${value?.message}`);
  return value;
}

await until(() => send("GET", "status").catch(() => null), Boolean);
const capabilities = { alwaysMatch: { pageLoadStrategy: "none", timeouts: { script: 200_000 } } };
const session = `session/${(await send("POST", "session", { capabilities })).sessionId}`;
const run = (code) => send("POST", `${session}/execute/sync`, { script: `return ${code}`, args: [] });
try {
  await send("POST", `${session}/url`, { url: video.share_url });
  await until(() => run("Boolean(document.querySelector('article video'))").catch(() => false), Boolean);
  await run(`(${watchThoroughly})()`);
  console.log(`played with ManagedMediaSource: ${await run("'ManagedMediaSource' in window")}`);
  // The code of this page is imported from blobs.
  await run("location.hash = '#/settings'");
  await until(() => run("Boolean(document.querySelector('.setting'))"), Boolean);
} finally {
  writeFileSync(`${out}/feed.png`, await send("GET", `${session}/screenshot`), "base64");
  await send("DELETE", session);
}
process.exit();
