// The exports of PeerTube, Mastodon and Loops.
import { DESCRIPTION_MAX, folderOf, keyOf, nameOf, splitText, timeOf } from "../values.js";

const PUBLIC = ["https://www.w3.org/ns/activitystreams#Public", "as:Public", "Public"];
const ENTITIES = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'", nbsp: " " };
/** The part of a tag that the API accepts. PeerTube's `zxx` means that nothing is spoken. */
const LANGUAGE = /^(?!zxx)[a-z]{2,3}(-[a-z]{4})?(-([a-z]{2}|\d{3}))?(?=-|$)/i;
const MONTHS = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");

/** @param {import("../scan.js").Scan} scan */
export async function readPeerTube(scan) {
  for (const file of scan.matching(/(^|\/)peertube\/videos\.json$/)) {
    const root = folderOf(file.path, 2);
    scan.roots.add(root);
    const locate = (path) => path && scan.locate(root, path.replace(/^(\.\.?\/)+/, ""));
    const add = ({ archiveFiles, ...row }) =>
      scan.add({
        file: locate(archiveFiles?.videoFile),
        key: keyOf("peertube", row.uuid),
        title: row.name,
        description: withHashtags(plainMarkdown(row.description ?? ""), row.tags ?? [], row.name),
        language: row.language?.match(LANGUAGE)?.[0],
        time: timeOf(row.originallyPublishedAt) ?? timeOf(row.publishedAt),
        audience: row.privacy ? ({ 1: "public", 2: "unlisted" }[row.privacy] ?? "private") : "unknown",
        captions: Object.fromEntries(
          Object.entries(archiveFiles?.captions ?? {}).map(([tag, it]) => [tag, locate(it)]),
        ),
        sensitive: Boolean(row.nsfw),
        // Policy 2 forbids comments, and 3 requires approval.
        comments_enabled: row.commentsEnabled !== false && (row.commentsPolicy ?? 1) === 1,
      });
    await scan.json(file, ({ videos }) => scan.rows(file, videos, add));
  }
}

/** @param {import("../scan.js").Scan} scan */
export async function readMastodon(scan) {
  // PeerTube repeats its videos in `activity-pub`.
  for (const file of scan.matching(/(^|(?<!activity-pub)\/)outbox\.json$/)) {
    const root = folderOf(file.path);
    scan.roots.add(root);
    const add = (activity) => activity.type === "Create" && addStatus(scan, root, { ...activity, ...activity.object });
    await scan.json(file, ({ orderedItems }) => scan.rows(file, orderedItems, add));
  }
}

/** @param {import("../scan.js").Scan} scan */
export async function readLoops(scan) {
  for (const file of scan.matching(/(^|\/)data\.json$/)) {
    await scan.json(file, (data) => {
      const rows = data.videos?.videos ?? data.videos;
      if (data.export_metadata?.platform !== "Loops" && rows?.[0]?.caption === undefined) return;
      scan.roots.add(folderOf(file.path));
      scan.rows(file, rows ?? [], ({ id, caption, media, created_at }) => {
        if (!/^https?:\/\/\S+$/.test(media)) return scan.skip("missing", caption || created_at);
        const time = timeOf(created_at) ?? timeOfWords(created_at);
        scan.addLink(media, { key: keyOf("loops", id), ...splitText(caption), time });
      });
    });
  }
}

function addStatus(scan, root, status) {
  const to = [status.to].flat();
  const cc = [status.cc].flat();
  const hasPublic = (list) => list.some((it) => PUBLIC.includes(it));
  const audience = hasPublic(to) ? "public" : hasPublic(cc) ? "unlisted" : "private";
  // A direct message may be addressed to a user who is called "followers".
  const was_for_followers = audience === "private" && to.some((it) => /(?<!\/users)\/followers$/.test(it));
  const texts = splitText(plainText(status.content ?? ""));
  for (const { url, mediaType } of [status.attachment ?? []].flat()) {
    const path = url.replace(/^.*(?=media_attachments\/)|^\/|\?.*/g, "");
    const file = scan.locate(root, path);
    if (audience === "private" && !was_for_followers) scan.skip("notPost", path, file);
    else if (!mediaType.startsWith("video/")) scan.skip("photo", texts.title || path, file);
    else {
      const key = keyOf("mastodon", status.id, nameOf(path));
      const time = timeOf(status.published);
      const sensitive = Boolean(status.sensitive || status.summary);
      scan.add({ file, key, ...texts, time, audience, was_for_followers, sensitive });
    }
  }
}

/** The result is only ever used as text. */
function plainText(markup) {
  const decode = (entity, number, name) =>
    number ? String.fromCodePoint(Number(`0${number}`)) : (ENTITIES[name] ?? entity);
  return markup
    .replace(/<br\s*\/?>|<\/li>/gi, "\n")
    .replace(/<\/p>\s*/gi, "\n\n")
    .replace(/<[^<>]*>/g, "")
    .replace(/&(?:#(\d{1,6}|x[\da-f]{1,5})|([a-z]{2,4}));/gi, decode);
}

/** Removes the marks of emphasis and headings, and writes a link as its text and its address. */
function plainMarkdown(text) {
  const link = (_, label, url) => (label && label !== url ? `${label} (${url})` : url);
  return text
    .replace(/!?\[([^[\]\n]*)\]\(((?:[^()\s]|\([^()\s]*\))+)(?: "[^"\n]*")?\)/g, link)
    .replace(/<(https?:\/\/[^<>\s]+)>/g, "$1")
    .replace(/^#{1,6} +/gm, "")
    .replace(/(^|[\s(])(\*{1,3}|_{1,3}|~~|`)([^\s*_~`](?:[^\n]{0,500}?\S)??)\2(?![\p{L}\p{N}])/gu, "$1$3")
    .replace(/\*\*([^*\n]+)\*\*/g, "$1");
}

/** Appends the `tags` that neither `description` nor `title` has as hashtags. They outlast a description that is cut. */
function withHashtags(description, tags, title) {
  const words = (text) => text.match(/[\p{L}\p{N}\p{M}_]+/gu) ?? [];
  const present = new Set(`${title} ${description}`.toLowerCase().match(/#[\p{L}\p{N}\p{M}_]+/gu));
  const hashtags = new Set(tags.map((tag) => `#${words(tag).join("")}`));
  const line = [...hashtags].filter((it) => it !== "#" && !present.has(it.toLowerCase())).join(" ");
  const fits = description.length + line.length + 2 <= DESCRIPTION_MAX;
  return (fits ? `${description}\n\n${line}` : `${line}\n\n${description}`).trim();
}

/** Reads "March 1, 2024, 10:00 am" as UTC. */
function timeOfWords(text) {
  const [, month, day, year, hour, minute, half] =
    String(text).match(/^(\w{3})\w* (\d+), (\d+),? (\d+):(\d+) ([ap])m$/i) ?? [];
  if (!MONTHS.includes(month)) return undefined;
  const hours = (Number(hour) % 12) + (half.toLowerCase() === "p" ? 12 : 0);
  return timeOf(Date.UTC(Number(year), MONTHS.indexOf(month), Number(day), hours, Number(minute)) / 1_000);
}
