// Opens the page for operators at three nodes: on a phone, on a wide screen, and at the node that it then kills. Waits
// until each reports what to do. Then it takes pictures in both themes, and has axe-core look for faults. Exits with 1 at
// the first fault.
//
//   node operators.mjs BROWSER OUT URL NODE=PID PAGE TOKEN PAGE TOKEN PAGE TOKEN
//
// URL is a node for clients. NODE is the number of the node that dies. PAGE is the address of a page and TOKEN its
// password; the last page is that of NODE. OUT gets the pictures. `tests/tests/blackbox/operations/page.rs` starts this.
import { strict as assert } from "node:assert";

import { DESKTOP, PHONE, Person, openBrowser } from "./people.mjs";
import { addSample } from "./sample.mjs";
import { audit } from "./screens.mjs";

const [program, out, clients, victim, ...pages] = process.argv.slice(2);
const [number, pid] = victim.split("=").map(Number);

await addSample(clients);
const browser = await openBrowser(program);
const openNextPage = (size) => {
  const [url, password] = pages.splice(0, 2);
  return Person.arrive(browser, url, { ...size, httpCredentials: { username: "anna", password } });
};
const people = { phone: await openNextPage(PHONE), wide: await openNextPage(DESKTOP) };
const atVictim = await openNextPage(PHONE);
for (const { page } of [...Object.values(people), atVictim]) {
  await page.getByRole("heading", { name: "Healthy" }).waitFor();
  await page.locator("#requests .bars").first().waitFor();
}
console.log(`all is well; now node ${number} dies`);
const died = Date.now();
process.kill(pid, "SIGKILL");

const faults = [];
for (const [size, person] of Object.entries(people)) {
  const { page } = person;
  const attention = page.getByRole("region", { name: /needs? attention/ });
  await attention
    .getByRole("listitem")
    .filter({ hasText: `node ${number} is down` })
    .waitFor();
  await attention.getByRole("button", { name: `yin retire ${number}` }).waitFor();
  await page.getByRole("row", { name: new RegExp(`^${number} dead`) }).waitFor();
  console.log(`${size}: shown ${Date.now() - died} ms after the death`);
  for (const colorScheme of ["light", "dark"]) {
    await person.inTheme(colorScheme);
    await page.screenshot({ path: `${out}/${size}-${colorScheme}.png` });
    await page.screenshot({ path: `${out}/${size}-${colorScheme}-all.png`, fullPage: true });
    for (const fault of await audit(page)) faults.push(`${size}, ${colorScheme}: ${fault}`);
  }
  const [needed, there] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth]);
  if (needed > there) faults.push(`${size}: the page is ${needed} pixels wide`);
  faults.push(...person.faults);
}
// The page of the dead node must not continue saying that all is well.
await atVictim.page.getByRole("alert").filter({ hasText: "this node is not responding" }).waitFor();
assert.equal(await atVictim.page.getByRole("heading", { name: "Healthy" }).count(), 0);
await atVictim.page.screenshot({ path: `${out}/dead.png` });
for (const fault of await audit(atVictim.page)) faults.push(`at the dead node: ${fault}`);
await browser.close();
assert.deepEqual(faults, []);
