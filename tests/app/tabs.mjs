// The story about reloads, and about the tabs that share one stream of events.
import { PASSWORD, PHONE, Person } from "./people.mjs";

/** By default, Playwright checks a condition in every frame, which takes CPU time. */
const POLLING = { polling: 200 };

/** Runs in the page. Counts in `pings` those that a tab has read from the stream. They are 3 s apart. */
function countPings() {
  globalThis.pings = 0;
  globalThis.events = new BroadcastChannel("yin.events");
  events.onmessage = ({ data }) => {
    if (data.event.kind === "ping") pings += 1;
  };
}

/** Runs in the page. Counts the open streams of events in `streams`. */
function countStreams() {
  const { fetch } = globalThis;
  globalThis.streams = 0;
  globalThis.fetch = (url, options) => {
    if (String(url).endsWith("/v1/events")) {
      streams += 1;
      options.signal.addEventListener("abort", () => streams--);
    }
    return fetch(url, options);
  };
}

export async function tabsStory({ browser, home, sample, step }) {
  const { maya } = sample;
  // Otherwise maya's messages would wait as a request.
  await sample.noa.call("PUT", `users/${maya.id}/follow`);
  const chat = `${home.url}/#/messages/${maya.id}`;
  const options = { ...PHONE, reducedMotion: "reduce" };
  const noa = await Person.arrive(browser, chat, options, (context) => context.addInitScript(countStreams));
  const hasStreams = (page, count) => page.waitForFunction((count) => streams === count, count, POLLING);
  const receive = async (text, ...pages) => {
    await maya.call("POST", `conversations/${sample.noa.id}/messages`, { text });
    for (const page of pages) await page.getByRole("log").getByText(text).waitFor();
  };

  await step("noa logs in, stays for some seconds, and reloads, twice", async () => {
    await noa.button("Log in").click();
    await noa.submit({ "User name": "noa", Password: PASSWORD });
    for (const text of ["Are you there?", "And now?"]) {
      await noa.page.evaluate(countPings);
      await noa.page.waitForFunction(() => pings >= 2, null, POLLING);
      await noa.page.reload();
      await hasStreams(noa.page, 1);
      await receive(text, noa.page);
    }
  });

  await step("a second tab takes the stream, and the first takes it back when that closes", async () => {
    const other = await noa.context.newPage();
    await other.goto(chat);
    await hasStreams(other, 1);
    await hasStreams(noa.page, 0);
    await receive("In both tabs", other, noa.page);
    await other.close();
    await hasStreams(noa.page, 1);
    await receive("In the first tab", noa.page);
  });
  noa.hasNoErrors();
  await noa.context.close();
}
