// `yin up --domain` on an empty directory, and its first two users. Started by tests/scripts/first-site.sh.
//
//   node first-site.mjs BROWSER OUT YIN PEBBLE WORK
import { strict as assert } from "node:assert";
import { spawn } from "node:child_process";
import { X509Certificate, createHash } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { createServer } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { NO_DELAY } from "./delays.mjs";
import { DESKTOP, PASSWORD, PHONE, Person, openBrowser } from "./people.mjs";
import { lookAt } from "./screens.mjs";

const HEVC = new URL("../fixtures/hevc.mp4", import.meta.url).pathname;
const [program, out, yin, pebble, work] = process.argv.slice(2);

const servers = await Promise.all(
  Array.from({ length: 5 }, async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    return server;
  }),
);
const [acme, management, http, https, cluster] = servers.map((server) => `127.0.0.1:${server.address().port}`);
for (const server of servers) server.close();

/** Starts a server, which ends with this script. Its output is printed if the script fails. */
function start(path, flags, env) {
  const child = spawn(path, flags, { env: { PATH: process.env.PATH, ...env } });
  child.printed = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (bytes) => {
      child.printed += bytes;
    });
  process.on("exit", (code) => {
    child.kill("SIGKILL");
    if (code !== 0) console.error(child.printed);
  });
  return child;
}

/** Returns the first result of `attempt` that is neither an error nor empty. */
async function retry(what, attempt) {
  let failure;
  for (const deadline = Date.now() + 90_000; Date.now() < deadline; await sleep(20)) {
    const result = await attempt().catch((error) => {
      failure = error;
    });
    if (result) return result;
  }
  assert.fail(`timed out waiting for ${what}: ${failure}`);
}

/** Returns a page whose certificate is verified against `ca`. */
async function fetchText(url, ca) {
  const [response] = await once(get(url, { ca }), "response");
  assert.equal(response.statusCode, 200);
  return text(response);
}

const certificate = `${work}/pebble.pem`;
const settings = { listenAddress: acme, managementListenAddress: management, httpPort: Number(http.split(":")[1]) };
writeFileSync(
  `${work}/pebble.json`,
  JSON.stringify({ pebble: { ...settings, certificate, privateKey: `${work}/pebble.key` } }),
);
start(pebble, ["-config", `${work}/pebble.json`], { PEBBLE_VA_NOSLEEP: "1" });
const [root, intermediate] = await Promise.all(
  ["roots", "intermediates"].map((name) =>
    retry("Pebble", () => fetchText(`https://${management}/${name}/0`, readFileSync(certificate))),
  ),
);

// Apart from the domain, the flags only replace the public ports and Let's Encrypt.
const began = performance.now();
const report = (what) => console.log(`${((performance.now() - began) / 1000).toFixed(1)} s: ${what}`);
const site = start(yin, [
  "up",
  "--data",
  `${work}/site`,
  "--domain",
  "localhost",
  "--http-listen",
  https,
  "--redirect-listen",
  http,
  "--cluster-listen",
  cluster,
  "--acme-directory",
  `https://${acme}/dir`,
  "--acme-ca-file",
  certificate,
]);
const [link] = await retry("the link", async () => site.printed.match(/https:\S+&admin/));
report("the link is printed");
assert.match(await retry("the page", () => fetchText(new URL("/", link), root)), /<html/);
report("the page is served over HTTPS with a valid certificate");

// The browser trusts only chains with the key of this CA.
const key = new X509Certificate(intermediate).publicKey.export({ type: "spki", format: "der" });
const pin = createHash("sha256").update(key).digest("base64");
const browser = await openBrowser(program, `--ignore-certificate-errors-spki-list=${pin}`);
async function signUp(url, screen, name, title) {
  const person = await Person.arrive(browser, url, { ...screen, ...NO_DELAY });
  await person.page.getByRole("dialog", { name: title }).getByLabel("Invitation code").waitFor();
  await lookAt(person, `first-site-${name}`, out);
  await person.submit({ "User name": name, Password: PASSWORD });
  await person.seesNotice("Welcome!");
  return person;
}

const ada = await signUp(link, DESKTOP, "ada", "Create the admin account");
await ada.page.getByRole("radio", { name: /^Anybody/ }).check();
await ada.button("Continue").click();
await ada.reads("This site has no backups");
await lookAt(ada, "first-site-console", out);
await ada.link("Invitations").click();
await ada.button("New invitation").click();
await ada.press("Create link");
const invitation = await ada.page.locator(".codes code").textContent();
await ada.press("Done");
report("the admin has invited a user");

await ada.open("#/upload");
await ada.page.locator("input[type=file]").setInputFiles(HEVC);
await ada.page.getByLabel("Title").fill("From my new phone");
await ada.button("Post").click();
await ada.sees("Your video is published.");
report("the HEVC clip is published");

const theo = await signUp(invitation, PHONE, "theo", "Join yin");
await theo.sees("From my new phone");
await theo.watches();
report("the second user watches it");
for (const person of [ada, theo]) person.hasNoErrors();
await browser.close();
site.kill();
assert.deepEqual(await once(site, "exit"), [0, null]);
process.exit(0);
