// Two people sign up at different nodes, post, comment and chat, while one of their nodes is killed.
import { strict as assert } from "node:assert";

import { TIMED } from "./delays.mjs";
import { DESKTOP, PHONE, Person } from "./people.mjs";
import { call, until } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

/** The longest failover, checked in long runs. One election takes 2 s, and a second one may be needed. */
const FAILOVER_MS = 6_000;
const clip = new URL("clips/sea.mp4", import.meta.url).pathname;
const title = "My first evening here";

export async function meetingStory({ browser, home, second, third, out, step }) {
  const ada = await Person.arrive(browser, home.url, { ...PHONE, isStill: true });
  const ben = await Person.arrive(browser, second.url, { ...DESKTOP, ...TIMED, isStill: true });
  let video;
  /** The app shows a write before it is stored, and the other person may read it at any node. */
  const untilStored = async (path, test) => {
    const token = await ben.token();
    for (const { url } of [home, second, third]) await until(() => call(url, token, "GET", path), test);
  };

  await step("ada likes a video and registers without leaving it", async () => {
    await Promise.all([ada.watches(), ben.watches()]);
    const watched = await ada.video.getAttribute("aria-label");
    await ada.button("Like").click();
    await ada.page.getByRole("dialog", { name: "Log in to like this video" }).waitFor();
    await ada.signUp("ada");
    await ada.video.locator(".like[aria-pressed='true']", { hasText: "5" }).waitFor();
    assert.equal(await ada.video.getAttribute("aria-label"), watched);
    await ada.watches();
  });

  await step("ada uploads a clip, and corrects its title", async () => {
    await ada.menu("Upload").click();
    await ada.page.locator("input[type=file]").setInputFiles(clip);
    await ada.page.getByLabel("Title").pressSequentially("My frist evening");
    await ada.button("Post").click();
    await ada.sees("Your video is published.");
    await ada.page.getByRole("link", { name: "Watch it" }).click();
    await ada.watches();
    await ada.choose("Edit title and privacy");
    await ada.field("Title").fill(title);
    await lookAt(ada, "edit-video", out);
    await ada.button("Save").click();
    await ada.video.getByText(title).waitFor();
  });

  await step("ben registers at another node and sees it in his feed", async () => {
    await ben.menu("Profile").click();
    await ben.button("Log in").click();
    await ben.signUp("ben");
    await ben.openFeed("Latest");
    await ben.sees(title);
    await ben.watches();
  });

  await step("ben likes it with a double click, follows ada, and comments", async () => {
    await ben.video.locator(".stage").dblclick();
    await ben.video.locator(".like[aria-pressed='true']", { hasText: "1" }).waitFor();
    await ben.button("Follow @ada").click();
    await ben.button("Comments").click();
    await ben.write("Add a comment…", "What a light!");
    await ben.sees("What a light!");
    const { items } = await call(home.url, await ada.token(), "GET", "feeds/latest");
    video = items.find((it) => it.title === title);
    await untilStored(`videos/${video.id}/comments`, (page) => page.items.length === 1);
  });

  await step("ada replies, and follows him back", async () => {
    await ada.button("Comments").click();
    await ada.sees("What a light!");
    await ada.button("Reply").click();
    await ada.page.getByRole("textbox", { name: "Add a reply…" }).fill("It only lasted a minute.");
    await lookAt(ada, "reply", out);
    await ada.button("Send").click();
    await ada.page.locator(".replies").getByText("It only lasted a minute.").waitFor();
    await untilStored(`videos/${video.id}/comments`, (page) => page.items[0].reply_count === 1);
    await ben.button("Close").click();
    await ben.button("Comments").click();
    await ben.button("View 1 reply").click();
    await ben.sees("It only lasted a minute.");
    await ada.button("Close").click();
    await ada.menu("Profile").click();
    await ada.page.getByRole("link", { name: "1 follower" }).click();
    await ada.button("Follow").click();
    await ada.button("Following").waitFor();
    await untilStored(`users/${video.author.id}`, (user) => user.follows_you);
  });

  await step("they talk", async () => {
    await ben.video.locator(".author").click();
    await ben.sees("Follows you");
    await ben.page.getByRole("link", { name: "Message", exact: true }).click();
    await ben.write("Message…", "Hi Ada! Where was that?");
    await ada.menu("Inbox").click();
    await ada.page.getByRole("link", { name: /ben.*1 unread/ }).click();
    await ada.sees("Hi Ada! Where was that?");
    await ada.write("Message…", "Just behind my house.");
    await ben.sees("Just behind my house.");
  });

  await step("ben's node dies while he types: nothing is lost, nothing is sent twice", async () => {
    const text = "Then I know where I’m going tomorrow.";
    const sendTimed = async (text) => {
      const began = Date.now();
      await ben.page.keyboard.press("Enter");
      await ben.page.locator(".bubble.is-own:not(.is-unsent)", { hasText: text }).waitFor();
      return Date.now() - began;
    };
    await ben.page.getByRole("textbox", { name: "Message…" }).fill("Lucky you.");
    const usual = await sendTimed("Lucky you.");
    await ben.page.getByRole("textbox", { name: "Message…" }).fill(text);
    process.kill(second.pid, "SIGKILL");
    const took = await sendTimed(text);
    await ada.sees(text);
    await ada.write("Message…", "Bring a coat!");
    await ben.sees("Bring a coat!");
    assert.equal(await ada.page.getByRole("log").getByText(text).count(), 1);
    console.log(`     went on after ${took} ms; a message usually takes ${usual} ms`);
    if (process.env.YIN_LONG) assert.ok(took <= FAILOVER_MS + usual, `it took ${took} ms`);
  });

  await step("ben's videos play on, too", async () => {
    await ben.openFeed("Latest");
    await ben.watches();
    await ben.page.keyboard.press("ArrowDown");
    await ben.video.filter({ hasText: "The lake festival" }).waitFor();
    await ben.watches();
    await ben.button("Comments").click();
    await ben.write("Add a comment…", "What a night!");
    await ben.sees("What a night!");
  });

  await step("a text that ada had begun is there after a reload", async () => {
    await ada.button("Back").click();
    await ada.openFeed("Latest");
    await ada.watches();
    await ada.button("Comments").click();
    await ada.page.getByRole("textbox", { name: "Add a comment…" }).fill("I was about to say");
    await ada.button("Reply").click();
    await ada.page.reload();
    await ada.button("Comments").click();
    assert.equal(await ada.page.getByRole("textbox", { name: "Add a reply…" }).inputValue(), "I was about to say");
  });

  ada.hasNoErrors();
  ben.hasNoErrors();
}
