// The story about forms whose texts are too long, whose responses are late, or that are left unsaved.
import { strict as assert } from "node:assert";

import { PHONE, arrivePaused } from "./people.mjs";
import { glanceAt } from "./screens.mjs";

export async function formsStory({ browser, home, out, sample, step }) {
  const lin = await arrivePaused(browser, `${home.url}/#/settings/profile`, PHONE, sample.lin);
  const name = lin.field("Display name");
  const storedName = async () => (await sample.lin.call("GET", "me")).display_name;

  await step("a pasted text stays whole and is not sent, and an emoji counts once", async () => {
    await name.fill("🏮".repeat(51));
    assert.equal(await name.inputValue(), "🏮".repeat(51));
    await lin.sees("1 character over the limit of 50");
    await glanceAt(lin, "excess", out);
    await name.press("Enter");
    await name.press("Backspace");
  });

  await step("what lin types while her profile is saved stays in the form", async () => {
    const release = await lin.holdNext("PATCH", "**/v1/me");
    await name.press("Enter");
    await name.fill("Xiaoyu");
    release();
    await lin.reads("Save again");
    assert.equal(await storedName(), "🏮".repeat(50));
    await name.press("Enter");
    await lin.page.getByRole("heading", { name: "Xiaoyu" }).waitFor();
  });

  await step("every way out of an unsaved form asks first, and she can continue", async () => {
    const { page } = lin;
    await lin.link("Edit profile").click();
    await name.fill("Unsaved");
    const ways = [
      () => page.evaluate(() => history.back()),
      () => lin.button("Back").click(),
      () => lin.open("#/about"),
    ];
    for (const leave of ways) {
      await leave();
      await lin.press("Keep editing");
      await page.waitForURL("**/#/settings/profile");
      assert.equal(await name.inputValue(), "Unsaved");
    }
    assert.ok(await page.evaluate(() => !dispatchEvent(new Event("beforeunload", { cancelable: true }))));
    await lin.button("Back").click();
    await lin.sees("Discard your changes?");
    await glanceAt(lin, "leaving", out);
    await lin.press("Discard");
    await page.getByRole("heading", { name: "Xiaoyu" }).waitFor();
  });

  await step("a late response closes no other dialog, and a late rejection is reported", async () => {
    await lin.open("#/videos");
    const edit = async (title) => {
      await lin.button(`Edit video: ${title}.*`).click();
      await lin.field("Title").fill(`${title} again`);
    };
    for (const problem of [{ status: 403, code: 9999, detail: "Not today" }, null]) {
      const release = await lin.holdNext("PATCH", "**/v1/videos/*");
      await edit("Rain");
      await lin.press("Save");
      await lin.press("Close");
      await edit("Four friends");
      release(problem);
      await (problem ? lin.seesNotice(problem.detail) : lin.sees("Rain again"));
      // Nor does a tap beside it.
      await lin.page.mouse.click(2, 2);
      assert.equal(await lin.field("Title").inputValue(), "Four friends again");
      await (problem ? lin.page.keyboard.press("Escape") : lin.press("Close"));
      await lin.press("Discard");
    }
  });
  lin.hasNoErrors(403);
  await lin.context.close();
}
