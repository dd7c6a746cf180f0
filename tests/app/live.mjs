// The story about notifications, live chat and push. Lin has the app open in two tabs.
import { strict as assert } from "node:assert";

import { PHONE, Person, loggedIn, savingData } from "./people.mjs";
import { receivePush } from "./push.mjs";
import { until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

export async function liveStory({ browser, home, out, sample, step }) {
  const { maya } = sample;
  // Otherwise maya's messages would wait as a request.
  await sample.lin.call("PUT", `users/${maya.id}/follow`);
  const requests = [];
  const options = { ...PHONE, serviceWorkers: "allow" };
  const lin = await Person.arrive(browser, `${home.url}/#/messages`, options, async (context) => {
    await loggedIn(sample.lin)(context);
    await savingData(context);
    await context.addInitScript(watchStreams);
    context.on("request", (request) => {
      if (request.url().includes("/v1/")) requests.push(request.url());
    });
  });
  const other = await lin.context.newPage();
  const badge = (page) => page.getByRole("navigation").getByLabel(/unread/);
  const write = (text) => maya.call("POST", `conversations/${sample.lin.id}/messages`, { text });

  await step("lin reads her notifications in one tab, and one stream updates both", async () => {
    await badge(lin.page).waitFor();
    await other.goto(`${home.url}/#/settings`);
    await badge(other).waitFor();
    await lin.link("Activity").click();
    await lin.reads(/and \d others liked your video/);
    for (const page of [lin.page, other]) await badge(page).waitFor({ state: "detached" });
    const {
      items: [video],
    } = await maya.call("GET", `users/${sample.noa.id}/videos`);
    await maya.call("POST", `videos/${video.id}/comments`, { text: "@lin you have to see this light" });
    await lin.reads("maya mentioned you");
    await lookAt(lin, "activity", out);
    const streams = await Promise.all([lin.page, other].map((page) => page.evaluate(() => globalThis.streams.size)));
    assert.deepEqual([...streams].sort(), [0, 1]);
    await lin.link("maya mentioned you").click();
    await lin.page.locator(".comments").getByRole("link", { name: "@lin" }).waitFor();
  });

  await step("she closes that stream's tab, shares a video with maya, and sees that it was read", async () => {
    await other.close();
    await write("Do you have one from the festival?");
    await badge(lin.page).waitFor();
    await lin.openFeed("Latest");
    await lin.watches();
    await lin.video.getByText("The lake festival").waitFor();
    await lin.button("Share").click();
    await lin.button("Send @maya").click();
    await lin.button("Sent @maya").waitFor();
    await glanceAt(lin, "share", out);
    await lin.inTheme("dark");
    await lin.open(`#/messages/${maya.id}`);
    await lin.page.getByRole("log").getByRole("link", { name: "The lake festival" }).waitFor();
    await write("So many lanterns! Take me along next year.");
    await lin.sees("So many lanterns! Take me along next year.");
    await lin.write("Message…", "Promised.");
    await lin.sees("Sent");
    await maya.call("PUT", `conversations/${sample.lin.id}/read`, {});
    await lin.sees("Seen");
    // This picture is in the README, and a notice from the feed may still cover it.
    await lin.page.locator(".notice span").waitFor({ state: "detached" });
    await glanceAt(lin, "shared-video", out);
  });

  await step("an idle conversation sends no requests", async () => {
    // Pings are 3 s apart, which is longer than the interval of polling.
    const nextPing = () =>
      lin.page.evaluate(
        () =>
          new Promise((resolve) => {
            new BroadcastChannel("yin.events").onmessage = ({ data }) => data.event.kind === "ping" && resolve();
          }),
      );
    await nextPing();
    requests.length = 0;
    await nextPing();
    assert.deepEqual(
      requests.filter((url) => !/v1\/(views|events)$/.test(url)),
      [],
    );
  });

  await step("she turns likes off and push on, and the service worker shows a push message", async () => {
    await lin.open("#/settings/notifications");
    await lin.field("Likes").uncheck();
    await until(
      () => sample.lin.call("GET", "me/notification-preferences"),
      ({ likes }) => !likes,
    );
    if (lin.usesChromium) await receivePush(lin, home.url, sample.lin, maya);
    await glanceAt(lin, "notification-settings", out);
  });
  lin.hasNoErrors();

  await step("her logout ends the worker for push, but not that for reloads", async () => {
    await lin.open("#/settings");
    await lin.button("Log out").click();
    const scopes = async () => (await navigator.serviceWorker.getRegistrations()).map(({ scope }) => scope);
    await until(
      () => lin.page.evaluate(scopes),
      (all) => all.join() === `${home.url}/`,
    );
  });
  await lin.context.close();
}

/** Runs in the page. Keeps the signals of its open event streams in `streams`. */
function watchStreams() {
  const { fetch } = globalThis;
  globalThis.streams = new Set();
  globalThis.fetch = (url, options) => {
    if (url.endsWith("/v1/events")) {
      streams.add(options.signal);
      options.signal.addEventListener("abort", () => streams.delete(options.signal));
    }
    return fetch(url, options);
  };
}
