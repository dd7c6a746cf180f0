// Users who are far from the site: a long conversation in another time zone, and the choice of a nearer node.
import { strict as assert } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";

import { PHONE, Person } from "./people.mjs";
import { logIn, register, until } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

/** The latency of a distant node. */
const FAR_MS = 150;
/** Its clocks differ from UTC even in their minutes. */
const FAR_ZONE = "Asia/Kathmandu";

export async function inboxStory({ browser, home, third, out, sample, step }) {
  await step("dora gets many messages from a friend, and scrolls back to the first", async () => {
    const dora = await Person.arrive(browser, home.url, { ...PHONE, timezoneId: FAR_ZONE, isStill: true });
    await dora.menu("Profile").click();
    await dora.button("Log in").click();
    await dora.signUp("dora");
    const [eric, elsewhere] = await Promise.all([register(third.url, "eric"), logIn(third.url, "dora")]);
    for (const { id } of [sample.lin, eric]) await elsewhere.call("PUT", `users/${id}/follow`);
    const write = (person, text) => person.call("POST", `conversations/${elsewhere.id}/messages`, { text });
    await write(sample.lin, "Welcome, Dora!");
    const first = await write(eric, "Note 1");
    for (let number = 2; number < 70; number++) await write(eric, `Note ${number}`);
    await elsewhere.call("PUT", `conversations/${eric.id}/read`, {});
    await write(eric, "Note 70");
    await dora.menu("Inbox").click();
    await dora.page.getByRole("navigation").getByLabel("2 unread", { exact: true }).waitFor();
    await lookAt(dora, "inbox", out);
    await dora.link("eric").click();
    await dora.sees("Note 70");
    const log = dora.page.getByRole("log");
    for (const [shown, older] of [
      [41, 11],
      [11, 1],
    ]) {
      await log.evaluate((log) => {
        log.scrollTop = 0;
      });
      await dora.sees(`Note ${older}`);
      const frame = await log.boundingBox();
      const box = await log.getByText(`Note ${shown}`).boundingBox();
      assert.ok(box.y >= frame.y && box.y < frame.y + frame.height / 2, "what she was reading stays in view");
    }
    await dora.page.screenshot({ path: `${out}/older-messages.png` });
    await log.evaluate((log) => {
      log.scrollTop = 0;
    });
    await log.locator(".list-end").waitFor({ state: "detached" });
    assert.equal(await log.locator(".bubble").count(), 70);
    const local = new Date(first.created_at).toLocaleTimeString("en-US", { timeZone: FAR_ZONE, timeStyle: "short" });
    assert.ok((await log.locator("time").first().textContent()).includes(local.split(/\s/)[0]), `it was ${local}`);
    await dora.button("Back").click();
    await dora.page.getByRole("navigation").getByLabel("1 unread", { exact: true }).waitFor();
    const conversations = () => elsewhere.call("GET", "conversations");
    const { items } = await until(conversations, (page) => page.items[0].unread_count === 0);
    assert.deepEqual(
      items.map((item) => item.unread_count),
      [0, 1],
      "her other devices know what she has read",
    );
    dora.hasNoErrors();
    await dora.context.close();
  });

  await step("cleo's node is far away, so a nearer one serves her", async () => {
    const cleo = await Person.arrive(browser, home.url, { ...PHONE, isStill: true, seesNearerNodes: true });
    await cleo.watches();
    await cleo.context.route(`${home.url}/**`, async (route) => {
      await sleep(FAR_MS);
      // She may have left meanwhile.
      await route.continue().catch(() => {});
    });
    await cleo.page.evaluate(() => {
      // A busy machine can spoil a measurement, and each change of the network begins another.
      const changeNetwork = () => dispatchEvent(new Event("online"));
      changeNetwork();
      setInterval(changeNetwork, 5_000);
      location.hash = "#/settings";
    });
    await cleo.page.locator(".setting code", { hasNotText: new URL(home.url).host }).waitFor();
    await cleo.context.close();
  });
}
