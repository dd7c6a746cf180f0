// Deliveries of a cluster to many minimal servers, of which some hang or fail.
//
//   node delivery.mjs SETUP
//
// SETUP is JSON: the argument of `Site.open`. `tests/tests/blackbox/social/federation.rs` starts this.
import { strict as assert } from "node:assert";
import { createHash, generateKeyPairSync, sign, verify } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

import { register, until } from "../sample.mjs";
import { Site } from "./site.mjs";

const CLIP = new URL("../../fixtures/clip1.mp4", import.meta.url);
const TYPE = { "content-type": "application/activity+json" };
const keys = generateKeyPairSync("rsa", { modulusLength: 2048, publicKeyEncoding: { type: "spki", format: "pem" } });
const site = await Site.open(JSON.parse(process.argv[2]));
const configure = (name, value) => site.yin(["config", "set", name, value]);
const status = async () => JSON.parse(await site.yin(["status", "--output", "json"]).catch((error) => error.stdout));
await site.offers("import");
const mei = await register(site.url, "mei");

console.log("the key is archived at once, and a restore says that federation is off");
await configure("backup.log_every_s", "86400");
await configure("backup.to", `${site.spare.data}-backups`);
await until(status, ({ restorable }) => restorable);
await assert.rejects(
  configure("federation.mode", "open").then(() => site.yin(["status"])),
  ({ stdout, stderr }) => (stdout + stderr).includes("https://DOMAIN"),
);
const { applied_index: beforeKey } = await status();
await configure("federation.allow_private_addresses", "true");
await site.offers("federation");
await until(status, ({ restorable }) => restorable.index >= beforeKey + 2);
assert.match(await site.yin(["restore", "--dry-run"]), /yin config set federation.mode open/);

await mei.call("PUT", "me/federation", { handle: "mei" });
await site.responds(`/ap/users/${mei.id}`, 200);
const actor = await (await fetch(`${site.url}/ap/users/${mei.id}`)).json();
const peers = [];
for (let number = 0; number < 60; number++) peers.push(await follow(`127.0.1.${number + 1}`, number < 20));
const healthy = peers.filter(({ hangs }) => !hangs);
const video = `videos/${(await mei.publish("Lanterns", CLIP)).id}`;
await receive(healthy, "Lanterns");

const before = await status();
const began = Date.now();
for (const title of ["First", "Second", "Third", "Fourth", "Fifth"]) {
  await mei.call("PATCH", video, { title });
  await receive(healthy, title);
}
const elapsed = Date.now() - began;
await until(status, ({ federation }) => Object.keys(federation.failing_hosts).length === 20);
const entries = (await status()).applied_index - before.applied_index;
console.log(`5 edits and their 200 deliveries took ${elapsed} ms and ${entries} log entries, while 20 hosts hung`);
assert.ok(entries < 25 && elapsed < 10_000);

console.log("peers that never fetch a key again accept the new one");
await site.yin(["rotate-keys"]);
await until(() => healthy.every(({ key }) => key !== actor.publicKey.publicKeyPem), Boolean);

console.log("a blocked host gets only the deletion, and hosts that return get it from the next leader");
const blocked = healthy.pop();
await configure("federation.blocked_domains", blocked.address);
await mei.call("PATCH", video, { title: "Last" });
await receive(healthy, "Last");
await mei.call("DELETE", video);
await until(status, ({ federation }) => federation.undelivered_deletions === 1);
await site.killLeader();
for (const peer of peers) peer.hangs = false;
await receive(peers, "Tombstone");
assert.equal(peers.filter(({ received }) => received.includes("Last")).length, healthy.length);
await until(status, ({ federation }) => federation.queued_changes + federation.undelivered_deletions === 0);
await site.verify();
process.exit();

function receive(some, text) {
  return until(() => some.every(({ received }) => received.includes(text)), Boolean);
}

/** Starts a server with one account, which follows the creator. It learns of a new key only from an `Update`. */
async function follow(address, hangs) {
  const peer = { address, hangs, key: actor.publicKey.publicKeyPem, received: "" };
  const server = createServer(async (request, response) => {
    if (request.method === "GET") return response.writeHead(200, TYPE).end(JSON.stringify(person));
    if (peer.hangs) return;
    const activity = await json(request);
    if (activity.actor !== actor.id) return response.writeHead(202).end();
    const field = (name) => request.headers.signature.match(`${name}="([^"]+)"`)[1];
    const text = signingString(request.url, request.headers, field("headers"));
    if (!verify("sha256", text, peer.key, Buffer.from(field("signature"), "base64")))
      return response.writeHead(401).end();
    peer.key = activity.object.publicKey?.publicKeyPem ?? peer.key;
    peer.received += activity.object.content ?? activity.object.type;
    response.writeHead(202).end();
  });
  await once(server.listen(0, address), "listening");
  const id = `http://${address}:${server.address().port}/fan`;
  const publicKey = { id: `${id}#key`, owner: id, publicKeyPem: keys.publicKey };
  const person = { id, type: "Person", preferredUsername: "fan", inbox: `${id}/inbox`, publicKey };

  const body = JSON.stringify({ id: `${id}/follow`, type: "Follow", actor: id, object: actor.id });
  const digest = `SHA-256=${createHash("sha256").update(body).digest("base64")}`;
  const headers = { ...TYPE, date: new Date().toUTCString(), digest };
  const { host, pathname } = new URL(actor.inbox);
  const names = "(request-target) host date digest";
  const signature = sign("sha256", signingString(pathname, { ...headers, host }, names), keys.privateKey);
  headers.signature = `keyId="${publicKey.id}",headers="${names}",signature="${signature.toString("base64")}"`;
  assert.equal((await fetch(actor.inbox, { method: "POST", headers, body })).status, 202);
  return peer;
}

function signingString(path, headers, names) {
  const lines = names.split(" ").map((name) => `${name}: ${headers[name] ?? `post ${path}`}`);
  return Buffer.from(lines.join("\n"));
}
