// Checks that the next plain file of the feed starts without the network, whether or not the browser preloads videos.
//
//   node next-video.mjs CHROMIUM OUT URL=PID
//
// `tests/tests/blackbox/social/app.rs` starts this in long runs.
import { PHONE, openBrowser } from "./people.mjs";
import { register } from "./sample.mjs";

const OFFLINE = { offline: true, latency: 0, downloadThroughput: -1, uploadThroughput: -1 };

const [program, , node] = process.argv.slice(2);
const [url] = node.split("=");

const zoe = await register(url, "zoe");
// These are too small to get renditions.
const publish = (title) => zoe.publish(title, new URL(`../fixtures/${title}.mp4`, import.meta.url));
const next = (await publish("clip1")).play_url;
await publish("clip3");
const browser = await openBrowser(program);
for (const preload of ["auto", "none"]) await swipeOffline(preload);
await browser.close();

async function swipeOffline(preload) {
  const context = await browser.newContext(PHONE);
  const page = await context.newPage();
  await page.addInitScript((preload) => {
    Object.defineProperty(HTMLMediaElement.prototype, "preload", {
      set() {
        this.setAttribute("preload", preload);
      },
    });
  }, preload);
  await page.goto(url);
  // A resource is listed when its download has ended.
  await page.waitForFunction((next) => performance.getEntriesByName(next).length > 0, next);
  const devtools = await context.newCDPSession(page);
  await devtools.send("Network.enable");
  await devtools.send("Network.emulateNetworkConditions", OFFLINE);
  await page.keyboard.press("ArrowDown");
  await page.waitForFunction(
    (next) => [...document.querySelectorAll("video")].some((it) => it.src === next && it.currentTime > 0.2),
    next,
  );
  console.log(`preload=${preload}: the next video plays offline`);
  await context.close();
}
