// The story about a duet, a photo post with a sound, and the withdrawal of their source. It needs Chromium.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";

import { recordUntil } from "./drafts.mjs";
import { PHONE, Person, loggedIn } from "./people.mjs";
import { until } from "./sample.mjs";
import { glanceAt } from "./screens.mjs";

const KEPT = "Draft saved in this browser";

export async function remixesStory({ browser, home, out, sample: { lin, maya }, step }) {
  const ffmpeg = (line) => execFileSync("ffmpeg", ["-v", "error", "-y", ...line.split(" ")], { cwd: out });
  ffmpeg("-f lavfi -i testsrc2=180x320:d=4 -f lavfi -i sine=d=4 source.mp4");
  const source = await lin.publish("Sing along", `${out}/source.mp4`, { remixes_enabled: "true" });
  await untilReady(lin, source.id);
  const options = { ...PHONE, reducedMotion: "reduce" };
  const person = await Person.arrive(browser, `${home.url}/#/video/${source.id}`, options, loggedIn(maya));
  const cast = { lin, maya, source, ffmpeg, out, step };
  await postPhotos(person, cast);
  await recordDuet(person, cast);
  await withdraw(person, cast);
  await meetOtherSources(person, cast);
  person.hasNoErrors(403, 404);
  await person.context.close();
}

async function postPhotos(person, { maya, source, ffmpeg, out, step }) {
  await step("maya uses lin's sound for photos, of which one is unreadable, and orders them", async () => {
    for (const color of ["red", "blue"]) ffmpeg(`-f lavfi -i color=${color}:160x120 -frames:v 1 ${color}.png`);
    writeFileSync(`${out}/broken.jpg`, "no picture");
    await person.open("#/upload");
    await person.page.locator("input[type=file]").setInputFiles(`${out}/source.mp4`);
    await person.field("Title").fill("Set aside");
    await person.sees(KEPT);
    await person.open(`#/video/${source.id}`);
    await person.link("Original sound · @lin").click();
    await person.button("Use this sound").click();
    const [chooser] = await Promise.all([person.page.waitForEvent("filechooser"), person.button("Photos").click()]);
    await chooser.setFiles(["red.png", "broken.jpg", "blue.png"].map((name) => `${out}/${name}`));
    await person.reads("can’t read broken.jpg");
    await person.button("Photo 2 of 2").press("ArrowLeft");
    await person.field("Title").fill("Two colours");
    await person.reads("Your post depends on the original");
    await glanceAt(person, "photos", out);
    await person.button("Post").click();
    await person.sees("Your video is published.");
    const { play_url, remix, width, height } = await newestOf(maya);
    assert.deepEqual([width, height], [960, 720]);
    assert.deepEqual([remix.kind, remix.source_id], ["sound", source.id]);
    writeFileSync(`${out}/photos.mp4`, Buffer.from(await (await fetch(play_url)).arrayBuffer()));
    const pixels = ffmpeg("-i photos.mp4 -vf fps=1/3,scale=1:1 -pix_fmt rgb24 -f rawvideo -");
    assert.deepEqual(
      [...pixels].map((value) => Math.round(value / 255)),
      [0, 0, 1, 1, 0, 0],
    );
  });

  await step("the draft that she had before follows, her post counts its photos, and cannot be saved", async () => {
    await person.button("Post another one").click();
    await person.sees("source.mp4");
    await person.button("Discard draft").click();
    await person.press("Discard");
    await person.reads("A video can be up to 10:00 long");
    await glanceAt(person, "limits", out);
    await person.open(`#/video/${(await newestOf(maya)).id}`);
    await person.button("Photo 1 of 2").click();
    await person.button("Photo 2 of 2").waitFor();
    await glanceAt(person, "photo-post", out);
    await person.choose("Save video");
    await person.reads("someone else’s video, which doesn’t allow saving");
    await glanceAt(person, "not-savable", out);
    await person.press("Close");
  });
}

async function recordDuet(person, { source, out, step }) {
  await step("she records a duet in two takes, and its draft survives a reload", async () => {
    await person.open(`#/video/${source.id}`);
    await person.choose("Duet");
    await person.button("Record").click();
    for (const [seconds, action] of [
      [1, "Start recording"],
      [2, "Resume"],
    ]) {
      await person.button(action).click();
      await recordUntil(person, seconds);
      await person.button("Pause").click();
    }
    assert.ok(await person.page.locator("video.source").evaluate((it) => it.paused && it.currentTime > 1));
    await glanceAt(person, "duet", out);
    await person.button("Finish recording").click();
    await person.button("Use video").click();
    await person.field("Your sound").fill("0");
    await person.field("Title").fill("Together");
    await person.sees(KEPT);
    await person.page.reload();
    await person.sees("Duet with @lin");
    assert.equal(await person.field("Your sound").inputValue(), "0");
  });

  await step("its preview plays where only one video may be audible", async () => {
    await person.page.evaluate(allowOneAudibleVideo);
    await person.field("Your sound").fill("50");
    await person.page.locator(".mix .source").waitFor();
    await person.button("Play").click();
    await person.page.waitForFunction(() => {
      const [own, source] = document.querySelectorAll(".mix video");
      return !own.paused && !own.muted && !source.paused && own.currentTime > 0.5 && globalThis.startedSounds > 0;
    });
    await person.button("Pause").click();
    await person.field("Your sound").fill("0");
  });
}

async function withdraw(person, { lin, maya, source, out, step }) {
  const allow = (remixes_enabled) => lin.call("PATCH", `videos/${source.id}`, { remixes_enabled });

  await step("a rejected post loses nothing, and her muted microphone is not turned on unasked", async () => {
    await allow(false);
    await person.button("Post").click();
    await person.button("Use only my part").click();
    await person.sees("Turn your own sound back on?");
    await person.press("Cancel");
    await allow(true);
    const post = await person.button("Post").boundingBox();
    let release;
    const released = new Promise((resolve) => {
      release = resolve;
    });
    await person.routeOnce("**/v1/videos", (route) => released.then(() => route.fallback()), "POST");
    await person.button("Post").click();
    const cancel = await person.button("Cancel").boundingBox();
    assert.ok(cancel.y + cancel.height <= post.y, "a second tap on Post cannot hit Cancel");
    await glanceAt(person, "posting", out);
    release();
    await person.sees("Your video is published.");
  });

  await step("lin deletes her video, and maya keeps her own part, which is silent", async () => {
    const { id } = await newestOf(maya);
    await lin.call("DELETE", `videos/${source.id}`);
    await person.open("#/inbox");
    await person.page.locator(`a[href="#/video/${id}"]`, { hasText: "The original of your remix is gone" }).click();
    await person.reads("The original was deleted");
    await glanceAt(person, "source-deleted", out);
    await person.button("Keep only my part").click();
    await person.press("Keep only my part");
    await person.link("Original sound · @maya").waitFor();
    const { play_url } = await untilReady(maya, id);
    writeFileSync(`${out}/own.mp4`, Buffer.from(await (await fetch(play_url)).arrayBuffer()));
    assert.ok(isSilent(`${out}/own.mp4`));
  });
}

async function meetOtherSources(person, { lin, ffmpeg, out, step }) {
  await step("a silent video offers no sound, and a sensitive one says that its label is passed on", async () => {
    ffmpeg("-f lavfi -i testsrc2=72x128:d=1 silent.mp4");
    const { id } = await lin.publish("Quiet", `${out}/silent.mp4`, { remixes_enabled: "true", sensitive: "true" });
    await untilReady(lin, id);
    for (const route of [`#/sound/${id}`, `#/remix/${id}/sound`]) {
      await person.open(route);
      await person.page
        .locator(route.includes("remix") ? ".source-state" : ".note", { hasText: "has no sound" })
        .waitFor();
    }
    await person.open(`#/remix/${id}/duet`);
    await person.reads("labelled as sensitive, so your video will be too");
    await glanceAt(person, "sensitive-source", out);
  });
}

/** Runs in the page. As on iOS, an audible video pauses the others. It counts the `startedSounds` of Web Audio. */
function allowOneAudibleVideo() {
  const { play } = HTMLMediaElement.prototype;
  HTMLMediaElement.prototype.play = function () {
    for (const other of document.querySelectorAll("video"))
      if (other !== this && !this.muted && !other.muted) other.pause();
    return play.call(this);
  };
  const { start } = AudioBufferSourceNode.prototype;
  AudioBufferSourceNode.prototype.start = function (...times) {
    globalThis.startedSounds = (globalThis.startedSounds ?? 0) + 1;
    start.apply(this, times);
  };
}

async function newestOf(client) {
  return (await client.call("GET", `users/${client.id}/videos`)).items[0];
}

function untilReady(client, id) {
  return until(
    () => client.call("GET", `videos/${id}`),
    ({ status }) => status === "ready",
  );
}

/** A file without a sound track is silent too. */
function isSilent(file) {
  const streams = execFileSync("ffprobe", ["-v", "error", "-select_streams", "a", "-show_streams", file]);
  if (streams.length === 0) return true;
  return execFileSync("ffmpeg", ["-v", "error", "-i", file, "-f", "s16le", "-"]).every((byte) => byte === 0);
}
