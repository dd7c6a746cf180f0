// A fan at a third-party ActivityPub server follows a creator at a cluster of three nodes.
//
//   node story.mjs PEER SETUP
//
// SETUP is JSON: the argument of `Site.open`, `peerUrl` and `peerData` for the peer, and optionally the path of a
// `browser`, which adds the long steps. `tests/tests/blackbox/social/federation.rs` starts this.
//
// The module PEER exports `start`, which returns the fan's actions: `follow(actorUrl)`, `isFollowing()`, `unfollow()`,
// `posts()` (the creator's, as `{ uri, html, video }`), `like(post)`, `unlike(post)`, `reply(post, text)`,
// `edit(reply, text)`, `delete(reply)` if the peer announces that, and `openTimeline(browser)` for the long steps.
import { strict as assert } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";

import { openBrowser } from "../people.mjs";
import { register, until } from "../sample.mjs";
import { start as startFedify } from "./fedify.mjs";
import { Site } from "./site.mjs";

const CLIP = new URL("../../fixtures/clip1.mp4", import.meta.url);
/** Several times what a delivery takes, including snac's queue. */
const SILENCE_MS = 15_000;

const setup = JSON.parse(process.argv[3]);
const site = await Site.open(setup);
const fan = await (await import(process.argv[2])).start(new URL(setup.peerUrl), setup.peerData);
const webfinger = `/.well-known/webfinger?resource=acct:mei@${new URL(site.url).host}`;
await site.offers("import");
const mei = await register(site.url, "小梅");

console.log("the operator turns federation on, and the creator opts in");
await site.yin(["config", "set", "federation.allow_private_addresses", "true"]);
await site.yin(["config", "set", "federation.mode", "open"]);
await site.offers("federation");
await site.responds(webfinger, 404);
await mei.call("PUT", "me/federation", { handle: "mei" });
await site.offers("federation_search");
await mei.call("PUT", "me/federation/searchable");
await site.responds(webfinger, 200);
const actor = (await getDocument(site.url + webfinger)).links.find(({ rel }) => rel === "self").href;

console.log("the fan follows");
await fan.follow(actor);
await until(fan.isFollowing, Boolean);
await meiSees(`users/${mei.id}`, (user) => user.follower_count === 1);

console.log("a public video arrives, and one for followers does not");
await mei.publish("Rehearsal", CLIP, { audience: "followers" });
const video = `videos/${(await mei.publish("Lanterns <3 #boats", CLIP)).id}`;
const [post] = await fanSees("Lanterns &lt;3");
const file = await fetch(post.video);
assert.equal(file.headers.get("Content-Type"), "video/mp4");
assert.equal(Buffer.from(await file.arrayBuffer()).toString("latin1", 4, 8), "ftyp");
if (setup.browser) await watch();

console.log("the fan likes, unlikes and likes again");
for (const count of [1, 0, 1]) {
  await (count ? fan.like(post) : fan.unlike(post));
  await meiSees(video, ({ like_count }) => like_count === count);
}

console.log("the fan replies and edits, and the creator replies and deletes");
const reply = await fan.reply(post, "Which lake?");
const [comment] = (await meiSees(`${video}/comments`, ({ items }) => items[0]?.text.includes("Which lake?"))).items;
assert.ok(comment.author.remote_url.startsWith(setup.peerUrl));
await fan.edit(reply, "Which river?");
await meiSees(`${video}/comments`, ({ items }) => items[0].text.includes("Which river?"));
const response = await mei.call("POST", `${video}/comments`, { text: "The Li", reply_to: comment.id });
await fanSees("Lanterns", "The Li");
await mei.call("DELETE", `${video}/comments/${response.id}`);
await fanSees("Lanterns");
if (fan.delete) {
  console.log("the fan deletes the reply");
  await fan.delete(reply);
  await meiSees(video, ({ comment_count }) => comment_count === 0);
}

console.log("an edit arrives, although the leader is killed");
await mei.call("PATCH", video, { title: "Wishes" });
await site.killLeader();
await fanSees("Wishes");

console.log("a private video is withdrawn, and returns under a new id");
await mei.call("PATCH", video, { audience: "private" });
await fanSees();
await mei.call("PATCH", video, { audience: "public" });
assert.notEqual((await fanSees("Wishes"))[0].uri, post.uri);

if (setup.browser) {
  await rotateKey();
  await restore();
}

console.log("one more server only fetches the video, and another only announces it");
// The peer's port is reserved for this test, and free at the other loopback addresses.
const startAt = (address) => startFedify(new URL(setup.peerUrl.replace("127.0.0.2", address)));
const reader = await startAt("127.0.0.3");
const booster = await startAt("127.0.0.4");
await reader.fetch((await fan.posts())[0].uri);
await booster.boostFeatured(actor);
for (const peer of [reader, booster]) assert.equal(peer.posts().length, 1);

console.log("the creator deletes the video, and the fan unfollows");
await mei.call("DELETE", video);
await fanSees();
for (const peer of [reader, booster]) await until(peer.posts, (posts) => posts.length === 0);
await fan.unfollow();
await meiSees(`users/${mei.id}`, (user) => user.follower_count === 0);
await site.verify();
process.exit();

async function watch() {
  console.log("the video plays in the peer's page");
  const browser = await openBrowser(setup.browser);
  const page = await fan.openTimeline(browser);
  await page.locator("video").evaluate((video) => Object.assign(video, { muted: true }).play());
  await page.waitForFunction(() => {
    const video = document.querySelector("video");
    return video.videoWidth > 0 && video.currentTime > 0.5;
  });
  await browser.close();
}

async function rotateKey() {
  console.log("the peer accepts a new key");
  const getKey = async () => (await getDocument(actor)).publicKey.publicKeyPem;
  const oldKey = await getKey();
  await site.yin(["rotate-keys"]);
  await until(getKey, (key) => key !== oldKey);
  await mei.call("PATCH", video, { title: "Rotated" });
  await fanSees("Rotated");
}

async function restore() {
  console.log("a restored copy is silent until its operator turns federation on");
  await site.verify();
  await site.restore();
  assert.equal((await fetch(actor)).status, 404);
  await mei.call("PATCH", video, { title: "Restored" });
  await sleep(SILENCE_MS);
  await fanSees("Rotated");
  await site.yin(["config", "set", "federation.mode", "open"]);
  await fanSees("Restored");
}

/** Waits until the peer has one post of the creator for each of `texts`, and no other. Returns them. */
function fanSees(...texts) {
  const match = (posts) => texts.every((text) => posts.some(({ html }) => html.includes(text)));
  return until(fan.posts, (posts) => posts.length === texts.length && match(posts));
}

function meiSees(path, test) {
  return until(() => mei.call("GET", path), test);
}

async function getDocument(url) {
  return (await fetch(url, { headers: { Accept: "application/activity+json, application/jrd+json" } })).json();
}
