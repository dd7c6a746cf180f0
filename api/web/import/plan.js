// Decides what to send, and with which fields. The import page and deploy/import-videos.mjs share it.
import { namesOfOwn } from "./formats/yin.js";
import { read } from "./read.js";
import { DESCRIPTION_MAX } from "./values.js";

const TITLE_MAX = 100;
const CAPTIONS_BYTES_MAX = 1 << 20;
/** The API rejects earlier dates. */
const EARLIEST = Date.UTC(1974, 0);
const DAY_MS = 86_400_000;
/** A newer import counts as an upload. */
const RECENT_MS = 7 * DAY_MS;
const VISIBLE = /[^\s\p{Default_Ignorable_Code_Point}\u2800]/u;

/**
 * Reads `files`, and compares them with the `site`'s limits and the user's `own` videos.
 *
 * Each of the `items` has a `video` of `read`, its `file`, and `tracks`: pairs of a language and a file. It has an `id`
 * if only its tracks remain to be sent. `known` counts the videos that are complete, and `links` must be downloaded.
 * A file's `modified`, in Unix milliseconds, stands in for an unknown date.
 */
export async function plan(files, site, own) {
  const { videos, skipped } = await read(files);
  const byPath = new Map(files.map((file) => [file.path, file]));
  const byKey = new Map(own.flatMap((it) => namesOfOwn(it).map((name) => [name, it])));
  // Only the last import can have been interrupted before its captions. The author may have removed those of others.
  const [last] = own.filter((it) => it.import_key).sort((one, other) => other.id - one.id);
  const result = { items: [], links: [], known: 0, skipped };
  for (const video of videos) {
    const file = byPath.get(video.file);
    const existing = [video.key, ...(video.aliases ?? [])].map((name) => byKey.get(name)).find(Boolean);
    const tracks = Object.entries(video.captions)
      .map(([tag, path]) => [tag, byPath.get(path)])
      .filter(([tag]) => !existing?.captions.some((it) => !it.automatic && canonical(it.language) === canonical(tag)));
    const reason = file && !existing && obstacleOf(video, file, site);
    if (existing?.status === "failed") skipped.push({ reason: "failed", name: existing.title });
    else if (existing && (existing !== last || tracks.length === 0 || !file)) result.known += 1;
    else if (!file) result.links.push(video.url);
    else if (reason) skipped.push({ reason, name: video.title || video.file });
    else result.items.push({ video: { ...video, time: dateOf(video, file) }, file, tracks, id: existing?.id });
  }
  return result;
}

/** Returns the `items` that fit, in order, and the names of the quotas that exclude the others. */
export function withinQuotas(items, quotas, usage) {
  const used = { ...usage };
  const exceeded = new Set();
  const fitting = items.filter(({ video, file, id }) => {
    const costs = Object.entries(id ? {} : { stored_bytes: file.size, [dailyQuotaOf(video)]: 1 });
    const over = costs.find(([name, cost]) => used[name] + cost > (quotas[name] ?? Infinity));
    if (over) exceeded.add(over[0]);
    else for (const [name, cost] of costs) used[name] += cost;
    return !over;
  });
  return { fitting, exceeded: [...exceeded] };
}

/** Returns the further headers that create a video's tus upload. They select the quota that is checked then. */
export function headersOf(video) {
  return dailyQuotaOf(video) === "imports_per_day" ? { "Upload-Metadata": "import MQ==" } : {};
}

/** The user may choose the audience of videos where it is `unknown`, and of those that were for `followers`. */
export function audienceOf(video, { unknown = "private", followers = "private" }) {
  if (video.was_for_followers) return followers;
  if (video.audience !== "unknown") return video.audience;
  if (video.was_unlisted) return ["public", "unlisted"].includes(unknown) ? "unlisted" : "private";
  return unknown;
}

/**
 * Returns the body of `POST /v1/videos`. Nothing else of a row leaves the device.
 * @param {FoundVideo} video
 */
export function fieldsOf(video, choices) {
  const copied = "comments_enabled sensitive ai_generated language automatic_captions trim_start_ms trim_end_ms";
  return {
    ...textsOf(video),
    ...Object.fromEntries(copied.split(" ").map((name) => [name, video[name] ?? undefined])),
    audience: audienceOf(video, choices),
    downloads_enabled: video.downloads_enabled,
    import_key: video.key,
    created_at: video.time,
  };
}

/** Returns texts that the API accepts. An empty title becomes the date, and a long one continues in the description. */
export function textsOf(video) {
  const line = cleaned(video.title).replace(/\n+/g, " ");
  const text = cleaned(video.description);
  let title = cut(line, TITLE_MAX);
  // Words and hashtags stay whole.
  if (/\S/.test(line[title.length] ?? "")) title = title.replace(/\s\S{0,30}$/u, "");
  const description = cut(cleaned(`${line.slice(title.length)}\n\n${text}`), DESCRIPTION_MAX);
  return { title: cleaned(title) || (video.time ?? new Date().toISOString()).slice(0, 10), description };
}

/** Returns the bytes of a caption file. Throws if it is damaged, or larger than a request may be. */
export async function captionsOf(file) {
  if (file.size > CAPTIONS_BYTES_MAX) throw new Error("the caption file is too large");
  return file.bytes();
}

function obstacleOf(video, file, site) {
  if (file.size === 0) return "damaged";
  if (file.size > site.max_upload_bytes) return "tooLarge";
  if ((video.trim_start_ms || video.trim_end_ms) && !site.features.includes("conversion")) return "trimmed";
}

function dateOf(video, file) {
  // The device's clock may be ahead of the site's, which rejects a future date.
  const ms = video.time ? Date.parse(video.time) : Date.now() - file.modified > DAY_MS && file.modified;
  return ms >= EARLIEST && ms < Date.now() ? new Date(ms).toISOString() : undefined;
}

function dailyQuotaOf({ time }) {
  return Date.now() - Date.parse(time) > RECENT_MS ? "imports_per_day" : "uploads_per_day";
}

/** The API stores `eng-US` as `en-US`. It rejects a malformed tag, which therefore equals no stored one. */
function canonical(tag) {
  try {
    return Intl.getCanonicalLocales(tag.replaceAll("_", "-"))[0];
  } catch {
    return tag;
  }
}

function cleaned(text) {
  const plain = text
    .replace(/\r\n?/g, "\n")
    .replace(/(?!\n)[\p{Cc}\p{Cs}]/gu, " ")
    .trim();
  return VISIBLE.test(plain) ? plain : "";
}

function cut(text, characters) {
  return [...text.slice(0, 2 * characters)].slice(0, characters).join("");
}
