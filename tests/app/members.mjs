// An admin closes the site and invites somebody, who finds the others and is told of a new video.
import { strict as assert } from "node:assert";

import { configure, operate } from "./community.mjs";
import { DESKTOP, PASSWORD, PHONE, Person } from "./people.mjs";
import { call, register, until } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

const CLIP = new URL("../fixtures/clip1.mp4", import.meta.url);
const DESCRIPTION = "Clips from our rowing club.";
/** With the sample and the newcomer, the club has 30. */
const OTHERS = 25;
/** Makes a page of people shorter than the club. */
const PAGE = "10";

export async function membersStory({ browser, home, out, sample, step }) {
  const { lin, maya } = sample;
  await Promise.all([
    operate("user", "role", "lin", "admin"),
    configure({ "site.name": "Lake Rowers", "site.description": DESCRIPTION }),
  ]);
  for (let number = 1; number <= OTHERS; number++) await register(home.url, `rower${number}`);
  const [video] = (await lin.call("GET", "feeds/latest")).items;
  const arrive = (path, screen, prepare) =>
    Person.arrive(browser, home.url + path, { ...screen, isStill: true }, prepare);
  const visitor = await arrive("/#/latest", PHONE);
  const admin = await arrive("/#/admin", DESKTOP);
  const club = { ...sample, home, out, step, arrive, admin, visitor, video };
  await visitor.sees(video.author.display_name);

  await closing(club);
  const zoe = await joining(club);
  await alerts(club, zoe);
  await topComments(club, zoe);
  await sharedLink(club);
  await suspension(club);
  await opening(club);

  zoe.hasNoErrors();
  admin.hasNoErrors();
  // Her tab was open when the site was closed, and when her account was suspended.
  visitor.hasNoErrors(401, 403, 404);
  assert.ok((await maya.call("GET", "me")).suspended);
}

/** Logs in at the entrance. */
async function logIn(person, name) {
  await person.page.getByRole("main").getByRole("button", { name: "Log in" }).click();
  await person.submit({ "User name": name, Password: PASSWORD });
}

async function seesOnlyEntrance(person) {
  await person.sees("This site is for members only.");
  const shown = await person.page.locator("#app").innerText();
  const lines = shown.split("\n").filter((it) => it && !/logged out|session has ended/i.test(it));
  assert.deepEqual(lines, ["Lake Rowers", DESCRIPTION, "Log in", "This site is for members only.", "About this site"]);
  assert.equal(await person.page.locator("video").count(), 0);
  await person.page.waitForFunction(() => document.title === "Lake Rowers");
}

async function closing({ step, out, admin, visitor }) {
  await step("the admin closes the site, and a guest's open tab loses its content", async () => {
    await configure({ registration: "invite" });
    await logIn(admin, "lin");
    await admin.link("Choose who can watch").click();
    await admin.page.getByRole("radio", { name: /^Only members/ }).check();
    await lookAt(admin, "setting", out);
    await admin.press("Save");
    await admin.reads("its 4 videos. This can’t recall copies");
    await lookAt(admin, "closing", out);
    await admin.press("Close the site");
    await admin.seesNotice("Saved");
    await admin.page.getByText("Visible to other sites").waitFor({ state: "detached" });

    await visitor.open("#/search");
    await visitor.sees("This site is for members only.");
    await visitor.page.reload();
    await seesOnlyEntrance(visitor);
    await lookAt(visitor, "entrance", out);
  });
}

async function joining({ step, out, home, arrive, admin, lin }) {
  let zoe;
  await step("an invitation makes both follow each other", async () => {
    await admin.open("#/moderation/invites");
    await admin.button("New invitation").click();
    assert.ok(await admin.page.getByRole("switch", { name: "Follow each other" }).isChecked());
    await lookAt(admin, "invitation", out);
    await admin.press("Create link");
    const link = await admin.page.locator(".codes code").textContent();
    await admin.press("Done");
    await admin.sees("With a mutual follow");

    zoe = await arrive(link.slice(home.url.length), PHONE, async (context) => {
      await context.addInitScript(simulatePermission);
      await context.addInitScript(shortenPages, PAGE);
    });
    await zoe.page.getByRole("dialog").getByText(DESCRIPTION).waitFor();
    assert.ok(await zoe.page.getByRole("switch", { name: "Follow @lin" }).isChecked());
    await lookAt(zoe, "sign-up", out);
    await zoe.submit({ "User name": "zoe", Password: PASSWORD });
    await zoe.watches();
    const [{ followed, follows_you }] = (await lin.call("GET", "users?name=zoe")).items;
    assert.deepEqual([followed, follows_you], [true, true]);
  });

  await step("the newcomer finds all other members", async () => {
    // All but the admin, whom she follows.
    const seesAll = (rows) =>
      until(
        () => rows.evaluateAll(scrollToEnd),
        (count) => count === OTHERS + 3,
      );
    await zoe.open("#/search/users");
    await zoe.sees("People to follow");
    await seesAll(zoe.page.locator(".search .rows li"));
    await zoe.menu("Inbox").click();
    await zoe.button("New message").click();
    await zoe.press("New group");
    await zoe.page.getByRole("checkbox", { name: "Lin Xiaoyu" }).waitFor();
    await zoe.sees("Other members");
    await lookAt(zoe, "new-group", out);
    await seesAll(zoe.page.locator(".stranger"));
    await zoe.press("Close");
    await zoe.open("#/settings/privacy");
    await zoe.reads("Only members of this site can watch it.");
    assert.equal(await zoe.page.locator("option[value=public]").textContent(), "All members");
  });
  return zoe;
}

async function alerts({ step, out, noa, lin }, zoe) {
  await step("a follow turns the bell on, and a new video appears in Activity", async () => {
    const bell = (pressed) => zoe.page.getByRole("button", { name: "Notify me of new videos", pressed });
    await zoe.open(`#/user/${noa.id}`);
    await zoe.button("Follow").click();
    await bell(true).waitFor();
    await zoe.reads("Get a notification on this device when noa posts");
    await lookAt(zoe, "bell", out);
    await zoe.button("Not now").click();
    await bell(true).click();
    await zoe.seesNotice("You won’t be notified when noa");

    await noa.publish("Not announced", CLIP);
    await lin.publish("Morning training", CLIP);
    await zoe.open("#/inbox");
    await zoe.link("Lin Xiaoyu posted a new video").waitFor();
    assert.equal(await zoe.page.getByText("posted a new video").count(), 1);
    await zoe.reads("Get messages and activity on this device");
    await lookAt(zoe, "activity", out);
    assert.equal(await zoe.page.evaluate(() => Notification.permission), "default");
    await zoe.button("Turn on").click();
    await zoe.page.locator(".push-offer").waitFor({ state: "detached" });
    assert.equal(await zoe.page.evaluate(() => Notification.permission), "denied");
    await zoe.link("Notification settings").click();
    assert.ok(await zoe.page.getByRole("switch", { name: "New videos" }).isChecked());
  });
}

async function topComments({ step, out, video, lin, noa, emil }, zoe) {
  await step("comments can be sorted by likes, and the choice is remembered", async () => {
    const path = `videos/${video.id}/comments`;
    const [newest, middle, oldest] = (await lin.call("GET", path)).items;
    const like = (person, { id }) => person.call("PUT", `${path}/${id}/like`);
    await Promise.all([like(lin, oldest), like(noa, oldest), like(emil, middle)]);
    const texts = zoe.page.locator(".comments > li > .comment:not(.is-unsent) p");
    const seesOrder = (...comments) =>
      until(
        () => texts.allTextContents(),
        (shown) => shown.join() === comments.map(({ text }) => text).join(),
      );
    await zoe.open(`#/video/${video.id}`);
    await zoe.button("Comments").click();
    await seesOrder(newest, middle, oldest);
    await zoe.page.getByText("Top", { exact: true }).click();
    await seesOrder(oldest, middle, newest);
    await lookAt(zoe, "top-comments", out);
    const own = { text: "Glad to be here!" };
    await zoe.write("Add a comment", own.text);
    await seesOrder(own, oldest, middle, newest);

    await lin.call("PUT", `${path}/${newest.id}/pin`);
    await zoe.page.goto("about:blank");
    await zoe.page.goto(`${video.share_url}?comment=${middle.id}`);
    await seesOrder(middle, newest, oldest, own);
    await zoe.context.close();
  });
}

async function sharedLink({ step, emil, visitor }) {
  await step("a shared link opens its video after the login, and no request fails", async () => {
    const unlisted = await emil.publish("Only with the link", CLIP, { audience: "unlisted" });
    const failed = [];
    const note = (response) => response.status() >= 400 && failed.push(response.url());
    visitor.page.on("response", note);
    await visitor.page.goto(unlisted.share_url);
    await seesOnlyEntrance(visitor);
    await logIn(visitor, "maya");
    await visitor.sees("Only with the link");
    await visitor.watches();
    visitor.page.off("response", note);
    assert.deepEqual(failed, []);
  });
}

async function suspension({ step, out, lin, maya, visitor }) {
  await step("a suspended member keeps her appeal, her export and her deletion", async () => {
    await lin.call("POST", "moderation/actions", { kind: "suspend", user_id: maya.id, reason: "Rule 3" });
    await visitor.sees("Rule 3");
    assert.equal(await visitor.page.locator("video, nav").count(), 0);
    await visitor.page.reload();
    await visitor.button("Appeal").waitFor();
    await lookAt(visitor, "suspended", out);
    await visitor.button("Appeal").click();
    await visitor.page.getByRole("dialog").getByRole("textbox").fill("Please look again.");
    await visitor.press("Send appeal");
    await visitor.sees("Please look again.");
    await visitor.link("Download your data").click();
    await visitor.submit({ Password: PASSWORD });
    await visitor.link("Download").waitFor();
    await visitor.button("Back").click();
    await visitor.link("Delete account").waitFor();
    await visitor.button("Log out").click();
    await seesOnlyEntrance(visitor);
  });
}

async function opening({ step, out, home, admin }) {
  await step("opening the site needs a confirmation, also through the history", async () => {
    await admin.open("#/admin/history");
    await admin.page.locator(".change", { hasText: "Only members" }).getByRole("button", { name: "Undo" }).click();
    await admin.reads("This site has 7 videos.");
    await lookAt(admin, "opening", out);
    await assert.rejects(call(home.url, undefined, "GET", "feeds/latest"), { status: 401 });
    await admin.press("Open the site");
    await admin.page.getByRole("dialog").waitFor({ state: "detached" });
    await call(home.url, undefined, "GET", "feeds/latest");
  });
}

/** Runs in the page. Headless Chromium has no prompt for notifications; this user denies them. */
function simulatePermission() {
  let permission = "default";
  Object.defineProperty(Notification, "permission", { get: () => permission });
  Notification.requestPermission = async () => (permission = "denied");
}

/** Runs in the page. */
function shortenPages(limit) {
  const { fetch } = globalThis;
  globalThis.fetch = (url, options) => fetch(String(url).replace(/(search\/users\?limit=)\d+/, `$1${limit}`), options);
}

/** Runs in the page. Returns the number of `rows`. */
function scrollToEnd(rows) {
  rows[0]?.closest("ul").nextElementSibling?.scrollIntoView();
  return rows.length;
}
