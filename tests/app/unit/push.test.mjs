// The titles that worker.js gives to push messages.
import { strict as assert } from "node:assert";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

const read = (path) => readFileSync(new URL(`../../../api/web/${path}`, import.meta.url), "utf8");
const TEXTS = JSON.parse(read("locales/en.json"));

/** Returns the title of a message about Ann, from a worker that has `texts` in its URL. */
function titleOf(remix_kind, texts, kind = "mention") {
  const location = new URL("https://a/app/1/worker.js");
  location.searchParams.set("locale", JSON.stringify({ tag: "en", texts }));
  const listeners = new Map();
  const titles = [];
  const registration = { showNotification: (title) => titles.push(title) };
  const self = { registration, addEventListener: (name, run) => listeners.set(name, run) };
  runInNewContext(read("worker.js"), { self, location, URL, URLSearchParams });
  const payload = { kind, remix_kind, actor_name: "Ann", url: "/#/inbox" };
  listeners.get("push")({ data: { json: () => payload }, waitUntil() {} });
  return titles[0];
}

test("a mention says whether it is a duet or a stitch", () => {
  assert.equal(titleOf("duet", TEXTS), "Ann made a duet with your video");
  assert.equal(titleOf("stitch", TEXTS), "Ann stitched your video");
  assert.equal(titleOf(undefined, TEXTS), "Ann mentioned you");
});

test("an alert names the author of the new video", () => {
  assert.equal(titleOf(undefined, TEXTS, "post"), "Ann posted a new video");
});

test("with the texts of an older release, a duet is a mention", () => {
  assert.equal(titleOf("duet", { "pushed.mention": TEXTS["pushed.mention"] }), "Ann mentioned you");
});
