// Unit tests of a stream without the scheduler, on the model in media.mjs.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { elapse, load, within } from "./browser.mjs";
import { Video, serveVideo } from "./media.mjs";

const { Stream } = await load("playback/stream");

async function download({ url }, first, last) {
  const { signal } = new AbortController();
  const { body } = await fetch(url, { headers: { Range: `bytes=${first}-${last}` }, signal });
  const reader = body.getReader();
  const chunks = [];
  for (let chunk; (chunk = (await reader.read()).value);) chunks.push(chunk);
  return new Uint8Array(Buffer.concat(chunks));
}

/** Abandons the second group, from 2 to 4 s, with three of its four fragments in 720p. The viewer is at `position`. */
async function abandonAt(position) {
  const { sources } = serveVideo(8, { rate: 10_000_000 }).video;
  const [large, small] = sources;
  const stream = new Stream(sources);
  const element = new Video();
  stream.attach(element);
  for (const source of sources)
    stream.addHead(source, await within(100, download(source, 0, source.index_range.split("-")[1])));
  const supply = async (source, count) => {
    const fragment = source.groups[1][count];
    const bytes = await within(100, download(source, fragment.offset, fragment.offset + fragment.bytes - 1));
    stream.addFragments(source, 1, [fragment], bytes);
    await elapse(10);
  };
  for (const count of [0, 1, 2]) await supply(large, count);
  const seeks = [];
  const viewer = { position };
  Object.defineProperty(element, "currentTime", { get: () => viewer.position, set: (time) => seeks.push(time) });
  stream.abandon();
  await elapse(10);
  const heights = () => [4, 5, 6, 7].map((at) => element.buffer.heights[at] ?? 0);
  return { stream, viewer, seeks, heights, supply: (count) => supply(small, count) };
}

test("an abandoned group plays on until the lighter one has caught up", async () => {
  const { seeks, heights, supply } = await abandonAt(2.7);
  for (const count of [0, 1, 2]) {
    assert.deepEqual([heights(), seeks], [[720, 720, 720, 0], []]);
    await supply(count);
  }
  assert.deepEqual([heights(), seeks], [[240, 240, 240, 0], [2.7]]);
  await supply(3);
  assert.deepEqual([heights(), seeks], [[240, 240, 240, 240], [2.7]]);
});

test("the last fragment of a group always replaces the abandoned ones", async () => {
  const { seeks, heights, supply } = await abandonAt(3.6);
  for (const count of [0, 1, 2, 3]) await supply(count);
  assert.deepEqual([heights(), seeks], [[240, 240, 240, 240], [3.6]]);
});

test("a group that does not play is dropped at once, without a seek", async () => {
  for (const position of [1, 7]) {
    const { seeks, heights, supply } = await abandonAt(position);
    assert.deepEqual(heights(), [0, 0, 0, 0]);
    await supply(0);
    assert.deepEqual([heights(), seeks], [[240, 0, 0, 0], []]);
  }
});

test("held fragments are appended if the viewer moves back, and dropped if they are abandoned too", async () => {
  const { stream, viewer, seeks, heights, supply } = await abandonAt(3.2);
  await supply(0);
  stream.abandon();
  await supply(0);
  await supply(1);
  stream.check();
  assert.deepEqual(heights(), [720, 720, 720, 0]);
  viewer.position = 2.1;
  stream.check();
  await elapse(10);
  assert.deepEqual([heights(), seeks], [[240, 240, 0, 0], [2.1]]);
});
