// The story about a video's statistics.
import { strict as assert } from "node:assert";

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
  maya.hasNoErrors();
  await maya.context.close();
}
