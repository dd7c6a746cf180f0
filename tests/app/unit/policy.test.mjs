// Unit tests of the playback policy and the link estimate. tests/scripts/check-web.sh runs them.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { load } from "./browser.mjs";

const { Link, chooseSource, chooseVideo, isFastLink, shouldAbandon, sourcesOf } = await load(
  "playback/policy",
  "playback/link",
);

test("the current video comes first, then the next ones, and the buffer is bounded", () => {
  const choose = (aheads, current = {}, conditions = {}) =>
    chooseVideo(
      aheads.map((ahead, at) => ({ ahead, position: 0, ...(at === 0 && current) })),
      conditions,
    );
  assert.deepEqual(
    [[1, 0, 0], [1.8, 0, 0], [2, 1, 0], [2, 2, 0], [2, 2, 1], [2]].map((it) => choose(it)),
    [0, 1, 1, 2, -1, -1],
  );
  assert.equal(choose([1, 0], { isPending: true }), -1);
  assert.deepEqual(
    [4.9, 5].map((ahead) => choose([ahead], { position: 600 })),
    [0, -1],
  );
  assert.equal(choose([3], {}, { isUnsteady: true }), 0);
  assert.equal(choose([3, 1, 0], { position: 600 }, { quality: "saver" }), -1);
  const chooseFast = (aheads, position) => choose(aheads, { position }, { isFast: true });
  assert.deepEqual(
    [chooseFast([1.1, 0, 0], 0), chooseFast([1.3, 1, 0], 0), chooseFast([1.3, 2, 1], 0), chooseFast([4.9], 600)],
    [0, 1, -1, 0],
  );
});

test("a link is fast if it is near, steady, and has carried the largest size with room to spare", () => {
  const sources = [
    { width: 240, height: 240, rate: 40_000 },
    { width: 720, height: 720, rate: 300_000 },
  ];
  const isFast = (changes) => isFastLink(sources, { rate: 1e6, lowestRate: 800_000, latency: 0.04, ...changes });
  assert.ok(isFast({}));
  assert.deepEqual([{ lowestRate: 700_000 }, { latency: 0.1 }, { isUnsteady: true }].map(isFast), [
    false,
    false,
    false,
  ]);
});

test("a small file does not make a modest link fast", () => {
  const sources = [{ width: 720, height: 720, rate: 60_000 }];
  const isFast = (lowestRate) => isFastLink(sources, { lowestRate, latency: 0.04 });
  assert.deepEqual([400_000, 800_000].map(isFast), [false, true]);
});

test("the size follows the link, the buffer and the viewer's choice", () => {
  const sizes = [
    ["original", 1080, 900],
    ["rendition", 720, 250],
    ["rendition", 360, 80],
    ["rendition", 240, 44],
    ["av1", 720, 120],
  ];
  const video = {
    duration_ms: 1_000,
    play_url: "",
    sources: sizes.map(([kind, width, bytes]) => ({ kind, width, height: 2 * width, bytes })),
  };
  const choose = (rate, { quality, ahead, hasAv1 } = {}) =>
    chooseSource(sourcesOf(video, hasAv1), { rate, quality }, ahead).bytes;
  assert.deepEqual(
    [1, 110, 250, 9_000].map((rate) => choose(rate)),
    [44, 44, 80, 250],
  );
  assert.equal(choose(110, { ahead: 3 }), 80);
  assert.deepEqual(
    [choose(9_000, { quality: "saver" }), choose(1, { quality: "best" }), choose(9_000, { hasAv1: true })],
    [80, 250, 120],
  );
});

test("a group is abandoned only if that shortens a stall", () => {
  const decide = ([missingBytes, ahead]) =>
    shouldAbandon({ missingBytes, ahead, lighterBytes: 100 }, { rate: 100, latency: 0.1 });
  assert.deepEqual(
    [
      [400, 1],
      [400, 4],
      [150, 0],
    ].map(decide),
    [true, false, false],
  );
});

test("the estimate ignores latency and idle time, and falls during silence", () => {
  const link = new Link();
  for (const start of [0, 10]) {
    link.begin(start);
    link.responded(0.1);
    link.received(100_000, start + 0.2);
    link.end(start + 0.2);
  }
  assert.ok(Math.abs(link.rate / 1e6 - 1) < 0.02 && !link.isUnsteady(11));
  link.begin(20);
  link.received(0, 21);
  assert.ok(link.rate < 100_000 && link.isUnsteady(21));
});

test("the lowest rate outlasts a recovery for a while", () => {
  const link = new Link();
  link.begin(0);
  link.responded(0);
  for (const second of [1, 2, 3]) link.received(2_000_000, second);
  link.received(700_000, 4);
  for (const second of [5, 6, 7, 8]) link.received(2_000_000, second);
  assert.ok(link.lowestRate(8) < 1_000_000 && link.rate > 1_800_000);
  assert.equal(link.lowestRate(40), link.rate);
});

test("the pause before a retransmission does not lower the estimate", () => {
  const link = new Link();
  link.begin(0);
  link.responded(0);
  link.received(500_000, 1);
  link.received(0, 1.35);
  link.received(200_000, 1.4);
  assert.equal(Math.round(link.rate), 500_000);
});

test("a burst does not raise the estimate, beside other downloads or at the end of a response", () => {
  for (const [rivals, bytes, end] of [
    [1, 90_000, 1.3],
    [0, 16_384, 1.001],
  ]) {
    const link = new Link();
    link.begin(0);
    link.responded(0);
    link.received(100_000, 1);
    link.rivals = rivals;
    link.received(bytes, end);
    link.end(end);
    assert.equal(Math.round(link.rate), 100_000);
  }
});
