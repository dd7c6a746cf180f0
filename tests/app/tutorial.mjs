// Follows docs/tutorials/first-cluster.md in a browser, against a running demo.
//
//   node tutorial.mjs BROWSER OUT FIRST_URL OTHER_URL KILL START
//
// KILL and START are the commands that kill and restart the node at FIRST_URL, as JSON arrays.
// `deploy/demo/tests/demo.rs` starts this.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";

import { visitThroughForwarders } from "./forwarded.mjs";
import { PHONE, Person, openBrowser, savingData, traceFailures } from "./people.mjs";
import { call, until } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

const NOTICE = "Switched to another server.";

const [program, out, first, other, kill, start] = process.argv.slice(2);
const run = (command) => {
  const [file, ...words] = JSON.parse(command);
  execFileSync(file, words);
};
traceFailures(out);
const browser = await openBrowser(program, "--host-resolver-rules=MAP demo.test 127.0.0.1");

// The data saver mode prefetches nothing, so the node dies before the browser has the code of Settings.
const mei = await Person.arrive(browser, first, { ...PHONE, serviceWorkers: "allow" }, savingData);
await mei.watches();

console.log("mei logs in");
await mei.menu("Profile").click();
await mei.button("Log in").click();
await mei.submit({ "User name": "mei", Password: "yin-demo" });
await mei.sees("Mei Lin");
const token = await mei.token();
const get = (path) => call(other, token, "GET", path);
const { items: videos } = await get("feeds/latest");
const unliked = videos.find((video) => !video.liked);
await mei.open(`#/video/${unliked.id}`);
await mei.video.filter({ hasText: unliked.title }).waitFor();
await mei.watches();

console.log("the page's node dies, and she likes the video");
await mei.hasCopy("../release.json");
run(kill);
await mei.button("Like").click();
await mei.seesNotice(NOTICE);
await mei.page.screenshot({ path: `${out}/switched.png` });
await until(
  () => get(`videos/${unliked.id}`),
  (video) => video.liked,
);
await mei.video.locator(".like[aria-pressed='true']").waitFor();

console.log("she reloads, and the other videos play");
assert.deepEqual(await mei.page.evaluate(() => globalThis.notices), [NOTICE]);
await mei.page.reload();
await mei.openFeed("Latest");
for (const [place, { title }] of videos.entries()) {
  if (place > 0) await mei.page.keyboard.press("ArrowDown");
  await mei.video.filter({ hasText: title }).waitFor();
  await mei.watches();
}

console.log("Settings opens, and she is still logged in");
await mei.menu("Profile").click();
await mei.link("Settings").click();
await mei.button("Log out").waitFor();
await mei.page.screenshot({ path: `${out}/settings.png` });

console.log("the admin area shows the dead node, and then its return");
await mei.link("Administration").click();
await mei.reads("1 of 3 nodes is down");
await mei.reads("Node 1 is down");
const zoneWith = (hasText) => mei.page.locator(".zone", { hasText }).getByRole("heading").textContent();
assert.equal(await zoneWith("Not responding"), "zone1");
assert.notEqual(await zoneWith("Leader"), "zone1");
assert.notEqual(await zoneWith("Serves this page"), "zone1");
await glanceAt(mei, "node-down", out);
run(start);
await mei.reads("3 nodes are running");
await mei.page.getByText("Node 1 is down").waitFor({ state: "detached" });

assert.equal(new URL(mei.page.url()).origin, first);
assert.deepEqual(await mei.page.evaluate(() => globalThis.notices), [NOTICE]);
mei.hasNoErrors();
await mei.context.close();

await visitThroughForwarders(browser, other, token, out);
await browser.close();
