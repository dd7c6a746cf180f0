// How a tab competes for the lock on the stream of events, and how often it reconnects.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load, refusal, serve, silence } from "./browser.mjs";

/** After so many requests for the lock, they stay pending. Otherwise an endless loop would hang the test. */
const REQUESTS_MAX = 1_000;

/** The requests for the lock. Each can be granted, or rejected with the name of an error. */
let asked = [];
let rejectAllAs;
navigator.locks = {
  request: (_, { steal }, grant) =>
    new Promise((_, fail) => {
      const reject = (name) => fail({ name });
      asked.push({ steal, grant, reject });
      if (rejectAllAs && asked.length < REQUESTS_MAX) reject(rejectAllAs);
    }),
};
globalThis.BroadcastChannel = class extends EventTarget {
  postMessage() {}
};

const { account } = await load("lib/account", "lib/live");
let users = 0;

/** Logs in, and grants the lock. Returns a function that lists the requests for the stream. */
async function holdLock(respond = silence) {
  const requests = serve(respond);
  asked = [];
  rejectAllAs = undefined;
  users += 1;
  account.value = { id: String(users), name: "ann", token: `token ${users}` };
  asked.at(-1).grant();
  await elapse(0);
  return () => requests.filter(({ path }) => path === "events");
}

test("a tab whose lock was stolen stops reading, waits in line, and reads again", async () => {
  const streams = await holdLock();
  asked.pop().reject("AbortError");
  await elapse(0);
  assert.ok(streams()[0].signal.aborted);
  await elapse(60_000);
  assert.equal(streams().length, 1);
  assert.ok(!asked.at(-1).steal);
  asked.at(-1).grant();
  await elapse(0);
  assert.ok(!streams()[1].signal.aborted);
});

test("a lock that is always aborted is requested at most once a second", async () => {
  await holdLock();
  rejectAllAs = "AbortError";
  asked.splice(0).at(-1).reject("AbortError");
  await elapse(10_000);
  assert.ok(asked.length <= 10, `${asked.length} requests`);
});

test("a stream that always fails is reopened ever more slowly", async () => {
  const streams = await holdLock(refusal);
  await elapse(300_000);
  const before = streams().length;
  await elapse(60_000);
  assert.ok([2, 3, 4].includes(streams().length - before));
});

test("a page that WebKit leaves does not ask again, and one without the right to locks reads anyway", async () => {
  const streams = await holdLock();
  rejectAllAs = "InvalidStateError";
  asked.splice(0).at(-1).reject("AbortError");
  await elapse(0);
  assert.equal(asked.length, 0);
  await elapse(5_000);
  assert.equal(asked.length, 1);
  assert.ok(!streams()[1].signal.aborted);
});
