// The story about accounts, shared links and rolling upgrades. story.mjs plays them.
import { strict as assert } from "node:assert";
import { readFile } from "node:fs/promises";

import { nextMail } from "./mailbox.mjs";
import { PASSWORD, PHONE, Person } from "./people.mjs";
import { call, logIn } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

/** It needs escaping in links. */
const NAME = "fay & zoë";
const SECOND = "battery staple";
const THIRD = "another long one";
const FOURTH = "the last of them";

export async function accountStory({ browser, home, out, sample, step }) {
  const { items: videos } = await sample.lin.call("GET", "feeds/latest");
  const video = videos.at(-1);
  const fay = await Person.arrive(browser, video.share_url, { ...PHONE, isStill: true }, asOverPlainHttp);
  const look = (name) => lookAt(fay, name, out);
  const hasEnded = (token) => assert.rejects(call(home.url, token, "GET", "me"), { status: 401 });
  let codes;

  await step("fay opens shared links without a login", async () => {
    await fay.video.getByText(video.title).waitFor();
    await fay.watches();
    await fay.button("Share").click();
    await fay.seesNotice("Link copied");
    // The host is that of the node in use, which changes after a slow response.
    assert.equal(new URL(await copied(fay)).pathname, `/v/${video.id}`);
    assert.equal(await fay.page.locator("meta[property='og:title']").getAttribute("content"), video.title);
    await fay.page.goto(`${home.url}/v/999999`);
    await fay.sees("This video isn’t available.");
    await look("missing-video");
    await fay.page.goto(`${home.url}/@nobody`);
    await fay.sees("This profile doesn’t exist.");
    await fay.page.goto(video.author.share_url);
    await fay.page.getByRole("heading", { name: "Lin Xiaoyu" }).waitFor();
    await fay.reads("Night walks");
  });

  await step("she signs up, and keeps her recovery codes", async () => {
    await fay.button("Follow").click();
    await fay.link("Forgot your password?").waitFor();
    await fay.submit({ "User name": NAME, Password: PASSWORD });
    await fay.sees("Wrong user name or password.");
    await look("login");
    await fay.button("Sign up").click();
    await fay.page.getByRole("alert").waitFor({ state: "detached" });
    await fay.field("User name").fill(NAME);
    await fay.button("Show password").click();
    await fay.field("Password").and(fay.page.locator("[type=text]")).waitFor();
    await look("sign-up");
    await loseResponse(fay, "users", () => fay.field("Password").press("Enter"));
    await fay.button("Following").waitFor();
    await fay.open("#/settings");
    await fay.button("Log out").click();
    await fay.press("Cancel");
    await fay.menu("Profile").click();
    await fay.link("Save your recovery codes").click();
    await fay.button("Copy").click();
    await fay.button("Copied").waitFor();
    codes = await fay.page.locator(".codes code").allTextContents();
    assert.ok(codes.length > 1 && (await copied(fay)).includes(codes.join("\n")));
    // Playwright sees no downloads in Firefox.
    if (!fay.usesFirefox) {
      const [download] = await Promise.all([fay.page.waitForEvent("download"), fay.link("Download").click()]);
      assert.equal(await readFile(await download.path(), "utf8"), await copied(fay));
    }
    await look("sign-up-codes");
    await fay.button("I’ve saved them").click();
    await fay.link("Edit profile").waitFor();
    assert.equal(await fay.link("Save your recovery codes").count(), 0);
  });

  await step("she edits her profile, with a photo that is too large to upload as it is", async () => {
    await fay.menu("Profile").click();
    await fay.link("Edit profile").click();
    await fay.page
      .locator("input[type=file]")
      .setInputFiles({ name: "me.bmp", mimeType: "image/bmp", buffer: photo() });
    await fay.page.getByRole("img", { name: "Your new photo" }).waitFor();
    await fay.field("Display name").fill("Fay Wong");
    await fay.field("Bio").fill("Mostly sunsets.");
    await look("edit-profile");
    await fay.button("Save").click();
    await fay.page.getByRole("heading", { name: "Fay Wong" }).waitFor();
    const {
      items: [user],
    } = await sample.lin.call("GET", `users?name=${encodeURIComponent(NAME)}`);
    assert.equal(user.bio, "Mostly sunsets.");
    await fay.page.goto(user.share_url);
    await fay.sees("Mostly sunsets.");
    const [red, green, blue] = await fay.page.locator(".head .avatar").evaluate(topColor);
    assert.ok(red > 220 && Math.abs(green - 150) < 30 && blue < 110, `her avatar is ${[red, green, blue]}`);
    await look("own-profile");
  });

  await step("she logs out another device, changes her password, and replaces her codes", async () => {
    const other = await logIn(home.url, NAME);
    await fay.link("Settings").click();
    await fay.link("Security").click();
    await fay.link("Devices").click();
    await fay.sees("This device");
    await look("sessions");
    await fay.page.getByRole("button", { name: "Log out: node" }).click();
    await fay.seesNotice("The device was logged out.");
    await assert.rejects(other.call("GET", "me"), { status: 401 });
    // A person's double click is slow enough for the previous page to get its second half.
    await fay.button("Back").click();
    await fay.link("Change password").waitFor();
    await fay.page.mouse.down({ clickCount: 2 });
    await fay.page.mouse.up({ clickCount: 2 });
    await fay.link("Change password").click();
    await fay.submit({ "Current password": "not this one", "New password": SECOND });
    await fay.sees("This isn’t your current password.");
    await look("password");
    await loseResponse(fay, "me/password", () => fay.submit({ "Current password": PASSWORD }));
    await fay.link("Recovery codes").click();
    await fay.reads(`You have ${codes.length} unused codes.`);
    await look("recovery-codes");
    await fay.submit({ Password: SECOND });
    await fay.button("Copy").waitFor();
    codes = await fay.page.locator(".codes code").allTextContents();
    await fay.button("I’ve saved them").click();
  });

  await step("she confirms an email address, and logs out", async () => {
    await fay.link("Email").click();
    await fay.submit({ "Email address": "fay@example.org", Password: SECOND });
    await fay.reads("We sent a code to fay@example.org");
    await look("email");
    await fay.open(await nextMail());
    await fay.sees("Confirm your email");
    await look("verify-email");
    await fay.button("Confirm").click();
    await fay.sees("fay@example.org");
    const token = await fay.token();
    await fay.open("#/settings");
    await fay.button("Log out").click();
    await fay.seesNotice("You’re logged out.");
    await hasEnded(token);
  });

  await step("she forgets her password, and gets back in with a recovery code", async () => {
    await fay.menu("Profile").click();
    await fay.button("Log in").click();
    await fay.link("Forgot your password?").click();
    await fay.page.getByRole("dialog").waitFor({ state: "detached" });
    await fay.submit({ "User name": NAME, Code: "a guess", "New password": THIRD });
    await fay.reads("This code is wrong");
    await look("reset-password");
    await loseResponse(fay, "password-resets", () => fay.submit({ Code: codes[0] }));
    await fay.link("Edit profile").waitFor();
  });

  await step("a reset by mail in another browser ends her session here", async () => {
    const away = await Person.arrive(browser, `${home.url}/#/reset-password`, { ...PHONE, isStill: true });
    await away.button("Email me a code").click();
    await away.submit({ "User name": "fay@example.org" });
    await away.reads("not your email address");
    await away.field("User name").fill(NAME);
    await lookAt(away, "mail-code", out);
    await away.button("Send code").click();
    await away.reads("a code is on its way");
    await away.open(await nextMail());
    await away.reads("Choose a new password");
    await away.submit({ "New password": FOURTH });
    await away.link("Edit profile").waitFor();
    // Only her event stream can tell.
    await fay.seesNotice("Your session has ended");
    await fay.menu("Inbox").click();
    await fay.button("Log in").click();
    await fay.page.getByRole("dialog").getByText("Your session has ended").waitFor();
    // Her name is filled in.
    await fay.submit({ Password: FOURTH });
    await fay.sees("No conversations yet");

    // She changes her name here, and the other browser learns it.
    await fay.open("#/settings/profile");
    await fay.button("Change user name").click();
    await fay.field("New user name").fill("fay");
    await fay.field("Password").fill(FOURTH);
    await look("rename");
    await loseResponse(fay, "me/name", () => fay.field("Password").press("Enter"));
    await fay.reads("You can change it again on");
    await away.page.waitForFunction(() => JSON.parse(localStorage.getItem("yin.account")).name === "fay");
    away.hasNoErrors();
    await away.context.close();
  });

  await step("she secures her account, sees the post that this has stopped, and returns to her name", async () => {
    const token = await fay.token();
    const form = new FormData();
    form.set("file", await (await fetch(video.play_url)).blob());
    form.set("title", "Cheap pills");
    form.set("publish_at", "2999-01-01T00:00:00.000Z");
    const headers = { Authorization: `Bearer ${token}` };
    assert.equal((await fetch(`${home.url}/v1/videos`, { method: "POST", headers, body: form })).status, 201);
    await fay.open("#/settings/secure");
    await fay.submit({ "Current password": FOURTH, "New password": SECOND });
    await fay.button("I’ve saved them").click();
    await fay.page.waitForFunction(
      (old) => ![old, undefined].includes(JSON.parse(localStorage.getItem("yin.account"))?.token),
      token,
    );
    await fay.open("#/settings");
    await fay.link("See what changed").waitFor();
    await look("recovered-banner");
    await fay.link("See what changed").click();
    await fay.sees("1 scheduled or waiting video was made private.");
    await look("recovered");
    await fay.link("Review stopped videos").click();
    await fay.sees("Cheap pills");
    await look("stopped-videos");
    await fay.button("Back").click();
    await fay.link("Restore your name").click();
    await fay.button("Change user name").click();
    await fay.field("Former user name").fill(NAME);
    await fay.field("Password").fill(SECOND);
    await look("former-name");
    await fay.field("Password").press("Enter");
    await fay.reads("You can change it again on");
    await fay.open("#/settings/recovered");
    await fay.button("Done").click();
    await fay.open("#/settings");
    await fay.link("Security").waitFor();
    assert.equal(await fay.link("See what changed").count(), 0);
    fay.hasNoErrors(400, 401, 403, 404, 409);
    await fay.context.close();
  });
}

/** The browser alters the responses, since all three nodes run the same build. */
export function upgradeStory({ browser, home, out, step }) {
  const headers = { "Access-Control-Allow-Origin": "*" };
  const pretend = async (context) => {
    const upgrading = { code: 5008, name: "upgrade_in_progress" };
    await context.route("**/v1/me", (route) =>
      route.request().method() === "PATCH"
        ? route.fulfill({ headers, status: 503, json: upgrading })
        : route.fallback(),
    );
    await context.route(`${home.url}/v1/**`, (route) => route.fulfill({ status: 404, json: { code: 4001 } }));
  };
  return step("in a rolling upgrade, noa's node lacks routes, and the app explains a rejected feature", async () => {
    const noa = await Person.arrive(browser, home.url, { ...PHONE, isStill: true }, pretend);
    await noa.watches();
    await noa.open("#/settings/profile");
    await noa.button("Log in").click();
    await noa.submit({ "User name": "noa", Password: PASSWORD });
    await noa.submit({ "Display name": "Noa" });
    await noa.reads("This feature will be available");
    await lookAt(noa, "upgrade", out);
    noa.hasNoErrors(404, 503);
    await noa.context.close();
  });
}

/** Browsers trust loopback addresses like HTTPS. This removes what they would withhold, and records what is copied. */
function asOverPlainHttp(context) {
  return context.addInitScript(() => {
    for (const name of ["clipboard", "share", "locks", "serviceWorker"]) delete Navigator.prototype[name];
    document.addEventListener("copy", () => {
      const { value, selectionStart, selectionEnd } = document.activeElement;
      globalThis.copied = value.slice(selectionStart, selectionEnd);
    });
  });
}

/**
 * Runs `action`, whose request to this path is applied but loses its response. The app's retry is then rejected. The
 * response is dropped in the page, because Playwright's `route.fetch()` timed out on such a request in Firefox.
 */
async function loseResponse(person, path, action) {
  await person.page.evaluate((path) => {
    const original = fetch;
    globalThis.isResponseLost = false;
    globalThis.fetch = async (url, options) => {
      if (!String(url).endsWith(`/v1/${path}`)) return original(url, options);
      globalThis.fetch = original;
      await original(url, options);
      globalThis.isResponseLost = true;
      throw new TypeError("the response was lost");
    };
  }, path);
  await action();
  await person.page.waitForFunction(() => globalThis.isResponseLost);
}

function copied(person) {
  return person.page.evaluate(() => globalThis.copied);
}

/** Returns a BMP file of 10.3 MiB, which exceeds the API's limit: a sun in an orange sky, above a blue sea. */
function photo() {
  const width = 2400;
  const height = 1500;
  const start = 54;
  const file = Buffer.alloc(start + width * height * 3);
  file.write("BM");
  const header = [file.length, 0, start, 40, width, height, 1 + (24 << 16)];
  header.forEach((number, at) => file.writeUInt32LE(number, 2 + 4 * at));
  // Rows run upwards, and colors are blue, green, red.
  const sea = [130, 70, 30];
  const sun = [200, 240, 255];
  const sky = [70, 150, 250];
  for (let y = 0; y < height; y++) {
    for (let x = 0; x < width; x++) {
      const isSun = (x - width / 2) ** 2 + (y - 700) ** 2 < 300 ** 2;
      file.set(y < 600 ? sea : isSun ? sun : sky, start + (y * width + x) * 3);
    }
  }
  return file;
}

/** Runs in the page. Returns the color near the top of an image. */
async function topColor(image) {
  const bitmap = await createImageBitmap(await (await fetch(image.src)).blob());
  const context = new OffscreenCanvas(10, 10).getContext("2d");
  context.drawImage(bitmap, 0, 0, 10, 10);
  return [...context.getImageData(5, 0, 1, 1).data];
}
