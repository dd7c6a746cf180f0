// Connects Playwright to a page of WebKitGTK, and supplies the methods that it lacks there.
import { need } from "../packages.mjs";
import { reportUrls, useDevices } from "./scripts.mjs";
import { Transport, URL_REPORT } from "./transport.mjs";

const { webkit } = need("playwright-core");

const CONNECTION_TIMEOUT_MS = 90_000;

/** Returns a new, empty page of `host`. To Playwright, each is a browser of its own. */
export async function openPage(host, viewport) {
  const { number, url } = await host.open(viewport);
  const connection = await webkit.connectOverCDP(new Transport(url), { timeout: CONNECTION_TIMEOUT_MS });
  const [page] = connection.contexts()[0].pages();
  await page.addInitScript(useDevices);
  await page.addInitScript(reportUrls, URL_REPORT);
  let size = viewport;

  const travel = (steps) =>
    Promise.all([page.waitForEvent("framenavigated"), page.evaluate((steps) => history.go(steps), steps)]);

  return Object.assign(page, {
    goBack: () => travel(-1),
    goForward: () => travel(1),
    viewportSize: () => size,

    async setViewportSize(wanted) {
      size = wanted;
      await host.call("resize", number, size.width, size.height);
      await page.waitForFunction(({ width, height }) => innerWidth === width && innerHeight === height, size);
    },

    async close() {
      await connection.close();
      await host.call("close", number);
    },
  });
}
