// The first measurement of latencies: when it moves the viewer. The page names the nodes a, b and c.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { NODES, delay, elapse, load, loadAgain, reply, serve } from "./browser.mjs";

const app = await load("lib/server");
const [A, B] = NODES;

/** Returns the node that a new page ends at. Its first request took `earlierMs`; the probes take the times in `probes`. */
async function choose(earlierMs, probes) {
  app.currentNode.value = A;
  app.quickestMs.clear();
  serve(async ({ node, method, path }) => {
    if (path === "edge/probe") return delay(method === "GET" ? probes[node].shift() : 0).then(() => reply(204));
    await delay(path === "site" ? earlierMs : 400);
    return reply(200, { nodes: [A, B].map((url) => ({ url: url.slice(0, -1) })) });
  });
  app.request("GET", "v1/site");
  await loadAgain("lib/nearest");
  await elapse(5_000);
  assert.deepEqual(Object.values(probes).flat(), []);
  return app.currentNode.value;
}

test("a viewer moves to a node that is clearly nearer", async () => {
  assert.equal(await choose(100, { [A]: [100, 100, 300, 100], [B]: [20, 20, 22, 20] }), B);
});

test("a viewer stays if the probes only wait behind their own video", async () => {
  assert.equal(await choose(25, { [A]: [100, 100, 100, 100], [B]: [20, 20, 20, 20] }), A);
});

test("a viewer stays if the probes time out behind their own video", async () => {
  assert.equal(await choose(25, { [A]: [900, 900, 900], [B]: [20, 20, 20, 20] }), A);
});

test("a viewer stays if all times vary by more than the nodes differ", async () => {
  assert.equal(await choose(100, { [A]: [100, 70, 170, 120], [B]: [20, 40, 130, 90] }), A);
});
