// Failover, resumable uploads, and the playback scheduler.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { NODES, delay, elapse, load, refusal, reply, serve, silence, within } from "./browser.mjs";

globalThis.MediaSource = { isTypeSupported: () => true };
globalThis.HTMLMediaElement = { HAVE_FUTURE_DATA: 3 };
const app = await load("lib/server", "lib/tus", "playback/scheduler");

function send(handle, options) {
  app.currentNode.value = app.home;
  return [serve(handle), app.request("PUT", "v1/x", { key: "key", ...options })];
}

const FAULTS = {
  "refuses the connection": [refusal, 0],
  "is silent": [silence, 2_000],
  "is unavailable": [() => reply(503, { code: 5001 }), 0],
  "lacks the site's bucket": [() => reply(503, { code: 5005 }), 0],
  "lacks the route": [() => reply(404, { code: 4001 }), 0],
  "is replaced by a proxy's error": [() => reply(502), 0],
};
for (const [name, [fault, ms]] of Object.entries(FAULTS)) {
  test(`if a node ${name}, the next one gets the same key`, async () => {
    const [requests, result] = send((it) => (it.node === app.home ? fault() : reply(204)));
    await within(ms, result);
    assert.deepEqual(
      requests.map((it) => it.headers["Idempotency-Key"]),
      ["key", "key"],
    );
    assert.equal(app.currentNode.value, NODES[1]);
  });
}

test("only the first attempt at another node passes the HTTP cache, whose lock would delay a repetition", async () => {
  let attempts = 0;
  const [requests, result] = send(() => (++attempts < 5 ? silence() : reply(204)));
  await within(8_000, result);
  assert.deepEqual(
    requests.map((it) => it.cache),
    ["no-store", "default", "default", "no-store", "no-store"],
  );
});

test("a link follows the current node, however the page's node spells its own URL", () => {
  app.currentNode.value = NODES[1];
  for (const node of [app.home, "http://alias/"]) assert.equal(app.reachable(`${node}media/1`), `${NODES[1]}media/1`);
  assert.equal(app.reachable("http://cdn/media/1"), "http://cdn/media/1");
});

test("leaving a node is a failover only if the next one responds", async () => {
  for (const respond of [refusal, () => reply(200)]) {
    app.currentNode.value = app.home;
    app.hasFailedOver.value = false;
    serve(respond);
    app.leaveNode();
    await elapse(0);
    assert.equal(app.hasFailedOver.value, respond !== refusal);
  }
});

test("a slow request leaves a frozen node, but not a busy one or a slow link", async () => {
  const finishing = (it) => it.method === "PUT" && delay(60_000, reply(204));
  for (const [handle, expected] of [
    [(it) => (it.node === app.home ? silence() : reply(204)), NODES.slice(0, 2)],
    [(it) => finishing(it) || reply(200), [app.home]],
    [(it) => finishing(it) || silence(), [app.home]],
  ]) {
    const [requests, result] = send(handle, { isSlow: true });
    await within(expected.length > 1 ? 6_000 : 70_000, result);
    const asked = requests.filter((it) => it.method === "PUT").map((it) => it.node);
    assert.deepEqual(asked, expected);
  }
});

const FAILURES = {
  "a rejection is final": [() => reply(403, { code: 3000 }), 1],
  "an unsafe request is sent once": [refusal, 1, { isOnce: true }],
  "dead nodes are tried three times": [refusal, 9],
  "a request to silent nodes ends": [silence, 5],
};
for (const [name, [handle, attempts, options]] of Object.entries(FAILURES)) {
  test(name, async () => {
    const [requests, result] = send(handle, options);
    await assert.rejects(within(70_000, result), { isRepeated: attempts > 1 });
    assert.equal(requests.length, attempts);
  });
}

test("a busy node is not asked before its Retry-After", async () => {
  const [requests, result] = send(() => reply(503, { code: 5004 }, { "Retry-After": "4" }));
  await assert.rejects(within(9_000, result), { code: 5004 });
  assert.equal(requests[3].at - requests[0].at, 4_000);
});

const SIZE = 20 << 20;
const TUS = { "Tus-Resumable": "1.0.0" };

/** Uploads a file whose chunks are their own ranges. `fault(upload, request)` may respond in place of the server. */
async function upload(fault, { id, offset = 0, onCreate, signal = new AbortController().signal } = {}) {
  const state = { offset, patches: 0 };
  const requests = serve((it) => {
    if (it.method === "POST") return onCreate?.(it) || reply(201, null, { Location: "uploads/new" });
    if (it.method === "PATCH") state.patches += 1;
    const response = fault(state, it);
    if (response) return response;
    if (it.body && [it.body.start, it.headers["Upload-Offset"]].some((at) => at !== state.offset))
      return reply(400, { code: 1 });
    state.offset = it.body?.end ?? state.offset;
    return reply(204, null, { "Upload-Offset": state.offset });
  });
  const file = {
    size: SIZE,
    slice: (start, end) => ({ arrayBuffer: async () => ({ start, end: Math.min(end, SIZE) }) }),
  };
  await within(100_000, app.transfer(file, id, { signal, report() {} }));
  assert.equal(state.offset, SIZE);
  const sent = requests.filter((it) => it.path !== "healthz");
  return sent.map((it) => it.method).join(" ");
}

for (const [name, fault] of Object.entries({
  breaks: refusal,
  stalls: silence,
  conflicts: () => reply(409, null, TUS),
})) {
  test(`an upload that ${name} continues at the server's offset`, async () => {
    const methods = await upload(
      (state, { body }) => body && state.patches === 2 && Object.assign(state, { offset: 13 << 20 }) && fault(),
    );
    assert.equal(methods, "POST PATCH PATCH HEAD PATCH");
  });
}

for (const [step, expected] of Object.entries({
  POST: "POST POST PATCH PATCH PATCH",
  PATCH: "POST PATCH HEAD PATCH PATCH PATCH",
})) {
  test(`if a node without the site's bucket rejects a ${step}, the upload continues at the next one`, async () => {
    app.currentNode.value = app.home;
    const status = step === "POST" ? 503 : 423;
    const reject = ({ node, method }) => node === app.home && method === step && reply(status, { code: 5005 }, TUS);
    assert.equal(await upload((_, request) => reject(request), { onCreate: reject }), expected);
    assert.equal(app.currentNode.value, NODES[1]);
  });
}

test("a resumed upload sends only the rest", async () => {
  assert.equal(await upload(() => null, { id: "old", offset: SIZE - 1 }), "HEAD PATCH");
});

test("an expired upload starts again", async () => {
  const methods = await upload((_, { path }) => path.endsWith("old") && reply(404, null, TUS), { id: "old" });
  assert.equal(methods, "HEAD POST PATCH PATCH PATCH");
});

test("chunks shrink to a proxy's limit", () =>
  upload((_, { body }) => body?.end - body?.start > 1 << 20 && reply(413)));

test("an upload outlasts a minute without any node", async () => {
  const end = performance.now() + 60_000;
  await upload((_, { at }) => at < end && refusal());
});

test("a full disk and a cancellation end an upload", async () => {
  await assert.rejects(
    upload(() => reply(507, { code: 5006 }, TUS)),
    { code: 5006 },
  );
  await assert.rejects(upload(silence, { signal: AbortSignal.timeout(1_000) }), { message: "cancelled" });
});

/** Serves videos of 16 s, in fragments of 0.5 s and 1,000 bytes, four in each group. */
function media({ headers }) {
  const [first, last] = headers.Range.match(/\d+/g).map(Number);
  const view = new DataView(new ArrayBuffer(32_416));
  view.setUint32(16, 2);
  for (let at = 0; at < 32; at++) {
    for (const [field, value] of [1_000, 1, at % 4 ? 0 : 2 ** 31].entries())
      view.setUint32(32 + 12 * at + 4 * field, value);
  }
  const chunks = [new Uint8Array(view.buffer.slice(first, last + 1))];
  return delay(100, { ...reply(206), body: { getReader: () => ({ read: async () => ({ value: chunks.pop() }) }) } });
}

function play(handle) {
  app.schedule([]);
  app.retry();
  const source = { kind: "rendition", bytes: 32_416, init_range: "0-0", index_range: "0-415" };
  const streams = ["x", "y", "z"].map((id) =>
    app.streamOf({ id, duration_ms: 16_000, sources: [{ ...source, url: app.home + id }] }),
  );
  const requests = serve(handle);
  app.schedule(streams);
  return [requests, streams];
}

test("the scheduler loads the current video first, then the next ones, and stops", async () => {
  const [requests, streams] = play(media);
  await elapse(10_000);
  assert.match(requests.map((it) => it.path).join(""), /^xxx[yz]+$/);
  assert.deepEqual(
    streams.map((it) => it.gap.ahead),
    [2, 2, 1],
  );
});

test("a swipe aborts the request for the video that was left", async () => {
  const [requests, streams] = play(silence);
  await elapse(0);
  app.schedule(streams.slice(1));
  await elapse(0);
  assert.deepEqual(
    requests.map((it) => [it.path, it.signal.aborted]),
    [
      ["x", true],
      ["y", false],
    ],
  );
});

test("the scheduler backs off during an outage, and continues after it", async () => {
  // The link was fast, and its rate falls while the first request gets no response.
  app.link.add(5e6, 10);
  const [, [stream]] = play(() => delay(1_000).then(refusal));
  await elapse(0);
  const requests = serve(refusal);
  await elapse(10_000);
  assert.ok(requests.length > 3 && requests.length < 10);
  serve(media);
  await elapse(4_000);
  assert.equal(stream.gap.ahead, 4, "an unsteady link gets a larger buffer");
});

test("a replaced file is not read with the old offsets", async () => {
  const [, [stream]] = play(() => reply(206, null, { "Content-Range": "bytes 0-415/999" }));
  await elapse(100);
  assert.equal(stream.failure, "gone");
});

test("code waits for as long as the video needs the link", async () => {
  play(silence);
  const waiting = app.untilBuffered();
  await assert.rejects(within(30_000, waiting), /no result/);
  serve(media);
  await within(15_000, waiting);
});
