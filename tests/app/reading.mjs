// What needs a real layout: scroll positions, the way to a comment, completion, and large text.
import { strict as assert } from "node:assert";

import { PHONE, arrivePaused } from "./people.mjs";
import { glanceAt, layoutFaults } from "./screens.mjs";

export async function readingStory({ browser, home, out, sample, step }) {
  const [video] = (await sample.noa.call("GET", "feeds/latest")).items;
  const path = `videos/${video.id}/comments`;
  const parent = await sample.noa.call("POST", path, { text: "Who else was there?" });
  for (let number = 1; number <= 45; number++) {
    await sample.lin.call("POST", path, { text: `Comment ${number}` });
    await sample.lin.call("POST", path, { text: `Reply ${number}`, reply_to: parent.id });
  }
  const reply = await sample.maya.call("POST", path, { text: "شاهد https://example.org/a الآن!", reply_to: parent.id });
  const noa = await arrivePaused(browser, `${home.url}/#/inbox`, PHONE, sample.noa);
  const { page } = noa;
  const isAt = (area, top) =>
    page.waitForFunction(([area, top]) => Math.abs(document.querySelector(area)?.scrollTop - top) < 2, [area, top]);
  const scrollToEnd = (area) =>
    page.locator(area).evaluate((element) => {
      element.scrollTop = element.scrollHeight;
      return element.scrollTop;
    });

  await step("a notification leads noa to the last reply of an old, long thread", async () => {
    await noa.link("replied to your comment").click();
    await page
      .locator(".comments > li:first-child [aria-current]")
      .getByRole("link", { name: "example.org/a" })
      .waitFor();
    await noa.button("View 45 more").waitFor();
  });

  await step("she completes a mention and a hashtag, and her input method keeps its keys", async () => {
    const field = page.getByRole("textbox");
    await field.fill("Hi @xiaoy");
    await page.getByRole("option", { name: "Lin Xiaoyu", selected: true }).waitFor();
    await glanceAt(noa, "completion", out);
    await field.dispatchEvent("keydown", { key: "Enter", isComposing: true });
    assert.equal(await field.inputValue(), "Hi @xiaoy");
    await field.press("Enter");
    await page.keyboard.type("#tr");
    await page.getByRole("listbox").waitFor();
    await field.press("Escape");
    await page.getByRole("listbox").waitFor({ state: "detached" });
    await page.keyboard.type("a");
    await page.getByRole("option", { name: "travel" }).click();
    assert.equal(await field.inputValue(), "Hi @lin #travel ");
  });

  await step("Back and Forward return to the third page of the comments", async () => {
    for (const text of ["Comment 15", "Comment 1"]) {
      await scrollToEnd(".scroll");
      await noa.sees(text);
    }
    const top = await scrollToEnd(".scroll");
    await page.locator(".comment .author").last().click();
    await page.locator(".profile").waitFor();
    await page.goBack();
    await isAt(".scroll", top);
    await page.goBack();
    await page.locator(".panel").waitFor({ state: "detached" });
    await page.goForward();
    await isAt(".scroll", top);
  });

  await step("a grid keeps its position after a video and a reload, but a new visit begins at the top", async () => {
    await page.setViewportSize({ width: 390, height: 500 });
    await noa.menu("Search").click();
    await page.locator(".grid li").nth(3).waitFor();
    // The page gets shorter when its list is complete.
    await scrollToEnd(".page");
    await page.locator(".search .spinner").waitFor({ state: "detached" });
    const top = await scrollToEnd(".page");
    assert.ok(top > 100);
    // A real click may scroll first.
    await page.locator(".grid a").last().dispatchEvent("click");
    await noa.button("Back").click();
    await isAt(".search", top);
    await page.reload();
    await isAt(".search", top);
    await noa.menu("Home").click();
    await noa.menu("Search").click();
    await page.locator(".grid li").nth(3).waitFor();
    await isAt(".search", 0);
    await page.setViewportSize(PHONE.viewport);
  });

  await step("with text at 200 %, nothing is covered or too wide; a deleted comment is explained", async () => {
    await sample.maya.call("DELETE", `${path}/${reply.id}`);
    await page.evaluate(() => document.documentElement.style.setProperty("font-size", "200%"));
    for (const [route, text] of [
      ["latest", "The lake festival"],
      [`video/${video.id}?comment=${reply.id}`, "This comment is no longer available."],
      [`user/${sample.lin.id}`, "Night walks"],
      ["inbox", "liked your video"],
      ["upload", "Record a video"],
      ["settings", "Appearance"],
    ]) {
      await noa.open(`#/${route}`);
      await noa.reads(text);
      assert.deepEqual(await page.evaluate(layoutFaults), [], route);
    }
  });

  await step("in a low window, no control beside a wide video covers another", async () => {
    const wide = await sample.maya.publish("A wide video", new URL("clips/dunes.mp4", import.meta.url));
    await page.evaluate(() => document.documentElement.style.removeProperty("font-size"));
    await page.setViewportSize({ width: 844, height: 390 });
    await noa.open(`#/video/${wide.id}`);
    await noa.reads("A wide video");
    assert.deepEqual(await page.evaluate(layoutFaults), []);
  });
  noa.hasNoErrors(404);
  await noa.context.close();
}
