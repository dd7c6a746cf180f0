// Measures the app's memory over plain CDP. Playwright enables the Network domain, which keeps 200 MB of responses.
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { readFileSync, rmSync } from "node:fs";

import { printHeader, printRow } from "./table.mjs";
import { PHONE } from "../../app/people.mjs";

const FLAGS = "--headless --no-sandbox --no-first-run --no-proxy-server --mute-audio --ignore-certificate-errors --remote-debugging-pipe";

/** Swipes down and up through the feed at `url`, so that nearly every swipe opens a new stream. `script` runs first. */
export async function measureMemory(program, profile, url, script) {
  const { send, events } = openBrowser(program, profile);
  const { targetId } = await send("Target.createTarget", { url: "about:blank" });
  const { sessionId } = await send("Target.attachToTarget", { targetId, flatten: true });
  const page = (method, params) => send(method, params, sessionId);
  await page("Page.enable");
  await page("Emulation.setDeviceMetricsOverride", { ...PHONE.viewport, deviceScaleFactor: 1, mobile: true });
  await page("Page.addScriptToEvaluateOnNewDocument", { source: `(${script})()` });
  await Promise.all([once(events, "Page.loadEventFired"), page("Page.navigate", { url })]);
  printHeader("Swipes", "Heap MB", "DOM nodes", "Listeners", "Largest renderer's anonymous MB");
  for (let swipe = 0; swipe <= 200; swipe++) {
    await page("Runtime.evaluate", { expression: `(${swipeTo})(${Math.abs(((swipe + 5) % 10) - 5) + 1})`, awaitPromise: true });
    if (swipe === 0 || swipe % 50) continue;
    await page("HeapProfiler.collectGarbage");
    const { nodes, jsEventListeners } = await page("Memory.getDOMCounters");
    const renderers = (await send("SystemInfo.getProcessInfo")).processInfo.filter((it) => it.type === "renderer");
    const resident = renderers.map(({ id }) => readFileSync(`/proc/${id}/status`, "utf8").match(/RssAnon:\s*(\d+)/)[1] / 1_000);
    printRow(`${swipe}`, (await page("Runtime.getHeapUsage")).usedSize / 1e6, `${nodes}`, `${jsEventListeners}`, Math.max(...resident));
  }
}

/** Runs in the page. */
async function swipeTo(place) {
  for (let tries = 0; tries < 1_000; tries++) {
    const article = document.querySelector(`article[aria-posinset="${place}"]`);
    article?.scrollIntoView({ behavior: "instant" });
    const video = article?.querySelector("video");
    if (video?.currentTime > 0.1 && !video.paused) return;
    await new Promise((done) => setTimeout(done, 30));
  }
  throw new Error(`video ${place} does not play`);
}

/** The browser ends with this process, which closes its pipes. */
function openBrowser(program, profile) {
  rmSync(profile, { recursive: true, force: true });
  const browser = spawn(program, [...FLAGS.split(" "), `--user-data-dir=${profile}`], { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] });
  const events = new EventEmitter();
  let ids = 0;
  let rest = "";
  browser.on("exit", () => events.emit("error", new Error("the browser has exited")));
  browser.stdio[4].setEncoding("utf8").on("data", (data) => {
    const texts = (rest + data).split("\0");
    rest = texts.pop();
    for (const message of texts.map((it) => JSON.parse(it))) events.emit(`${message.id ?? message.method}`, message);
  });
  const send = async (method, params, sessionId) => {
    browser.stdio[3].write(`${JSON.stringify({ id: ++ids, method, params, sessionId })}\0`);
    const [{ result, error = result.exceptionDetails }] = await once(events, `${ids}`);
    if (error) throw new Error(`${method}: ${JSON.stringify(error)}`);
    return result;
  };
  return { send, events };
}
