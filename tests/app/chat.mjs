// A chat on a slow and unreliable line: nothing that is typed is lost, and only what was seen is read.
import { strict as assert } from "node:assert";

import { PHONE, arrivePaused } from "./people.mjs";
import { listAt, until } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

const KEY_MS = 100;
const TYPED = ["ok", "don't come today", "ok", "ok", ...Array.from({ length: 16 }, (_, at) => `no${at}`)];
const LONG = "This message is long enough to take several lines on a phone. ".repeat(3).trim();

export async function chatStory({ browser, home, third, out, sample, step }) {
  const options = { ...PHONE, delayMs: [400, 400], serviceWorkers: "allow" };
  const emil = await arrivePaused(browser, `${home.url}/#/messages`, options, sample.emil);
  const path = `conversations/${sample.emil.id}/messages`;
  const chat = {
    emil,
    field: emil.page.getByRole("textbox", { name: "Message…" }),
    log: emil.page.getByRole("log"),
    linWrites: (text) => sample.lin.call("POST", path, { text }),
    linReacts: ({ id }) => sample.lin.call("PUT", `${path}/${id}/reaction`, { emoji: "👍" }),
    linReads: (query = "") => sample.lin.call("GET", path + query),
  };
  const [video] = await until(listAt(third, sample.emil, "feeds/latest"), (videos) => videos.length === 4);
  await readingSteps(chat, { out, step });
  await writingSteps(chat, { out, step, video, lin: sample.lin });
  await step("he types 20 messages while his node dies, his network fails, and he reloads", () =>
    typeThroughFaults(chat, { home, out }),
  );
  await mutingSteps(chat, { out, step });
  emil.hasNoErrors(403);
  await emil.context.close();
}

async function readingSteps({ emil, log, linWrites, linReacts, linReads }, { out, step }) {
  const isInView = (text) =>
    log.getByText(text, { exact: true }).evaluate((element) => {
      const frame = element.closest("[role=log]").getBoundingClientRect();
      const box = element.getBoundingClientRect();
      return box.top >= frame.top && box.bottom <= frame.bottom + 8;
    });
  const isRead = ({ id }) => until(linReads, (page) => page.peer_read_up_to === id);
  const sent = [];

  await step("a chat opens at the first of 35 unread messages, and marks only those in view", async () => {
    for (let number = 1; number <= 35; number++) sent.push(await linWrites(`${number}. ${LONG}`));
    await emil.button("New message").click();
    const row = emil.page.getByRole("dialog").getByRole("link", { name: "@lin" });
    await row.waitFor();
    await glanceAt(emil, "new-message", out);
    await row.click();
    assert.ok(await isInView(sent[0].text));
    assert.ok(await isInView("Unread messages"));
    const { peer_read_up_to } = await until(linReads, (page) => page.peer_read_up_to);
    const last = sent.findIndex(({ id }) => id === peer_read_up_to);
    assert.deepEqual([await isInView(sent[last].text), await isInView(sent[last + 1].text)], [true, false]);
    assert.equal(await emil.page.getByRole("navigation").count(), 0);
    await glanceAt(emil, "unread", out);
    await emil.button(`${34 - last} new messages`).click();
    await isRead(sent.at(-1));
  });

  await step("its end stays in view when a keyboard opens", async () => {
    await emil.page.setViewportSize({ ...PHONE.viewport, height: 500 });
    await until(() => isInView(sent.at(-1).text), Boolean);
    sent.push(await linWrites("Still there?"));
    await isRead(sent.at(-1));
    assert.ok(await isInView("Still there?"));
    await emil.page.setViewportSize(PHONE.viewport);
  });

  await step("reactions above and below do not move what he is reading", async () => {
    const read = log.getByText(sent[20].text, { exact: true });
    await read.scrollIntoViewIfNeeded();
    const before = await read.boundingBox();
    for (const message of [sent[8], sent[30]]) await linReacts(message);
    await log.locator(".reactions").nth(1).waitFor();
    assert.ok(Math.abs((await read.boundingBox()).y - before.y) <= 1);
  });

  await step("a message that arrives out of view is announced, and stays unread", async () => {
    const unseen = await linWrites("Hello?");
    await emil.button("1 new message").waitFor();
    assert.ok(await isInView(sent[20].text));
    await emil.button("Back").click();
    await emil.link(/Hello.*1 unread/).waitFor();
    await emil.page.goForward();
    assert.ok(await isInView(sent[20].text));
    assert.equal((await linReads()).peer_read_up_to, sent.at(-1).id);
    await emil.button("1 new message").click();
    await isRead(unseen);
  });
}

async function writingSteps({ emil, field, log, linReads }, { out, step, video, lin }) {
  await step("a link to a video is sent as that video, where comments can be typed without waiting", async () => {
    await emil.write("Message…", video.share_url);
    await log.getByRole("link", { name: "The lake festival" }).click();
    await emil.button("Comments").click();
    await emil.button("Reply").click();
    await emil.page.keyboard.type("yes\nso do I\n", { delay: KEY_MS });
    const comments = () => lin.call("GET", `videos/${video.id}/comments`);
    await until(comments, ({ items }) => items[0].text === "so do I" && items[1].reply_count === 2);
    await emil.page.goBack();
    await emil.button("Back").click();
  });

  await step("a rejected message stays with its reason, and a long one is not cut", async () => {
    await lin.call("PATCH", "me/privacy", { messages_from: "nobody" });
    await emil.write("Message…", "Are you coming?");
    await emil.reads("doesn’t accept messages from you");
    await field.focus();
    await emil.page.keyboard.insertText("word ".repeat(130).concat("!"));
    await field.press("Enter");
    await emil.page.locator(".composer").getByText("151").waitFor();
    assert.equal((await field.inputValue()).length, 651);
    assert.ok(await emil.button("Send").isDisabled());
    await glanceAt(emil, "rejected", out);
    await field.clear();
    await lin.call("PATCH", "me/privacy", { messages_from: "everyone" });
    await emil.button("Back").click();
    await emil.link("Not sent").click();
    await emil.button("Retry").waitFor();
    await glanceAt(emil, "not-sent", out);
    await emil.page.locator(".unsent").getByRole("link", { name: "Lin Xiaoyu" }).click();
    await log.getByRole("button", { name: "Retry" }).click();
    await until(linReads, ({ items }) => items[0].text === "Are you coming?");
  });

  await step("a long press opens a message's menu", async () => {
    await log.locator(".send-status").waitFor({ state: "detached" });
    const { x, y } = await log.getByText("Hello?").boundingBox();
    const devtools = await emil.context.newCDPSession(emil.page);
    await devtools.send("Input.dispatchTouchEvent", { type: "touchStart", touchPoints: [{ x: x + 20, y: y + 20 }] });
    await emil.button("Report message").waitFor();
    await devtools.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] });
    await emil.press("Copy");
    await emil.seesNotice("Copied");
  });
}

async function mutingSteps({ emil, log, linWrites, linReads }, { out, step }) {
  await step("a muted conversation counts its unread messages, but not in the badge", async () => {
    await emil.choose("Mute conversation");
    await emil.page.locator(".chat").getByRole("img", { name: "Muted" }).waitFor();
    await emil.open("#/messages");
    await linWrites("Are you asleep?");
    await emil.link(/Are you asleep.*Muted.*1 unread/).waitFor();
    await glanceAt(emil, "muted", out);
    const badge = emil.menu("Inbox").locator("em");
    await emil.open("#/inbox");
    await badge.waitFor({ state: "detached" });
    await emil.open("#/messages");
    await emil.link(/Are you asleep.*1 unread/).click();
    await emil.choose("Unmute conversation");
    await emil.page.locator(".chat").getByRole("img", { name: "Muted" }).waitFor({ state: "detached" });
  });

  await step("clearing spares a message that arrives meanwhile, and the other person's copy", async () => {
    const shown = () => log.locator(".bubble").allTextContents();
    await emil.choose("Clear conversation");
    await linWrites("One more thing");
    await log.getByText("One more thing").waitFor();
    await emil.press("Clear");
    assert.deepEqual(await until(shown, (texts) => texts.length === 1), ["One more thing"]);
    await emil.choose("Clear conversation");
    await emil.press("Clear");
    await emil.reads("Say hello");
    await emil.open("#/messages");
    await emil.sees("No conversations yet");
    assert.equal((await linReads()).items[1].text, "Are you asleep?");
    await linWrites("Good night");
    await emil.link(/Good night.*1 unread/).waitFor();
    await emil.menu("Inbox").getByLabel("1 unread", { exact: true }).waitFor();
  });
}

async function typeThroughFaults({ emil, field, log, linReads }, { home, out }) {
  const { items: before } = await linReads();
  const otherTab = await emil.context.newPage();
  await otherTab.goto(emil.page.url());
  await otherTab.getByText("Hello?").waitFor();
  await emil.hasCopy();
  await emil.page.bringToFront();
  const faults = {
    4: () => process.kill(home.pid, "SIGKILL"),
    9: () => emil.context.setOffline(true),
    14: async () => {
      await log.locator(".is-unsent", { hasText: TYPED[13] }).waitFor();
      await emil.page.screenshot({ path: `${out}/pending.png` });
      await emil.context.setOffline(false);
      await emil.page.reload();
      await field.focus();
    },
  };
  await field.focus();
  for (const [at, text] of TYPED.entries()) {
    await faults[at]?.();
    await emil.page.keyboard.type(`${text}\n`, { delay: KEY_MS });
  }
  for (const page of [emil.page, otherTab]) {
    const shown = () => page.locator(".bubble.is-own:not(.is-unsent)").allTextContents();
    assert.deepEqual((await until(shown, (texts) => texts.length > TYPED.length)).slice(1), TYPED);
    await page.locator(".send-status").waitFor({ state: "detached" });
  }
  const arrived = async () => (await linReads(`?after=${before[0].id}&limit=50`)).items.map((item) => item.text);
  assert.deepEqual(await until(arrived, (texts) => texts.length >= TYPED.length), TYPED);
  await otherTab.close();
}
