// A stolen account is secured, a copy of a removed video is held, and a spam wave is undone while the leader dies.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";

import { configure, operate } from "./community.mjs";
import { nextMail } from "./mailbox.mjs";
import { PASSWORD, PHONE, Person, loggedIn } from "./people.mjs";
import { call, logIn, register, until } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

const SPAM = new URL("../fixtures/clip1.mp4", import.meta.url).pathname;

export async function abuseStory({ browser, home, second, third, out, step }) {
  const nodes = [home, second, third];
  const [admin, ann] = await Promise.all(["mira", "ann"].map((name) => register(home.url, name)));
  await operate("user", "role", "mira", "admin");
  await step("ann learns of a thief's recovery codes, and ends them", () => secure(browser, home.url, ann, out));
  await step("a re-encoded copy of a removed video is held", () => reupload(home.url, admin, out));
  await step("mira lifts a bar, and removes a stolen copy without one", () => unbar(browser, home.url, admin, out));
  await step("thirty bots push twenty videos", () => attack(home.url, admin));
  await step("mira removes them on her phone", () => defend(browser, nodes, admin, out));
}

async function secure(browser, node, owner, out) {
  await owner.call("PUT", "me/email", { email: "ann@example.org", password: PASSWORD });
  await owner.call("POST", "email-verifications", { name: "ann", code: (await nextMail()).split("code=")[1] });
  const thief = await logIn(node, "ann");
  const {
    recovery_codes: [code],
  } = await thief.call("POST", "me/recovery-codes", { password: PASSWORD });
  await nextMail(/settings\/secure/);
  const ann = await Person.arrive(browser, `${node}/#/inbox`, { ...PHONE, isStill: true }, loggedIn(owner));
  await ann.reads("Your recovery codes were replaced");
  await glanceAt(ann, "alerts", out);
  await ann.page.getByText("Your recovery codes were replaced").click();
  await ann.field("ann@example.org is mine").check();
  await glanceAt(ann, "secure", out);
  await ann.submit({ "Current password": PASSWORD, "New password": "another horse" });
  await ann.button("I’ve saved them").click();
  await assert.rejects(thief.call("GET", "me"), { status: 401 });
  await assert.rejects(call(node, undefined, "POST", "password-resets", { name: "ann", code, new_password: PASSWORD }));
  await ann.open("#/settings/security");
  await ann.reads("ann@example.org");
  await ann.context.close();
}

async function reupload(node, admin, out) {
  const ffmpeg = (name, ...args) => {
    execFileSync("ffmpeg", ["-v", "error", "-y", ...args, "-t", "2", "-pix_fmt", "yuv420p", `${out}/${name}`]);
    return `${out}/${name}`;
  };
  const file = ffmpeg("original.mp4", "-f", "lavfi", "-i", "mandelbrot=s=320x240");
  const ben = await register(node, "ben");
  const { id } = await ben.publish("original", file);
  await admin.call("POST", "moderation/actions", { kind: "take_down", video_id: id, reason: "rule 3" });
  await ben.call("DELETE", `videos/${id}`);
  await assert.rejects(ben.publish("same", file), { status: 403 });
  const copy = await ben.publish("copy", ffmpeg("copy.mp4", "-i", file, "-s", "240x180", "-crf", "28"));
  await until(
    () => ben.call("GET", `videos/${copy.id}`),
    ({ status }) => status === "held",
  );
}

async function unbar(browser, node, admin, out) {
  const author = await register(node, "cleo");
  const file = `${out}/original.mp4`;
  const rejection = await author.publish("mine", file).then(
    () => assert.fail("the file is barred"),
    (it) => it.message,
  );
  const mira = await Person.arrive(browser, `${node}/#/moderation/log`, { ...PHONE, isStill: true }, loggedIn(admin));
  await mira.sees("Held for review");
  await mira.field("Find by video number").fill(rejection.match(/bar of video (\d+)/)[1]);
  await mira.page.getByText("Held for review").waitFor({ state: "detached" });
  await mira.sees("File blocked");
  await glanceAt(mira, "bar", out);
  await mira.button("Unblock file").click();
  await glanceAt(mira, "lift-bar", out);
  await mira.press("Unblock file");
  await mira.seesNotice("File unblocked");

  const thief = await register(node, "thief");
  const { id } = await thief.publish("Stolen", file);
  await author.call("POST", "reports", { video_id: id, category: "copyright" });
  await author.call("POST", "reports", { user_id: thief.id, category: "harassment" });
  await thief.call("POST", "me/deletion", { password: PASSWORD });
  await mira.open("#/moderation");
  await mira.button("Remove post only").scrollIntoViewIfNeeded();
  await glanceAt(mira, "stolen", out);
  await mira.page.locator(".choices").first().getByRole("button").last().click();
  await mira.field("Decision").selectOption("take_down");
  assert.ok(!(await mira.field("Block file").isChecked()));
  await glanceAt(mira, "scope", out);
  await mira.page.keyboard.press("Escape");
  await mira.button("Remove post only").click();
  await mira.seesNotice("Taken down");
  await mira.button("Remove post only").waitFor({ state: "detached" });
  await mira.button("More actions").click();
  await mira.field("Decision").selectOption("warn");
  await mira.press("Confirm violation");
  await until(
    () => author.call("GET", "me/reports"),
    ({ items }) => items.every(({ status }) => status === "actioned"),
  );
  await author.publish("mine", file);
  await mira.context.close();
}

async function attack(node, admin) {
  await configure({ registration: "invite" });
  const { code } = await admin.call("POST", "invites", { uses: 100, note: "Poster" });
  const bots = [];
  const videos = [];
  const {
    items: [honest],
  } = await admin.call("GET", "feeds/latest");
  for (let number = 0; number < 32; number++) bots.push(await register(node, `bot${number}`, code));
  for (let number = 0; number < 20; number++) videos.push(await bots[number % 2].publish("Free coins", SPAM));
  await Promise.all(
    bots.slice(2).map(async (bot) => {
      for (const { id } of videos) await bot.call("PUT", `videos/${id}/like`);
      const { id } = await bot.call("POST", `videos/${honest.id}/comments`, { text: "Free coins" });
      await admin.call("POST", "reports", { video_id: honest.id, comment_id: id, category: "spam" });
    }),
  );
  await call(node, undefined, "POST", "reports", { video_id: honest.id, category: "child_safety" });
  await until(() => admin.call("GET", "feeds/trending"), hasSpam);
}

async function defend(browser, nodes, admin, out) {
  const status = JSON.parse((await operate("status", "--output", "json")).stdout);
  const [leader] = nodes.splice(status.leader - 1, 1);
  const mira = await Person.arrive(browser, `${nodes[0].url}/#/inbox`, { ...PHONE, isStill: true }, loggedIn(admin));
  await mira.page.getByText("An urgent report needs a moderator").click();
  await mira.page.locator(".case").first().getByText("Urgent").waitFor();
  await glanceAt(mira, "urgent", out);
  // If a node is slow, the app repeats a write at another, with the same key.
  const writes = new Map();
  mira.page.on("request", (request) => {
    if (["GET", "HEAD"].includes(request.method())) return;
    writes.set(request.headers()["idempotency-key"] ?? request, request.url());
  });
  await mira.open("#/moderation/accounts");
  await mira.page.getByRole("link", { name: "bot31" }).click();
  await mira.sees("Open cases");
  await mira.page.locator(".case").waitFor();
  await glanceAt(mira, "bot", out);
  await mira.open("#/moderation/accounts");
  await mira.field("Invitation").selectOption("Poster");
  await mira.button("Select all").click();
  await mira.button("Remove 32 accounts…").waitFor();
  await glanceAt(mira, "accounts", out);
  await mira.button("Remove 32 accounts…").click();
  await mira.sees("Remove as spam");
  await glanceAt(mira, "preview", out);
  await mira.press("Suspend and remove");
  await mira.seesNotice("32 accounts suspended");
  assert.ok(writes.size <= 5, [...writes.values()].join());
  process.kill(leader.pid, "SIGKILL");
  const killed = Date.now();
  for (const { url } of nodes) {
    // Reads fail until there is a leader again.
    const get = (path) => () => call(url, admin.token, "GET", path).catch((it) => assert.ok(it.status > 500, it));
    for (const feed of ["trending", "for-you"]) await until(get(`feeds/${feed}`), (page) => page && !hasSpam(page));
    const {
      items: [last],
    } = await until(get("moderation/reports"), (page) => page?.items.length === 1);
    assert.ok(last.urgent);
  }
  console.log(`  ${writes.size} write requests; clean ${Date.now() - killed} ms after the leader was killed`);
}

function hasSpam({ items }) {
  return items.some(({ title }) => title === "Free coins");
}
