// The story about a video's statistics, saving and pinning.
import { strict as assert } from "node:assert";
import { readFile } from "node:fs/promises";

import { PHONE, Person, arrivePaused } from "./people.mjs";
import { call, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

export async function creatorsStory({ browser, home, out, sample, step }) {
  const video = await sample.maya.publish("Last light", new URL("clips/sea.mp4", import.meta.url));
  // On a busy machine, she would otherwise watch for long enough to count as a view.
  const maya = await arrivePaused(browser, `${home.url}/#/video/${video.id}`, PHONE, sample.maya);

  await step("a guest watches maya's video, and she sees that in its statistics", async () => {
    await maya.choose("Statistics");
    await maya.sees("No plays measured yet");
    await glanceAt(maya, "no-statistics", out);
    const guest = await Person.arrive(browser, `${home.url}/#/video/${video.id}`, PHONE);
    await guest.watches();
    await guest.video.locator("video").evaluate(
      (video) =>
        new Promise((resolve) => {
          let played = 0;
          let last = video.currentTime;
          video.addEventListener("timeupdate", () => {
            played += Math.max(0, video.currentTime - last);
            last = video.currentTime;
            if (played > 4) resolve();
          });
          video.playbackRate = 1;
        }),
    );
    const reported = guest.page.waitForRequest(/\/v1\/views$/);
    await guest.page.evaluate(() => {
      Object.defineProperty(document, "hidden", { value: true });
      document.dispatchEvent(new Event("visibilitychange"));
    });
    await sample.emil.call("POST", "views", { views: [{ video_id: video.id, watched_ms: video.duration_ms }] });
    await sample.noa.call("POST", "views", { views: [{ video_id: video.id, watched_ms: 1_000 }] });
    const headers = await (await reported).allHeaders();
    assert.ok(!headers.authorization && !headers.cookie);
    const stats = () => call(home.url, sample.maya.token, "GET", `videos/${video.id}/stats`);
    await until(stats, ({ guest_play_count, retention }) => guest_play_count === 1 && retention[0] === 3);
    await maya.page.reload();
    await maya.page.getByRole("img", { name: "1 by users, 1 by guests" }).waitFor();
    await maya.page.getByRole("img", { name: "67% watched at least half" }).waitFor();
    await lookAt(maya, "statistics", out);
    await maya.link("Last light").click();
    await maya.sees("2 views");
    guest.hasNoErrors();
    await guest.context.close();
  });
  const cast = { maya, author: sample.maya, video, node: home.url, out, step };
  await save(cast, browser);
  await pin(cast);
  maya.hasNoErrors(409);
  await maya.context.close();
}

async function save({ maya, video, node, out, step }, browser) {
  const saves = async (person) => {
    const [download] = await Promise.all([person.page.waitForEvent("download"), person.choose("Save video")]);
    assert.equal(download.suggestedFilename(), `video-${video.id}.mp4`);
    const played = await (await fetch(video.play_url)).arrayBuffer();
    assert.ok((await readFile(await download.path())).equals(Buffer.from(played)));
    assert.ok(person.page.url().endsWith(`#/video/${video.id}`));
    return new URL(download.url()).origin;
  };
  const allow = async (isOn) => {
    await maya.choose("Edit title and privacy");
    await maya.field("Allow saving").setChecked(isOn);
    if (isOn) await glanceAt(maya, "allow-saving", out);
    await maya.press("Save");
    await maya.page.getByRole("dialog").waitFor({ state: "hidden" });
  };
  await step("she saves her video, and a guest can do so only while she allows it", async () => {
    await saves(maya);
    await allow(true);
    const guest = await arrivePaused(browser, `${node}/#/video/${video.id}`, PHONE);
    // At another origin, as with another node, only the response's header keeps the browser in the app.
    await guest.button("More").waitFor();
    await guest.routeOnce(`**/v1/videos/${video.id}`, async (route) => {
      const json = await call(node, undefined, "GET", `videos/${video.id}`);
      const download_url = json.download_url.replace("127.0.0.1", "localhost");
      await route.fulfill({ json: { ...json, download_url } });
    });
    assert.notEqual(await saves(guest), new URL(guest.page.url()).origin);
    await allow(false);
    await guest.choose("Save video");
    await guest.seesNotice("can no longer be saved");
    await guest.button("More").click();
    await guest.button("Report video").waitFor();
    assert.equal(await guest.button("Save video").count(), 0);
    guest.hasNoErrors();
    await guest.context.close();
  });
}

async function pin({ maya, author, video, out, step }) {
  const tiles = maya.page.locator(".grid a");
  const shows = (videos) =>
    until(
      () => tiles.evaluateAll((links) => links.map((link) => link.hash.split("/").pop())),
      (ids) => String(ids) === String(videos.map(({ id }) => id)),
    );
  await step("she pins three videos, which lead her profile, and is told to unpin one for a fourth", async () => {
    for (const name of ["city", "dunes", "lanterns"])
      await author.publish(name, new URL(`clips/${name}.mp4`, import.meta.url));
    const { items } = await author.call("GET", `users/${author.id}/videos`);
    const [newest, third, second] = items;
    for (const { id } of [third, second]) await author.call("PUT", `videos/${id}/pin`);
    await maya.choose("Pin to profile");
    await maya.seesNotice("Pinned to your profile");
    await maya.menu("Profile").click();
    await shows([video, second, third, newest]);
    assert.equal(await tiles.getByText("Pinned").count(), 3);
    await lookAt(maya, "pinned-videos", out);

    await tiles.nth(3).click();
    await maya.choose("Pin to profile");
    await maya.seesNotice("Unpin one on your profile first");
    await glanceAt(maya, "fourth-pin", out);
    await maya.page.keyboard.press("ArrowUp");
    await maya.page.waitForURL(new RegExp(`/video/${third.id}$`));
    await maya.button("More").click();
    await maya.button("Unpin from profile").waitFor();
    await glanceAt(maya, "own-video-menu", out);
    await maya.press("Unpin from profile");
    await maya.seesNotice("Unpinned");
    await maya.page.goBack();
    await shows([video, second, newest, third]);
  });
}
