// What the app says about a failure: its true cause, and what to do next.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load, refusal, reply, serve, within } from "./browser.mjs";

const app = await load("lib/account", "lib/credentials", "lib/server", "lib/texts", "lib/tus");
await app.textsLoaded;
app.account.value = { id: "1", token: "token" };

const TOO_LONG = "the video lasts 700 s: shorten it to 90 s or less";

function explanationOf(handle) {
  serve(handle);
  return within(10_000, app.request("GET", "v1/x").catch(app.explain));
}

test("only a request without a response is called a lost connection", async () => {
  assert.match(await explanationOf(refusal), /^No connection/);
  for (const [status, expected] of [
    [500, /server.*500.*Try again/],
    [502, /server.*502.*Try again/],
    [413, /too large/],
    [429, /Wait a moment/],
    [403, /403.*network/],
    // The login page of a public network.
    [200, /200.*network/],
  ]) {
    assert.match(await explanationOf(() => reply(status)), expected);
  }
});

test("a fault of the app is not blamed on the network", () => {
  for (const error of [new TypeError("undefined is no function"), new DOMException("", "QuotaExceededError")])
    assert.match(app.explain(error), /went wrong.*reload/);
});

test("an upload tells whether it waits for the network or the server", async () => {
  for (const [handle, expected] of [
    [refusal, "network"],
    [() => reply(500), "server"],
    [() => reply(503, { code: 5001 }), "server"],
  ]) {
    serve(handle);
    const controller = new AbortController();
    const state = {};
    const report = (changes) => Object.assign(state, changes);
    const sending = app.transfer(new Blob(["video"]), null, { signal: controller.signal, report });
    await elapse(5_000);
    assert.deepEqual([state.isWaiting, state.waitsFor], [true, expected]);
    controller.abort();
    await assert.rejects(within(0, sending));
  }
});

test("a video that only the server can measure is rejected with the limit", async () => {
  assert.match(await explanationOf(() => reply(400, { code: 3014, detail: TOO_LONG })), /limit of \W?1:30/);
  assert.match(app.translateReason(TOO_LONG), /limit of \W?1:30/);
  assert.equal(app.translateReason("the file is damaged"), "the file is damaged");
});

test("a new password that equals the old one is called that", async () => {
  serve(() => reply(400, { code: 1004 }));
  const failure = await within(
    10_000,
    app.changePassword("same", "same").catch((it) => it),
  );
  assert.match(app.explain(failure), /current password/);
});
