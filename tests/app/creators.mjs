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

async function save({ maya, author, video, node, out, step }, browser) {
  const saves = async (person) => {
    const [download] = await Promise.all([person.page.waitForEvent("download"), person.choose("Save video")]);
    assert.equal(download.suggestedFilename(), `video-${video.id}.mp4`);
    const played = await (await fetch(video.play_url)).arrayBuffer();
    assert.ok((await readFile(await download.path())).equals(Buffer.from(played)));
    assert.ok(person.page.url().endsWith(`#/video/${video.id}`));
    return download.url();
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
    await guest.button("More").waitFor();
    assert.doesNotMatch(await saves(guest), /^blob:/);
    await allow(false);
    await guest.choose("Save video");
    await guest.seesNotice("can no longer be saved");
    await guest.button("More").click();
    await guest.button("Report video").waitFor();
    assert.equal(await guest.button("Save video").count(), 0);
    guest.hasNoErrors();
    await guest.context.close();
  });
  await step("a file at another origin is saved, and its failure leaves the app open", async () => {
    const other = node.replace("127.0.0.1", "localhost");
    const url = `${node}/#/video/${video.id}`;
    const person = await arrivePaused(browser, url, PHONE, author);
    // The policy allows that origin, as it would another node or a CDN.
    await person.routeOnce(`${node}/`, async (route) => {
      const response = await route.fetch();
      const policy = response.headers()["content-security-policy"].replace("connect-src", `connect-src ${other}`);
      await route.fulfill({ response, headers: { ...response.headers(), "content-security-policy": policy } });
    });
    // Chromium takes a fulfilled page for a public one.
    await person.context.grantPermissions(["local-network-access"]);
    await person.page.reload();
    await person.button("More").waitFor();
    const json = await author.call("GET", `videos/${video.id}`);
    json.download_url = json.download_url.replace(node, other);
    await person.context.route(`**/v1/videos/${video.id}`, (route) => route.fulfill({ json }));
    let status = 200;
    // The probe succeeds, and the file fails after it.
    await person.context.route(`${other}/**`, (route) => {
      if (status === 200 || route.request().headers().range) return route.fallback();
      return route.fulfill({ status, json: { code: 4002 }, headers: { "Access-Control-Allow-Origin": "*" } });
    });
    assert.match(await saves(person), /^blob:/);
    for (const failure of [
      { status: 404, notice: "can no longer be saved" },
      { status: 503, notice: "couldn’t be saved" },
    ]) {
      status = failure.status;
      await person.choose("Save video");
      await person.seesNotice(failure.notice);
      assert.equal(person.page.url(), url);
    }
    await glanceAt(person, "not-saved", out);
    person.hasNoErrors(404, 503);
    await person.context.close();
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
