// The parsers of exports, the plan of an import, and the extraction of ZIP entries.
import { strict as assert } from "node:assert";
import { readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";

import { list } from "../../../api/web/import/archive.js";
import { fieldsOf, plan, textsOf, withinQuotas } from "../../../api/web/import/plan.js";
import { read } from "../../../api/web/import/read.js";
import { zipOf } from "../zip.mjs";

const FIXTURES = new URL("../../fixtures/archives/", import.meta.url);
const TEXTS = JSON.parse(readFileSync(new URL("../../../api/web/locales/en.json", import.meta.url)));
const SITE = { max_upload_bytes: 100, features: ["conversion"] };
const TAKEOUT = "Takeout/YouTube and YouTube Music";
const TIME = "2024-03-01T10:00:00.000Z";

const fixture = (name) => JSON.parse(readFileSync(new URL(`${name}.json`, FIXTURES)));
const moved = (files, prefix) => Object.fromEntries(Object.entries(files).map(([path, it]) => [prefix + path, it]));
const column = (rows, name) => rows.map((row) => row[name]);
const audiences = async (files) => column((await found(files)).videos, "audience");

function filesOf(contents, opened = []) {
  return Object.entries(contents).map(([path, content]) => {
    const text = async () => {
      if (content === null) opened.push(path);
      return typeof content === "string" ? content : JSON.stringify(content);
    };
    return { path, size: 10, text };
  });
}

async function found(contents) {
  const opened = [];
  const result = await read(filesOf(contents, opened));
  assert.deepEqual(opened, [], "a medium or a private file was opened");
  for (const { reason } of result.skipped) assert.ok(TEXTS[`import.skip.${reason}`], reason);
  return result;
}

function takeout(rows, names) {
  const head = "Video ID,Approx duration (ms),Video title (original),Privacy,Video state,Video create timestamp";
  const table = [head, ...rows.map((row, at) => `id${at},1000,${row},Processed,${TIME}`)].join("\r\n");
  const media = names.map((name) => [`2/${TAKEOUT}/videos/${name}.mp4`, null]);
  return { [`1/${TAKEOUT}/Video metadata/videos.csv`]: `\uFEFF${table}`, ...Object.fromEntries(media) };
}

const names = readdirSync(FIXTURES).flatMap((name) => name.match(/.*(?=\.json$)/) ?? []);
for (const name of names) {
  test(`${name} gives its videos, with the same keys in a later export`, async () => {
    const expected = fixture(name);
    const { videos, skipped } = await found(expected.files);
    assert.equal(videos.length, expected.videos.length);
    for (const wanted of expected.videos) {
      const video = videos.find(({ file, url }) => file === wanted.file && url === wanted.url);
      for (const [field, value] of Object.entries(wanted)) {
        if (Array.isArray(value)) assert.ok(value.includes(video[field]), field);
        else assert.deepEqual(video[field], value);
      }
    }
    assert.ok(skipped.length >= expected.skipped_min);
    const later = JSON.parse(JSON.stringify(expected.files).replaceAll("signature=invented", "signature=new"));
    const again = await read(filesOf(moved(later, "a/b.zip/")).reverse());
    assert.deepEqual(column(again.videos, "key"), column(videos, "key"));
    const twice = await found({ ...moved(later, "a/"), ...moved(later, "b/") });
    assert.deepEqual(column(twice.videos, "key"), column(videos, "key"));
  });
}

test("a missing or damaged table makes nothing more public, and offers no other file of an export", async () => {
  for (const name of names) {
    const { files } = fixture(name);
    const whole = new Map((await found(files)).videos.map((it) => [it.file ?? it.url, it.audience]));
    for (const path of Object.keys(files).filter((path) => files[path] !== null)) {
      const { [path]: _, ...rest } = files;
      for (const contents of [rest, ...["", "null", "{", "[1,null]", "{}"].map((it) => ({ ...rest, [path]: it }))]) {
        const { videos, skipped } = await found(contents);
        assert.ok(videos.length + skipped.length > 0);
        for (const { file, url, audience } of videos) {
          assert.ok(whole.has(file ?? url) && [whole.get(file ?? url), "unknown", "private"].includes(audience), path);
        }
      }
    }
  }
});

test("a part without rows has no posts, and a loose file beside an export is one", async () => {
  for (const name of ["instagram-2025", "youtube-spanish", "mastodon", "peertube", "yin-0.10"]) {
    const media = Object.fromEntries(Object.entries(fixture(name).files).filter(([, it]) => it === null));
    assert.deepEqual(await audiences(media), [], name);
  }
  const files = { ...moved({ ...fixture("instagram-html").files, "new/1.mp4": null }, "a.zip/"), "Tea.mp4": null };
  assert.deepEqual(column((await found(files)).videos, "file"), ["Tea.mp4"]);
});

test("a private account has no public videos", async () => {
  const json = JSON.stringify(fixture("tiktok-2025-01").files).replace("Disabled", "Enabled");
  assert.deepEqual(await audiences(JSON.parse(json)), ["private", "private"]);
  for (const [value, audience] of [
    ["Enabled", "private"],
    ["Disabled", "public"],
  ]) {
    const files = {
      ...fixture("tiktok-txt").files,
      "TikTok/App Settings/Settings.txt": `Private Account: ${value}\r\n`,
    };
    assert.deepEqual(await audiences(files), [audience, "private"]);
  }
  const profile = { profile_user: [{ string_map_data: { "Privates Konto": { value: "True" } } }] };
  const files = { ...fixture("instagram-parts").files, "personal_information/personal_information.json": profile };
  assert.deepEqual(await audiences(files), ["private"]);
  const sidecar = { id: "1", extractor_key: "TikTok", availability: "unlisted" };
  assert.deepEqual(await audiences({ "a.mp4": null, "a.info.json": sidecar }), ["private"]);
});

test("Instagram's labelled posts omit drafts, repeats, insights and a damaged row", async () => {
  const media = (id) => [{ uri: `media/posts/1790000000000000${id}.mp4` }];
  const post = (id, draft) => ({
    timestamp: 1_709_287_200,
    media: [],
    label_values: [{ label: "Caption", value: "Café" }, { label: "Draft", value: draft }, { media: media(id) }],
  });
  const { videos, skipped } = await found({
    "your_instagram_activity/media/posts.json": [null, post(1, "False"), post(2, "True")],
    "your_instagram_activity/media/posts_1.json": [{ media: media(1) }, { media: media(2) }],
    "logged_information/past_instagram_insights/posts.json": null,
    [media(1)[0].uri]: null,
    [media(2)[0].uri]: null,
  });
  assert.deepEqual(
    videos.map((it) => [it.title, it.time]),
    [["Café", TIME]],
  );
  assert.deepEqual(column(skipped, "reason"), ["damaged", "notPost", "notPost"]);
});

test("a Takeout file is public only if all rows that it could have are", async () => {
  const long = "How my grandmother folds dumplings for the wint";
  for (const [rows, files, expected] of [
    [[`${long}er,Public`, `${long}er again,Private`], [long], "private"],
    [[`${long},Public`, `${long}er,Private`], [long], "private"],
    [[`${long}er festival,Public`], [`${long}er festival`], "public"],
    [["Tea?,Public", "Tea:,Private"], ["Tea_"], "private"],
    [["Tea(1),Public", "Tea,Private", "Tea,Private"], ["Tea(1)"], "private"],
    [["Tea,Public"], ["Tea", "Tea(1)"], "private,private"],
    [["Tea,Public", "Tea,Public"], ["Tea", "Tea(1)"], "public,public"],
    [["Tea (2024),Public"], ["Tea (2024)"], "public"],
    [["Tea time,Public"], ["Tea"], ""],
    [["Tea,Members"], ["Tea"], "unknown"],
  ]) {
    assert.equal((await audiences(takeout(rows, files))).join(), expected, rows.join());
  }
});

test("Takeout of 2023, and in Dutch", async () => {
  const dutch =
    "Video-ID,Geschatte duur (ms),Videobeschrijving (origineel),Kanaal-ID,Videotitel (origineel),Privacy,Videostatus,Tijdstempel";
  for (const table of [
    { "videos/Video Metadata.csv": "Title,Time Created,Description\nTea,2024-03-01 10:00:00 UTC,Green" },
    {
      "metadata/video_s.csv": `${dutch}\na,1,Green,UC,Tea,Verborgen,Verwerkt,${TIME}`,
      "metadata/video-opnamen.csv": null,
    },
  ]) {
    const { videos } = await found(moved({ ...table, "failed-downloads/Tea.mp4": null }, `${TAKEOUT}/`));
    assert.deepEqual(
      videos.map((it) => [it.description, it.time, it.audience]),
      [["Green", TIME, "unknown"]],
    );
  }
});

test("Mastodon's direct messages and boosts are not offered, whatever the prefix of its links", async () => {
  const { files } = fixture("mastodon");
  const { orderedItems } = files["outbox.json"];
  orderedItems[0].object.attachment[0].url = `/bucket/${orderedItems[0].object.attachment[0].url}`;
  orderedItems[1] = { type: "Announce", object: "https://social.example/1" };
  orderedItems[2].object.to = ["https://social.example/users/followers"];
  assert.deepEqual(await audiences(files), ["public"]);
});

test("downloaded files take the place of links, but not that of a deleted post", async () => {
  const media = { "oInvented1.mp4": null, "oInvented2?a=1233": null, "oInvented3.mp4": null };
  const { videos } = await found({ ...fixture("tiktok-2025-01").files, ...media });
  assert.deepEqual(
    videos.map((it) => `${it.file} ${it.audience}`),
    ["oInvented1.mp4 public", "oInvented2?a=1233 private"],
  );
});

test("a trim is sent, or else the video is not", async () => {
  const { files } = fixture("yin-0.10");
  for (const id of [1, 2]) Object.assign(files[`videos/${id}/video.json`], { trim_start_ms: 2_000, trim_end_ms: null });
  const { items } = await plan(filesOf(files), SITE, []);
  const sent = (choices) =>
    items.map(({ video }) => fieldsOf(video, choices)).map((it) => `${it.audience} ${it.trim_start_ms}`);
  assert.deepEqual(sent({ unknown: "public" }), ["public 2000", "private 2000"]);
  assert.deepEqual(sent({ followers: "followers" }), ["public 2000", "followers 2000"]);
  assert.deepEqual((await plan(filesOf(files), { ...SITE, features: [] }, [])).items, []);
  files["account.json"].privacy.private = true;
  assert.deepEqual(await audiences(files), ["private", "private"]);
});

test("a video for friends stays so, unless it is hidden otherwise or the site lacks that audience", async () => {
  for (const [sidecar, audience] of [
    [{ category: "tiktok", id: "1", forFriend: true, privateItem: false }, "friends"],
    [{ category: "tiktok", id: "1", forFriend: true, takeDown: 1 }, "private"],
    [{ aweme_id: "1", status: { private_status: 2 }, author: { secret: 1 } }, "friends"],
    [{ aweme_id: "1", status: { private_status: 2, part_see: 1 } }, "private"],
  ]) {
    const path = sidecar.aweme_id ? "a_data.json" : "a.mp4.json";
    assert.deepEqual(await audiences({ "a.mp4": null, [path]: sidecar }), [audience]);
  }
  const { files } = fixture("yin-0.10");
  Object.assign(files["videos/2/video.json"], { audience: "friends", trim_start_ms: null, trim_end_ms: null });
  const { items } = await plan(filesOf(files), SITE, []);
  const sent = items.map(({ video }) => fieldsOf(video, { unknown: "public" }).audience);
  assert.deepEqual(sent, ["public", "friends"]);
});

test("the own part of a remix is private, whatever the user chooses", async () => {
  for (const trim of [{}, { trim_start_ms: null, trim_end_ms: null }]) {
    const { files } = fixture("yin-0.10");
    for (const id of [1, 2]) Object.assign(files[`videos/${id}/video.json`], trim, { remix: { own_volume: 0 } });
    const { videos } = await found(files);
    const sent = videos.map((video) => fieldsOf(video, { unknown: "public", followers: "followers" }).audience);
    assert.deepEqual(sent, ["private", "private"]);
    assert.deepEqual(column(videos, "is_own_part"), [true, true]);
  }
});

test("only a video whose export says so may be saved", async () => {
  const { files } = fixture("yin-0.10");
  files["videos/2/video.json"].downloads_enabled = true;
  const { videos } = await found(files);
  const sent = videos.map((video) => fieldsOf(video, {}).downloads_enabled);
  assert.deepEqual(sent, [undefined, true]);
});

test("the choice for unknown audiences never lists a video that was unlisted", async () => {
  const { files } = fixture("yin-0.10");
  files["videos/2/video.json"].audience = "unlisted";
  const { videos } = await found(files);
  const sent = (unknown) => videos.map((video) => fieldsOf(video, { unknown }).audience);
  assert.deepEqual(sent("public"), ["public", "unlisted"]);
  assert.deepEqual(sent("followers"), ["followers", "private"]);
});

test("a video whose conversion failed does not count as imported", async () => {
  const files = filesOf({ "a.mp4": null });
  const [{ key }] = (await read(files)).videos;
  const own = { id: "1", title: "a", created_at: TIME, import_key: key, status: "failed" };
  const { known, skipped } = await plan(files, SITE, [own]);
  assert.deepEqual([known, skipped], [0, [{ reason: "failed", name: "a" }]]);
});

test("captions are found for names with dots", async () => {
  const { videos } = await found({ "b.mp4": null, "b.mp4.srt": null, "my.cat.mp4": null, "my.cat.srt": null });
  assert.deepEqual(column(videos, "captions"), [{ und: "b.mp4.srt" }, { und: "my.cat.srt" }]);
});

test("PeerTube's tags become hashtags, and its Markdown plain text", async () => {
  const imported = async (row) => {
    const { files } = fixture("peertube");
    Object.assign(files["peertube/videos.json"].videos[0], row);
    return fieldsOf((await found(files)).videos[0], {});
  };
  for (const [description, tags, expected] of [
    [null, ["ramen", "street food", "拉面", "!?"], "#ramen #streetfood #拉面"],
    ["More #Ramen", ["ramen", "tea"], "More #Ramen\n\n#tea"],
    ["## Soup\n**Hot** and _salty_, 很**辣**", [], "Soup\nHot and salty, 很辣"],
    [
      "[Wiki](https://a.example/Soup_(food)) <https://b.example>",
      [],
      "Wiki (https://a.example/Soup_(food)) https://b.example",
    ],
    ["2 * 3 * 4, snake_case_name, https://a.example/_x_", [], "2 * 3 * 4, snake_case_name, https://a.example/_x_"],
  ])
    assert.equal((await imported({ description, tags })).description, expected);
  assert.match((await imported({ description: "a ".repeat(2_000), tags: ["tea"] })).description, /^#tea/);
  for (const [language, expected] of [
    ["zh-Hant", "zh-Hant"],
    ["ca-valencia", "ca"],
    ["zxx", undefined],
    [null, undefined],
  ])
    assert.equal((await imported({ language })).language, expected);
});

test("a plan omits what is there, completes the last captions, and keeps to the quotas", async () => {
  const files = filesOf(fixture("peertube").files);
  const { items } = await plan(files, SITE, []);
  const own = items.map(({ video }, at) => ({
    id: `${9 + at}`,
    created_at: TIME,
    import_key: video.key,
    captions: [],
  }));
  assert.equal((await plan(files, SITE, own)).known, 5);
  assert.equal((await plan(files, SITE, own.slice(0, 1))).items[0].id, "9");
  assert.deepEqual((await plan(files, { ...SITE, max_upload_bytes: 9 }, [])).items, []);
  const usage = { stored_bytes: 5, imports_per_day: 1, uploads_per_day: 20 };
  for (const quota of [{ stored_bytes: 25 }, { imports_per_day: 3 }]) {
    const expected = { fitting: items.slice(0, 2), exceeded: Object.keys(quota) };
    assert.deepEqual(withinQuotas(items, { uploads_per_day: 20, ...quota }, usage), expected);
  }
});

test("texts are made to fit", () => {
  const fitted = (title, description = "") => Object.values(textsOf({ title, description, time: TIME }));
  assert.deepEqual(fitted("\u200b ", "\u2800"), ["2024-03-01", ""]);
  assert.deepEqual(fitted("a\r\nb\tc\ud83d"), ["a b c", ""]);
  assert.deepEqual(fitted(`${"a".repeat(96)} #soup`, "b"), ["a".repeat(96), "#soup\n\nb"]);
  assert.deepEqual(fitted("🍜".repeat(3_000)), ["🍜".repeat(100), "🍜".repeat(2_200)]);
});

test("an entry is read in any order, and a damaged one never gives its last slice", async () => {
  const bytes = Buffer.from(Uint32Array.from({ length: 400_000 }, (_, at) => at).buffer);
  const open = async (zip) => await list([Object.assign(new Blob([zip]), { name: "a.zip" })]);
  const zip = await zipOf({ "a.mp4": bytes }, { zip64: true });
  const file = (await open(zip)).files[0].open();
  for (const [start, end] of [
    [700_000, 1_300_000],
    [700_001, 700_005],
    [3, 600_000],
    [1_500_000, 2e6],
    [1_500_001, 2e6],
    [0, 1],
  ]) {
    assert.ok(bytes.subarray(start, end).equals(Buffer.from(await file.slice(start, end).arrayBuffer())), `${start}`);
  }
  zip[1_000] ^= 1;
  await assert.rejects((await open(zip)).files[0].open().slice(1_500_000, 2e6).arrayBuffer());
  assert.deepEqual(await open(zip.subarray(0, 9_000)), { files: [], skipped: [{ reason: "archive", name: "a.zip" }] });
});

/** Reads a Takeout folder whose table has these bytes. */
async function withTable(table) {
  const chosen = [
    new File([table], `${TAKEOUT}/video metadata/videos.csv`),
    new File([], `${TAKEOUT}/videos/Soup.mp4`),
  ];
  return read((await list(chosen)).files);
}

const SAVED = [
  ["Video ID", "Video Description (Original)", "Video Title (Original)", "Privacy", "Video Create Timestamp"],
  ["id1", '"Crème; brûlée, hot"', "Soup", "Public", TIME],
];
const saved = (delimiter) => SAVED.map((cells) => cells.join(delimiter)).join("\r\n");

test("Takeout's table is read as a spreadsheet saves it", async () => {
  const clean = await withTable(saved(","));
  assert.deepEqual(column(clean.videos, "description"), ["Crème; brûlée, hot"]);
  for (const table of [saved(";"), saved("\t"), `\uFEFFsep=;\n${saved(";")}`, `videos,,\n\n${saved(",")}\n,,,,\n`]) {
    assert.deepEqual(await withTable(table), clean, table);
  }
});

test("a table that cannot be read as it is meant is named, with the cause", async () => {
  const path = `${TAKEOUT}/video metadata/videos.csv`;
  for (const [table, reason, name] of [
    [Buffer.from(saved(","), "latin1"), "encoding", `${path}:2`],
    [Buffer.from(`\uFEFF${saved("\t")}`, "utf16le"), "encoding", `${path}:1`],
    [saved(" "), "table", path],
    ["", "table", path],
    [saved(",").replace(TIME, "03/01/2024 10:00"), "converted", `${path}:2`],
    [saved(",").replace("id1", "#NAME?"), "converted", `${path}:2`],
  ]) {
    const { videos, skipped } = await withTable(table);
    assert.deepEqual([videos, skipped[0]], [[], { reason, name }]);
    assert.ok(TEXTS[`import.skip.${reason}`]);
  }
});

test("a file that may belong to an unusable row is private", async () => {
  for (const [id, time, reason] of [
    ["#NAME?", TIME, "converted"],
    ["id2", "03/01/2024 10:00", "converted"],
    ["", TIME, "damaged"],
  ]) {
    const { videos, skipped } = await withTable(`${saved(",")}\n${id},,Soup,Private,${time}`);
    assert.deepEqual([column(videos, "audience"), column(skipped, "reason")], [["private"], [reason]]);
  }
});

/** Returns the export of a yin account that was created at `since`. */
function yinExport(since, rows) {
  const entries = rows.flatMap((row) => [
    [`videos/${row.id}/video.json`, { title: "Dunes", status: "live", audience: "public", ...row }],
    [`videos/${row.id}/video.mp4`, null],
  ]);
  return filesOf({ "account.json": { created_at: since }, "sessions.json": [], ...Object.fromEntries(entries) });
}

/** Returns the videos that a site has after the import of `files`. */
async function importedFrom(files) {
  const { items } = await plan(files, SITE, []);
  return items.map(({ video }, at) => ({ id: `${at + 50}`, captions: [], ...fieldsOf(video, {}) }));
}

test("a scheduled post is known after its publication, but another site's video with its id is not", async () => {
  const [since, later] = ["2023-01-01T00:00:00.000Z", "2024-04-01T10:00:00.000Z"];
  const own = await importedFrom(yinExport(since, [{ id: "1", created_at: TIME, publish_at: later }]));
  const published = [{ id: "1", created_at: later }];
  assert.equal((await plan(yinExport(since, published), SITE, own)).known, 1);
  assert.equal((await plan(yinExport("2022-01-01T00:00:00.000Z", published), SITE, own)).known, 0);
});

test("videos are known in their first account, however they got there and however often they have moved", async () => {
  const first = [
    { id: "1", created_at: TIME, captions: [] },
    { id: "2", created_at: "2020-01-01T00:00:00.000Z", import_key: "instagram:0123456789abcdef", captions: [] },
  ];
  let own = first;
  for (const year of [2021, 2022]) own = await importedFrom(yinExport(`${year}-01-01T00:00:00.000Z`, own));
  const { known, items } = await plan(yinExport("2023-01-01T00:00:00.000Z", own), SITE, first);
  assert.deepEqual([known, items], [2, []]);
});

test("a copy is known if release 0.13.0 has made it, or if the export lacks its account", async () => {
  const files = yinExport("2023-01-01T00:00:00.000Z", [{ id: "1", created_at: TIME }]);
  const withoutAccount = files.filter(({ path }) => path.startsWith("videos/"));
  assert.equal((await plan(files, SITE, await importedFrom(withoutAccount))).known, 1);
  assert.equal((await plan(withoutAccount, SITE, await importedFrom(files))).known, 1);
});

test("an export of yin without videos is recognized", async () => {
  assert.deepEqual((await read(yinExport(TIME, []))).skipped, [{ reason: "noVideos", name: "" }]);
});
