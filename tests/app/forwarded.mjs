// Uses the demo through one forwarded port, while the browser can reach none of the nodes' own ports.
import { strict as assert } from "node:assert";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { fileURLToPath } from "node:url";

import { PHONE, Person, loggedIn } from "./people.mjs";
import { call } from "./sample.mjs";

const CLIP = fileURLToPath(new URL("../fixtures/clip3.mp4", import.meta.url));

/** `browser` resolves `demo.test` to loopback. `token` is that of a user with a profile photo. */
export async function visitThroughForwarders(browser, node, token, out) {
  const logIn = loggedIn({ ...(await call(node, token, "GET", "me")), token });
  const { port } = new URL(node);
  for (const [host, forwarder] of [
    ["localhost", tunnel(port)],
    ["demo.test", proxy(port)],
  ]) {
    await once(forwarder.listen(0, "127.0.0.1").unref(), "listening");
    const origin = `http://${host}:${forwarder.address().port}`;
    console.log(`mei uses the demo at ${origin}`);
    const mei = await Person.arrive(browser, origin, PHONE, async (context) => {
      await logIn(context);
      await context.route(
        (url) => url.protocol === "http:" && url.origin !== origin,
        (route) => route.abort("connectionrefused"),
      );
      await context.addInitScript(recordSharing);
    });
    await visit(mei, origin);
    await mei.page.screenshot({ path: `${out}/forwarded-${host}.png` });
    mei.hasNoErrors();
    await mei.context.close();
  }
}

async function visit(mei, origin) {
  await mei.watches();
  await mei.open("/upload");
  await mei.page.locator("input[type=file]").first().setInputFiles(CLIP);
  await mei.page.getByLabel("Title").fill("From afar");
  await mei.field("Who can watch").selectOption("unlisted");
  await mei.button("Post").click();
  await mei.button("Share link").click();
  const link = await (await mei.page.waitForFunction(() => globalThis.sharedUrl)).jsonValue();
  assert.ok(link.startsWith(`${origin}/v/`), link);
  await mei.page.goto(link);
  await mei.watches();
  await mei.menu("Profile").click();
  await mei.page.waitForFunction(() =>
    [".head img.avatar", ".grid img"].every((selector) => document.querySelector(selector)?.naturalWidth > 0),
  );
}

/** Runs in the page. */
function recordSharing() {
  navigator.share = async ({ url }) => {
    globalThis.sharedUrl = url;
  };
}

/** Forwards bytes, like `ssh -L` or the published port of a container. */
function tunnel(port) {
  return net.createServer((client) => {
    const server = net.connect(Number(port), "127.0.0.1");
    client.on("error", () => server.destroy()).pipe(server);
    server.on("error", () => client.destroy()).pipe(client);
  });
}

/** Forwards requests with the node's own `Host`, like the proxy of a remote editor. */
function proxy(port) {
  return http.createServer((request, response) => {
    const headers = { ...request.headers, host: `localhost:${port}` };
    const options = { host: "127.0.0.1", port, method: request.method, path: request.url, headers };
    const forwarded = http.request(options, (it) => it.pipe(response.writeHead(it.statusCode, it.headers)));
    response.on("close", () => forwarded.destroy());
    request.pipe(forwarded.on("error", () => response.destroy()));
  });
}
