// The part of the story about playback that needs nothing but the page, so that it also runs in WebKit.
import { PHONE, Person } from "./people.mjs";
import { publishLadder, watchThoroughly } from "./playback.mjs";

export async function watchingStory({ browser, out, sample, step }) {
  const video = await publishLadder(sample.noa, out);
  const guest = await Person.arrive(browser, video.share_url, PHONE);

  await step("a guest follows a share link, and seeks, loops and swipes", async () => {
    await guest.video.waitFor();
    await guest.page.evaluate(watchThoroughly);
  });

  await step("a page opens whose code is imported from blobs", async () => {
    await guest.open("#/settings");
    await guest.sees("Appearance");
  });
  guest.hasNoErrors();
  await guest.context.close();
}
