// The stories about what remains when an account leaves, and about code that fails.
import { strict as assert } from "node:assert";

import { PASSWORD, PHONE, Person, arrivePaused } from "./people.mjs";
import { call, register, until } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

/** Runs in the page. Every private text of the story contains "hush". */
function traces() {
  const fields = [...document.querySelectorAll("input, textarea")].map((it) => it.value);
  const all = [
    document.title,
    location.href,
    document.body.innerHTML,
    fields,
    { ...localStorage },
    { ...sessionStorage },
  ];
  return JSON.stringify(all).match(/.{0,40}hush .{0,20}|q=hush/g) ?? [];
}

export async function leavingStory({ browser, home, sample, step }) {
  const client = await register(home.url, "una");
  const video = await client.publish("hush title", new URL("../fixtures/clip1.mp4", import.meta.url), {
    audience: "private",
  });
  const {
    items: [liked],
  } = await client.call("GET", "feeds/latest");
  await client.call("PATCH", "me/privacy", { hide_likes: true });
  await client.call("PUT", `videos/${liked.id}/like`);
  await client.call("POST", `conversations/${sample.lin.id}/messages`, { text: "hush message" });
  const una = await arrivePaused(browser, `${home.url}/#/me`, PHONE);
  const likes = `#/user/${client.id}/liked/${liked.id}`;
  const own = `#/video/${video.id}`;
  const chat = `#/messages/${sample.lin.id}`;
  const ways = {
    "a logout": () => una.open("#/settings").then(() => una.button("Log out").click()),
    "a logout in another tab": async () => {
      const other = await una.context.newPage();
      await other.goto(`${home.url}/#/settings`);
      await other.getByRole("button", { name: "Log out" }).click();
      await other.waitForFunction(() => globalThis.notices.some((text) => text.includes("You’re logged out.")));
      await other.close();
    },
    "a revocation": async () => call(home.url, await una.token(), "DELETE", "me/sessions/current"),
    "a deletion": async () => {
      await una.open("#/settings/delete");
      await una.submit({ Password: PASSWORD });
      await una.page.locator("dialog form .main").click();
    },
  };
  for (const [name, leave] of Object.entries(ways)) {
    await step(`after ${name}, no route, title or storage shows what is private`, async () => {
      await una.button("Log in").click();
      await una.submit({ "User name": "una", Password: PASSWORD });
      await una.page.getByRole("dialog").waitFor({ state: "detached" });
      for (const [route, text] of [
        [likes, "The lake festival"],
        [own, "hush title"],
        ["#/search?q=hush", "hush"],
        [chat, "hush message"],
      ]) {
        await una.open(route);
        await una.reads(text);
      }
      await una.page.getByRole("textbox").fill("hush draft");
      await leave();
      await una.page.locator("nav .to-person[href='#/me']").waitFor();
      await until(
        async () => {
          assert.deepEqual(await una.page.evaluate(traces), []);
          await una.page.goBack();
          return una.page.url();
        },
        (url) => url.endsWith(own),
      );
      for (const route of [own, likes, "#/upload", chat]) {
        await una.open(route);
        await una.page
          .locator(route === own ? ".end h2" : route === likes ? ".empty h2, .leave + * .end h2" : ".empty h1")
          .waitFor();
        assert.deepEqual([await una.page.evaluate(traces), await una.video.count()], [[], 0]);
      }
    });
  }
  una.hasNoErrors(401, 404);
  await una.context.close();
}

export async function failingCodeStory({ browser, home, out, step }) {
  const guest = await arrivePaused(browser, `${home.url}/#/latest`, PHONE);
  const loaded = () => guest.page.evaluate(() => performance.getEntriesByType("resource").map(({ name }) => name));

  await step("a guest loads no code of staff", async () => {
    await guest.button("Comments").click();
    await guest.button("Options for the comment by emil").click();
    await guest.press("Close");
    await guest.open("#/admin");
    await guest.button("Log in").waitFor();
    assert.deepEqual(
      (await loaded()).filter((url) => /\/(admin|moderation)\//.test(url)),
      [],
    );
  });

  await step("a dialog and a page that do not load offer a retry, and the feed works", async () => {
    let isBroken = true;
    await guest.context.route("**/pages/grid.js", (route) => (isBroken ? route.abort() : route.fallback()));
    await guest.open("#/latest");
    await guest.button("More").click();
    await guest.reads("didn’t load");
    await lookAt(guest, "dialog-not-loaded", out);
    await guest.button("Close").click();
    await guest.menu("Search").click();
    await guest.reads("didn’t load");
    await lookAt(guest, "page-not-loaded", out);
    isBroken = false;
    await guest.button("Try again").click();
    await guest.sees("Trending now");
    if (!guest.usesFirefox) guest.hasNoErrors();
  });

  await step("so does a page that throws", async () => {
    let isBroken = true;
    await guest.context.route("**/v1/videos/*/comments", async (route) => {
      if (!isBroken) return route.fallback();
      const {
        items: [first],
      } = await (await fetch(route.request().url())).json();
      await route.fulfill({ json: { items: [{ ...first, text: 7 }] } });
    });
    await guest.open("#/latest");
    await guest.button("Comments").click();
    await guest.reads("Something went wrong");
    isBroken = false;
    await guest.button("Try again").click();
    await guest.sees("What did you wish for?");
  });
  await guest.context.close();

  await step("the app starts although one of its files fails once", async () => {
    let requests = 0;
    const failOnce = (context) => context.route("**/main.js", (it) => (requests++ ? it.fallback() : it.abort()));
    const visitor = await Person.arrive(browser, `${home.url}/#/about`, PHONE, failOnce);
    await visitor.menu("Home").waitFor();
    await visitor.context.close();
  });
}
