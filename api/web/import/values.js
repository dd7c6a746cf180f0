// Paths, texts, times and keys, as the formats need them.

/** The longest description that the API accepts, in characters. */
export const DESCRIPTION_MAX = 2_200;
export const VIDEO = /\.(mp4|m4v|mov|webm|mkv|avi|3gp|3g2|mts|m2ts|mpe?g|wmv|flv|ogv)$/i;
export const PHOTO = /\.(jpe?g|png|webp|heic|heif|avif|image)$/i;

/** A file is not UTF-8. */
export class EncodingError extends Error {
  /** @param {number} line The first one that shows it, counted from 1. */
  constructor(line) {
    super(`line ${line} is not UTF-8`);
    this.line = line;
  }
}

/**
 * Decodes a file, or throws an `EncodingError`. A guess at another encoding could change titles unnoticed.
 * @param {ArrayBuffer | Uint8Array} bytes
 * @returns {string}
 */
export function decode(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    const [valid] = new TextDecoder().decode(bytes).split("\ufffd", 1);
    throw new EncodingError(valid.split(/\r\n?|\n/).length);
  }
}

export function nameOf(path) {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** Returns the folder that is `levels` above a file, with its final slash, or "". */
export function folderOf(path, levels = 1) {
  return [...path.split("/").slice(0, -levels), ""].join("/");
}

export function withoutExtension(path) {
  return path.replace(/\.\w+$/, "");
}

/** Returns the first line as `title`, and the rest as `description`. */
export function splitText(text) {
  const [title, ...rest] = (text ?? "").trim().split(/\r\n?|\n/);
  return { title: title.trim(), description: rest.join("\n").trim() };
}

/** Converts Unix seconds or an ISO date to RFC 3339, and anything else to `undefined`. The default zone is UTC. */
export function timeOf(value) {
  const text = String(value).trim();
  const [, day, clock = "00:00", zone = "Z"] =
    text.match(/^(\d{4}-\d\d-\d\d)(?:[T ]([\d:.]+) ?(?:UTC|Z|([+-]\d\d:\d\d))?)?$/) ?? [];
  const ms = day ? Date.parse(`${day}T${clock}${zone}`) : /^\d{1,10}(\.\d+)?$/.test(text) && Number(text) * 1_000;
  return ms > 0 ? new Date(ms).toISOString() : undefined;
}

/** Returns an import key. It has a hash of `ids` (64-bit FNV-1a), so it is short, and shows no file name or link. */
export function keyOf(platform, ...ids) {
  if (ids.some((id) => (id ?? "") === "")) throw new Error("the row has no id");
  const step = (hash, byte) => BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  const hash = new TextEncoder().encode(ids.join("\n").normalize()).reduce(step, 0xcbf29ce484222325n);
  return `${platform}:${hash.toString(16)}`;
}

/** Limits a row's audience by that of its account. `isPrivate` is undefined if the export does not tell. */
export function withinAccount(audience, isPrivate) {
  if (audience === "friends") return audience;
  if (isPrivate || audience === "private") return "private";
  return isPrivate === false ? audience : "unknown";
}

/** Like `Map.groupBy`, which Safari 16 lacks. */
export function groupBy(items, groupOf) {
  const groups = new Map();
  for (const item of items) {
    const group = groupOf(item);
    if (!groups.has(group)) groups.set(group, []);
    groups.get(group).push(item);
  }
  return groups;
}
