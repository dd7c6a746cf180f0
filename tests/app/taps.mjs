// The story about double taps on a slow line. Each press carries its own time, so the machine's load does not matter.
// That needs Chromium.
import { strict as assert } from "node:assert";

import { NO_DELAY } from "./delays.mjs";
import { operate } from "./community.mjs";
import { DESKTOP, PHONE, Person, loggedIn } from "./people.mjs";
import { register, until } from "./sample.mjs";

const GAP_MS = 220;
const BUTTONS_MAX = 12;

/** Runs in the page. Records the writes that a user can ask for, and holds their responses until `line.release()`. */
function slowLine() {
  const { fetch } = globalThis;
  const line = { writes: new Map(), open: 0, held: null };
  line.hold = () => {
    line.writes.clear();
    line.held = new Promise((resolve) => Object.assign(line, { release: resolve }));
  };
  globalThis.line = line;
  globalThis.fetch = async (url, options = {}) => {
    const path = String(url).match(/v1\/([^?]*)/)?.[1];
    if (!path || /^events|views$|language$|read$/.test(path)) return fetch(url, options);
    const isWrite = !["GET", "HEAD"].includes(options.method ?? "GET");
    // The app repeats a slow request with the same key.
    const key = new Headers(options.headers).get("Idempotency-Key") ?? path;
    if (isWrite) line.writes.set(key, `${options.method} ${path}`);
    line.open += 1;
    try {
      const response = await fetch(url, options);
      if (isWrite) await line.held;
      return response;
    } finally {
      line.open -= 1;
    }
  };
}

/** Runs in the page. Resolves when it has had no request and no spinner for some frames. */
async function untilIdle() {
  for (let frames = 0, quiet = 0; quiet < 4; frames++) {
    if (frames > 5_000) throw new Error("the page stays busy");
    await new Promise(requestAnimationFrame);
    quiet = line.open > 0 || document.querySelector(".later") ? 0 : quiet + 1;
  }
}

/** Returns the ways to press at a point and a time. */
async function handsOf({ context, page }) {
  const devtools = await context.newCDPSession(page);
  const send = async (command, time, events) => {
    for (const event of events) await devtools.send(`Input.${command}`, { ...event, timestamp: time / 1_000 });
  };
  const enter = { key: "Enter", code: "Enter", windowsVirtualKeyCode: 13 };
  const left = { button: "left", clickCount: 1 };
  return {
    finger: (point, time) =>
      send("dispatchTouchEvent", time, [
        { type: "touchStart", touchPoints: [point] },
        { type: "touchEnd", touchPoints: [] },
      ]),
    mouse: (point, time) =>
      send("dispatchMouseEvent", time, [
        { type: "mousePressed", ...point, ...left },
        { type: "mouseReleased", ...point, ...left },
      ]),
    enter: (_, time) =>
      send("dispatchKeyEvent", time, [
        { type: "keyDown", text: "\r", ...enter },
        { type: "keyUp", ...enter },
      ]),
  };
}

export async function tapsStory({ browser, home, out, sample, step }) {
  const { emil, maya, noa, lin } = sample;
  const client = await register(home.url, "ida");
  const prepare = async (context) => {
    await loggedIn(client)(context);
    await context.addInitScript(slowLine);
  };
  const ida = await Person.arrive(
    browser,
    `${home.url}/#/settings`,
    { ...PHONE, ...NO_DELAY, reducedMotion: "reduce" },
    prepare,
  );
  const { page } = ida;
  const hands = await handsOf(ida);
  const idle = () => page.evaluate(untilIdle);
  const writes = () => page.evaluate(() => [...line.writes.values()]);
  const release = () => page.evaluate(() => line.release()).then(idle);

  /** Returns a point near the right end of `button`, and forgets the last tap. */
  const aimAt = async (button) => {
    await page.keyboard.press("Shift");
    await button.evaluate((element) => element.scrollIntoView({ block: "center" }));
    const { x, y, width, height } = await button.boundingBox();
    await page.evaluate(() => line.hold());
    return { x: x + Math.max(width / 2, width - 24), y: y + height / 2 };
  };
  /** Presses again before the response and after it. Returns the writes. */
  const doubleTap = async (button, press = hands.finger) => {
    const point = await aimAt(button);
    if (press === hands.enter) await button.focus();
    const time = Date.now();
    await press(point, time);
    await press(point, time + GAP_MS);
    await release();
    await press(point, time + 2 * GAP_MS);
    await idle();
    return writes();
  };
  /** Double-taps one button of each kind in `scope`. `open` shows it. Returns the writes without their ids. */
  const tapEach = async (scope, open) => {
    const buttons = page.locator(scope).locator("button:enabled:visible, [role=switch]:enabled:visible");
    const kindsOf = (all) =>
      all.map((it) => `${it.className} ${(it.labels?.[0] ?? it).textContent.replace(/\d|Like .*/g, "").trim()}`);
    await open();
    await buttons.first().waitFor();
    await idle();
    const all = [];
    for (const kind of [...new Set(await buttons.evaluateAll(kindsOf))].slice(0, BUTTONS_MAX)) {
      const at = (await buttons.evaluateAll(kindsOf)).indexOf(kind);
      assert.ok(at >= 0, `${kind} has vanished from ${scope}`);
      const sent = await doubleTap(buttons.nth(at));
      assert.ok(sent.length <= 1, `a double tap on ${kind} sent ${sent}`);
      all.push(...sent.map((write) => write.replace(/\d+/g, "*")));
      await page.keyboard.press("Escape");
      await open();
      await idle();
    }
    return all;
  };
  const at = (route) => () => ida.open(route);
  const askToFollow = async (people) => {
    for (const person of people) await person.call("PUT", `users/${client.id}/follow`);
  };

  await step("a list that shifts gives the second press to nobody, and takes a deliberate one", async () => {
    await client.call("PATCH", "me/privacy", { private: true });
    await askToFollow([emil, maya, noa, lin]);
    await ida.open("#/settings/follow-requests");
    const accept = page.getByRole("button", { name: "Accept" });
    await accept.nth(3).waitFor();
    assert.equal((await doubleTap(accept.first(), hands.mouse)).length, 1);
    // On a slow line, the user tries again much later, and once more just as the response arrives.
    const point = await aimAt(accept.first());
    await hands.finger(point, Date.now());
    await page.waitForFunction(() => line.writes.size > 0);
    await hands.finger(point, Date.now() + 2_000);
    const arrival = Date.now();
    await release();
    await accept.nth(2).waitFor({ state: "detached" });
    await hands.finger(point, arrival + GAP_MS);
    await idle();
    assert.equal((await writes()).length, 1);
    await hands.finger(point, Date.now() + 600);
    await accept.nth(1).waitFor({ state: "detached" });
  });

  await step("each button of the lists writes at most once", async () => {
    const { items: followers } = await client.call("GET", `users/${client.id}/followers`);
    for (const { id } of followers) await client.call("DELETE", `me/followers/${id}`);
    await askToFollow([emil, maya, noa]);
    const sent = await tapEach(".rows", at("#/settings/follow-requests"));
    sent.push(...(await tapEach(".rows", at(`#/user/${lin.id}/followers`))));
    for (const { id } of [emil, maya]) await client.call("PUT", `users/${id}/mute`);
    sent.push(...(await tapEach(".rows", at("#/settings/muted"))));
    for (const { id } of [emil, maya]) await client.call("PUT", `users/${id}/block`);
    sent.push(...(await tapEach(".rows", at("#/settings/blocked"))));
    assert.deepEqual(sent, [
      "PUT me/follow-requests/*",
      "DELETE me/follow-requests/*",
      "PUT users/*/follow",
      "DELETE users/*/mute",
      "DELETE users/*/block",
    ]);
  });

  await step("so does each button of a video, its comments and its Share dialog", async () => {
    const openPanel = (name, selector) => async () => {
      if ((await page.locator(selector).count()) === 0) await ida.button(name).click();
    };
    await ida.open("#/latest");
    const sent = await tapEach("article[tabindex='0'] .actions", () =>
      page.locator(".panel").waitFor({ state: "detached" }),
    );
    sent.push(...(await tapEach(".comments", openPanel("Comments", ".panel"))));
    await page.getByRole("textbox").fill("Once");
    sent.push(...(await doubleTap(ida.button("Send"))));
    await ida.button("Close").click();
    sent.push(...(await tapEach("dialog .recipients", openPanel("Share", "dialog"))));
    await ida.press("Close");
    const kinds = sent.map((write) => write.split("/").at(-1));
    assert.deepEqual(kinds, ["follow", "like", "bookmark", "like", "comments", "messages"]);
  });

  await step("a dialog that opens under the finger or the focus stays open", async () => {
    for (const press of Object.values(hands)) {
      assert.deepEqual(await doubleTap(ida.button("More"), press), []);
      await ida.press("Close");
    }
  });

  await step("each button of the forms writes at most once", async () => {
    const fill = (route, label, text) => async () => {
      await ida.open(route);
      await ida.field(label).fill(text);
    };
    const sent = await tapEach(".sheet:has([role=switch])", at("#/settings/privacy"));
    assert.ok(sent.includes("PATCH me/privacy"));
    assert.deepEqual(await tapEach("form", fill("#/settings/muted-words", "Word or hashtag", "cats")), [
      "PATCH me/feed-preferences",
    ]);
    await fill("#/settings/profile", "Display name", "Ida")();
    assert.deepEqual(await doubleTap(ida.button("Save")), ["PATCH me"]);
  });

  await step("Post does not turn into Cancel under the finger", async () => {
    await ida.open("#/upload");
    await page
      .locator("input[type=file]")
      .first()
      .setInputFiles(new URL("../fixtures/clip1.mp4", import.meta.url).pathname);
    await ida.field("Title").fill("Once");
    await ida.button("Post").click({ trial: true });
    const point = await aimAt(ida.button("Post"));
    const time = Date.now();
    await hands.finger(point, time);
    await ida.button("Cancel").waitFor();
    await hands.finger(point, time + GAP_MS);
    await release();
    await ida.button("Post another one").waitFor();
    await until(
      () => client.call("GET", `users/${client.id}/videos`),
      ({ items }) => items.length === 1,
    );
  });

  await step("a button that stays in place while it removes things removes one", async () => {
    const { items } = await client.call("GET", `users/${client.id}/videos`);
    const cues = ["one", "two", "three"].map((text, at) => `00:00.${at}00 --> 00:00.${at + 1}00\n${text}`);
    await client.call("PUT", `videos/${items[0].id}/captions/en`, new Blob([`WEBVTT\n\n${cues.join("\n\n")}`]));
    await ida.open(`#/captions/${items[0].id}`);
    await doubleTap(ida.button("Remove line 1"));
    const lines = await page.locator(".cue textarea").evaluateAll((all) => all.map((it) => it.value));
    assert.deepEqual(lines, ["two", "three"]);
    await ida.button("Remove line 2").press("Enter");
    await ida.button("Remove line 2").waitFor({ state: "detached" });
    assert.equal(await page.locator(":focus").textContent(), "Add a line");
  });

  await step("each button of Your posts and of the moderators' queue writes at most once", async () => {
    await ida.open("#/videos");
    assert.deepEqual(await tapEach(".video-rows", at("#/videos")), []);
    await page.getByLabel("Select all").check();
    assert.deepEqual(await tapEach(".dock", at("#/videos")), []);
    await ida.button("Delete").click();
    const deletions = await doubleTap(page.getByRole("dialog").getByRole("button", { name: "Delete" }));
    assert.equal(deletions.length, 1);

    // Four buttons close a case each, and the last needs one too.
    for (const title of ["Fourth", "Fifth"])
      await lin.publish(title, new URL("../fixtures/clip1.mp4", import.meta.url));
    const { items } = await noa.call("GET", `users/${lin.id}/videos`);
    for (const { id } of items.toReversed()) await noa.call("POST", "reports", { video_id: id, category: "spam" });
    await operate("user", "role", "ida", "admin");
    await ida.open("#/moderation");
    await page.reload();
    await page.locator(".case").nth(4).waitFor();
    const sent = await tapEach(".cards .buttons", at("#/moderation"));
    assert.ok(sent.length > 0, "no decision was sent");
  });

  const inDialog = (name) => page.getByRole("dialog").getByRole("button", { name });
  const tapOnce = async (button, write) => {
    const sent = await doubleTap(button);
    assert.deepEqual(
      sent.map((it) => it.replace(/\d+/g, "*")),
      write ? [write] : [],
    );
  };

  await step("so do the site's settings, their history, invitations and roles", async () => {
    await ida.open("#/admin/settings");
    await tapOnce(ida.field("Messages only between friends"), "PUT admin/settings/chat.friends_only");
    const row = page.getByRole("button", { name: /^Site name/ });
    await tapOnce(row);
    await ida.field("Site name").fill("Wanderfreunde");
    await tapOnce(inDialog("Save"), "PUT admin/settings/site.name");
    await row.click();
    await tapOnce(inDialog("Use the default"), "PUT admin/settings/site.name");
    await ida.open("#/admin/history");
    await tapOnce(ida.button("Undo"), "PUT admin/settings/site.name");

    await ida.open("#/moderation/invites");
    await ida.button("New invitation").click();
    await tapOnce(inDialog("Create"), "POST invites");
    await ida.press("Done");
    await ida.button("Revoke").click();
    await tapOnce(inDialog("Revoke"), "DELETE invites/*");

    await ida.open(`#/moderation/user/${noa.id}`);
    await ida.button("Change role").click();
    await tapOnce(inDialog("Moderator"));
    await tapOnce(inDialog("Change role"), "PUT users/*/role");
  });

  await step("the sidebar shows the site's whole name", async () => {
    await page.setViewportSize(DESKTOP.viewport);
    const name = page.getByRole("navigation").getByText("Wanderfreunde");
    await name.waitFor();
    await page.getByRole("navigation").screenshot({ path: `${out}/sidebar.jpg` });
    assert.ok(await name.evaluate((it) => it.scrollWidth <= it.clientWidth));
  });
  ida.hasNoErrors();
  await ida.context.close();
}
