// Measures one HTTP/2 connection under packet loss, without a browser.
import { strict as assert } from "node:assert";
import { once } from "node:events";
import { connect, constants } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";

import { shape } from "./link.mjs";
import { printHeader, printRow, quantile } from "./table.mjs";

const CONNECTIONS = 21;
const DOWNLOAD_MS = 3_000;
/** Chromium's flow-control window for a stream. */
const WINDOW_BYTES = 6 << 20;

/** Prints medians at 5 Mbit/s and 100 ms. The sites are measured at the same time, on separate links. */
export async function measureTransfers(sites) {
  printHeader("Loss %", "Build", "First 25 kB, ms", "Mbit/s", "25 kB after an abort, ms");
  for (const percent of [0, 3]) {
    const links = [];
    const rounds = [];
    for (const { port } of sites) links.push(await shape(port, { roundTrip: 100, rates: [5], loss: percent / 100 }));
    while (rounds.length < CONNECTIONS) {
      rounds.push(await Promise.all(sites.map(({ videos }, at) => transfer(links[at].url, new URL(videos[0].play_url).pathname))));
    }
    for (const [at, { name }] of sites.entries()) {
      printRow(`${percent}`, name, ...[0, 1, 2].map((column) => quantile(rounds.map((it) => it[at][column]), 0.5)));
    }
  }
}

/** Connects and fetches a fragment, downloads the file for a while, and aborts that for another fragment. */
async function transfer(url, path) {
  const session = connect(url, { rejectUnauthorized: false, servername: "localhost", settings: { initialWindowSize: WINDOW_BYTES } });
  session.on("connect", () => session.setLocalWindowSize(WINDOW_BYTES));
  const timeFragment = async () => {
    const began = performance.now();
    const request = session.request({ ":path": path, range: "bytes=0-24999" });
    assert.equal((await once(request, "response"))[0][":status"], 206);
    await once(request.resume(), "end");
    return performance.now() - began;
  };
  const first = await timeFragment();
  const download = session.request({ ":path": path });
  await once(download, "response");
  let bytes = 0;
  download.on("data", (data) => (bytes += data.length));
  const began = performance.now();
  await sleep(DOWNLOAD_MS);
  assert.ok(!download.readableEnded, "the file is too small");
  const mbits = bytes / 125 / (performance.now() - began);
  download.close(constants.NGHTTP2_CANCEL);
  const afterAbort = await timeFragment();
  session.destroy();
  return [first, mbits, afterAbort];
}
