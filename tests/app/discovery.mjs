// The story about the feeds, search and the watch history.
import { strict as assert } from "node:assert";

import { PHONE, Person, loggedIn } from "./people.mjs";
import { register, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

export async function discoveryStory({ browser, home, out, step }) {
  const client = await register(home.url, "gil");
  const gil = await Person.arrive(browser, home.url, PHONE, loggedIn(client));
  const items = async (path) => (await client.call("GET", path)).items;
  const shows = (label) => gil.video.and(gil.page.getByLabel(label, { exact: true }));

  await step("gil asks why a video is recommended, rejects it, and undoes that", async () => {
    await gil.watches();
    const first = await gil.video.getAttribute("aria-label");
    await glanceAt(gil, "for-you", out);
    await gil.video.getByTitle("Why this video").click();
    await gil.page.getByRole("dialog", { name: "Why this video" }).waitFor();
    await glanceAt(gil, "why-this-video", out);
    await gil.press("Not interested");
    await gil.button("Undo").click();
    await shows(first).waitFor();
    await gil.choose("Not interested");
    await shows(first).waitFor({ state: "detached" });
    await gil.watches();
    assert.ok((await items("feeds/for-you")).every(({ title }) => !first.endsWith(title)));
  });

  await step("he finds lin by her display name, and follows her from the empty Following feed", async () => {
    await gil.openFeed("Following");
    await gil.link("Find people").click();
    await gil.page.locator(".search").getByText("People to follow").waitFor();
    await gil.page.getByRole("searchbox").pressSequentially("xiaoy");
    await gil.page.waitForURL(/q=xiaoy/);
    await gil.sees("Lin Xiaoyu");
    await gil.page.goBack();
    const row = gil.page.getByRole("feed").getByRole("listitem").filter({ hasText: "Lin Xiaoyu" });
    await row.getByRole("button", { name: "Follow" }).click();
    await gil.button("Watch their videos").waitFor();
    await gil.link("noa").click();
    await gil.button("Back").click();
    await gil.button("Watch their videos").click();
    await gil.video.getByText("The lake festival").waitFor();
  });

  await step("he follows a hashtag and a mention, and searches", async () => {
    await gil.video.getByRole("link", { name: "#boats" }).click();
    await gil.link("Last boat home").click();
    await gil.video.getByRole("link", { name: "@lin" }).click();
    await gil.page.getByRole("heading", { name: "Lin Xiaoyu" }).waitFor();
    await gil.button("Back").click();
    await gil.video.getByText("Last boat home").waitFor();
    await gil.menu("Search").click();
    await gil.link("Hashtags").click();
    await gil.link("boats 2 videos").waitFor();
    await gil.page.getByRole("searchbox").fill("trav");
    await gil.page.waitForURL(/q=trav/);
    await gil.link("travel 2 videos").waitFor();
    await gil.link("Videos").click();
    await gil.link("Four friends").waitFor();
    await gil.button("Clear the search").click();
    await gil.sees("Trending now");
    await gil.link("The lake festival").waitFor();
    await gil.page.getByRole("searchbox").blur();
    await lookAt(gil, "search", out);
  });

  await step("what he watches is counted, until he clears his history", async () => {
    await gil.link("The lake festival").click();
    await gil.watches();
    await gil.choose("Full screen");
    await gil.button("Exit full screen").waitFor();
    await gil.page.keyboard.press(">");
    await gil.page.mouse.move(150, 250);
    await gil.page.mouse.down();
    await gil.sees("2× speed");
    // A view counts after 3 s.
    await gil.video.locator("video").evaluate((video) => {
      video.currentTime = 0;
    });
    await gil.page.waitForFunction(() => document.querySelector("article[tabindex='0'] video").currentTime > 4);
    await gil.page.mouse.up();
    assert.equal(await gil.video.locator("video").evaluate((video) => video.playbackRate), 1.25);
    await gil.open("#/settings");
    await gil.page.waitForFunction(() => !document.fullscreenElement);
    await until(
      () => items("me/history"),
      (videos) => videos.length > 0,
    );
    await gil.link("Feed and history").click();
    await gil.link("The lake festival").waitFor();
    await gil.field("Personalized feed").uncheck();
    await glanceAt(gil, "history", out);
    await gil.button("Clear history").click();
    await gil.press("Clear");
    await gil.sees("No watch history");
    assert.deepEqual(await items("me/history"), []);
    await until(
      () => client.call("GET", "me/feed-preferences"),
      ({ personalized }) => !personalized,
    );
  });
  gil.hasNoErrors();
  await gil.context.close();
}
