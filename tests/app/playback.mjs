// The story of a viewer: sizes that follow the link, seeking, looping, an outage, expired URLs and a dead node.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";

import { shape } from "./link.mjs";
import { PHONE, Person } from "./people.mjs";
import { until } from "./sample.mjs";

/** Publishes a video of 16 seconds, and returns it once it has two sizes. */
export async function publishLadder(author, out, fields) {
  const recipe =
    "-v error -y -f lavfi -i testsrc2=90x90:r=15,noise=alls=30:allf=t,scale=320:320 -f lavfi -i sine -t 16 -preset ultrafast -b:v 900k";
  execFileSync("ffmpeg", [...recipe.split(" "), `${out}/ladder.mp4`]);
  const { id } = await author.publish("Noise", `${out}/ladder.mp4`, fields);
  return until(
    () => author.call("GET", `videos/${id}`),
    (video) => video.sources.length >= 3,
    // These transcodes have the lowest priority.
    300,
  );
}

/** Runs in the page: watches the first video of a feed in every way, and swipes on and back. Throws if that fails. */
export async function watchThoroughly() {
  const current = () => document.querySelector("article[tabindex='0'] video");
  const reach = async (condition) => {
    for (let tries = 0; !current() || !condition(current()); tries++) {
      const { currentTime, readyState, videoWidth, src } = current() ?? {};
      if (tries > 1_800)
        throw new Error(`never ${condition}: ${JSON.stringify({ currentTime, readyState, videoWidth, src })}`);
      await new Promise((done) => setTimeout(done, 50));
    }
    return current();
  };
  const first = await reach((it) => it.videoWidth === 320 && it.currentTime > 2);
  const { src } = first;
  first.currentTime = 14.7;
  await reach((it) => it.currentTime > 15);
  await reach((it) => it.currentTime > 0.5 && it.currentTime < 9);
  first.currentTime = 11;
  await reach((it) => it.currentTime > 11.3);
  const swipe = (place) => document.querySelectorAll(".feed article")[place].scrollIntoView({ behavior: "instant" });
  swipe(1);
  await reach((it) => it !== first && it.currentTime > 0.3);
  const left = first.currentTime;
  swipe(0);
  await reach((it) => it === first && it.currentTime > left + 0.3);
  first.pause();
  if (first.src !== src || !src.startsWith("blob:")) throw new Error("it has fallen back to a plain file");
}

/** Runs in the page: records the range requests that were answered. */
function recordRequests() {
  const original = fetch;
  globalThis.ranges = [];
  globalThis.fetch = async (url, options) => {
    if (globalThis.expire && options?.headers?.Range) url = url.replace(/\?.*/, "?expired");
    const response = await original(url, options);
    if (options?.headers?.Range) ranges.push(`${url} ${options.headers.Range}`);
    return response;
  };
}

/** A script that holds the video near its start until `release()`. Otherwise a slow test finds all of it loaded. */
const HOLD = `{
  const hold = ({ target }) => { if (target.currentTime > 0.5) target.playbackRate = 0; };
  addEventListener("timeupdate", hold, true);
  globalThis.release = (video) => { removeEventListener("timeupdate", hold, true); video.playbackRate = 1; };
}`;

export async function playbackStory({ browser, home, second, out, sample, step }) {
  const video = await publishLadder(sample.noa, out, { audience: "unlisted" });
  const { pathname, search } = new URL(video.share_url);
  await sample.emil.call("POST", "views", { views: [{ video_id: video.id, watched_ms: 9_000, key: search.slice(5) }] });
  let guest;
  const arrive = async (node, script = "0") => {
    guest?.hasNoErrors(404);
    await guest?.context.close();
    guest = await Person.arrive(browser, node + pathname + search, PHONE, (context) =>
      context.addInitScript(`if (location.host) { (${recordRequests})(); ${script} }`),
    );
  };
  const element = () => guest.video.locator("video");
  const reaches = (condition) => until(() => element().evaluate(condition), Boolean);
  const ranges = () => guest.page.evaluate(() => ranges);

  await step("a guest seeks, loops and swipes, and the first fragment is downloaded once", async () => {
    await arrive(home.url);
    await guest.page.evaluate(watchThoroughly);
    const starts = video.sources
      .slice(1)
      .map((it) => new RegExp(`/${video.id}-.*=${Number(it.index_range.split("-")[1]) + 1}-`));
    // A taller size may replace it.
    const [first, ...later] = (await ranges()).flatMap((range) => starts.filter((start) => start.test(range)));
    assert.ok(first && !later.includes(first));
  });

  await step("a hidden page pauses, and playback continues with a new URL when the old one expires", async () => {
    await arrive(home.url, HOLD);
    await reaches((it) => it.currentTime > 0.5);
    for (const value of [true, false]) {
      await guest.page.evaluate((value) => {
        Object.defineProperty(document, "hidden", { value, configurable: true }).dispatchEvent(
          new Event("visibilitychange"),
        );
      }, value);
      assert.equal(await element().evaluate((it) => it.paused), value);
    }
    await guest.context.route(`**/v1/videos/${video.id}?*`, async (route) => {
      await guest.page.evaluate(() => {
        globalThis.expire = false;
      });
      const sources = video.sources.map((it) => ({ ...it, url: `${it.url}&renewed` }));
      await route.fulfill({ headers: { "Access-Control-Allow-Origin": "*" }, json: { ...video, sources } });
    });
    await element().evaluate((it) => {
      globalThis.expire = true;
      it.currentTime = 10;
      release(it);
    });
    await reaches((it) => it.currentTime > 10.3);
    assert.ok((await ranges()).some((it) => it.includes("&renewed")));
  });

  await step(
    "without autoplay nothing is loaded, and without Media Source a failure of HLS leads to the smallest file",
    async () => {
      await arrive(
        home.url,
        "localStorage.setItem('yin.autoplay', false); delete window.MediaSource; delete AbortSignal.any",
      );
      await guest.button("Play").waitFor();
      assert.ok(await guest.page.evaluate(() => [...document.querySelectorAll("video")].every((it) => !it.src)));
      // Not every browser has HLS of its own.
      await element().evaluate((it) => Object.assign(it, { canPlayType: () => "maybe" }));
      const playlists = [];
      await guest.context.route(/\.m3u8/, (route) => {
        playlists.push(route.request().url());
        return route.fulfill({ status: 404, headers: { "Access-Control-Allow-Origin": "*" } });
      });
      await guest.button("Play").click();
      await reaches((it) => it.currentTime > 0.2 && it.videoWidth === 240);
      assert.ok(playlists.length > 0);
    },
  );

  await step("each kind of rendition plays from its URL, and AV1 is used where it is efficient", async () => {
    // AV1 is encoded at the lowest priority, so it gets only the CPU time that is left.
    await element().evaluate((it) => it.pause());
    const setting = ["config", "set", "media.av1_views_min", "1"];
    execFileSync(process.env.YIN_APP_PROGRAM, [...setting, "--data", process.env.YIN_APP_DATA]);
    const { sources } = await until(
      () => sample.noa.call("GET", `videos/${video.id}`),
      (it) => it.sources.at(-1).kind === "av1",
      300,
    );
    for (const { url } of sources.slice(1)) {
      await element().evaluate((it, src) => Object.assign(it, { src, currentTime: 9 }).play(), url);
      await reaches(
        (it) => it.currentTime > 9.2 && it.videoWidth > 0 && (it.mozHasAudio || it.webkitAudioDecodedByteCount > 0),
      );
    }
    await arrive(
      home.url,
      "navigator.mediaCapabilities.decodingInfo = async () => ({ supported: true, powerEfficient: true })",
    );
    await reaches((it) => it.currentTime > 2.5 && it.videoWidth === 320 && it.src.startsWith("blob:"));
    assert.ok((await ranges()).some((it) => it.includes(new URL(sources.at(-1).url).pathname)));
    await reaches(() => performance.getEntriesByType("resource").some(({ name }) => name.endsWith("feed/decoder.js")));
  });

  await step("the size falls with the link, and playback resumes after an outage", async () => {
    let mbits = 20;
    const link = await shape(new URL(home.url).port, 20, () => mbits);
    const throughLink = `{ const next = fetch; globalThis.fetch = (url, options) => globalThis.isOffline
      ? Promise.reject(new TypeError()) : next(url.replace(/^http:..[^/]*/, location.origin), options); }`;
    await arrive(`http://127.0.0.1:${link.port}`, throughLink);
    await reaches((it) => it.videoWidth === 320);
    mbits = 0.4;
    await reaches((it) => it.videoWidth === 240 && it.currentTime > 4 && it.src.startsWith("blob:"));
    mbits = 20;
    await arrive(`http://127.0.0.1:${link.port}`, throughLink + HOLD);
    await reaches((it) => it.currentTime > 0.2);
    await element().evaluate((it) => {
      globalThis.isOffline = true;
      it.currentTime = 15;
      release(it);
    });
    await guest.button("Try again").waitFor();
    await guest.page.evaluate(() => {
      globalThis.isOffline = false;
    });
    await reaches((it) => it.currentTime > 15.2);
    await arrive(second.url, HOLD);
    link.close();
  });

  await step("its node is killed, and the video continues from another", async () => {
    await reaches((it) => it.currentTime > 0.2);
    const before = await element().evaluate((it) => it.src);
    process.kill(second.pid, "SIGKILL");
    await element().evaluate((it) => release(it));
    await reaches((it) => it.currentTime > 7);
    assert.equal(await element().evaluate((it) => it.src), before);
    assert.ok(!(await ranges()).at(-1).startsWith(second.url));
  });
  await guest.context.close();
}
