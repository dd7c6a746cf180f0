// The story about transcoding: an upload that Chromium cannot play, its cover, and a slow connection.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";

import { PHONE, Person, loggedIn } from "./people.mjs";
import { register, until } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

const HEVC = new URL("../fixtures/hevc.mp4", import.meta.url).pathname;
/** A video that takes this long to arrive counts as a measurement, however small it is. */
const SLOW_MS = 2_500;

export async function processingStory({ browser, home, out, sample, step }) {
  const ada = await Person.arrive(browser, `${home.url}/#/upload`, PHONE, loggedIn(await register(home.url, "ada")));
  const newest = async () => (await sample.lin.call("GET", "feeds/latest")).items;

  await step("ada sees her HEVC video being processed, and chooses its cover", async () => {
    let release;
    const seen = new Promise((resolve) => { release = resolve; });
    await ada.page.route(/\/v1\/videos\/\d+$/, (route) => seen.then(() => route.continue()));
    await ada.page.getByLabel("Title").fill("From my new phone");
    await ada.page.locator("input[type=file]").setInputFiles(HEVC);
    await ada.button("Post").click();
    await ada.sees("Processing…");
    await lookAt(ada, "processing", out);
    release();
    await ada.sees("Your video is published.");
    const [{ cover_url }] = await until(newest, ([video]) => video.title === "From my new phone");
    await ada.button("Choose a cover").click();
    await ada.field("Frame for the cover").fill("1500");
    await lookAt(ada, "choose-cover", out);
    await ada.button("Use this frame").click();
    await ada.seesNotice("The cover will change");
    await until(newest, ([video]) => video.cover_url !== cover_url);
  });

  await step("it plays, the app measures the bandwidth, and a slow connection gets the small rendition", async () => {
    const [own] = await newest();
    // The sample clips are smaller than their renditions.
    const recipe = "-v error -y -f lavfi -i testsrc2=size=540x960:duration=2 -c:v libx264 -preset ultrafast -b:v 3M";
    execFileSync("ffmpeg", [...recipe.split(" "), `${out}/large.mp4`]);
    const large = await sample.lin.publish("Colours", `${out}/large.mp4`);
    const pace = () => ada.page.evaluate(() => Number(localStorage.getItem("yin.pace")));
    await ada.page.route(new RegExp(`/media/video/${own.id}-`), async (route) => {
      await sleep(SLOW_MS);
      await route.continue();
    });
    const before = await pace();
    await watchAfterReload(ada, own);
    await until(pace, (after) => after > 0 && after !== before);

    await until(newest, ([video]) => video.sources.length === 2);
    await ada.page.addInitScript(() => localStorage.setItem("yin.pace", "1"));
    await watchAfterReload(ada, large);
    const size = await ada.video.locator("video").evaluate((video) => Math.min(video.videoWidth, video.videoHeight));
    assert.equal(size, 360);
  });
  ada.hasNoErrors();
  await ada.context.close();
}

/** The reload empties the browser's media cache. The app is then running, so it chooses the file, not boot.js. */
async function watchAfterReload(person, video) {
  await person.open("#/upload");
  await person.page.reload();
  await person.page.getByLabel("Title").waitFor();
  await person.open(`#/video/${video.id}`);
  await person.watches();
}
