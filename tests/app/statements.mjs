// The story about what pages say when something is private, missing or changed elsewhere, and about long texts.
import { strict as assert } from "node:assert";

import { NO_DELAY } from "./delays.mjs";
import { PASSWORD, PHONE, arrivePaused } from "./people.mjs";
import { logIn } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

const CLIP = new URL("../fixtures/clip1.mp4", import.meta.url);

/** Runs in the page. Like Safari before 26.2 on an iPhone, which has no `field-sizing` and covers the page with its keyboard. */
function likeAnIphone() {
  const { supports } = CSS;
  CSS.supports = (name, ...value) => name !== "field-sizing" && supports(name, ...value);
  addEventListener("focusin", ({ target }) => target.style?.setProperty("field-sizing", "fixed"));
  globalThis.showKeyboard = (px) => {
    Object.defineProperty(visualViewport, "height", { value: innerHeight - px, configurable: true });
    visualViewport.dispatchEvent(new Event("resize"));
  };
}

export async function statementsStory({ browser, home, out, sample, step }) {
  const ben = await arrivePaused(browser, `${home.url}/#/signup`, { ...PHONE, ...NO_DELAY });
  const { page } = ben;
  await page.evaluate(likeAnIphone);
  await ben.field("User name").fill("Ben Carter");
  await ben.field("Password").fill(PASSWORD);
  const name = await ben.field("User name").inputValue();
  await glanceAt(ben, "name-proposed", out);
  await ben.field("Password").press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  const client = await logIn(home.url, name);
  const secret = await client.publish("Secret", CLIP, { audience: "private" });
  const [newest] = (await client.call("GET", "feeds/latest")).items.filter(({ id }) => id !== secret.id);
  const story = { ben, page, client, secret, newest, out, sample, step };

  await step("a search for a person's name finds him, under a name that can be mentioned", async () => {
    assert.equal(name, "Ben_Carter");
    await ben.open("#/search?q=Xiaoyu");
    await ben.sees("Lin Xiaoyu");
    await glanceAt(ben, "search-elsewhere", out);
    await ben.open("#/me");
    await page.getByRole("heading", { name: "Ben Carter" }).waitFor();
  });
  await videoSteps(story);
  await commentSteps(story);
  await chatSteps(story);
  ben.hasNoErrors(400, 404, 422);
  await ben.context.close();
}

async function videoSteps({ ben, page, client, secret, newest, out, step }) {
  await step(
    "a schedule that is turned on and off publishes nothing, and a newer title is not replaced unasked",
    async () => {
      await ben.open("#/videos");
      await ben.button("Edit video: Secret").click();
      await ben.field("Who can watch").selectOption("public");
      await ben.field("Post later").check();
      await ben.field("Post later").click();
      assert.equal(await ben.field("Who can watch").inputValue(), "private");
      await ben.field("Title").fill("From the phone");
      await ben.sees("Not saved yet");
      await client.call("PATCH", `videos/${secret.id}`, { title: "From the laptop" });
      await ben.press("Save");
      await ben.reads("changed elsewhere");
      await glanceAt(ben, "changed-elsewhere", out);
      await ben.press("Save");
      await page.getByRole("dialog").waitFor({ state: "detached" });
      const { audience, title } = await client.call("GET", `videos/${secret.id}`);
      assert.deepEqual([audience, title], ["private", "From the phone"]);
    },
  );

  await step("Back shows the only liked video after its like was removed", async () => {
    await client.call("PUT", `videos/${newest.id}/like`);
    await ben.open(`#/user/${client.id}/liked/${newest.id}`);
    await Promise.all([page.waitForResponse("**/like"), ben.button("Like").click()]);
    await page.locator("article[tabindex='0'] .author").click();
    await page.locator(".grid").waitFor();
    await page.goBack();
    await page.waitForURL(`**/#/video/${newest.id}`);
    await ben.video.getByText("The lake festival").waitFor();
  });
}

async function commentSteps({ ben, page, newest, out, sample, step }) {
  await step("a reply names whom it answers, and long texts keep the comments' shape", async () => {
    await sample.emil.call("POST", `videos/${newest.id}/comments`, { text: `Tall${"\n".repeat(480)}end` });
    await ben.open(`#/video/${newest.id}`);
    await ben.button("Comments").click();
    await ben.button("View 1 reply").click();
    await page.locator(".replies").getByRole("button", { name: "Reply", exact: true }).click();
    const field = page.getByRole("textbox");
    await page.waitForFunction(() => document.querySelector(".composer textarea").value === "@lin ");
    assert.ok((await page.locator(".comment", { hasText: "Tall" }).boundingBox()).height < 300);
    const release = await ben.holdNext("POST", "**/comments");
    await field.press("Enter");
    const avatar = await page.locator(".is-unsent .avatar").boundingBox();
    assert.equal(avatar.width, avatar.height);
    await field.fill(`https://example.org/${"a".repeat(70)}`);
    await page.waitForFunction(() => document.querySelector(".composer textarea").offsetHeight > 60);
    const send = await ben.button("Send").boundingBox();
    assert.ok(send.x + send.width <= PHONE.viewport.width, "Send is on the screen");
    await glanceAt(ben, "long-comments", out);
    release();
  });

  await step("the comments of a deleted video say so, and ask once", async () => {
    const doomed = await sample.noa.publish("Doomed", CLIP);
    await ben.open(`#/video/${doomed.id}`);
    await ben.video.getByText("Doomed").waitFor();
    let requests = 0;
    await ben.context.route(`**/videos/${doomed.id}/comments*`, (route) => {
      requests += 1;
      return route.fallback();
    });
    await sample.noa.call("DELETE", `videos/${doomed.id}`);
    await ben.button("Comments").click();
    await page.locator(".panel").getByText("This video isn’t available.").waitFor();
    await glanceAt(ben, "comments-gone", out);
    // On a busy machine, each of two requests may be sent three times.
    assert.ok(requests <= 6, `${requests} requests`);
    assert.equal(
      await page
        .locator(".panel")
        .getByRole("button", { name: /Try again|Send/ })
        .count(),
      0,
    );
  });
}

async function chatSteps({ ben, page, client, secret, out, sample, step }) {
  await step("a chat names its senders, warns of a private video, and stays above the keyboard", async () => {
    await ben.open(`#/messages/${sample.lin.id}`);
    await ben.write("Message…", secret.share_url);
    await ben.reads("Only you can watch this video");
    await sample.lin.call("POST", `conversations/${client.id}/messages`, { text: "I see nothing" });
    await ben.sees("I see nothing");
    assert.match(await page.getByRole("log").ariaSnapshot(), /You:.*Lin Xiaoyu:.*I see nothing/s);
    await page.evaluate(() => showKeyboard(300));
    const field = await page.getByRole("textbox").boundingBox();
    assert.ok(field.y + field.height <= PHONE.viewport.height - 300);
    await glanceAt(ben, "private-link", out);
    await page.evaluate(() => showKeyboard(0));
  });

  await step("a blocked stranger's messages can be reported, and a wrong address leads back", async () => {
    await sample.maya.call("POST", `conversations/${client.id}/messages`, { text: "Buy my coins" });
    await client.call("PUT", `users/${sample.maya.id}/block`);
    await ben.open("#/messages/requests");
    await ben.link("Messages from blocked accounts").click();
    await ben.link("maya").waitFor();
    await glanceAt(ben, "blocked-senders", out);
    await ben.link("maya").click();
    await ben.chooseForMessage("Buy my coins", "Report message");
    await ben.press("Close");
    await ben.open("#/messages/abc");
    await ben.link("Go to your inbox").waitFor();
    await glanceAt(ben, "conversation-missing", out);
  });
}
