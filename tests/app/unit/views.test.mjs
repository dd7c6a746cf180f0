// Which watch times the app reports.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { delay, elapse, load, network, refusal, reply, serve, within } from "./browser.mjs";

const app = await load("lib/account", "lib/changes", "feed/views");
app.account.value = { id: "0", token: "token" };

/** Shows a video while `body` runs, and expects these watch times. */
function reports(name, expected, body) {
  test(name, async () => {
    const requests = serve(() => reply(202));
    const video = { id: "1", duration_ms: 30_000 };
    const element = { currentTime: 0, duration: 30, readyState: 4, playbackRate: 1 };
    app.forgetViews();
    app.beginView(video);
    await body(element, async (ms) => {
      app.measureView(video, element);
      await elapse(ms);
      element.currentTime += (ms * element.playbackRate) / 1_000;
    });
    app.beginView(null);
    await app.reportViews();
    const sent = requests.filter(({ path }) => path === "views");
    const times = sent.map((it) => JSON.parse(it.body).views[0].watched_ms);
    assert.deepEqual(times, expected);
  });
}

reports("a video that never played is not a skip", [], () => elapse(2_000));
reports("a skip includes the time since the last event", [1_000], (_, play) => play(1_000));
for (const playbackRate of [0.5, 2]) {
  reports(`a video that is finished at ${playbackRate}× counts in full`, [30_000], async (element, play) => {
    element.playbackRate = playbackRate;
    await play(15_000 / playbackRate);
    await play(15_000 / playbackRate);
  });
}
reports("a change of the speed loses nothing", [4_000], async (element, play) => {
  for (const playbackRate of [1, 2, 1]) {
    element.playbackRate = playbackRate;
    await play(1_000);
  }
});
reports("an interrupted view counts as a whole", [20_000], async (_, play) => {
  await play(18_000);
  app.beginView(null);
  await play(2_000);
});
reports("a video that stalled early is not a skip", [], async (element, play) => {
  await play(1_000);
  element.readyState = 2;
});
reports("a view counts without its stall", [4_000], async (element, play) => {
  await play(4_000);
  element.readyState = 2;
  await elapse(20_000);
});
reports("a seek during a pause does not count", [1_000], async (element, play) => {
  await play(0);
  app.seekView(Object.assign(element, { paused: true, currentTime: 25 }));
  await elapse(20_000);
  element.paused = false;
  await play(1_000);
});
reports("a video whose picture cannot be decoded is not a skip", [], async (element, play) => {
  element.videoWidth = 0;
  await play(1_000);
});
reports("a report that fails after the history was cleared is not repeated", [4_000], async (_, play) => {
  await play(4_000);
  app.beginView(null);
  network.handle = refusal;
  const report = app.reportViews();
  app.announce({ kind: "DELETE me/history" });
  await within(3_000, report);
  network.handle = () => reply(202);
  // The others are attempts at other nodes.
  network.requests.splice(1);
});

test("a report ends only after the one that is already on its way", async () => {
  serve(() => delay(1_000, reply(202)));
  const video = { id: "1", duration_ms: 30_000 };
  app.forgetViews();
  app.measureView(video, { currentTime: 0, duration: 30, readyState: 4, playbackRate: 1 });
  await elapse(1_000);
  app.beginView(null);
  const ended = [];
  const reports = ["first", "second"].map((name) => app.reportViews().then(() => ended.push(name)));
  await elapse(999);
  assert.deepEqual(ended, []);
  await within(1, Promise.all(reports));
});
