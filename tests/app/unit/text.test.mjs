// Links, direction and completion in what users write, and the notifications that quote it.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { load, reply, serve, within } from "./browser.mjs";

const app = await load(
  "feed/videos",
  "lib/activity",
  "lib/comments",
  "lib/completion",
  "lib/links",
  "lib/texts",
  "ui/text",
);
await app.textsLoaded;

const marked = (text, options) =>
  app
    .partsOf(text, options)
    .map((it) => (it.href ? `‹${it.text}›` : it))
    .join("");
const assertLinks = (expected, options) => assert.equal(marked(expected.replace(/[‹›]/g, ""), options), expected);

test("a link ends where its address or name does", () => {
  for (const expected of [
    "See ‹https://example.org/a›. Or ‹http://example.org:81/?a=1&b=2›, ‹https://example.org›'s",
    "(‹https://example.org/A_(b)›) [‹https://example.org/a›](‹https://example.org/#f()›)",
    '"‹https://example.org/a›" <‹https://example.org/b›> ‹https://example.org/c›😀',
    "看‹https://example.org/a›很好‹#猫›，‹https://example.org/wiki/猫›。‹https://example.org/é›؟",
    "‹https://example.org/@ann#cats› ‹@ann›. ‹#cats›‹#dogs› ‹@a›‹@b›",
    "‹https://example.org/›\u202egpj.exe",
    "ann@example.org @ann@example.org rule #1 @...",
    "javascript:alert(1) data:text/html,a ftp://example.org https:// https://... https://[ https://bank.org@evil.org",
  ])
    assertLinks(expected);
  assertLinks("‹@ann›你好 @anna ‹#1› ‹#cat› #cats", { mentions: ["ann"], tags: ["cat", "1"] });
  assertLinks("‹ann@example.org›. @ann #cats ‹https://example.org›", { hasEmail: true, ...app.NO_NAMES });
});

test("a link shows its real host, and passes nothing on", () => {
  assert.equal(marked("HTTPS://\u0430pple.com/A b"), "‹https://xn--pple-43d.com/A› b");
  const [{ props }] = app.UserText({ text: "https://example.org/a" }).props.children;
  assert.deepEqual([props.href, props.rel, props.dir], ["https://example.org/a", "noopener nofollow ugc", "ltr"]);
});

test("a user's text has its own direction, which ends with it", () => {
  assert.equal(app.UserText({ text: "مرحبا yin" }).props.dir, "auto");
  const { dir, children } = app.UserLine({ text: "\u2069\u202bann" }).props;
  assert.deepEqual([dir, children], ["auto", "ann"]);
  assert.equal(app.t("repostedBy", { name: "\u2069ليلى!" }), "\u2068ليلى!\u2069 reposted");
  assert.equal(app.t("repostedBy", { name: "\u202eann" }), "ann reposted");
});

test("a similar video is named only if it shares a hashtag", () => {
  const reason = { kind: "similar", title: "City lights #Travel https://example.org/#cats" };
  const shown = (tags) => app.reasonFor({ entries: new Map([["1", { reason }]]) }, { id: "1", tags });
  assert.deepEqual(shown(["cats", "trav", "lights"]), { kind: "similar" });
  assert.deepEqual(shown(["cats", "travel"]), { ...reason, tag: "travel" });
});

test("sizes have decimal units", () => {
  const sizes = [0, 1_500, 999_999, 5e9, 2e15].map(app.sizeOf);
  assert.deepEqual(sizes, ["0 kB", "1.5 kB", "1 MB", "5 GB", "2000 TB"]);
});

test("a standard reason is translated, unless only a later release knows its key", () => {
  assert.equal(app.reasonOf({ reason: "垃圾", reason_key: "reason.spam" }), "Spam and scams aren’t allowed here.");
  assert.equal(app.reasonOf({ reason: "垃圾", reason_key: "reason.later" }), "垃圾");
  assert.equal(app.reasonOf({ reason: "垃圾" }), "垃圾");
});

test("completion replaces the word at the caret", () => {
  const complete = (typed) => {
    const text = typed.replace("|", "");
    const word = app.wordAt(text, typed.indexOf("|"));
    const result = word && app.completed(text, word, "mei");
    return result && `${result.text.slice(0, result.caret)}|${result.text.slice(result.caret)}`;
  };
  assert.equal(complete("@m and @m|xx too"), "@m and @mei |too");
  assert.equal(complete("😀\n@m|."), "😀\n@mei|.");
  assert.equal(complete("好看＃梅|真的"), "好看#mei |真的");
  for (const typed of ["@|", "@m |", "@m.|", "#1|", "a@m|", "@a@x.org|", "https://x.org/@m|", "https://x.org/#m|"])
    assert.equal(complete(typed), null, typed);
});

test("suggestions can be mentioned, and begin with an exact match", async () => {
  serve(() => reply(200, { items: ["meilin", "mei lin", "mei😀", "Mei"].map((name) => ({ name })) }));
  assert.deepEqual(await app.suggestionsFor({ sign: "@", query: "mei" }), [{ name: "Mei" }, { name: "meilin" }]);
});

test("a group with a new comment is first, from any page, and leads to that comment", async () => {
  const comment = { id: "9", created_at: "2026-01-01T10:45:00Z" };
  const video = { id: "7", share_url: "http://a/v/7" };
  const grown = { id: "1", kind: "reply", created_at: comment.created_at, video, comment };
  const follow = { id: "2", kind: "follow", created_at: "2026-01-01T10:30:00Z" };
  const requests = serve(({ query }) =>
    reply(200, query.has("cursor") ? { items: [grown] } : { items: [follow], next_cursor: "c" }),
  );
  const list = app.activity();
  await list.more();
  assert.deepEqual(
    list.items.map(({ id }) => id),
    [grown.id, follow.id],
  );
  assert.equal(app.routeOf(list.items[0]), "/video/7?comment=9");
  await app.markCommentRead("8");
  await app.markCommentRead("9");
  assert.deepEqual(
    requests.filter((it) => it.method === "PUT").map((it) => it.body),
    ['{"up_to":"1"}'],
  );
});

test("a linked thread has what is left of it, also if the first node lacks the route", async () => {
  const comments = { 1: { id: "1" }, 2: { id: "2", reply_to: "1" }, 4: { id: "4", reply_to: "3" } };
  serve(({ node, path }) => {
    if (node === "http://a/") return reply(405, { code: 1 });
    const comment = comments[path.split("/").at(-1)];
    return comment ? reply(200, comment) : reply(404, { code: 3003 });
  });
  for (const [id, expected] of Object.entries({ 1: "1", 2: "1,2", 3: "", 4: "4" })) {
    const thread = app.threadOf("7", id);
    await within(5_000, thread.more());
    assert.deepEqual([thread.items.map((it) => it.id).join(), thread.failure], [expected, null]);
  }
});
