// The story about a node that is cut off from its cluster.
import { strict as assert } from "node:assert";

import { TIMED } from "./delays.mjs";
import { PHONE, Person, loggedIn } from "./people.mjs";
import { listAt, until } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

const NOTICE = "may be out of date";
const LATER_MAX_MS = 3_000;

/** A stale response must suffice for the notice, even if no later probe is answered. */
const dropProbe = (route) => (route.request().method() === "HEAD" ? route.abort() : route.fallback());

export async function outageStory({ browser, home, second, third, out, sample, step }) {
  const [video] = await until(listAt(home, sample.emil, "feeds/latest"), (videos) => videos.length === 4);
  const signalOthers = (signal) => {
    for (const { pid } of [second, third]) process.kill(pid, signal);
  };
  const arrive = async (client) => {
    const person = await Person.arrive(browser, home.url, { ...PHONE, ...TIMED }, async (context) => {
      if (client) await loggedIn(client)(context);
      else await context.route("**/v1/site", dropProbe);
      await context.addInitScript(() =>
        addEventListener(
          "playing",
          () => {
            globalThis.startMs ??= performance.now();
          },
          true,
        ),
      );
    });
    await person.watches();
    return [person, Math.round(await person.page.evaluate(() => globalThis.startMs))];
  };
  let emil;

  await step("the other nodes freeze, and emil's video starts soon after a guest's", async () => {
    signalOthers("SIGSTOP");
    await until(
      () => fetch(`${home.url}/v1/site`),
      ({ headers }) => headers.get("X-Yin-Staleness-Ms") > 3_000,
    );
    const [guest, usual] = await arrive();
    await guest.reads(NOTICE);
    await guest.context.close();
    const [person, took] = await arrive(sample.emil);
    emil = person;
    console.log(`     it started after ${took} ms, and the guest's after ${usual} ms`);
    if (process.env.YIN_LONG) assert.ok(took <= usual + LATER_MAX_MS);
    await emil.reads(NOTICE);
    await lookAt(emil, "cut-off", out);
  });

  await step("his own feed is unavailable, but he reads comments and writes one", async () => {
    await emil.open("#/following");
    await emil.button("Try again").waitFor();
    await lookAt(emil, "cut-off-following", out);
    await emil.page.locator(".end a[href='#/latest']").click();
    await emil.watches();
    await emil.button("Comments").click();
    await emil.sees("What did you wish for?");
    await emil.page.getByRole("textbox").fill("Still here.");
  });

  await step("the nodes return, and he has his likes, his session and his text", async () => {
    signalOthers("SIGCONT");
    await emil.page.getByText(NOTICE).waitFor({ state: "detached" });
    await emil.video.locator(".like[aria-pressed=true]").waitFor();
    await emil.page.getByRole("textbox").press("Enter");
    await emil.page.locator(".comment:not(.is-unsent)").getByText("Still here.").waitFor();
    const [newest] = await listAt(home, sample.emil, `videos/${video.id}/comments`)();
    assert.deepEqual([newest.text, newest.author.name], ["Still here.", "emil"]);
  });
  emil.hasNoErrors();
  await emil.context.close();
}
