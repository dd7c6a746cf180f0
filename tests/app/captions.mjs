// The story about descriptions and captions: from a subtitle track, corrected, shown, and found by search.
import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";

import { PHONE, Person, loggedIn } from "./people.mjs";
import { register, until } from "./sample.mjs";
import { lookAt } from "./screens.mjs";

const CLIP = new URL("clips/lanterns.mp4", import.meta.url).pathname;
const SRT =
  "1\n00:00:00,000 --> 00:00:02,000\nI <3 this song\n\n2\n00:00:03,000 --> 00:00:05,900\nEvery lentern carries a wish\n";

export async function captionsStory({ browser, home, out, sample, step }) {
  const ada = await Person.arrive(browser, `${home.url}/#/upload`, PHONE, loggedIn(await register(home.url, "ada")));
  const file = (text) => ({ name: "captions.txt", mimeType: "text/plain", buffer: Buffer.from(text) });

  await step("ada posts a video with a description and a subtitle track", async () => {
    writeFileSync(`${out}/in.srt`, SRT);
    execFileSync("ffmpeg", ["-v", "error", "-y", "-i", CLIP, ..."-i in.srt -c copy -c:s mov_text in.mp4".split(" ")], {
      cwd: out,
    });
    await ada.page.locator("input[type=file]").setInputFiles(`${out}/in.mp4`);
    await ada.page.getByLabel("Title").fill("Festival night");
    await ada.field("Description").fill("We rowed out at dusk.\nThanks for the boat, @lin!\n#lanterns");
    await ada.page.getByText("More options").click();
    await ada.field("Spoken language").selectOption("en");
    await lookAt(ada, "upload-details", out);
    await ada.button("Post").click();
    await ada.link("Edit captions").click();
  });

  await step("a broken file changes nothing, and her correction survives a reload", async () => {
    const line = ada.field("Text of line 2");
    assert.equal(await line.inputValue(), "Every lentern carries a wish");
    await ada.page.locator("input[type=file]").setInputFiles(file(SRT.replace("03,000 -->", "03,000 ->")));
    await ada.reads("line 6");
    await line.fill("Every lantern carries a wish & a <name>");
    await ada.page.reload();
    await ada.sees("Not saved");
    await line.focus();
    await lookAt(ada, "edit-captions", out);
  });

  await step("she continues to type while the captions are saved", async () => {
    const release = await ada.holdNext("PUT", "**/captions/en");
    await ada.button("Save").click();
    const line = ada.field("Text of line 1");
    await line.fill("I love");
    release();
    await ada.seesNotice("Saved");
    await ada.page.keyboard.type(" it");
    assert.equal(await line.inputValue(), "I love it");
  });

  await step("new lines follow each other, must be visible, and move to the language that she chooses", async () => {
    await ada.field("Language").selectOption("de");
    await ada.reads("No captions in this language yet");
    for (const number of [1, 2]) {
      await ada.button("Add a line").click();
      await ada.field(`Text of line ${number}`).fill(`Line ${number}`);
    }
    assert.equal(await ada.field("Start of line 2, in seconds").inputValue(), "2");
    await ada.field("End of line 2, in seconds").fill("2");
    await ada.sees("This line must end after it starts.");
    assert.equal(await ada.page.locator("form:invalid").count(), 1);
    await ada.field("Language").selectOption("zh");
    await ada.page.locator("textarea[lang=zh]").first().waitFor();
    assert.equal(await ada.field("Text of line 2").inputValue(), "Line 2");
    await ada.button("Discard changes").click();
    await ada.press("Discard");
    await ada.reads("No captions in this language yet");
    await ada.page
      .locator("input[type=file]")
      .setInputFiles(file("00:00:00,000 --> 00:00:09,000\n每盏灯笼都带着一个愿望"));
    await ada.field("Text of line 1").waitFor();
  });

  await step("a guest finds a spoken word on another node, and the video opens there with captions", async () => {
    await until(
      () => sample.lin.call("GET", "search/videos?q=carries"),
      (page) => page.items.length === 1,
    );
    // A frozen video stays where the app has put it.
    const freeze = (context) =>
      context.addInitScript(() =>
        addEventListener(
          "play",
          ({ target }) => {
            target.playbackRate = 0;
          },
          true,
        ),
      );
    const guest = await Person.arrive(browser, `${home.url}/#/search?q=carries`, PHONE, freeze);
    await guest.reads("0:03");
    await lookAt(guest, "search-spoken", out);
    await guest.link("Festival night").click();
    await guest.sees("Every lantern carries a wish & a <name>");
    const [cues, author] = await Promise.all([".cues", ".byline"].map((it) => guest.video.locator(it).boundingBox()));
    assert.ok(cues.y + cues.height <= author.y, "the captions are above the author and the title");
    await lookAt(guest, "captions", out);
    assert.equal(await guest.page.evaluate(() => navigator.mediaSession.metadata.title), "Festival night");
    await guest.button("Pause").press("Enter");
    await guest.button("Play").and(guest.page.locator(":focus")).waitFor();
    await guest.video.getByRole("slider").press("Home");
    await guest.page.keyboard.press("ArrowRight");
    await guest.video.locator("[aria-valuetext^='0:01 of 0:0']").waitFor();
    await guest.sees("I <3 this song");
    await guest.button("more").click();
    await guest.link("#lanterns").waitFor();
    await lookAt(guest, "description", out);
    await guest.button("Turn sound on").click();
    await guest.video.getByRole("button", { name: "Captions", pressed: true }).click();
    await guest.video.locator(".cues").waitFor({ state: "detached" });
    await guest.choose("Captions");
    await guest.field("Show captions").selectOption("always");
    await guest.field("Language").selectOption("zh");
    await lookAt(guest, "choose-captions", out);
    await guest.sees("每盏灯笼都带着一个愿望");
    guest.hasNoErrors();
    await guest.context.close();
  });
  ada.hasNoErrors(400);
  await ada.context.close();
}
