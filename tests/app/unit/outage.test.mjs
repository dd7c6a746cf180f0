// The page's node is cut off, and the others are frozen. Responses are late or lost, as on an overloaded machine.
// YIN_WEB_SEED=N runs the schedules from N on.
import { strict as assert } from "node:assert";

import { NODES, delay, elapse, load, picker, refusal, reply, serve, silence } from "./browser.mjs";
import { Site } from "./site.mjs";

const SCHEDULES = 200;
const site = new Site();

function cutOff(request) {
  if (request.node !== NODES[0] || request.headers.Authorization) return silence();
  return { ...site.handle(request), headers: reply(200, null, { "X-Yin-Staleness-Ms": "9000" }).headers };
}

// boot.js imports all modules at once, so a guest's only response can precede the module that evaluates it.
serve(cutOff);
await load("lib/site");
await elapse(0);
const app = await load("lib/account", "lib/outage", "lib/server", "lib/site");
await elapse(1_000);
assert.ok(app.isCutOff.value, "a response that precedes lib/outage.js is noticed");

const first = Number(process.env.YIN_WEB_SEED ?? 1);
for (let seed = first; seed < first + SCHEDULES; seed++) {
  await run(seed).catch((error) => assert.fail(`seed ${seed}: ${error.message}`));
}

// The page's node dies, and the others are still electing a leader.
app.hasFailedOver.value = false;
serve((request) => (request.node === NODES[0] ? refusal() : cutOff({ ...request, node: NODES[0] })));
await elapse(5_000);
assert.notEqual(app.currentNode.value, app.home);
assert.ok(app.hasFailedOver.value, "the change to a node without a leader is announced too");

async function run(seed) {
  serve(site.handle);
  await elapse(10_000);
  assert.ok(!app.isCutOff.value, "the notice ends when the nodes return");
  const pick = picker(seed);
  app.currentNode.value = app.home;
  app.account.value = pick([null, { id: "0", token: `${seed}` }]);
  serve(async (request) => {
    await delay(pick([0, 100, 600, 2_500, 4_000]));
    return request.method === "HEAD" ? pick([cutOff, refusal, silence])(request) : cutOff(request);
  });
  app.loadSite();
  const read = () => app.read("feeds/latest").catch((failure) => failure);
  for (let actions = pick([0, 1, 3]); actions > 0; actions--) {
    await elapse(pick([0, 400, 1_500, 5_000]));
    // A player leaves its node after a timeout.
    pick([read, app.leaveNode])();
  }
  await elapse(5_000);
  serve(cutOff);
  await elapse(15_000);
  assert.ok(app.isCutOff.value, "the notice appears");
  assert.equal(app.currentNode.value, app.home, "the app uses the only node that responds");
}
