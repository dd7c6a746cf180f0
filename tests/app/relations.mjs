// The story about follow requests and profiles: what a private account and those who ask to follow it are shown.
import { strict as assert } from "node:assert";

import { PHONE, Person, loggedIn, savingData } from "./people.mjs";
import { register, until } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

export async function relationsStory({ browser, home, out, sample, step }) {
  const { emil, maya, noa } = sample;
  const owner = await register(home.url, "iris");
  const fan = await register(home.url, "otto");
  const profile = `users/${owner.id}`;
  await owner.call("PATCH", "me/privacy", { private: true, messages_from: "following" });
  const arrive = (client, route) =>
    Person.arrive(browser, `${home.url}/#/${route}`, { ...PHONE, isStill: true }, async (context) => {
      await loggedIn(client)(context);
      await savingData(context);
    });
  const iris = await arrive(owner, "settings/follow-requests");
  const otto = await arrive(fan, `user/${owner.id}/followers`);

  await step("otto finds iris's followers private, cannot write to her, and asks to follow", async () => {
    await otto.sees("This account is private");
    await glanceAt(otto, "private-followers", out);
    await otto.open(`#/user/${owner.id}`);
    await otto.button("Follow").click();
    await otto.button("Requested").waitFor();
    assert.equal(await otto.page.getByRole("link", { name: "Message", exact: true }).count(), 0);
    await glanceAt(otto, "private-profile", out);
  });

  await step("her open list gains and loses requests, no row moves, and she follows back", async () => {
    await iris.button("Accept @otto").waitFor();
    const place = await iris.button("Accept @otto").boundingBox();
    for (const person of [emil, maya]) await person.call("PUT", `${profile}/follow`);
    await iris.button("Accept @maya").waitFor();
    await emil.call("DELETE", `${profile}/follow`);
    await iris.button("Accept @emil").waitFor({ state: "detached" });
    await iris.button("Accept @maya").click();
    await iris.button("Follow").waitFor();
    assert.deepEqual(await iris.button("Accept @otto").boundingBox(), place);
    await glanceAt(iris, "follow-requests", out);
    await iris.open("#/inbox");
    await iris.page.getByRole("listitem").filter({ hasText: "maya started following you" }).getByRole("button").click();
    await until(
      () => owner.call("GET", `users/${maya.id}`),
      ({ followed }) => followed,
    );
    assert.ok((await fan.call("GET", profile)).requested);
  });

  await step("she makes her account public, which accepts the others, and otto is told", async () => {
    await noa.call("PUT", `${profile}/follow`);
    await iris.open("#/settings/privacy");
    await iris.link("Follow requests").getByText("2", { exact: true }).waitFor();
    await iris.field("Private account").click();
    await iris.reads("Follow requests that are waiting are accepted.");
    await glanceAt(iris, "make-public", out);
    await iris.press("Make public");
    await otto.button("Following").waitFor();
    await otto.open("#/inbox");
    await otto.reads("iris accepted your follow request");
    await glanceAt(otto, "request-accepted", out);
  });

  await step("a rejected name leaves her photo unchanged, and both are then saved together", async () => {
    await owner.call("PATCH", "me", { bio: "Gone soon" });
    const before = await owner.call("GET", "me");
    await iris.open("#/settings/profile");
    await iris.page.reload();
    const photo = await iris.page.screenshot();
    await iris.page.locator("input[type=file]").setInputFiles({ name: "me.png", mimeType: "image/png", buffer: photo });
    await iris.field("Bio").fill("");
    await iris.submit({ "Display name": "Iris\u202e" });
    await iris.page.locator("form").getByRole("alert").waitFor();
    assert.deepEqual(await owner.call("GET", "me"), before);
    await iris.field("Display name").fill("Iris");
    await iris.button("Save").click();
    await iris.seesNotice("Saved");
    const saved = await owner.call("GET", "me");
    assert.deepEqual([saved.display_name, saved.bio], ["Iris", ""]);
    assert.notEqual(saved.avatar_url, before.avatar_url);
  });

  await step("a profile that is open shows that her own request was approved", async () => {
    await fan.call("PATCH", "me/privacy", { private: true });
    await iris.open(`#/user/${fan.id}`);
    await iris.button("Follow").click();
    await until(
      () => fan.call("GET", "me/follow-requests"),
      ({ items }) => items.length > 0,
    );
    await iris.button("Requested").waitFor();
    await fan.call("PUT", `me/follow-requests/${owner.id}`);
    await iris.button("Following").waitFor();
  });

  iris.hasNoErrors(400);
  otto.hasNoErrors();
  for (const person of [iris, otto]) await person.context.close();
}
