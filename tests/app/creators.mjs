// The story about recording in the app, and a video's statistics. It needs Chromium with `FAKE_CAMERAS`.
import { strict as assert } from "node:assert";

import { PHONE, Person, loggedIn } from "./people.mjs";
import { call, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

export const FAKE_CAMERAS = ["--use-fake-device-for-media-stream=device-count=2", "--use-fake-ui-for-media-stream"];

export async function creatorsStory({ browser, home, out, sample, step }) {
  const maya = await Person.arrive(browser, `${home.url}/#/upload`, PHONE, async (context) => {
    await loggedIn(sample.maya)(context);
    await context.addInitScript(watchDevices);
  });
  const tracks = () =>
    maya.page.evaluate(() => globalThis.tracks.map(({ kind, label, readyState }) => ({ kind, label, readyState })));
  const deny = (...kinds) =>
    maya.page.evaluate((kinds) => {
      globalThis.denied = kinds;
    }, kinds);
  const recordUntil = (seconds) =>
    maya.page.waitForFunction(
      (seconds) => Number(document.querySelector("[role=timer]").textContent.match(/:(\d+)/)[1]) >= seconds,
      seconds,
    );
  let video;

  await step("maya is told why the camera or the microphone is missing", async () => {
    await deny("video", "audio");
    await maya.link("Record a video").click();
    await maya.sees("Allow access to your camera");
    await glanceAt(maya, "camera-denied", out);
    await deny("audio");
    await maya.button("Try again").click();
    await maya.reads("recording without sound");
    await maya.button("Close").click();
    await deny();
  });

  await step("she records with a pause and a switch of cameras, and posts it", async () => {
    await maya.link("Record a video").click();
    await maya.button("Start recording").click();
    await recordUntil(1);
    await maya.button("Pause").click();
    await maya.sees("Paused");
    await glanceAt(maya, "recorder", out);
    await maya.button("Close").click();
    await maya.press("Cancel");
    await maya.button("Switch camera").click();
    await maya.button("Resume").click();
    await recordUntil(3);
    // She closes the recorder while a slow camera opens. It must not resume behind the question.
    await maya.page.evaluate(() => {
      globalThis.opening = Promise.withResolvers();
    });
    await maya.button("Switch camera").click();
    await maya.button("Close").click();
    await maya.page.evaluate(() => globalThis.opening.resolve());
    await maya.page.locator(".shutter:enabled").waitFor();
    assert.equal(await maya.page.locator(".is-recording").count(), 0);
    await maya.press("Cancel");
    // Leaving the page turns the camera off, and keeps the recording.
    await maya.page.goBack();
    await maya.link("Review your recording").click();
    const used = await tracks();
    assert.equal(new Set(used.filter(({ kind }) => kind === "video").map(({ label }) => label)).size, 2);
    assert.ok(used.every(({ readyState }) => readyState === "ended"));
    await maya.page.waitForFunction(() => {
      const { currentTime, duration } = document.querySelector(".recorder video") ?? {};
      return currentTime > 0.3 && currentTime < duration - 0.3;
    });
    await maya.page.locator(".recorder video").evaluate((video) => video.pause());
    await glanceAt(maya, "review", out);
    await maya.button("Use video").click();
    await maya.page.getByRole("group", { name: "Trim" }).waitFor();
    await maya.page.getByLabel("Title").fill("Both of my cameras");
    await maya.button("Post").click();
    await maya.sees("Your video is published.");
    [video] = (await call(home.url, sample.maya.token, "GET", `users/${sample.maya.id}/videos`)).items;
    assert.ok(video.width < video.height && video.duration_ms > 2_000, JSON.stringify(video));
  });

  await step("a guest watches it at another node, and she sees that in its statistics", async () => {
    // On a busy machine, she would otherwise watch for long enough to count as a view.
    await maya.page.evaluate(() => {
      localStorage.setItem("yin.autoplay", false);
      dispatchEvent(new StorageEvent("storage", { key: "yin.autoplay" }));
    });
    await maya.link("Watch it").click();
    await maya.choose("Statistics");
    await maya.sees("No plays measured yet");
    await glanceAt(maya, "no-statistics", out);
    const guest = await Person.arrive(browser, `${home.url}/#/video/${video.id}`, PHONE);
    await guest.watches();
    await guest.video.locator("video").evaluate(
      (video) =>
        new Promise((resolve) => {
          let [played, last] = [0, video.currentTime];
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
    await maya.link("Both of my cameras").click();
    await maya.sees("2 views");
    guest.hasNoErrors();
    await guest.context.close();
  });
  maya.hasNoErrors();
  await maya.context.close();
}

/** Runs in the page. Keeps all `tracks`, denies the kinds of devices in `denied`, and waits for `opening`. */
function watchDevices() {
  const { mediaDevices } = navigator;
  const getUserMedia = mediaDevices.getUserMedia.bind(mediaDevices);
  Object.assign(globalThis, { tracks: [], denied: [] });
  mediaDevices.getUserMedia = async (wanted) => {
    if (denied.some((kind) => wanted[kind])) throw new DOMException("Permission denied", "NotAllowedError");
    await globalThis.opening?.promise;
    const stream = await getUserMedia(wanted);
    tracks.push(...stream.getTracks());
    return stream;
  };
}
