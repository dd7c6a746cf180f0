// The story about reloads while the page's node fails. unit/worker.test.mjs has the worker's other cases.
import { strict as assert } from "node:assert";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { pipeline } from "node:stream";
import { text as textOf } from "node:stream/consumers";

import { NO_DELAY } from "./delays.mjs";
import { PHONE, Person } from "./people.mjs";
import { listAt, until } from "./sample.mjs";

const PREFIX = "/yin";

export async function reloadStory({ browser, home, second, sample, step }) {
  const [video] = await until(listAt(home, sample.emil, "feeds/latest"), (videos) => videos.length === 4);
  const proxy = await startProxy(home.url);
  const { id, name, token } = sample.emil;
  // Unlike `loggedIn`, this does not log in again at each load.
  const localStorage = [{ name: "yin.account", value: JSON.stringify({ id, name, token }) }];
  const storageState = { origins: [{ origin: new URL(proxy.url).origin, localStorage }] };
  const link = `${proxy.url}v/${video.id}`;
  const emil = await Person.arrive(browser, link, { ...PHONE, ...NO_DELAY, storageState, serviceWorkers: "allow" });
  const { page, context } = emil;
  const devtools = await context.newCDPSession(page);
  const reload = async () => {
    await devtools.send("Network.clearBrowserCache");
    await page.reload();
  };

  await step("emil's first visit, by a share link and under a path prefix, leaves only code", async () => {
    await emil.watches();
    await emil.hasCopy();
    await emil.hasCopy("icons/icon-180.png");
    for (const [url, text] of await page.evaluate(readCaches)) {
      assert.ok(url.startsWith(`${proxy.url}app/`), url);
      for (const secret of [token, video.title, video.play_url]) assert.ok(!text.includes(secret), url);
    }
  });

  await step("a guest starts at the node that the page names, and resumes on a page that omits it", () =>
    resumeElsewhere(browser, home, second),
  );

  await step("the node freezes, and the link still plays", async () => {
    process.kill(home.pid, "SIGSTOP");
    await page.goto(link);
    await emil.watches();
  });

  await step("the node dies, the proxy responds 502, and he reloads and sends a message", async () => {
    process.kill(home.pid, "SIGKILL");
    await emil.open(`#/messages/${sample.lin.id}`);
    await reload();
    await emil.write("Message…", "Still here.");
    await until(listAt(second, sample.lin, `conversations/${id}/messages`), (messages) => messages.length === 1);
  });

  await step("100 calls need few preflights, and no response is stored", () => countPreflights(page, devtools, token));

  await step("the chat opens offline and in another language, and loads when the network returns", async () => {
    proxy.close();
    await context.setOffline(true);
    await page.evaluate(() => globalThis.localStorage.setItem("yin.language", '"zh-CN"'));
    await reload();
    await page.getByRole("log").waitFor({ state: "attached" });
    await context.setOffline(false);
    await page.getByRole("log").getByText("Still here.").waitFor();
  });

  await step("a reload works after a logout", async () => {
    await emil.open("#/settings");
    await emil.button("退出登录").click();
    await page.waitForFunction(() => !globalThis.localStorage.getItem("yin.account"));
    await emil.open("#/me");
    await reload();
    await emil.button("登录").waitFor();
    assert.ok(page.url().startsWith(proxy.url));
    emil.hasNoErrors(401, 404, 502);
  });

  await step("a damaged copy leads to another node", async () => {
    await page.evaluate(damageCopy);
    await devtools.send("Network.clearBrowserCache");
    await page.reload({ waitUntil: "commit" });
    await emil.button("Log in").waitFor();
    assert.ok(!page.url().startsWith(proxy.url));
  });
  await context.close();
}

async function resumeElsewhere(browser, home, second) {
  const tag = `<meta name="yin-node" content="${second.url}">`;
  let edit = (text) => text.replace(/<meta name="yin-node" [^>]*>/, "").replace('<meta name="yin-url"', `${tag}$&`);
  const proxy = await startProxy(home.url, (text) => edit(text));
  const feeds = [];
  const recordFeeds = (context) => context.on("request", (it) => it.url().includes("/feeds/") && feeds.push(it.url()));
  const options = { ...PHONE, ...NO_DELAY, isStill: true, seesNearerNodes: true };
  const guest = await Person.arrive(browser, `${proxy.url}#/latest`, options, recordFeeds);
  await guest.watches();
  assert.ok(feeds[0].startsWith(`${second.url}/`), feeds[0]);

  // The node leaves the list and the policy.
  edit = (text) => text.replace(/<meta name="yin-node" [^>]*>/, "").replace(new RegExp(`${second.url}\\b/?`, "g"), "");
  await guest.page.evaluate(async () => {
    const { reloadBetweenVideos } = await import(new URL("../feed/resume.js", document.styleSheets[0].href).href);
    reloadBetweenVideos(async () => true);
  });
  await Promise.all([guest.page.waitForEvent("load"), guest.page.keyboard.press("ArrowDown")]);
  await guest.watches();
  assert.equal(await guest.video.getAttribute("aria-posinset"), "2");
  guest.hasNoErrors();
  await guest.context.close();
  proxy.close();
}

/** The page must have no routes: Playwright would answer the preflights itself. */
async function countPreflights(page, devtools, token) {
  let preflights = 0;
  devtools.on("Network.requestWillBeSent", ({ request }) => {
    if (request.method === "OPTIONS" && request.url.endsWith("?limit=7")) preflights += 1;
  });
  await devtools.send("Network.enable");
  const ids = await page.evaluate(callOften, token);
  console.log(`     ${preflights} preflights`);
  assert.ok(preflights > 0 && preflights <= 10, `${preflights} preflights`);
  assert.equal(new Set(ids).size, ids.length);
}

/** Runs in the page. Makes 100 calls, then asks the HTTP cache twice for each URL, and returns those request ids. */
async function callOften(token) {
  const [folder] = await caches.keys();
  const { currentNode, request } = await import(`${folder.replace("/app/", "/app/copy/")}lib/server.js`);
  const paths = ["v1/conversations?limit=7", "v1/feeds/following?limit=7", "v1/videos/999999/comments?limit=7"];
  for (let count = 0; count < 100; count += 1) {
    await request("GET", paths[count % paths.length], { token }).catch((failure) => {
      if (failure.status !== 404) throw failure;
    });
  }
  const ids = [];
  for (const path of [...paths, ...paths]) {
    const { headers } = await fetch(currentNode.value + path, { cache: "force-cache" });
    ids.push(headers.get("X-Request-Id"));
  }
  return ids;
}

/** Runs in the page. Returns `[url, text]` for all that is in Cache Storage. */
async function readCaches() {
  const entries = [];
  for (const name of await caches.keys()) {
    const cache = await caches.open(name);
    for (const key of await cache.keys()) entries.push([key.url, await (await cache.match(key)).text()]);
  }
  return entries;
}

/** Runs in the page. */
async function damageCopy() {
  const [folder] = await caches.keys();
  const cache = await caches.open(folder);
  await cache.put(`${folder}main.js`, new Response("}", { headers: { "Content-Type": "text/javascript" } }));
}

/**
 * Serves `node` below `PREFIX`, and responds 502 if it is gone. `edit` changes the home page and its policy. Returns
 * the proxy's `url` and `close`.
 */
async function startProxy(node, edit = undefined) {
  const server = createServer((incoming, outgoing) => {
    const headers = { ...incoming.headers, host: new URL(node).host };
    const isEdited = edit && incoming.url === `${PREFIX}/`;
    if (isEdited) headers["accept-encoding"] = "identity";
    const forwarded = request(node + incoming.url.slice(PREFIX.length), { method: incoming.method, headers });
    forwarded.on("response", async (response) => {
      if (isEdited) {
        const policy = edit(response.headers["content-security-policy"]);
        outgoing.writeHead(200, { "content-type": "text/html", "content-security-policy": policy });
        outgoing.end(edit(await textOf(response)));
        return;
      }
      outgoing.writeHead(response.statusCode, response.headers);
      pipeline(response, outgoing, () => {});
    });
    forwarded.on("error", () => (outgoing.headersSent ? outgoing.destroy() : outgoing.writeHead(502).end()));
    incoming.pipe(forwarded);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const close = () => server.close().closeAllConnections();
  return { url: `http://127.0.0.1:${server.address().port}${PREFIX}/`, close };
}
