// What the author of a video is told about an appeal agrees with what a guest gets. It needs no browser.
import { strict as assert } from "node:assert";

import { operate } from "./community.mjs";
import { call, register } from "./sample.mjs";

const CLIP = new URL("../fixtures/clip1.mp4", import.meta.url);

export async function appealsStory({ home, step }) {
  const [moderator, author] = await Promise.all(["mona", "arne"].map((name) => register(home.url, name)));
  await operate("user", "role", "mona", "moderator");
  const video = await author.publish("High tide", CLIP);
  const decide = (body) => moderator.call("POST", "moderation/actions", { reason: "Rule 3", ...body });

  await step("an accepted appeal against the second of two takedowns is not called a restoration", async () => {
    await decide({ kind: "take_down", video_id: video.id, scope: "post" });
    const { id } = await decide({ kind: "take_down", video_id: video.id });
    await author.call("POST", "appeals", { action_id: id, text: "Please look again." });
    const { items: cases } = await moderator.call("GET", "moderation/reports?queue=appeals");
    await decide({ kind: "restore", action_id: id, version: cases.find((it) => it.appeal.action.id === id).version });
    const [told] = (await author.call("GET", "me/actions")).items;
    const guestStatus = await call(home.url, undefined, "GET", `videos/${video.id}`).then(
      () => 200,
      ({ status }) => status,
    );
    assert.deepEqual(
      { appealed: told.action_id, isToldRestored: told.kind === "restore" && !told.restriction, guestStatus },
      { appealed: id, isToldRestored: false, guestStatus: 404 },
    );
  });
}
