// A visitor embeds a video in a page of another origin, until its author opts out. admin.mjs runs this on its site.
import { strict as assert } from "node:assert";
import { once } from "node:events";
import { createServer } from "node:http";

import { DESKTOP, PHONE, Person, loggedIn } from "./people.mjs";
import { until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

const TITLE = "Last boat home #boats";

/** `author` is a client of the API. */
export async function reachStory({ browser, origin, out, author }) {
  const video = await author.publish(TITLE, new URL("clips/sea.mp4", import.meta.url), {
    description: "Across <the> bay",
  });
  await author.call(
    "PUT",
    `videos/${video.id}/captions/en`,
    new Blob(["1\n00:00:00,000 --> 00:00:05,000\nI <3 this boat\n"]),
  );
  const guest = await Person.arrive(browser, video.share_url, PHONE);
  await guest.watches();
  assert.ok((await guest.page.title()).startsWith(`${TITLE} · `));
  assert.equal(await guest.page.locator("meta[property='og:description']").getAttribute("content"), "Across <the> bay");
  await guest.choose("Embed");
  const code = await guest.page.locator(".codes code").textContent();
  await glanceAt(guest, "embed-code", out);
  await guest.press("Done");
  await guest.open("#/tag/boats");
  await guest.button("RSS feed").click();
  await guest.sees(`${origin}/tags/boats/feed.xml`);
  await glanceAt(guest, "rss", out);

  const page = `<!doctype html><html lang="en"><title>A blog</title><link rel="icon" href="data:,"><main><h1>A blog</h1>${code}</main>`;
  const blog = createServer((_, response) => response.setHeader("Content-Type", "text/html; charset=utf-8").end(page));
  await once(blog.listen(0, "127.0.0.1"), "listening");
  const reader = await Person.arrive(browser, `http://localhost:${blog.address().port}`, DESKTOP);
  const frame = reader.page.frameLocator("iframe");
  await frame.getByRole("link", { name: TITLE }).waitFor();
  await frame.locator("video").click({ position: { x: 40, y: 40 } });
  await frame.locator("video").evaluate(
    (video) =>
      new Promise((resolve) => {
        video.addEventListener(
          "timeupdate",
          () => video.currentTime > 0 && video.videoWidth > 0 && resolve(video.pause()),
        );
      }),
  );
  const cue = () =>
    frame.locator("video").evaluate((video) => video.textTracks[0].cues?.[0]?.getCueAsHTML().textContent);
  assert.equal(await until(cue, Boolean), "I <3 this boat");
  await reader.page.screenshot({ path: `${out}/embedded.jpg` });

  const owner = await Person.arrive(browser, `${origin}/#/settings/privacy`, PHONE, loggedIn(author));
  const saved = owner.page.waitForResponse((response) => response.url().endsWith("/reach-limit"));
  await owner.field("Keep my videos on this site").click();
  assert.equal((await saved).status(), 204);
  await lookAt(owner, "privacy", out);
  await reader.page.reload();
  await frame.getByText("This video is unavailable.").waitFor();

  blog.close();
  for (const person of [guest, owner]) person.hasNoErrors();
  reader.hasNoErrors(404);
}
