// The story about a viewer's lists.
import { strict as assert } from "node:assert";

import { PHONE, arrivePaused } from "./people.mjs";
import { listAt, register, until } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

export async function viewersStory({ browser, home, out, sample, step }) {
  const client = await register(home.url, "ivo");
  const stranger = await register(home.url, "jo");
  await client.call("PUT", `users/${sample.emil.id}/follow`);
  const emil = await arrivePaused(browser, `${home.url}/#/latest`, PHONE, sample.emil);

  await step("emil bookmarks and reposts a video, and finds it on his profile", async () => {
    await emil.video.getByText("The lake festival").waitFor();
    await Promise.all([emil.page.waitForResponse(/\/bookmark$/), emil.button("Bookmark").click()]);
    await emil.button("Share").click();
    await emil.press("Repost to your followers");
    await emil.seesNotice("Reposted");
    await emil.menu("Profile").click();
    for (const tab of ["Reposts", "Bookmarks"]) {
      await emil.link(tab).click();
      await emil.page.locator(".tabs [aria-current]", { hasText: tab }).waitFor();
      await emil.link("The lake festival").waitFor();
    }
    await glanceAt(emil, "bookmarks", out);
    await emil.link("The lake festival").click();
    await emil.page.reload();
    await emil.video.getByRole("button", { name: "Bookmark", pressed: true }).waitFor();
    await Promise.all([emil.page.waitForResponse(/\/bookmark$/), emil.button("Bookmark").click()]);
    await emil.button("Back").click();
    await emil.sees("No bookmarks yet");
    emil.hasNoErrors();
    await emil.context.close();
  });

  await until(listAt(home, client, "feeds/following"), (videos) => videos.length === 1);
  const ivo = await arrivePaused(browser, `${home.url}/#/following`, PHONE, client);

  await step("his follower ivo sees the repost at another node, but not his bookmarks", async () => {
    await ivo.link("emil reposted").waitFor();
    await glanceAt(ivo, "reposted", out);
    await ivo.link("emil reposted").click();
    await ivo.link("Liked").waitFor();
    assert.deepEqual(await ivo.page.locator(".tabs a").allTextContents(), ["Videos", "Liked"]);
  });

  await step("a mute can be undone, and one of emil removes his repost from the loaded feed", async () => {
    await ivo.open("#/following");
    await ivo.choose("Mute @lin");
    await ivo.button("Undo").click();
    await ivo.link("emil reposted").click();
    await ivo.link("Liked").waitFor();
    await ivo.choose("Mute @emil");
    await ivo.seesNotice("see @emil in your feed");
    await ivo.page.goBack();
    await ivo.page.getByRole("group", { name: "Feeds" }).waitFor();
    assert.equal(await ivo.page.getByText("emil reposted").count(), 0);
    await client.call("DELETE", `users/${sample.emil.id}/mute`);
  });

  await step("a list and a conversation that could not load recover when the network returns", async () => {
    // The code of a page cannot load without the network.
    await ivo.open("#/messages");
    await ivo.sees("No conversations yet");
    ivo.hasNoErrors();
    await ivo.context.setOffline(true);
    await ivo.open(`#/user/${client.id}/bookmarks`);
    await ivo.button("Try again").waitFor();
    await ivo.context.setOffline(false);
    await ivo.sees("No bookmarks yet");
    await ivo.context.setOffline(true);
    await ivo.open(`#/messages/${stranger.id}`);
    await ivo.page.locator(".conversation .problem").waitFor();
    await ivo.context.setOffline(false);
    await ivo.page.locator(".conversation header").getByText("@jo").waitFor();
    ivo.faults.length = 0;
  });

  await step("ivo mutes a hashtag and a word, and the feeds that he has loaded omit them", async () => {
    await ivo.button("Back").click();
    await ivo.openFeed("Latest");
    await ivo.video.getByText("The lake festival").waitFor();
    await ivo.open("#/settings");
    await ivo.link("Muted words").click();
    // He enters the second word while the first is saved.
    const release = await ivo.holdNext("PATCH", "**/me/feed-preferences");
    await ivo.field("Word or hashtag").pressSequentially("#boats\nrain\n");
    release();
    await ivo.button("Unmute #boats").waitFor();
    await ivo.button("Unmute rain").waitFor();
    await glanceAt(ivo, "muted-words", out);
    await ivo.open("#/latest");
    await ivo.video.getByText("Four friends").waitFor();
    assert.equal(await ivo.page.getByRole("article", { name: "Video by" }).count(), 1);
    await ivo.open("#/settings/muted-words");
    await ivo.button("Unmute #boats").click();
    await ivo.button("Unmute #boats").waitFor({ state: "detached" });
    await ivo.open("#/latest");
    await ivo.video.getByText("The lake festival").waitFor();
  });
  ivo.hasNoErrors();
  await ivo.context.close();
}
