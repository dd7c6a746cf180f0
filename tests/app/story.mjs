// Plays a scenario with several users in Chromium or Firefox against three nodes, and kills one node on the way.
// Takes screenshots of every screen. Exits with status 1 at the first failure.
//
//   YIN_APP_MAILDIR=DIR YIN_APP_PROGRAM=YIN YIN_APP_DATA=DATA node story.mjs BROWSER OUT URL=PID URL=PID URL=PID
//
// BROWSER is the path of the program. OUT gets the pictures. The nodes' mail arrives in DIR. YIN is the
// server's program, and DATA the data directory of the first node.
// `tests/tests/blackbox/app.rs` starts this.
import { strict as assert } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";

import { accountStory, upgradeStory } from "./accounts.mjs";
import { communityStory } from "./community.mjs";
import { discoveryStory } from "./discovery.mjs";
import { liveStory } from "./live.mjs";
import { checkModules, checkTexts } from "./modules.mjs";
import { DESKTOP, PHONE, Person, openBrowser } from "./people.mjs";
import { processingStory } from "./processing.mjs";
import { addSample, logIn, register } from "./sample.mjs";
import { lookAt, lookAtScreens } from "./screens.mjs";

/**
 * The app goes on at another node within this time, besides what a message takes on this machine. It takes 2 s with
 * one election, but a busy machine may need a second one.
 */
const GOES_ON_MS = 6_000;
/** A timer that is later than this shows that the machine stood still. */
const LATE_MS = 100;
/** A node with such answers is far away. */
const FAR_MS = 150;
/** Its clocks differ from UTC even in their minutes. */
const FAR_ZONE = "Asia/Kathmandu";

const [program, out, ...given] = process.argv.slice(2);
const nodes = given.map((text) => {
  const [url, pid] = text.split("=");
  return { url, pid: Number(pid) };
});
const [home, second, third] = nodes;
const clip = new URL("clips/sea.mp4", import.meta.url).pathname;
const title = "My first evening here";

await checkModules();
await checkTexts();
const sample = await addSample(third.url);
const browser = await openBrowser(program);
const stage = { browser, home, second, third, out, sample, step };
await communityStory(stage);
const ada = await Person.arrive(browser, home.url, PHONE);
const ben = await Person.arrive(browser, second.url, DESKTOP);

await step("ada likes a video and registers without leaving it", async () => {
  await Promise.all([ada.watches(), ben.watches()]);
  const watched = await ada.video.getAttribute("aria-label");
  await ada.button("Like").click();
  await ada.signUp("ada");
  await ada.video.locator(".like[aria-pressed='true']", { hasText: "5" }).waitFor();
  assert.equal(await ada.video.getAttribute("aria-label"), watched);
  await ada.watches();
});

await step("ada uploads a clip, and corrects its title", async () => {
  await ada.menu("Upload").click();
  await ada.page.getByLabel("Title").pressSequentially("My frist evening");
  await ada.page.locator("input[type=file]").setInputFiles(clip);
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
});

await step("ada replies, and follows him back", async () => {
  await ada.button("Comments").click();
  await ada.sees("What a light!");
  await ada.button("Reply").click();
  await ada.page.getByRole("textbox", { name: "Add a reply…" }).fill("It only lasted a minute.");
  await lookAt(ada, "reply", out);
  await ada.button("Send").click();
  await ada.page.locator(".replies").getByText("It only lasted a minute.").waitFor();
  await ben.button("Close").click();
  await ben.button("Comments").click();
  await ben.button("View 1 reply").click();
  await ben.sees("It only lasted a minute.");
  await ada.button("Close").click();
  await ada.menu("Profile").click();
  await ada.page.getByRole("link", { name: "1 follower" }).click();
  await ada.button("Follow").click();
  await ada.button("Following").waitFor();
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

await step("dora gets many messages from a stranger, and scrolls back to the first", async () => {
  const dora = await Person.arrive(browser, home.url, { ...PHONE, timezoneId: FAR_ZONE });
  await dora.menu("Profile").click();
  await dora.button("Log in").click();
  await dora.signUp("dora");
  const [eric, elsewhere] = await Promise.all([register(third.url, "eric"), logIn(third.url, "dora")]);
  const write = (person, text) => person.call("POST", `conversations/${elsewhere.id}/messages`, { text });
  await write(sample.lin, "Welcome, Dora!");
  const first = await write(eric, "Note 1");
  for (let number = 2; number <= 70; number++) await write(eric, `Note ${number}`);
  await dora.menu("Inbox").click();
  await dora.page.getByRole("navigation").getByLabel("71 unread").waitFor();
  await lookAt(dora, "inbox", out);
  await dora.link("eric").click();
  await dora.sees("Note 70");
  const log = dora.page.getByRole("log");
  for (const [shown, older] of [[41, 11], [11, 1]]) {
    await log.evaluate((log) => { log.scrollTop = 0; });
    await dora.sees(`Note ${older}`);
    const [frame, box] = [await log.boundingBox(), await log.getByText(`Note ${shown}`).boundingBox()];
    assert.ok(box.y >= frame.y && box.y < frame.y + frame.height / 2, "what she was reading stays in view");
  }
  await dora.page.screenshot({ path: `${out}/older-messages.png` });
  await log.evaluate((log) => { log.scrollTop = 0; });
  await log.locator(".list-end").waitFor({ state: "detached" });
  assert.equal(await log.locator(".bubble").count(), 70);
  const local = new Date(first.created_at).toLocaleTimeString("en-US", { timeZone: FAR_ZONE, timeStyle: "short" });
  assert.ok((await log.locator("time").first().textContent()).includes(local.split(/\s/)[0]), `it was ${local}`);
  await dora.page.getByRole("navigation").getByLabel("1 unread", { exact: true }).waitFor();
  const { items } = await elsewhere.call("GET", "conversations");
  assert.deepEqual(items.map((item) => item.unread_count), [0, 1], "her other devices know what she has read");
  dora.hasNoFaults();
  await dora.context.close();
});

await step("cleo's node is far away, so a nearer one serves her", async () => {
  const cleo = await Person.arrive(browser, home.url, PHONE);
  await cleo.watches();
  await cleo.context.route(`${home.url}/**`, async (route) => {
    await sleep(FAR_MS);
    // She may have left meanwhile.
    await route.continue().catch(() => {});
  });
  await cleo.page.evaluate(() => {
    dispatchEvent(new Event("online"));
    location.hash = "#/settings";
  });
  await cleo.page.locator(".setting code", { hasNotText: new URL(home.url).host }).waitFor();
  await cleo.context.close();
});

await upgradeStory(stage);

await step("ben's node dies while he types: nothing is lost, nothing is sent twice", async () => {
  const text = "Then I know where I’m going tomorrow.";
  const sendTimed = async (text) => {
    const began = Date.now();
    await ben.page.keyboard.press("Enter");
    await ben.page.locator(".bubble.is-own", { hasText: text }).waitFor();
    return Date.now() - began;
  };
  await ben.page.getByRole("textbox", { name: "Message…" }).fill("Lucky you.");
  const usual = await sendTimed("Lucky you.");
  await ben.page.getByRole("textbox", { name: "Message…" }).fill(text);
  const stoodStill = measureStandstills();
  process.kill(second.pid, "SIGKILL");
  const took = await sendTimed(text);
  const stood = stoodStill();
  await ada.sees(text);
  await ada.write("Message…", "Bring a coat!");
  await ben.sees("Bring a coat!");
  assert.equal(await ada.page.getByRole("log").getByText(text).count(), 1);
  console.log(`     went on after ${took} ms; a message usually takes ${usual} ms; ${stood} ms of standstill`);
  assert.ok(took <= GOES_ON_MS + usual + 2 * stood, `it took ${took} ms`);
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
  await ada.openFeed("Latest");
  await ada.watches();
  await ada.button("Comments").click();
  await ada.page.getByRole("textbox", { name: "Add a comment…" }).fill("I was about to say");
  await ada.page.reload();
  await ada.button("Comments").click();
  assert.equal(await ada.page.getByRole("textbox", { name: "Add a comment…" }).inputValue(), "I was about to say");
});

ada.hasNoFaults();
ben.hasNoFaults();
const account = await ada.context.storageState();
// Videos that play would slow down the rest.
for (const { context } of [ada, ben]) await context.close();
await discoveryStory(stage);
await liveStory(stage);
await accountStory(stage);
await step("every screen looks well, in both themes and sizes", () => lookAtScreens(browser, home.url, account, out));
await processingStory(stage, account);
await browser.close();

/** Returns a function that ends the measurement, and returns for how long this machine stood still. */
function measureStandstills() {
  let [last, stood] = [Date.now(), 0];
  const look = () => {
    const passed = Date.now() - last;
    last += passed;
    if (passed > LATE_MS) stood += passed;
  };
  const looks = setInterval(look, LATE_MS / 10);
  return () => {
    clearInterval(looks);
    look();
    return stood;
  };
}

async function step(name, play) {
  const began = Date.now();
  try {
    await play();
  } catch (error) {
    console.error(`FAULT ${name}\n${error.stack}`);
    for (const [number, person] of Person.all.filter(({ page }) => !page.isClosed()).entries()) {
      await person.page.screenshot({ path: `${out}/fault-${number}.png` }).catch(() => {});
      console.error(`fault-${number}.png: ${person.page.url()}\n${person.faults.join("\n")}`);
    }
    process.exit(1);
  }
  console.log(`ok   ${name} (${((Date.now() - began) / 1000).toFixed(1)} s)`);
}
