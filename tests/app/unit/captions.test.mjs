// The author's captions: the times of new lines, and unsaved changes.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { load, reply, serve, within } from "./browser.mjs";
// The module that reads a track also creates the feed's players.
import "./media.mjs";

const app = await load("lib/account", "lib/captions", "lib/records", "lib/store");
const line = (start, end, text = "") => ({ start, end, text });
const textsOf = (draft) => draft.value.cues.map((it) => it.text);
let videos = 0;

/** A site with one video. `texts` are its English lines, of one second each. */
class Site {
  id = `${++videos}`;
  version = 1;
  /** Runs when a write arrives. */
  beforeWrite = () => {};

  constructor(...texts) {
    app.account.value = { id: "1", token: "a" };
    this.texts = texts;
    serve((request) => this.#handle(request));
  }

  get video() {
    const track = { language: "en", version: `${this.version}`, url: `http://a/media/${this.version}.vtt` };
    return { id: this.id, share_url: "http://a/v/1", captions: this.texts.length > 0 ? [track] : [] };
  }

  change(...texts) {
    this.texts = texts;
    this.version += 1;
  }

  async open(language = "en") {
    const draft = new app.CaptionDraft(app.cacheVideo(this.video), language);
    await within(0, draft.load());
    return draft;
  }

  async #handle({ method, path, query, body }) {
    const blocks = this.texts.map((text, at) => `00:00:0${at}.000 --> 00:00:0${at + 1}.000\n${text}`);
    if (path.startsWith("media/")) return { ...reply(200), text: async () => ["WEBVTT", ...blocks].join("\n\n") };
    if (method === "GET") return reply(200, this.video);
    this.beforeWrite();
    const version = this.video.captions[0]?.version ?? "none";
    if ((query.get("replaces") ?? version) !== version) return reply(409, { code: 3036 });
    this.change(...((await body?.text())?.match(/(?<=\d\n).+/g) ?? []));
    return reply(200, {});
  }
}

function type(draft, at, text) {
  draft.edit(draft.value.cues.with(at, { ...draft.value.cues[at], text }));
}

test("each new line follows the one that has the focus, and ends with the video", () => {
  const cues = [];
  for (let count = 0; count < 3; count++) cues.push(app.newCue(cues, cues.at(-1)?.start + 0.01 || 0, 5));
  assert.deepEqual(cues, [line(0, 2), line(2, 4), line(4, 5)]);
});

test("a new line begins at the position if that is free, and never covers another while there is room", () => {
  const cues = [line(1, 2), line(2, 3), line(4, 6)];
  const added = [0, 1.5, 3.55, 5, 9].map((position) => app.newCue(cues, position, 6));
  assert.deepEqual(added, [line(0, 1), line(3, 4), line(3.5, 4), line(0, 1), line(0, 1)]);
  assert.equal(app.faultOf(app.newCue([line(0, 6)], 6, 6), 6), undefined);
});

test("a line that nobody would see has a fault", () => {
  const faults = [line(1, 1), line(2, 1), line(6, 7), line(0, 1, " \n"), line(5, 7)].map((it) => app.faultOf(it, 6));
  const names = ["noLength", "noLength", "afterEnd", "noText"].map((it) => `captions.${it}`);
  assert.deepEqual(faults, [...names, undefined]);
});

test("changes are marked until they are saved or discarded, also after a reload", async () => {
  const site = new Site("one", "two");
  type(await site.open(), 0, "first");
  const draft = await site.open();
  assert.deepEqual([textsOf(draft), draft.value.isUnsaved], [["first", "two"], true]);
  draft.discard();
  assert.deepEqual([textsOf(draft), app.unsavedLanguages(site)], [["one", "two"], []]);
  type(draft, 1, "second");
  await draft.save();
  assert.deepEqual([site.texts, draft.value.isUnsaved, app.unsavedLanguages(site)], [["one", "second"], false, []]);
});

for (const moment of ["before", "during"]) {
  test(`a correction from another device ${moment} the save is kept`, async () => {
    const site = new Site("one", "two");
    const draft = await site.open();
    type(draft, 0, "first");
    const correct = () => site.version === 1 && site.change("one", "second");
    if (moment === "before") correct();
    else site.beforeWrite = correct;
    await assert.rejects(draft.save(), { text: "error3036" });
    assert.deepEqual([site.texts, draft.value.isMerged], [["one", "second"], true]);
    await draft.save();
    assert.deepEqual(site.texts, ["first", "second"]);
  });
}

test("of a line that both have changed, both texts are shown, also for a draft of release 0.13.0", async () => {
  const site = new Site("one");
  type(await site.open(), 0, "mine");
  site.change("theirs");
  assert.deepEqual(textsOf(await site.open()), ["theirs", "mine"]);
  app.keep(`draft.captions.${site.id}.en`, [line(0, 1, "old")]);
  assert.deepEqual(textsOf(await site.open()), ["theirs", "old"]);
});

test("neither a file nor a removal replaces captions that the author has not seen", async () => {
  for (const file of [new Blob(["0\nfile"]), null]) {
    const site = new Site("one");
    const draft = await site.open();
    site.change("newer");
    await assert.rejects(draft.save(file), { text: "error3036" });
    assert.deepEqual([site.texts, textsOf(draft)], [["newer"], ["newer"]]);
  }
});

test("new lines follow the choice of their language, but corrections stay with their track", async () => {
  const empty = new Site();
  const draft = await empty.open();
  draft.edit([line(0, 1, "hallo")]);
  draft.moveTo("de");
  assert.deepEqual([textsOf(await empty.open("de")), app.unsavedLanguages(empty)], [["hallo"], ["de"]]);
  const site = new Site("one");
  const corrected = await site.open();
  type(corrected, 0, "first");
  corrected.moveTo("de");
  assert.deepEqual(app.unsavedLanguages(site), ["en"]);
});
