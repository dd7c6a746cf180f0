// The story about moderation, privacy and leaving. At the end, the feed and
// the site's limits are as before.
import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { DESKTOP, PASSWORD, PHONE, Person, loggedIn } from "./people.mjs";
import { call, logIn, register } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

const CLIP = new URL("clips/dunes.mp4", import.meta.url).pathname;
const TITLE = "Win a free trip to the desert";
const RULES = "Be kind. Post only what you filmed yourself.";
const REASON = "Spam and scams aren’t allowed here.";
const APPEAL = "It’s a real raffle, run by our school.";

export async function communityStory({ browser, home, out, step }) {
  const moderator = await register(home.url, "mira");
  await Promise.all([
    operate("user", "role", "mira", "admin"),
    configure({ "site.name": "Lakeside", "site.rules": RULES, "site.contact": "hello@example.org" }),
    configure({ registration: "invite", "quota.uploads_per_day": "1" }),
  ]);
  const [mira, guest, theo] = await Promise.all([
    Person.arrive(
      browser,
      `${home.url}/#/moderation/invites`,
      { ...PHONE, colorScheme: "dark", isStill: true },
      loggedIn(moderator),
    ),
    Person.arrive(browser, `${home.url}/#/settings`, { ...PHONE, isStill: true }),
    Person.arrive(browser, `${home.url}/#/about`, { ...DESKTOP, isStill: true }),
  ]);
  const look = (person, name) => glanceAt(person, name, out);
  const cast = { mira, guest, theo, moderator, node: home.url, step, look };
  const video = await joinAndPost(cast);
  await takeDownAndRestore(cast, video);
  await reportAndMute(cast);
  await keepPrivate(cast, video);
  await leave(cast, video);
  for (const person of [mira, guest, theo]) {
    person.hasNoErrors(403, 404, 429);
    await person.context.close();
  }
}

/** Returns theo's video. */
async function joinAndPost({ mira, guest, theo, node, step, look }) {
  let video;
  await step("mira invites theo, who reads the rules and signs up", async () => {
    await mira.button("New invitation").click();
    await mira.press("Create link");
    const link = new URL(await mira.page.locator(".codes code").textContent());
    await mira.press("Done");
    await theo.sees(RULES);
    await theo.open(link.hash);
    await theo.page.getByRole("dialog").getByText("Rules", { exact: true }).click();
    await theo.page.getByRole("dialog", { name: "Join Lakeside" }).getByText(RULES).waitFor();
    await look(theo, "invited");
    await theo.submit({ "User name": "theo", Password: PASSWORD });
    await theo.seesNotice("Welcome!");
    await theo.page.waitForURL(/#\/$/);
  });

  await step("he posts an unlisted, sensitive video, and meets his quota", async () => {
    const post = async () => {
      await theo.page.locator("input[type=file]").setInputFiles(CLIP);
      await theo.page.getByLabel("Title").fill(TITLE);
      await theo.field("Who can watch").selectOption("Anyone with the link");
      await theo.page.getByText("More options").click();
      await theo.field("Mark as sensitive").check();
      await theo.field("Allow comments").uncheck();
      await theo.button("Post").click();
    };
    await theo.menu("Upload").click();
    await post();
    await theo.button("Share link").waitFor();
    await theo.button("Post another one").click();
    await post();
    await theo.reads(/today’s limit of uploads\. You can try again from \w+/);
    await theo.open("#/settings/storage");
    await theo.sees("1 of 1");
    const author = await logIn(node, "theo");
    [video] = (await author.call("GET", `users/${author.id}/videos`)).items;
  });

  await step("a guest needs the link's key, passes the warning, and outlasts an expired URL", async () => {
    await guest.open(`#/video/${video.id}`);
    await guest.sees("This video isn’t available.");
    // The first response has media URLs that the server rejects, like those of a page that was open for hours.
    await guest.routeOnce(`**/v1/videos/${video.id}?*`, async (route) => {
      const json = await call(node, undefined, "GET", route.request().url().split("/v1/")[1]);
      const play_url = json.play_url.replace(/\?.*/, "?expired");
      await route.fulfill({
        headers: { "Access-Control-Allow-Origin": "*" },
        json: { ...json, play_url, sources: [] },
      });
    });
    const link = new URL(video.share_url);
    await guest.page.goto(new URL(link.pathname + link.search, guest.page.url()).href);
    await guest.sees("Sensitive content");
    await look(guest, "sensitive");
    assert.ok(await guest.page.evaluate(() => [...document.querySelectorAll("video")].every((one) => one.paused)));
    await guest.button("Watch anyway").click();
    await guest.watches();
    await guest.button("Comments").click();
    await guest.sees("No comments yet");
    await guest.sees("Comments are turned off.");
    await guest.button("Close").click();
  });
  return video;
}

async function takeDownAndRestore({ mira, guest, theo, step, look }, video) {
  const link = `#/video/${video.id}${new URL(video.share_url).search}`;
  await step("the guest reports it, mira takes it down, and the guest learns the outcome", async () => {
    await guest.choose("Report video");
    await look(guest, "report");
    await guest.press("Spam or scam");
    await guest.field("Details (optional)").fill("The link asks for a credit card.");
    await guest.press("Send report");
    await guest.link("Your reports").waitFor();
    await mira.menu("Inbox").click();
    await mira.link("Moderation").click();
    await mira.sees("The link asks for a credit card.");
    await look(mira, "queue");
    await mira.button("Play").click();
    await mira.page.waitForFunction(() => document.querySelector(".case video")?.currentTime > 0);
    await mira.button("Take down and block file").click();
    await mira.sees("There are no open reports.");
    await guest.link("Your reports").click();
    await guest.sees("Action taken");
    await guest.page.reload();
    await guest.open(link);
    await guest.sees("This video isn’t available.");
  });

  await step("theo reads the reason and appeals, and mira restores the video", async () => {
    await theo.menu("Profile").click();
    await theo.page.locator(".grid").getByText("Taken down").waitFor();
    await theo.menu("Inbox").click();
    const badge = theo.menu("Inbox").locator("em");
    await badge.waitFor();
    await theo.link("Account status 1").click();
    await badge.waitFor({ state: "detached" });
    await theo.sees("Your video was taken down");
    await theo.reads(REASON);
    await look(theo, "account-status");
    await theo.button("Appeal").click();
    await theo.field("Why is it wrong?").fill(APPEAL);
    await theo.press("Send appeal");
    await theo.sees("Appeal in review");
    await mira.link("Appeals").click();
    await mira.reads(APPEAL);
    await mira.button("History").click();
    await mira.page.getByRole("region", { name: "History" }).getByText(REASON).waitFor();
    await look(mira, "appeals");
    await mira.button("Restore").click();
    await mira.sees("There are no open appeals.");
    await theo.sees("Appeal accepted");
    // What the counts add to the page must not move its links.
    const { promise: measured, resolve: release } = Promise.withResolvers();
    await mira.context.route("**/v1/moderation/stats", (route) => measured.then(() => route.fallback()));
    await mira.link("Manage").click();
    // Its width depends on whether the page has a scroll bar.
    const measure = async () => ({ ...(await mira.link("Audit log").boundingBox()), width: 0 });
    const place = await measure();
    release();
    await mira.reads("This site has no backups");
    assert.deepEqual(await measure(), place);
    await mira.link("Audit log").click();
    await mira.sees("Appeal accepted");
    await look(mira, "audit-log");
    await guest.page.reload();
    await guest.video.getByText(TITLE).waitFor();
    await guest.open("#/settings");
  });
}

async function reportAndMute({ mira, theo, moderator, step }) {
  await step("theo reports a comment and a message, mutes noa, and mira dismisses the reports", async () => {
    const report = async () => {
      await theo.press("Something else");
      await theo.press("Send report");
      await theo.press("Done");
    };
    const {
      items: [{ id }],
    } = await moderator.call("GET", "users?name=theo");
    await moderator.call("POST", `conversations/${id}/messages`, { text: "Welcome back!" });
    await theo.open(`#/messages/${moderator.id}`);
    await theo.sees("Welcome back!");
    await theo.chooseForMessage("Welcome back!", "Report message");
    await report();
    await theo.open("#/latest");
    await theo.button("Comments").click();
    await theo.button("Options for the comment by emil").click();
    await theo.press("Report comment");
    await report();
    await theo.button("Close").click();
    await theo.button("Next video").click();
    await theo.video.getByText("Last boat home").waitFor();
    await theo.choose("Mute @noa");
    await theo.video.getByText("Rain at two").waitFor();
    await theo.watches();
    await mira.menu("Inbox").click();
    await mira.link("Moderation").click();
    await mira.page
      .locator(".case", { hasText: "I could watch this" })
      .getByRole("button", { name: "Dismiss" })
      .click();
    // The case about her own message is for the operator.
    const { stdout } = await operate("user", "cases", "mira");
    await operate("user", "close-case", stdout.match(/case (\d+): a message\n.*Welcome back!/)[1]);
    await mira.sees("There are no open reports.");
  });
}

async function keepPrivate({ mira, theo, moderator, step, look }, video) {
  const profile = `users/${video.author.id}`;
  await step("theo makes his account private, and accepts mira's follow request", async () => {
    await theo.menu("Settings").click();
    await theo.link("Privacy").click();
    await Promise.all([theo.page.waitForResponse(/me\/privacy/), theo.field("Private account").check()]);
    await look(theo, "privacy");
    await mira.open(`#/user/${video.author.id}`);
    await mira.sees("This account is private");
    await Promise.all([mira.page.waitForResponse(/\/follow$/), mira.button("Follow").click()]);
    await mira.button("Requested").waitFor();
    await theo.link("Follow requests").click();
    await theo.button("Accept @mira").click();
    await theo.sees("No follow requests");
    assert.ok((await moderator.call("GET", profile)).followed);
  });

  await step("he shows his video to followers, removes her, blocks her, and relents", async () => {
    await theo.menu("Profile").click();
    await theo.link(TITLE).click();
    await theo.watches();
    await theo.choose("Edit title and privacy");
    await theo.field("Who can watch").selectOption("Followers");
    await theo.field("Label as AI-generated").check();
    await theo.press("Save");
    for (const badge of ["Followers only", "AI-generated"]) await theo.video.getByText(badge).waitFor();
    assert.equal((await moderator.call("GET", `${profile}/videos`)).items.length, 1);
    await theo.open(`#/user/${moderator.id}`);
    await theo.choose("Remove this follower");
    await theo.press("Remove");
    await theo.seesNotice("@mira no longer follows you.");
    await assert.rejects(moderator.call("GET", `videos/${video.id}`), { status: 404 });
    await theo.choose("Block @mira");
    await look(theo, "block");
    await theo.press("Block");
    await theo.sees("You blocked @mira");
    await theo.open("#/settings/blocked");
    await theo.button("Unblock @mira").click();
    await theo.sees("No blocked accounts");
  });
}

async function leave({ mira, theo, node, step, look }, video) {
  await step("theo deletes his video, is suspended, downloads his data, and deletes his account", async () => {
    await theo.open(`#/video/${video.id}`);
    await theo.choose("Delete video");
    await theo.press("Delete");
    await theo.link("Post your first video").waitFor();
    await mira.choose("Moderate");
    await mira.button("Suspend").click();
    await look(mira, "suspend");
    await mira.press("Suspend");
    await mira.button("End suspension").waitFor();
    await theo.page.reload();
    await theo.page.getByRole("dialog").getByRole("link", { name: "See why" }).click();
    await theo.reads("Your account is suspended until");
    await theo.open("#/settings/delete");
    await theo.link("Download your data first").click();
    await theo.button("Request download").waitFor();
    await theo.submit({ Password: PASSWORD });
    const zip = await fetch(await theo.link("Download ZIP").getAttribute("href"));
    assert.equal((await zip.text()).slice(0, 2), "PK");
    await theo.button("Back").click();
    await theo.button("Delete account").waitFor();
    await theo.submit({ Password: PASSWORD });
    await theo.press("Delete forever");
    await theo.seesNotice("Your account was deleted.");
    await assert.rejects(logIn(node, "theo"), { status: 401 });
  });
}

/** Runs a command of the operator on the first node. */
export function operate(...words) {
  return promisify(execFile)(process.env.YIN_APP_PROGRAM, [...words, "--data", process.env.YIN_APP_DATA]);
}

export function configure(settings) {
  return Promise.all(Object.entries(settings).map((setting) => operate("config", "set", ...setting)));
}
