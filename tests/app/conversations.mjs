// The story about conversations.
import { strict as assert } from "node:assert";

import { DESKTOP, PHONE, arrivePaused } from "./people.mjs";
import { listAt, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

export async function conversationsStory({ browser, home, out, sample, step }) {
  const lin = await arrivePaused(browser, `${home.url}/#/latest`, PHONE, sample.lin);
  const emil = await arrivePaused(browser, `${home.url}/#/latest`, DESKTOP, sample.emil);
  const firstComment = (person) => person.page.locator(".comment").first();

  await step("emil edits his comment, and lin likes and pins it", async () => {
    await emil.button("Comments").click();
    await emil.button("Options for the comment by emil").click();
    await emil.press("Edit comment");
    await emil.page.getByRole("dialog").getByRole("textbox").fill("I could watch this all night.");
    await glanceAt(emil, "edit-comment", out);
    await emil.press("Save");
    await emil.sees("edited");
    const [{ id }] = await listAt(home, sample.lin, "feeds/latest")();
    await until(listAt(home, sample.lin, `videos/${id}/comments`), (comments) => comments.some((it) => it.edited_at));
    await lin.button("Comments").click();
    await lin.button("Like the comment by emil").click();
    await lin.button("Options for the comment by emil").click();
    await lin.press("Pin comment");
    await firstComment(lin).getByText("Pinned").waitFor();
    await glanceAt(lin, "pinned-comment", out);
    await until(
      listAt(home, sample.emil, `videos/${id}/comments`),
      ([first]) => first.pinned && first.like_count === 1,
    );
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

  await step("the layout follows each turn of lin's phone", async () => {
    const { width, height } = PHONE.viewport;
    for (let turn = 0; turn < 3; turn++) {
      await lin.page.setViewportSize({ width: height, height: width });
      await lin.page.locator(".inbox").waitFor();
      await lin.page.setViewportSize({ width, height });
      await lin.page.locator(".inbox").waitFor({ state: "hidden" });
    }
  });

  await step("each deletes a message, and it disappears for both", async () => {
    await lin.write("Message…", "Behind my house, at 12 Pier Road.");
    await emil.page.getByRole("log").getByText("12 Pier Road").waitFor();
    await lin.chooseForMessage("12 Pier Road", "Delete message");
    await lin.press("Delete");
    for (const { page } of [lin, emil]) await page.getByRole("log").getByText("Message deleted").waitFor();
    await emil.page.locator(".inbox").getByText("Message deleted").waitFor();
    await glanceAt(lin, "deleted-message", out);
    await emil.chooseForMessage("Where is that lake?", "Delete message");
    await emil.press("Delete");
    await lin.page.getByText("Where is that lake?").waitFor({ state: "detached" });
    // His only message is deleted, and she can still report it.
    await lin.chooseForMessage("Message deleted", "Report message");
    await lin.page.getByRole("dialog", { name: "Report message" }).waitFor();
  });
  for (const person of [lin, emil]) {
    person.hasNoErrors();
    await person.context.close();
  }
}
