// The stories about the home feed, a viewer's lists, and conversations.
import { strict as assert } from "node:assert";

import { DESKTOP, PHONE, Person, loggedIn } from "./people.mjs";
import { call, register, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

/** Opens the app without autoplay, because playback takes much CPU time. */
function arrive(browser, url, options, client) {
  return Person.arrive(browser, url, { ...options, reducedMotion: "reduce" }, client && loggedIn(client));
}

/** Returns a function that gets the items of a list at a node, which may lag the one that was written to. */
function listAt(node, client, path) {
  return async () => (await call(node.url, client.token, "GET", path)).items;
}

/** Moves from the video at `position`, counted from 1, to what follows it. */
async function leaveVideo(person, position) {
  const article = person.video.and(person.page.locator(`[aria-posinset='${position}']`));
  await article.waitFor();
  await person.page.keyboard.press("ArrowDown");
  await article.waitFor({ state: "detached" });
}

export async function homeStory({ browser, home, second, third, out, sample, step }) {
  await step("hana is told when only seen videos are left, and starts again at the end", async () => {
    const client = await register(third.url, "hana");
    const [first, next] = await listAt(third, client, "feeds/latest")();
    await client.call("POST", "views", { views: [first, next].map(({ id }) => ({ video_id: id, watched_ms: 6_000 })) });
    await until(listAt(home, client, "feeds/for-you"), (videos) => videos.filter(({ reason }) => reason.kind === "seen").length === 2);
    const hana = await arrive(browser, home.url, PHONE, client);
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
    await hana.video.getByText("Seen before").waitFor();
    hana.hasNoErrors();
    await hana.context.close();
  });

  await step("noa is not offered her own video", async () => {
    const noa = await arrive(browser, second.url, DESKTOP, sample.noa);
    for (const position of [1, 2, 3]) await leaveVideo(noa, position);
    await noa.button("Start again").waitFor();
    assert.equal(await noa.page.getByRole("article", { name: "Video by noa" }).count(), 0);
    noa.hasNoErrors();
    await noa.context.close();
  });

  await step("a guest reaches the end, too", async () => {
    const guest = await arrive(browser, third.url, PHONE);
    for (const position of [1, 2, 3, 4]) await leaveVideo(guest, position);
    await guest.sees("You’re all caught up");
    await guest.button("Start again").click();
    await guest.video.waitFor();
    guest.hasNoErrors();
    await guest.context.close();
  });
}

export async function viewersStory({ browser, home, second, third, out, sample, step }) {
  const client = await register(third.url, "ivo");
  const stranger = await register(second.url, "jo");
  await client.call("PUT", `users/${sample.emil.id}/follow`);
  const emil = await arrive(browser, `${home.url}/#/latest`, PHONE, sample.emil);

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

  await until(listAt(second, client, "feeds/following"), (videos) => videos.length === 1);
  const ivo = await arrive(browser, `${second.url}/#/following`, PHONE, client);

  await step("his follower ivo sees the repost at another node, but not his bookmarks", async () => {
    await ivo.link("emil reposted").waitFor();
    await glanceAt(ivo, "reposted", out);
    await ivo.link("emil reposted").click();
    await ivo.link("Liked").waitFor();
    assert.deepEqual(await ivo.page.locator(".tabs a").allTextContents(), ["Videos", "Liked"]);
  });

  await step("the second tap of a double tap chooses nothing in the menu that the first one opened", async () => {
    await ivo.open("#/following");
    await ivo.page.evaluate(() => new MutationObserver((_, observer) => {
      const mute = [...document.querySelectorAll("dialog .options button")].find((it) => it.textContent.includes("Mute"));
      if (!mute) return;
      observer.disconnect();
      mute.dispatchEvent(new MouseEvent("click", { bubbles: true, detail: 2 }));
    }).observe(document.body, { childList: true, subtree: true }));
    await ivo.button("More").click();
    await ivo.page.getByRole("dialog").getByRole("button", { name: "Mute" }).waitFor();
    await ivo.press("Close");
  });

  await step("a mute can be undone, and one of emil removes his repost from the loaded feed", async () => {
    await ivo.choose("Mute @lin");
    await ivo.button("Undo").click();
    await ivo.link("emil reposted").click();
    await ivo.link("Liked").waitFor();
    await ivo.choose("Mute @emil");
    await ivo.seesNotice("videos by @emil");
    await ivo.page.goBack();
    await ivo.page.getByRole("group", { name: "Feeds" }).waitFor();
    assert.equal(await ivo.page.getByText("emil reposted").count(), 0);
    await client.call("DELETE", `users/${sample.emil.id}/mute`);
  });

  await step("a list and a conversation that could not load recover when the network returns", async () => {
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
    await ivo.openFeed("Latest");
    await ivo.video.getByText("The lake festival").waitFor();
    await ivo.open("#/settings");
    await ivo.link("Muted words").click();
    // He types the second word while the first is saved.
    const field = ivo.field("Word or hashtag");
    await field.waitFor();
    await ivo.routeOnce("**/me/feed-preferences", (route) => field.fill("rain").then(() => route.fallback()));
    await ivo.submit({ "Word or hashtag": "#boats" });
    await ivo.button("Unmute #boats").waitFor();
    assert.equal(await field.inputValue(), "rain");
    await field.press("Enter");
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

export async function conversationsStory({ browser, home, second, third, out, sample, step }) {
  const lin = await arrive(browser, `${home.url}/#/latest`, PHONE, sample.lin);
  const emil = await arrive(browser, `${second.url}/#/latest`, DESKTOP, sample.emil);
  const firstComment = (person) => person.page.locator(".comment").first();

  await step("emil edits his comment, and lin likes and pins it", async () => {
    await emil.button("Comments").click();
    await emil.button("Options for the comment by emil").click();
    await emil.press("Edit comment");
    await emil.page.getByRole("dialog").getByRole("textbox").fill("I could watch this all night.");
    await glanceAt(emil, "edit-comment", out);
    await emil.press("Save");
    await emil.sees("edited");
    const [{ id }] = await listAt(third, sample.lin, "feeds/latest")();
    await until(listAt(home, sample.lin, `videos/${id}/comments`), (comments) => comments.some((it) => it.edited_at));
    await lin.button("Comments").click();
    await lin.button("Like the comment by emil").click();
    await lin.button("Options for the comment by emil").click();
    await lin.press("Pin comment");
    await firstComment(lin).getByText("Pinned").waitFor();
    await glanceAt(lin, "pinned-comment", out);
    await until(listAt(second, sample.emil, `videos/${id}/comments`), ([first]) => first.pinned && first.like_count === 1);
    await emil.button("Close").click();
    await emil.button("Comments").click();
    await firstComment(emil).filter({ hasText: "Pinned" }).getByText("I could watch this all night.").waitFor();
    await emil.button("Like the comment by emil 1").waitFor();
  });

  await step("messages from strangers wait as requests: lin declines one, and accepts emil's", async () => {
    await sample.maya.call("POST", `conversations/${sample.lin.id}/messages`, { text: "Buy my lanterns!" });
    await lin.open("#/inbox");
    await lin.menu("Inbox").locator("em").waitFor({ state: "detached" });
    await lin.open("#/messages");
    await emil.open(`#/messages/${sample.lin.id}`);
    await emil.write("Message…", "Where is that lake?");
    await lin.link("Message requests 2").waitFor();
    await lin.sees("No conversations yet");
    assert.equal(await lin.menu("Inbox").locator("em").count(), 0);
    await lin.link("Message requests").click();
    await lin.link("Buy my lanterns!").waitFor();
    await glanceAt(lin, "requests", out);
    await lin.link("Buy my lanterns!").click();
    await lin.button("Decline").click();
    await lin.link("Declined").click();
    await lin.link("Buy my lanterns!").waitFor();
    await lin.button("Back").click();
    await lin.link("Where is that lake?").click();
    await lin.sees("emil wants to message you");
    await lookAt(lin, "request", out);
    const { peer_read_up_to } = await sample.emil.call("GET", `conversations/${sample.lin.id}/messages`);
    assert.ok(!Number(peer_read_up_to), "a stranger gets no read receipt");
    await lin.button("Accept").click();
    await emil.sees("Seen");
  });

  await step("each deletes a message, and it disappears for both", async () => {
    await lin.write("Message…", "Behind my house, at 12 Pier Road.");
    await emil.page.getByRole("log").getByText("12 Pier Road").waitFor();
    await lin.choose("Delete a message");
    await lin.button("Delete message").click();
    await lin.press("Delete");
    for (const { page } of [lin, emil]) await page.getByRole("log").getByText("Message deleted").waitFor();
    await emil.page.locator(".inbox").getByText("Message deleted").waitFor();
    await glanceAt(lin, "deleted-message", out);
    await emil.page.getByRole("log").getByText("Where is that lake?").click();
    await emil.button("Delete message").click();
    await emil.press("Delete");
    await lin.page.getByText("Where is that lake?").waitFor({ state: "detached" });
    // His only message is deleted, and she can still report it.
    await lin.choose("Report a message");
    await lin.page.locator(".is-picking-report .line .report").waitFor();
  });
  for (const person of [lin, emil]) {
    person.hasNoErrors();
    await person.context.close();
  }
}
