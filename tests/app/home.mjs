// The story about the home feed.
import { strict as assert } from "node:assert";

import { DESKTOP, PHONE, Person, arrivePaused } from "./people.mjs";
import { listAt, register, until } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

/** Moves from the video at `position`, counted from 1, to what follows it. */
async function leaveVideo(person, position) {
  const article = person.video.and(person.page.locator(`[aria-posinset='${position}']`));
  await article.waitFor();
  await person.page.keyboard.press("ArrowDown");
  await article.waitFor({ state: "detached" });
}

export async function homeStory({ browser, home, out, sample, step }) {
  await step("hana is told when only seen videos are left, and starts again at the end", async () => {
    const client = await register(home.url, "hana");
    const [first, next] = await listAt(home, client, "feeds/latest")();
    await client.call("POST", "views", { views: [first, next].map(({ id }) => ({ video_id: id, watched_ms: 6_000 })) });
    await until(
      listAt(home, client, "feeds/for-you"),
      (videos) => videos.filter(({ reason }) => reason.kind === "seen").length === 2,
    );
    const hana = await arrivePaused(browser, home.url, PHONE, client);
    await leaveVideo(hana, 1);
    assert.deepEqual(await hana.page.evaluate(() => globalThis.notices), []);
    await leaveVideo(hana, 2);
    await hana.seesNotice("You’re all caught up");
    await hana.video.getByText("Seen before").waitFor();
    await glanceAt(hana, "seen-before", out);
    for (const position of [3, 4]) await leaveVideo(hana, position);
    await hana.button("Start again").waitFor();
    await glanceAt(hana, "caught-up", out);
    await hana.button("Start again").click();
    // She has passed the others without playing them.
    await hana.video.getByText("Seen before").waitFor();
    hana.hasNoErrors();
    await hana.context.close();
  });

  await step("noa is not offered her own video", async () => {
    const noa = await arrivePaused(browser, home.url, DESKTOP, sample.noa);
    for (const position of [1, 2, 3]) await leaveVideo(noa, position);
    await noa.button("Start again").waitFor();
    assert.equal(await noa.page.getByRole("article", { name: "Video by noa" }).count(), 0);
    noa.hasNoErrors();
    await noa.context.close();
  });

  await step("a guest reaches the end, too", async () => {
    const guest = await arrivePaused(browser, home.url, PHONE);
    for (const position of [1, 2, 3, 4]) await leaveVideo(guest, position);
    await guest.sees("You’re all caught up");
    await guest.button("Start again").click();
    await guest.video.waitFor();
    guest.hasNoErrors();
    await guest.context.close();
  });

  await step("Undo lies over no button of the next video, and a phone names the site", async () => {
    const pia = await arrivePaused(browser, home.url, PHONE, await register(home.url, "pia"));
    await pia.choose("Not interested");
    const undo = await pia.button("Undo").boundingBox();
    const actions = await pia.video.locator(".actions").boundingBox();
    assert.ok(undo.y + undo.height < actions.y);
    await glanceAt(pia, "undo", out);
    for (const name of ["Inbox", "Profile", "Home"]) {
      await pia.menu(name).click();
      await pia.menu(name).and(pia.page.locator("[aria-current]")).waitFor();
      await pia.page.getByRole("banner").getByText("yin").waitFor();
      if (name === "Profile") await glanceAt(pia, "site-mark", out);
    }
    pia.hasNoErrors();
    await pia.context.close();
  });

  await linkSteps({ browser, home, out, sample, step });

  await step("a guest on a desktop is told what is missing, and can log in", async () => {
    const guest = await arrivePaused(browser, `${home.url}/#/no/such/page`, DESKTOP);
    await guest.sees("This page doesn’t exist");
    await glanceAt(guest, "not-found", out);
    await guest.open("#/video/999999");
    await guest.reads("It may be private or deleted");
    await guest.context.route("**/v1/feeds/latest*", (route) => route.fulfill({ status: 500, json: { code: 5000 } }));
    await guest.open("#/latest");
    await guest.sees("Videos can’t be loaded");
    await glanceAt(guest, "feed-failed", out);
    await guest.menu("Log in").click();
    await guest.field("Password").waitFor();
    guest.hasNoErrors(404, 500);
    await guest.context.close();
  });

  await step("a browser without import maps says that it is too old", async () => {
    const old = await Person.arrive(browser, home.url, PHONE, (context) =>
      context.addInitScript("delete HTMLScriptElement.supports"),
    );
    await old.reads("This browser is too old");
    await old.page.screenshot({ path: `${out}/too-old.jpg` });
    old.hasNoErrors();
    await old.context.close();
  });
}

async function linkSteps({ browser, home, out, sample, step }) {
  const [first, second, third] = await listAt(home, sample.emil, "feeds/latest")();
  const emil = await arrivePaused(browser, `${home.url}/v/${first.id}`, DESKTOP, sample.emil);
  const { page } = emil;
  const comments = page.getByRole("complementary", { name: "Comments" });
  const isAt = async ({ id, title }, position) => {
    await emil.video.and(page.locator(`[aria-posinset='${position}']`)).waitFor();
    await page.waitForFunction(
      ([id, title]) => location.hash === `#/video/${id}` && document.title.includes(title),
      [id, title],
    );
  };

  await step("the address and the title follow the video, and Back returns to it from another link", async () => {
    await leaveVideo(emil, 1);
    await isAt(second, 2);
    await emil.button("Comments").click();
    await emil.button("Close").click();
    await page.waitForFunction(() => !history.state.panel);
    await leaveVideo(emil, 2);
    await isAt(third, 3);
    await emil.open(`#/video/${first.id}`);
    await isAt(first, 1);
    await page.goBack();
    await isAt(third, 3);
    await page.reload();
    await isAt(third, 1);
  });

  await step("Space plays after a click on the heart, a held L counts once, and C closes the comments", async () => {
    const heart = (pressed) => emil.video.getByRole("button", { name: "Like", pressed });
    await heart(true).click();
    await page.keyboard.press("Space");
    await emil.button("Pause").waitFor();
    await page.keyboard.press("Space");
    await heart(false).waitFor();
    for (let count = 0; count < 4; count++) await page.keyboard.down("l");
    await page.keyboard.up("l");
    await heart(true).waitFor();
    for (const key of ["Tab", "Shift+Tab", "Space"]) await page.keyboard.press(key);
    await heart(false).waitFor();
    await page.keyboard.press("c");
    await comments.and(page.locator(":focus")).waitFor();
    await page.keyboard.press("c");
    await comments.waitFor({ state: "detached" });
  });

  await step("captions stay with the sound, until their button hides them", async () => {
    await sample.lin.call("PUT", `videos/${first.id}/captions/en`, new Blob(["00:00:00,000 --> 00:00:09,000\nA wish"]));
    await emil.open(`#/video/${first.id}`);
    await emil.button("Turn sound on").click();
    await emil.button("Turn sound off").waitFor();
    await emil.sees("A wish");
    await glanceAt(emil, "captions-button", out);
    await emil.button("Captions").click();
    await emil.video.locator(".cues").waitFor({ state: "detached" });
  });

  await step("a sensitive video that he passes with Autoplay on counts as seen", async () => {
    const clip = new URL("clips/sea.mp4", import.meta.url);
    const { id } = await sample.maya.publish("Storm", clip, { sensitive: "true" });
    const reasonOf = (videos) => videos.find((it) => it.id === id)?.reason.kind;
    await until(listAt(home, sample.emil, "feeds/for-you"), reasonOf);
    await page.evaluate(() => localStorage.setItem("yin.autoplay", true));
    await emil.open(`#/video/${id}`);
    await page.reload();
    await emil.button("Watch anyway").waitFor();
    await until(
      () => page.getByRole("article", { name: "Video by" }).count(),
      (count) => count > 1,
    );
    await leaveVideo(emil, 1);
    await emil.menu("Home").click();
    await emil.menu("Search").click();
    await until(listAt(home, sample.emil, "feeds/for-you"), (videos) => reasonOf(videos) === "seen");
  });
  emil.hasNoErrors();
  await emil.context.close();
}
