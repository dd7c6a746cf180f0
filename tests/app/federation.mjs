// An admin turns federation on, a creator opts in, and a fan on another server follows and comments.
import { strict as assert } from "node:assert";

import { configure, operate } from "./community.mjs";
import { PHONE, arrivePaused } from "./people.mjs";
import { until } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

export async function federationStory({ browser, home, out, sample: { lin, maya }, step }) {
  await operate("user", "role", "lin", "admin");
  await configure({ "federation.allow_private_addresses": "true" });
  const creator = await arrivePaused(browser, `${home.url}/#/admin/federation`, PHONE, lin);
  const [video] = (await lin.call("GET", `users/${lin.id}/videos`)).items;
  const address = `@lin@${new URL(home.url).host}`;

  await step("an admin turns federation on, and opts in", async () => {
    await creator.button("Who can follow.*").click();
    await creator.field("Who can follow").selectOption("open");
    await creator.press("Save");
    await until(
      () => lin.call("GET", "site"),
      (site) => site.federation_domain,
    );
    await creator.button("Refresh").click();
    await creator.sees("No server is delayed.");
    await glanceAt(creator, "admin", out);
    await creator.open("/settings/fediverse");
    await creator.reads("can only ask");
    const searchable = creator.field("Let people find me in search");
    assert.equal(await searchable.isChecked(), false);
    await searchable.check();
    await glanceAt(creator, "opt-in", out);
    await creator.button("Turn on sharing").click();
    await creator.press("Turn on");
    await creator.button("Copy address").waitFor();
    assert.equal((await lin.call("GET", "me")).federation_searchable, true);
    await searchable.uncheck();
    await until(
      () => lin.call("GET", "me"),
      (me) => !me.federation_searchable,
    );
    await glanceAt(creator, "sharing", out);
    await creator.open(`/user/${lin.id}`);
    await creator.button(address).click();
    await creator.reads("Search for this address");
  });

  await step("a remote comment and its author are marked", async () => {
    const actor = `${home.url}/ap/users/${lin.id}`;
    const visit = await fetch(actor, { headers: { Accept: "text/html" } });
    assert.equal(visit.url, `${home.url}/@lin`);
    const note = await fetch(video.share_url, { headers: { Accept: "application/activity+json" } });
    // The node's port is reserved for this test, and free at the other loopback addresses.
    const { start } = await import("./fediverse/fedify.mjs");
    const fan = await start(new URL(home.url.replace("127.0.0.1", "127.0.0.2")));
    await fan.follow(actor);
    const reply = await fan.reply({ uri: (await note.json()).id }, "Look at this, @noa");

    const viewer = await arrivePaused(browser, `${home.url}/#/video/${video.id}`, PHONE, maya);
    await viewer.button("Comments").click();
    const comment = viewer.page.locator(".comment", { hasText: "Look at this" });
    assert.equal(await comment.getByRole("link", { name: "Original" }).getAttribute("href"), reply.id.href);
    assert.equal(await comment.getByRole("link", { name: "@noa" }).count(), 0);
    await comment.getByRole("button", { name: "Reply" }).click();
    await viewer.reads("Your reply stays on this site");
    await glanceAt(viewer, "comment", out);
    await comment.locator(".author").click();
    await viewer.link("View original profile").waitFor();
    assert.equal(await viewer.button("Follow").count(), 0);
    viewer.hasNoErrors();
  });

  await step("the creator opts out", async () => {
    await creator.press("Done");
    await creator.open("/settings/fediverse");
    await creator.button("Stop sharing").click();
    await creator.press("Stop sharing");
    await creator.button("Turn on sharing").waitFor();
  });

  await step("the accounts of a blocked server are removed", async () => {
    await configure({ "federation.blocked_domains": "127.0.0.2" });
    await creator.open("/moderation/accounts");
    await creator.page.getByRole("searchbox", { name: "Domain of another server" }).fill("127.0.0.2");
    await creator.button("Select all").click();
    await creator.button("Remove 1 account…").waitFor();
    await glanceAt(creator, "domain", out);
    await creator.button("Remove 1 account…").click();
    await creator.press("Suspend and remove");
    await creator.reads("1 account suspended");
    creator.hasNoErrors();
  });
}
