// When reload_worker.js uses the copy of the app, and when it discards it.
import { strict as assert } from "node:assert";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

import { delay, elapse, refusal, silence, within } from "./browser.mjs";

const SOURCE = readFileSync(new URL("../../../api/web/reload_worker.js", import.meta.url), "utf8");
const HOME = "https://a/yin/";
const KEPT_PAGE = `<base href="${HOME}"><script nonce="n">app/copy/1/</script>`;

/** That of Node.js needs the real clock. `body` may be a promise. */
class Response {
  constructor(body, { status = 200, headers = {} } = {}) {
    Object.assign(this, { body, status, ok: status === 200, headers: new Map(Object.entries(headers)) });
  }
  clone = () => this;
  text = async () => this.body;
  arrayBuffer = this.text;
  json = async () => JSON.parse(this.body);
}

/** Starts a worker with a copy of release 1. `get` returns `undefined` if the worker ignores the request. */
function start(node) {
  const release = JSON.stringify({
    html: '<base href="./"><script>app/1/</script>',
    policy: "script-src a",
    version: "1",
  });
  const copy = new Map([
    [`${HOME}app/release.json`, new Response(release)],
    [`${HOME}app/1/main.js`, new Response("kept")],
  ]);
  const stored = new Map([
    [`${HOME}app/1/`, copy],
    ["https://a/other/app/1/", new Map()],
  ]);
  const caches = {
    match: async (url) => [...stored.values()].find((cache) => cache.has(url))?.get(url),
    keys: async () => [...stored.keys()],
    delete: async (name) => stored.delete(name),
  };
  const listeners = new Map();
  const self = { registration: { scope: HOME }, addEventListener: (name, run) => listeners.set(name, run) };
  const crypto = { randomUUID: () => "n" };
  runInNewContext(SOURCE, { self, crypto, caches, Response, setTimeout, fetch: async () => node() });
  const get = (path, mode = "navigate") => {
    const responses = [];
    const request = { method: "GET", mode, url: new URL(path, HOME).href };
    listeners.get("fetch")({ request, waitUntil() {}, respondWith: (response) => responses.push(response) });
    return responses[0];
  };
  return { get, copy, stored, caches };
}

const FAULTS = {
  "is dead": [refusal, 0],
  "is frozen": [silence, 3_000],
  "freezes after the headers": [() => new Response(silence()), 3_000],
  "gives 502": [() => new Response("", { status: 502 }), 0],
  "gives 503": [() => new Response("", { status: 503 }), 0],
  "gives 504": [() => new Response("", { status: 504 }), 0],
};
for (const [name, [node, ms]] of Object.entries(FAULTS)) {
  test(`if the node ${name}, pages and files come from the copy`, async () => {
    const { get } = start(node);
    for (const path of ["", "?a=b#/me", "#/video/1", "v/1?key=k", "@lin", "terms"]) {
      const page = await within(ms, get(path));
      assert.equal(page.body, KEPT_PAGE);
      assert.equal(page.headers.get("Content-Security-Policy"), "script-src 'nonce-n' a");
    }
    assert.equal((await within(0, get("app/copy/1/main.js", "cors"))).body, "kept");
  });
}

test("the node's pages, redirects and rejections pass, and the copy stays", async () => {
  for (const status of [200, 0, 401, 404]) {
    const response = new Response(status === 200 ? "<script>app/1/</script>" : "<script>proxy</script>", { status });
    const { get, stored } = start(() => response);
    assert.equal(await within(0, get("v/1")), response);
    assert.equal(stored.size, 2);
  }
});

test("other requests are ignored", () => {
  const { get } = start(assert.fail);
  const paths = ["v1/me", "v1/oidc/callback?code=1", "media/video/1", "embed/1", "@lin/feed.xml", "app/release.json"];
  for (const path of [...paths, "app/1/main.js", "https://b/yin/"]) {
    for (const mode of ["navigate", "cors"]) assert.equal(get(path, mode), undefined, path);
  }
});

test("a new release discards the copy, even if its page always arrives too late", async () => {
  const newer = new Response("<script>app/2/</script>");
  const { get, stored } = start(() => delay(5_000, newer));
  assert.equal((await within(3_000, get(""))).body, KEPT_PAGE);
  await elapse(2_000);
  assert.deepEqual([...stored.keys()], ["https://a/other/app/1/"]);
  assert.equal(await within(5_000, get("")), newer);
});

const DAMAGES = {
  evicted: ({ stored }) => stored.clear(),
  incomplete: ({ copy }) => copy.delete(`${HOME}app/release.json`),
  malformed: ({ copy }) => copy.set(`${HOME}app/release.json`, new Response("{")),
  unreadable: ({ caches }) => Object.assign(caches, { match: refusal }),
};
for (const [name, damage] of Object.entries(DAMAGES)) {
  test(`if the copy is ${name}, the worker waits for a slow node`, async () => {
    const worker = start(() => delay(9_000, new Response("sent")));
    damage(worker);
    assert.equal((await within(9_000, worker.get(""))).body, "sent");
  });
}
