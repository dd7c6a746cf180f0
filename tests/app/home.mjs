// The story about the home feed.
import { strict as assert } from "node:assert";

import { DESKTOP, PHONE, arrivePaused } from "./people.mjs";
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
    // The videos that she passed never played, so they are still unseen.
    await hana.video.getByTitle("Why this video").filter({ hasNotText: "Seen before" }).waitFor();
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
}
