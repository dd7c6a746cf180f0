// A group whose three members use three nodes, one of which dies.
import { strict as assert } from "node:assert";

import { operate } from "./community.mjs";
import { DESKTOP, PHONE, arrivePaused } from "./people.mjs";
import { listAt, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

const NAME = "Lake weekend";
const NEW_NAME = "Lantern night";
const QUESTION = "Who is bringing the lanterns?";
const ROUNDS = 4;

export async function groupsStory({ browser, home, second, third, out, sample, step }) {
  for (const { id } of [sample.emil, sample.noa, sample.maya]) await sample.lin.call("PUT", `users/${id}/follow`);
  // The command uses the first node, which dies.
  await operate("user", "role", sample.maya.name, "moderator");
  const [lin, emil, noa] = await Promise.all([
    arrivePaused(browser, `${third.url}/#/messages`, PHONE, sample.lin),
    arrivePaused(browser, `${home.url}/#/messages`, DESKTOP, sample.emil),
    arrivePaused(browser, `${second.url}/#/messages`, PHONE, sample.noa),
  ]);
  const cast = { lin, emil, noa, home, third, out, sample };

  await step("lin creates a group, and learns which friend cannot be added", () => create(cast));
  await step("emil's reply survives a reload, and all see it and its reactions", () => replyAndReact(cast));
  await step("they write while emil's node dies, and all see one order", () => writeThroughFailure(cast));
  await step("a message that is deleted leaves its quotes", () => deleteQuoted(cast));
  await step("noa is removed: her open page gets nothing more, and keeps her text", () => remove(cast));
  await step("she is added again without the history, and emil leaves", () => addAndLeave(cast));
  await step("lin renames the group, and noa reports the name", () => renameAndReport(cast));
  await step("noa clears the group, and finds it again", () => clearAndFind(cast));
  await step("maya deletes the reported message, and resets the name", () => moderate(cast, browser));
  await step("noa blocks lin, and so leaves the group that has only the two", () => blockAndLeave(cast));
  lin.hasNoErrors(403);
  emil.hasNoErrors(404);
  noa.hasNoErrors(404);
  for (const person of [lin, emil, noa]) await person.context.close();
}

async function create({ lin, emil, noa, out, sample }) {
  await sample.maya.call("PATCH", "me/privacy", { messages_from: "nobody" });
  await lin.button("New group").click();
  await lin.field("Group name").fill(NAME);
  for (const name of ["@emil", "@noa", "@maya"]) await lin.page.getByRole("checkbox", { name }).check();
  await lin.press("Create group");
  await lin.reads("maya can’t be added");
  await glanceAt(lin, "new-group", out);
  await lin.page.getByRole("checkbox", { name: "@maya" }).uncheck();
  await lin.press("Create group");
  await lin.sees("You created the group");
  await lin.write("Message…", QUESTION);
  for (const person of [emil, noa]) await person.link(`Lin Xiaoyu: ${QUESTION}`).click();
}

async function replyAndReact({ lin, emil, noa, out }) {
  await emil.chooseForMessage(QUESTION, "Reply");
  await emil.page.locator(".composer textarea:focus").waitFor();
  await emil.page.keyboard.type("I have six");
  await emil.page.reload();
  await emil.page.locator(".reply-bar").getByText(QUESTION).waitFor();
  await fieldOf(emil).press("Enter");
  await noa.chooseForMessage("I have six", "❤️");
  await lin.chooseForMessage("I have six", "👍");
  for (const person of [lin, emil, noa]) await person.page.getByRole("button", { name: /❤️ .*; 👍 / }).waitFor();
  await noa.page.bringToFront();
  await logOf(noa).getByRole("button", { name: QUESTION }).click();
  await noa.page.locator(".line:focus .bubble", { hasText: QUESTION }).waitFor();
  await lookAt(noa, "group", out);
  await emil.page.getByRole("button", { name: "Reactions: ❤️ noa; 👍 Lin Xiaoyu" }).click();
  await emil.page.getByRole("dialog", { name: "Reactions" }).getByText("Lin Xiaoyu").waitFor();
  await emil.press("Close");
}

async function writeThroughFailure({ lin, emil, noa, home, third, sample }) {
  const writers = Object.entries({ lin, emil, noa });
  const textsOf = (name) => Array.from({ length: ROUNDS }, (_, round) => `${name} ${round}`);
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(writers.map(([name, person]) => person.write("Message…", textsOf(name)[round])));
    if (round === 1) process.kill(home.pid, "SIGKILL");
  }
  const count = 2 + writers.length * ROUNDS;
  const orders = [];
  for (const [, { page }] of writers) {
    const shown = () => page.locator(".bubble:not(.is-unsent)").allTextContents();
    await until(shown, (texts) => texts.length >= count);
    await page.locator(".send-status").waitFor({ state: "detached" });
    orders.push(await shown());
  }
  const path = `conversations/${lin.page.url().split("/").at(-1)}/messages?limit=50`;
  const messages = await listAt(third, sample.lin, path)();
  const stored = messages.filter((message) => !message.kind).map((message) => message.text);
  stored.reverse();
  assert.deepEqual(orders, [stored, stored, stored]);
  for (const [name] of writers) {
    const own = stored.filter((text) => text.startsWith(name));
    assert.deepEqual(own, textsOf(name));
  }
}

async function deleteQuoted({ lin, emil, noa }) {
  await noa.chooseForMessage(QUESTION, "Reply");
  await lin.chooseForMessage(QUESTION, "Delete message");
  await lin.press("Delete");
  for (const person of [lin, emil, noa]) {
    await logOf(person).getByText("Message unavailable").waitFor();
    assert.ok(!(await traceOf(person)).includes(QUESTION));
  }
  await noa.button("Cancel reply").click();
}

async function remove({ lin, emil, noa, out, sample }) {
  await fieldOf(noa).fill("Wait for me");
  await lin.choose("Members");
  await lin.button("Remove noa").waitFor();
  await glanceAt(lin, "members", out);
  await lin.press("Remove noa");
  await lin.press("Remove");
  await lin.page.getByRole("dialog", { name: "2 members" }).waitFor();
  await lin.press("Close");
  await noa.sees("You’re not in this group");
  const received = [];
  noa.page.on("response", (response) => {
    if (response.status() === 200 && /conversations\/\d+\/messages/.test(response.url())) received.push(response.url());
  });
  await lin.write("Message…", "Only the two of us");
  await logOf(emil).getByText("Only the two of us").waitFor();
  await emil.sees("noa was removed from the group");
  // Her events are in order, so this one follows whatever the group could have sent her.
  await sample.lin.call("POST", `conversations/${sample.noa.id}/messages`, { text: "Sorry about that" });
  await noa.page.locator(".inbox").getByText("Sorry about that").waitFor({ state: "attached" });
  assert.doesNotMatch(await traceOf(noa), /Only the two of us|I have six/);
  assert.deepEqual(received, []);
  assert.equal(await fieldOf(noa).inputValue(), "Wait for me");
  await glanceAt(noa, "removed", out);
  await noa.button("Report a message").click();
  const earlier = noa.page.getByRole("dialog").getByRole("button", { name: "I have six" });
  await earlier.waitFor();
  assert.doesNotMatch(await traceOf(noa), /Only the two of us|bringing the lanterns/);
  await glanceAt(noa, "report-earlier", out);
  await earlier.click();
  await sendReport(noa);
  await noa.page.reload();
  await noa.sees("You can still report or block a person from their profile.");
}

async function addAndLeave({ lin, emil, noa }) {
  await lin.choose("Members");
  await lin.press("Add friends");
  await lin.page.getByRole("checkbox", { name: "@noa" }).check();
  await lin.press("Add");
  await noa.sees("You were added to the group");
  await fieldOf(noa).press("Enter");
  await logOf(emil).getByText("Wait for me").waitFor();
  assert.deepEqual(await noa.page.locator(".bubble:not(.is-own)").allTextContents(), []);
  await emil.choose("Leave group");
  await emil.press("Leave");
  await emil.page.locator(".inbox").getByText(NAME).waitFor({ state: "detached" });
  await noa.sees("emil left the group");
}

async function renameAndReport({ lin, noa }) {
  await lin.button("More").click();
  await lin.button("Rename group").waitFor();
  assert.equal(await lin.page.getByRole("button", { name: "Report group" }).count(), 0);
  await lin.press("Rename group");
  await lin.submit({ "Group name": NEW_NAME });
  await noa.page.locator(".chat header").getByRole("button", { name: NEW_NAME }).waitFor();
  await logOf(noa).getByText("Lin Xiaoyu renamed the group").waitFor();
  assert.equal(await noa.page.locator(".line.is-change button").count(), 0);
  await noa.choose("Report group");
  await sendReport(noa);
}

async function clearAndFind({ noa }) {
  await noa.choose("Clear conversation");
  await noa.press("Clear");
  await noa.reads("Say hello");
  await noa.open("#/messages");
  await noa.page.locator(".inbox").getByText(NEW_NAME).waitFor({ state: "detached" });
  await noa.button("New message").click();
  const dialog = noa.page.getByRole("dialog");
  const group = dialog.getByRole("link", { name: NEW_NAME });
  await group.waitFor();
  await dialog.getByRole("searchbox").fill("lantern n");
  await dialog.getByRole("link", { name: "Lin Xiaoyu" }).waitFor({ state: "detached" });
  await group.click();
  await noa.page.locator(".chat header").getByRole("button", { name: NEW_NAME }).waitFor();
  await noa.choose("Leave group");
  await noa.press("Cancel");
}

async function moderate({ lin, emil, noa, third, out, sample }, browser) {
  const maya = await arrivePaused(browser, `${third.url}/#/moderation`, PHONE, sample.maya);
  for (const [title, quote, action] of [
    ["Message in a group", "I have six", "Delete message"],
    ["Name of a group", NEW_NAME, "Reset group name"],
  ]) {
    const card = maya.page.locator(".case", { has: maya.page.getByRole("heading", { name: title }) });
    await card.locator(".group-name").getByText(NEW_NAME).waitFor();
    assert.deepEqual(await card.locator(".evidence > span").allTextContents(), [quote]);
    await glanceAt(maya, action.toLowerCase().replaceAll(" ", "-"), out);
    await card.getByRole("button", { name: action }).click();
    await maya.press(action);
    await card.waitFor({ state: "detached" });
  }
  await logOf(lin).getByText("I have six").waitFor({ state: "detached" });
  await noa.page.locator(".chat header").getByText("Group", { exact: true }).waitFor();
  await maya.open("#/moderation/log");
  await maya.page.getByRole("heading", { name: "Group message or name removed" }).nth(1).waitFor();
  await emil.open("#/settings/status");
  await emil.sees("Your group message or group name was removed");
  maya.hasNoErrors();
  await maya.context.close();
}

async function blockAndLeave({ lin, noa, out, sample }) {
  await lin.write("Message…", "Answer me");
  await noa.chooseForMessage("Answer me", `Block @${sample.lin.name}`);
  await noa.page.getByRole("dialog").getByText("You’ll leave groups that have only the two of you.").waitFor();
  await glanceAt(noa, "block", out);
  await noa.press("Block");
  await noa.sees("You’re not in this group");
  assert.doesNotMatch(await traceOf(noa), /Answer me/);
}

async function sendReport(person) {
  for (const name of ["Spam or scam", "Send report", "Done"]) await person.press(name);
}

function logOf({ page }) {
  return page.getByRole("log");
}

function fieldOf({ page }) {
  return page.getByRole("textbox", { name: "Message…" });
}

/** Returns the markup of a page, and what it has stored. */
function traceOf({ page }) {
  return page.evaluate(() => document.body.innerHTML + JSON.stringify({ ...localStorage }));
}
