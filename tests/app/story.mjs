// Plays the app's story in Chromium or Firefox against three nodes, as people would, and kills one node on the way.
// Then it looks at every screen. Exits with 1 at the first fault.
//
//   node story.mjs BROWSER OUT URL=PID URL=PID URL=PID
//
// BROWSER is the path of the program. OUT gets the pictures. `tests/tests/blackbox/app.rs` starts this.
import { strict as assert } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";

import { checkModules } from "./modules.mjs";
import { DESKTOP, PASSWORD, PHONE, Person, openBrowser } from "./people.mjs";
import { addSample, call } from "./sample.mjs";
import { lookAtScreens } from "./screens.mjs";

/**
 * The app goes on at another node within this time, besides what a message takes on this machine. It takes 2 s with
 * one election, but a busy machine may need a second one.
 */
const GOES_ON_MS = 6_000;
/** A timer that is later than this shows that the machine stood still. */
const LATE_MS = 100;
/** A node with such answers is far away. */
const FAR_MS = 150;

const [program, out, ...given] = process.argv.slice(2);
const nodes = given.map((text) => {
  const [url, pid] = text.split("=");
  return { url, pid: Number(pid) };
});
const [home, second, third] = nodes;
const clip = new URL("clips/sea.mp4", import.meta.url).pathname;
const title = "My first evening here";

await checkModules();
await addSample(third.url);
const browser = await openBrowser(program);
const ada = await Person.arrive(browser, home.url, PHONE);
const ben = await Person.arrive(browser, second.url, DESKTOP);

await step("ada likes a video and registers without leaving it", async () => {
  await ada.watches();
  const watched = await ada.video.getAttribute("aria-label");
  await ada.button("Like").click();
  await ada.signUp("ada");
  await ada.video.locator(".like[aria-pressed='true']", { hasText: "5" }).waitFor();
  assert.equal(await ada.video.getAttribute("aria-label"), watched);
  await ada.watches();
});

await step("ada uploads a clip", async () => {
  await ada.menu("Upload").click();
  await ada.page.locator("input[type=file]").setInputFiles(clip);
  await ada.page.getByLabel("Title").pressSequentially(title);
  await ada.button("Post").click();
  await ada.sees("Your video is there for everyone.");
  await ada.page.getByRole("link", { name: "Watch it" }).click();
  await ada.watches();
});

await step("ben registers at another node and sees it in his feed", async () => {
  await ben.menu("Profile").click();
  await ben.button("Log in").click();
  await ben.signUp("ben");
  await ben.menu("Home").click();
  await ben.menu("Home").click();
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

await step("ada reads that, and follows him back", async () => {
  await ada.button("Comments").click();
  await ada.sees("What a light!");
  await ada.button("Close").click();
  await ada.menu("Profile").click();
  await ada.page.getByRole("link", { name: "1 follower" }).click();
  await ada.button("Follow").click();
  await ada.button("Following").waitFor();
});

await step("they talk", async () => {
  await ben.menu("Messages").click();
  await ben.page.getByRole("link", { name: "ada" }).click();
  await ben.write("Message…", "Hi Ada! Where was that?");
  await ada.page.getByRole("navigation").getByLabel("1 unread").waitFor();
  await ada.menu("Messages").click();
  await ada.page.getByRole("link", { name: "ben" }).click();
  await ada.sees("Hi Ada! Where was that?");
  await ada.write("Message…", "Just behind my house.");
  await ben.sees("Just behind my house.");
});

await step("dora scrolls back to the start of a long conversation", async () => {
  const dora = await Person.arrive(browser, home.url, PHONE);
  await dora.menu("Profile").click();
  await dora.button("Log in").click();
  await dora.signUp("dora");
  const { token } = await call(third.url, "user/login/", { username: "dora", password: PASSWORD });
  const { user_id: peer } = await call(third.url, "user/register/", { username: "eric", password: PASSWORD });
  for (let number = 1; number <= 70; number++) {
    await call(third.url, "message/action/", { token, to_user_id: peer, action_type: 1, content: `Note ${number}` });
  }
  // As with `api.chat_messages_max = 30`.
  await dora.context.route("**/message/chat/**", (route) => {
    const url = new URL(route.request().url());
    url.searchParams.set("limit", 30);
    return route.continue({ url: url.href });
  });
  await dora.page.evaluate((peer) => { location.hash = `#/messages/${peer}`; }, peer);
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
  await ben.menu("Home").click();
  await ben.watches();
  await ben.page.keyboard.press("ArrowDown");
  await ben.video.filter({ hasText: "The lake festival" }).waitFor();
  await ben.watches();
  await ben.button("Comments").click();
  await ben.write("Add a comment…", "What a night!");
  await ben.sees("What a night!");
});

await step("a text that ada had begun is there after a reload", async () => {
  await ada.menu("Home").click();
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
await step("every screen looks well, in both themes and sizes", () => lookAtScreens(browser, home.url, account, out));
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
    for (const [who, person] of Object.entries({ ada, ben })) {
      await person.page.screenshot({ path: `${out}/fault-${who}.png` }).catch(() => {});
      console.error(`${who}: ${person.page.url()}\n${person.faults.join("\n")}`);
    }
    process.exit(1);
  }
  console.log(`ok   ${name} (${((Date.now() - began) / 1000).toFixed(1)} s)`);
}
