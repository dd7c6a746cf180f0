// The story about transcoding: an upload that Chromium cannot play, its cover, and trimming. Its part about hidden
// footage is also played on a node that cannot transcode.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";

import { recordUntil, untilStored } from "./drafts.mjs";
import { PHONE, Person, loggedIn } from "./people.mjs";
import { register, until } from "./sample.mjs";
import { glanceAt, lookAt } from "./screens.mjs";

const HEVC = new URL("../fixtures/hevc.mp4", import.meta.url).pathname;

/** Runs in the page: returns whether the top left corner of `video` is white, or `null` while it seeks. */
function showsWhite(video) {
  const canvas = document.createElement("canvas").getContext("2d");
  canvas.drawImage(video, 0, 0);
  return video.seeking ? null : canvas.getImageData(8, 8, 1, 1).data[0] > 128;
}

/**
 * Writes `whole.mp4`, whose top left corner is white before 1 s and from 3 s on, and `edited.mp4`, which hides those
 * parts. Returns functions that run ffmpeg in `out`, and that tell for each frame of an input whether its corner is white.
 */
function filmAndEdit(out) {
  const ffmpeg = (line) => execFileSync("ffmpeg", ["-v", "error", "-y", ...line.split(" ")], { cwd: out });
  ffmpeg(
    "-f lavfi -i testsrc2=180x320:r=25:d=4,drawbox=w=32:h=32:c=black:t=fill,drawbox=w=32:h=32:c=white:t=fill:enable=lt(t\\,1)+gte(t\\,3) -bf 0 whole.mp4",
  );
  ffmpeg("-ss 1 -i whole.mp4 -t 2 -c copy edited.mp4");
  const corners = (input) =>
    [...ffmpeg(`${input} -vf format=gray,crop=1:1:8:8 -fps_mode passthrough -f rawvideo -`)].map((it) => it > 128);
  return { ffmpeg, corners };
}

export async function processingStory({ browser, home, out, sample, step }) {
  const ada = await Person.arrive(browser, `${home.url}/#/upload`, PHONE, loggedIn(await register(home.url, "ada")));
  const newest = async () => (await sample.lin.call("GET", "feeds/latest")).items;

  await step("ada sees her HEVC video being processed, and chooses its cover", async () => {
    let release;
    const seen = new Promise((resolve) => {
      release = resolve;
    });
    await ada.page.route(/\/v1\/videos\/\d+$/, (route) => seen.then(() => route.continue()));
    await ada.page.locator("input[type=file]").setInputFiles(HEVC);
    await ada.page.getByLabel("Title").fill("From my new phone");
    await ada.button("Post").click();
    await ada.sees("Processing…");
    await lookAt(ada, "processing", out);
    release();
    await ada.sees("Your video is published.");
    const [{ cover_url }] = await until(newest, ([video]) => video.title === "From my new phone");
    await ada.button("Choose a cover").click();
    await ada.field("Frame for the cover").fill("1500");
    await lookAt(ada, "choose-cover", out);
    await ada.button("Use this frame").click();
    await ada.seesNotice("The cover will change");
    await until(newest, ([video]) => video.cover_url !== cover_url);
  });

  await step("a file without a picture is rejected before she posts it", async () => {
    await ada.button("Post another one").click();
    await ada.page.locator("input[type=file]").setInputFiles(HEVC.replace("hevc", "audio.m4a"));
    await ada.page.getByRole("alert").waitFor();
  });

  await step("nobody can fetch what she trims away in the app, or what an editor has hidden", async () => {
    const { ffmpeg, corners } = filmAndEdit(out);
    // As in a part of a live stream, its times do not begin at 0.
    const late = "-output_ts_offset 2 -movflags frag_keyframe+frag_discont+delay_moov+use_metadata_tags";
    ffmpeg(`-i whole.mp4 -c copy ${late} -metadata aigc_info={"aigc_label_type":1} late.mp4`);
    await ada.page.locator("input[type=file]").setInputFiles(`${out}/late.mp4`);
    await ada.page.getByLabel("Title").fill("Trimmed");
    for (const [handle, ms, isWhite] of [
      ["Start", 900, true],
      ["Start", 1000, false],
      ["End", 3100, true],
      ["End", 3000, false],
    ]) {
      await ada.field(handle).fill(`${ms}`);
      await until(
        () => ada.page.locator(".preview video").evaluate(showsWhite),
        (it) => it === isWhite,
      );
    }
    await ada.sees("2.00s selected");
    await lookAt(ada, "trim", out);
    await ada.button("Post").click();
    const early = await sample.lin.publish("Trimmed", `${out}/edited.mp4`);
    const videos = await until(
      async () => (await newest()).filter((it) => it.title === "Trimmed" && it.status === "ready"),
      (it) => it.length === 2,
    );
    for (const { play_url, sources, cover_url } of [early, ...videos]) {
      for (const url of new Set([play_url, ...sources.map((it) => it.url)]))
        assert.deepEqual(corners(`-ignore_editlist 1 -i ${url}`), Array(50).fill(false));
      assert.deepEqual(corners(`-f jpeg_pipe -i ${cover_url}`), [false]);
    }
  });

  await step("her trimmed file declared itself AI-generated, so she is told of its label", async () => {
    await ada.page.getByText("the file says that it was made with AI").waitFor();
    await ada.menu("Profile").click();
    await ada.page.getByRole("link", { name: "Trimmed AI-generated" }).waitFor();
  });

  await step("Save in the video's form also saves the frame that she has chosen", async () => {
    const coverOf = async () => (await newest()).find((it) => it.title === "From my new phone").cover_url;
    const before = await coverOf();
    await ada.open("#/videos");
    await ada.button("Edit video: From my new phone").click();
    await ada.button("Choose a cover").click();
    await ada.field("Frame for the cover").fill("700");
    await ada.field("Description").fill("With a new cover");
    const writes = new Set();
    ada.page.on("request", (it) => it.method() !== "GET" && it.url().includes("/videos/") && writes.add(it.url()));
    await ada.press("Save");
    await until(coverOf, (it) => it !== before);
    assert.equal(writes.size, 1, "the form saves all or nothing");
  });

  await step("the fine stripes of a photo become an even grey", async () => {
    const stripes = "color=s=3024x4032,format=gray,geq=lum=255*mod(floor(X/2)\\,2)";
    execFileSync("ffmpeg", ["-v", "error", "-y", "-f", "lavfi", "-i", stripes, "-frames:v", "1", `${out}/stripes.png`]);
    await ada.open("#/upload");
    const [chooser] = await Promise.all([ada.page.waitForEvent("filechooser"), ada.button("Post photos").click()]);
    await chooser.setFiles(`${out}/stripes.png`);
    const row = await until(
      () => ada.page.locator(".mix canvas").evaluate(middleRow),
      (it) => it.some(Boolean),
    );
    assert.ok(Math.max(...row) - Math.min(...row) < 128, `from ${Math.min(...row)} to ${Math.max(...row)}`);
  });
  ada.hasNoErrors(400, 404);
  await ada.context.close();
}

/** Runs in the page: returns the red values of 200 pixels in the middle of `canvas`. */
function middleRow(canvas) {
  const { data } = canvas.getContext("2d").getImageData(canvas.width / 2 - 100, canvas.height >> 1, 200, 1);
  return [...data].filter((_, at) => at % 4 === 0);
}

/** The node has too little memory to transcode. Chromium needs `FAKE_CAMERAS`. */
export async function consentStory({ browser, home, out, sample, step }) {
  const client = await register(home.url, "ada");
  const ada = await Person.arrive(browser, `${home.url}/#/upload`, PHONE, loggedIn(client));
  const { ffmpeg, corners } = filmAndEdit(out);
  const find = async (viewer, title) =>
    (await viewer.call("GET", `users/${client.id}/videos`)).items.find((it) => it.title === title);
  const post = async (title) => {
    await ada.page.getByLabel("Title").fill(title);
    await ada.button("Post").click();
  };
  const postEdited = async (title) => {
    await ada.page.locator("input[type=file]").setInputFiles(`${out}/edited.mp4`);
    await post(title);
    await ada.sees("Your video isn’t published yet.");
  };

  await step("ada's interrupted recording, and a file from ffmpeg with sound and B-frames, do not wait", async () => {
    await ada.link("Record a video").click();
    await ada.button("Start recording").click();
    await recordUntil(ada, 1);
    await untilStored(ada, ({ files }) => files > 1);
    await ada.button("Finish recording").click();
    await ada.button("Retake").click();
    await ada.press("Discard");
    await ada.button("Start recording").click();
    await recordUntil(ada, 2);
    await untilStored(ada, ({ files }) => files > 2);
    // This site cannot repair a recording that ends within a frame.
    await ada.page.reload();
    await ada.button("Use video").click();
    await post("Recorded");
    await ada.sees("Your video is published.");
    assert.equal(await ada.page.getByText("trimmed away").count(), 0);
    ffmpeg("-f lavfi -i testsrc2=180x320:d=2 -f lavfi -i sine=d=2 ordinary.mp4");
    const ordinary = await client.publish("Ordinary", `${out}/ordinary.mp4`);
    assert.deepEqual([ordinary.status, ordinary.warning], ["ready", undefined]);
  });

  await step("she can undo a trim from the time when the site could convert videos", async () => {
    await ada.button("Post another one").click();
    await ada.page.locator("input[type=file]").setInputFiles(`${out}/ordinary.mp4`);
    await ada.sees("Ready to post");
    await untilStored(ada, ({ files }) => files > 0);
    await ada.page.evaluate(() => {
      const name = Object.keys(localStorage).find((it) => it.startsWith("yin.draft.video."));
      localStorage[name] = JSON.stringify({ ...JSON.parse(localStorage[name]), trim: { trim_start_ms: 500 } });
    });
    await ada.page.reload();
    await ada.field("Start").fill("0");
    await post("Untrimmed");
    await ada.sees("Your video is published.");
  });

  await step("nobody can fetch what an editor has hidden, and she deletes that video", async () => {
    await ada.button("Post another one").click();
    await postEdited("Private ending");
    await lookAt(ada, "consent", out);
    const { play_url, cover_url } = await find(client, "Private ending");
    assert.equal(await find(sample.lin, "Private ending"), undefined);
    assert.equal((await fetch(play_url)).status, 404);
    assert.deepEqual(corners(`-f jpeg_pipe -i ${cover_url}`), [false]);
    await ada.button("Delete video").click();
    await ada.press("Delete");
    await ada.seesNotice("deleted");
    assert.equal(await find(client, "Private ending"), undefined);
  });

  await step("she returns to another one later, and publishes it as it is", async () => {
    await postEdited("Harmless ending");
    await ada.open("#/inbox");
    await ada.reads("Your video needs your decision");
    await ada.menu("Profile").click();
    await ada.sees("Needs your decision");
    await glanceAt(ada, "consent-profile", out);
    await ada.link("Harmless ending").click();
    await ada.button("Decide").waitFor();
    await glanceAt(ada, "consent-feed", out);
    await ada.button("Decide").click();
    await ada.page.getByRole("dialog").getByText("trimmed away").waitFor();
    await glanceAt(ada, "consent-dialog", out);
    await ada.press("Publish anyway");
    await ada.watches();
    const { play_url } = await find(sample.lin, "Harmless ending");
    assert.ok(corners(`-ignore_editlist 1 -i ${play_url}`).includes(true));
  });
  ada.hasNoErrors(404);
  await ada.context.close();
}
