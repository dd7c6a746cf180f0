// What staff and the affected users are told is true, and stays current. The site must send mail.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { readFile } from "node:fs/promises";

import { operate } from "./community.mjs";
import { PASSWORD, PHONE, Person, loggedIn } from "./people.mjs";
import { call, register } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

const CLIP = new URL("../fixtures/clip1.mp4", import.meta.url).pathname;
const PHOTO = new URL("../../api/web/icons/icon-180.png", import.meta.url);
const DAY_MS = 86_400_000;

export async function staffStory({ browser, home, out, step }) {
  const [admin, author] = await Promise.all(["ida", "olaf"].map((name) => register(home.url, name)));
  await operate("user", "role", "ida", "admin");
  const video = await author.publish("Low tide", CLIP);
  const arrive = (route, client) =>
    Person.arrive(browser, `${home.url}/#/${route}`, { ...PHONE, isStill: true }, loggedIn(client));
  const [ida, olaf] = await Promise.all([arrive("moderation", admin), arrive("settings/status", author)]);
  const look = (person, name) => glanceAt(person, name, out);
  const cast = { ida, olaf, admin, author, video, node: home.url, out, step, look };
  await followQueue(cast);
  await decideAppeals(cast);
  await recoverAccount(cast);
  await restoreSettings(cast);
  ida.hasNoErrors(409);
  olaf.hasNoErrors(401);
  await Promise.all([ida.context.close(), olaf.context.close()]);
}

async function followQueue({ ida, admin, author, video, node, step, look }) {
  await step("ida's open queue follows new reports and other decisions, and no card moves", async () => {
    const report = (target, category) => call(node, undefined, "POST", "reports", { ...target, category });
    const dismiss = (target) =>
      admin.call("POST", "moderation/actions", { ...target, kind: "dismiss", reason: "fine" });
    await author.call("PUT", "me/avatar", new Blob([await readFile(PHOTO)]));
    const comment = await author.call("POST", `videos/${video.id}/comments`, { text: "Nice" });
    const targets = [{ video_id: video.id, comment_id: comment.id }, { user_id: author.id }, { video_id: video.id }];
    await ida.sees("There are no open reports.");
    for (const target of targets.slice(0, 2)) await report(target, "spam");
    await ida.page.waitForFunction(() => document.querySelector("img[alt][src^=blob]")?.naturalWidth > 0);
    const place = () => ida.page.locator(".case").nth(1).boundingBox();
    await ida.link("Low tide").waitFor();
    const before = await place();
    await dismiss(targets[0]);
    await report(targets[2], "self_harm");
    await ida.sees("This case was closed in the meantime.");
    await ida.button("Show 1 new urgent case").waitFor();
    assert.deepEqual(await place(), before);
    await look(ida, "live-queue");
    await ida.button("Show 1 new urgent case").click();
    await ida.page.locator(".case").first().getByText("Urgent").waitFor();
    for (const target of targets.slice(1)) await dismiss(target);
    await ida.sees("There are no open reports.");
  });

  await step("her open dialog keeps its reason, and suspends nobody after a colleague's decision", async () => {
    const target = { user_id: author.id };
    const dialog = ida.page.getByRole("dialog");
    await call(node, undefined, "POST", "reports", { ...target, category: "spam" });
    await ida.page.locator(".case textarea").fill("Links in every post");
    await ida.button("More actions").click();
    await admin.call("POST", "moderation/actions", { ...target, kind: "dismiss", reason: "fine" });
    await ida.press("Suspend");
    await dialog.getByText("This case was closed in the meantime").waitFor();
    await look(ida, "closed-case");
    assert.equal(await dialog.locator("textarea").inputValue(), "Links in every post");
    assert.ok(!(await admin.call("GET", `users/${author.id}`)).suspended);
    await dialog.getByRole("switch", { name: "Apply my decision anyway" }).check();
    await ida.press("Suspend");
    await dialog.waitFor({ state: "detached" });
    await admin.call("POST", "moderation/actions", { ...target, kind: "unsuspend", reason: "fine" });
  });
}

async function decideAppeals({ ida, olaf, admin, author, video, node, step, look }) {
  const decide = (kind, fields) =>
    admin.call("POST", "moderation/actions", { kind, video_id: video.id, reason: "Rule 3", ...fields });
  const appeal = ({ id }) => author.call("POST", "appeals", { action_id: id, text: "Please look again." });

  await step("olaf appeals against the second of two suspensions, and the first one remains", async () => {
    const first = await decide("suspend", { duration_ms: DAY_MS });
    const second = await decide("suspend", { duration_ms: 30 * DAY_MS });
    await decide("take_down", { scope: "post" });
    await appeal(second);
    await ida.open("#/moderation/appeals");
    await ida.sees("Appeal against a suspension");
    await ida.button("Accept appeal").click();
    await ida.seesNotice("suspended by another decision");
    await olaf.sees("Your appeal was accepted");
    const until = (await olaf.page.locator(".chips li", { hasText: "Until" }).textContent()).replace("Until", "until");
    await olaf.reads(`Your account is suspended ${until}`);
    await look(olaf, "remaining-suspension");
    await appeal(first);
    await ida.button("Accept appeal").click();
    await olaf.page.getByText("Your suspension ended", { exact: true }).nth(1).waitFor();
  });

  await step("the card of another appeal says that a suspension keeps the video hidden", async () => {
    await decide("suspend", { duration_ms: DAY_MS });
    await appeal(await decide("label", { labels: ["sensitive"] }));
    await ida.page.locator(".case").getByText("suspended by another decision").waitFor();
    await ida.button("Reject appeal").click();
    await ida.page.locator(".case").waitFor({ state: "detached" });
    await decide("unsuspend");
  });

  await step("Restore ends both takedowns of his video", async () => {
    await appeal(await decide("take_down"));
    await ida.reads("An earlier takedown also applies");
    await ida.button("Restore").scrollIntoViewIfNeeded();
    await look(ida, "two-takedowns");
    await ida.button("Restore").click();
    await olaf.sees("Your video was restored");
    await call(node, undefined, "GET", `videos/${video.id}`);
  });
}

async function recoverAccount({ olaf, admin, author, node, step, look }) {
  await step("an address that the mail server refuses is not kept", async () => {
    // The server lacks SMTPUTF8. Unlike `call`, this does not repeat a request after a 503.
    const body = JSON.stringify({ email: "ölaf@example.org", password: PASSWORD });
    const headers = { Authorization: `Bearer ${author.token}` };
    const response = await fetch(`${node}/v1/me/email`, { method: "PUT", headers, body });
    assert.equal((await response.json()).name, "mail_failed");
    assert.equal((await author.call("GET", "me")).pending_email, undefined);
  });

  await step("olaf uses a reset link, and sets up again what it has removed", async () => {
    const { url } = await admin.call("POST", `admin/users/${author.id}/reset-link`);
    await olaf.open(new URL(url).hash);
    await olaf.reads("also removes your recovery codes");
    await look(olaf, "staff-link");
    await olaf.submit({ "New password": "another horse" });
    await olaf.link("Set them up again").click();
    await olaf.link("Add an email address").waitFor();
    await look(olaf, "set-up-again");
  });

  await step("his new recovery codes outlast their dialog", async () => {
    await olaf.open("#/settings/secure");
    await olaf.submit({ "Current password": "another horse", "New password": "another horse" });
    await olaf.page.getByRole("alert").getByText("current password").waitFor();
    await olaf.submit({ "New password": PASSWORD });
    const shown = olaf.page.locator(".codes code");
    await shown.first().waitFor();
    const codes = await shown.allTextContents();
    await olaf.page.waitForFunction(() => JSON.parse(localStorage.getItem("yin.account"))?.token);
    await olaf.page.keyboard.press("Escape");
    await olaf.press("Close");
    await olaf.open("#/settings/recovery-codes");
    await olaf.button("I’ve saved them").waitFor();
    assert.deepEqual(await shown.allTextContents(), codes);
  });
}

async function restoreSettings({ ida, node, out, step, look }) {
  const edit = (name) => ida.page.getByRole("button", { name: new RegExp(`^${name}`) }).click();
  const registration = async () => (await call(node, undefined, "GET", "site")).registration;

  await step("ida returns to the value that the site began with", async () => {
    await operate("config", "preset", "public");
    await operate("config", "set", "registration", "closed");
    await ida.open("#/admin/settings");
    await edit("Registration");
    await ida.button("Use the default By invitation").waitFor();
    await look(ida, "default-value");
    await ida.button("Use the default By invitation").click();
    await ida.reads("may allow what your site prevents now");
    assert.equal(await registration(), "closed");
    await ida.press("Use the default");
    await ida.page.getByRole("dialog").waitFor({ state: "detached" });
    assert.equal(await registration(), "invite");
  });

  await step("Keep editing returns to a setting that a link has opened", async () => {
    await ida.open("#/admin");
    await ida.link("Write the rules").click();
    const rules = ida.page.getByRole("dialog").locator("textarea");
    await rules.fill("Be kind.");
    await ida.page.evaluate(() => history.back());
    await ida.press("Keep editing");
    await ida.page.waitForURL(/admin\/settings$/);
    await look(ida, "kept-setting");
    assert.equal(await rules.inputValue(), "Be kind.");
    await ida.press("Save");
    await ida.page.getByRole("dialog").waitFor({ state: "detached" });
  });

  await step("she replaces only a value that she has seen, and previews a wide logo", async () => {
    await edit("Site name");
    await ida.field("Site name").fill("Harbour");
    for (const theirs of ["Docks", "Quay"]) {
      await operate("config", "set", "site.name", theirs);
      await ida.press("Save");
      await ida.page.getByRole("dialog").getByText(theirs).waitFor();
    }
    await ida.press("Save");
    await ida.page.getByRole("dialog").waitFor({ state: "detached" });
    const logo = `${out}/logo.png`;
    execFileSync("ffmpeg", ["-v", "error", "-y", "-f", "lavfi", "-i", "testsrc=s=300x100", "-frames:v", "1", logo]);
    await ida.page.locator("input[type=file]").setInputFiles(logo);
    await ida.page.getByRole("img", { name: "The cropped icon" }).waitFor();
    await look(ida, "cropped-icon");
    await ida.press("Save");
    await ida.page.locator(".icon-editor img").waitFor();
  });
}
