// Opens the page for operators on a phone and on a wide screen, kills a node, and waits until both say what to do. Then
// it takes pictures in both themes, and has axe-core look for faults. Exits with 1 at the first fault.
//
//   node operators.mjs BROWSER OUT PAGE TOKEN URL NODE=PID
//
// PAGE is the page's address and TOKEN its password. URL is a node for clients. NODE is the number of the node that
// dies. OUT gets the pictures. `tests/tests/blackbox/page.rs` starts this.
import { strict as assert } from "node:assert";

import { DESKTOP, PHONE, Person, openBrowser } from "./people.mjs";
import { addSample } from "./sample.mjs";
import { audit } from "./screens.mjs";

const [program, out, url, password, clients, victim] = process.argv.slice(2);
const [number, pid] = victim.split("=").map(Number);

await addSample(clients);
const browser = await openBrowser(program);
const httpCredentials = { username: "anna", password };
const people = {
  phone: await Person.arrive(browser, url, { ...PHONE, httpCredentials }),
  wide: await Person.arrive(browser, url, { ...DESKTOP, httpCredentials }),
};
for (const { page } of Object.values(people)) {
  await page.getByRole("heading", { name: "All is well" }).waitFor();
  await page.locator("#requests .bars").first().waitFor();
}
console.log(`all is well; now node ${number} dies`);
const died = Date.now();
process.kill(pid, "SIGKILL");

const faults = [];
for (const [size, person] of Object.entries(people)) {
  const { page } = person;
  const attention = page.getByRole("region", { name: /needs? attention/ });
  await attention.getByRole("listitem").filter({ hasText: `node ${number} is not alive` }).waitFor();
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
await browser.close();
assert.deepEqual(faults, []);
