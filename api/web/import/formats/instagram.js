// Instagram's JSON export. It has no audience per post, and its labels are in the user's language.
import { PHOTO, VIDEO, folderOf, keyOf, nameOf, splitText, timeOf, withoutExtension } from "../values.js";

const TABLE =
  /(?<=^|\/)(your_instagram_activity\/)?(content|media)\/(posts|reels|igtv_videos|archived_\w+?)(_\d+)?\.(json|html)$/;
const PROFILE = /(^|\/)(personal|account)_information\/personal_information\.json$/;
const PRIVATE_ACCOUNT = /priv|prywat|gizli|закрыт|非公開|비공개|私密|不公開/i;
const CAPTION = /^(caption|légende|legenda|bildunterschrift|didascalia|bijschrift|pie de foto|descripción)$/i;
const DRAFT = /^(draft|brouillon|entwurf|borrador|rascunho|bozza|concept|草稿)$/i;
const PUBLISHED = /^(published|publié|veröffentlicht|publicado|pubblicato|gepubliceerd|已发布)$/i;
const NO = /^(false|faux|fals[ao]?|falsch|onwaar|niet waar|no|non|nein|nee|não|否|)$/i;

/** @param {import("../scan.js").Scan} scan */
export async function readInstagram(scan) {
  const tables = scan.matching(TABLE);
  const isPrivate = tables.length > 0 && (await isPrivateAccount(scan));
  // Several tables can list one medium, and only `posts.json` marks drafts.
  const media = [];
  for (const file of tables) {
    const root = file.path.replace(TABLE, "");
    scan.roots.add(root);
    const audience = isPrivate || nameOf(file.path).startsWith("archived") ? "private" : "unknown";
    const use = (post) => media.push(...mediaOf(post).map((medium) => ({ ...medium, root, audience })));
    if (file.path.endsWith(".html")) scan.skip("html", file.path);
    else await scan.json(file, (table) => scan.rows(file, postsOf(table), use));
  }
  const drafts = new Set(media.filter((it) => it.isDraft).map((it) => it.uri));
  for (const { uri, root, audience, isVideo, texts, time, subtitles } of media) {
    const file = scan.locate(root, uri);
    const captions = { und: subtitles && scan.locate(root, subtitles) };
    if (drafts.has(uri)) scan.skip("notPost", texts.title || uri, file);
    else if (!isVideo) scan.skip("photo", texts.title || uri, file);
    else scan.add({ file, key: keyOfMedium(uri, time), ...texts, time, audience, captions });
  }
  // The layout until 2020.
  for (const { path } of scan.matching(/(^|\/)media\.json$/)) {
    scan.roots.add(folderOf(path));
    scan.skip("unknownLayout", path);
  }
}

async function isPrivateAccount(scan) {
  const isSet = ([label, { value }]) => PRIVATE_ACCOUNT.test(repaired(label)) && !NO.test(repaired(value));
  const isPrivate = (profile) => Object.entries(profile.profile_user?.[0]?.string_map_data ?? {}).some(isSet);
  return (await Promise.all(scan.matching(PROFILE).map((file) => scan.json(file, isPrivate)))).some(Boolean);
}

/** A table is a list, an object with one list, or a single post. */
function postsOf(table) {
  if (Array.isArray(table)) return table;
  return table.media || table.label_values ? [table] : Object.values(table).find(Array.isArray);
}

function mediaOf(post) {
  const valuesOf = (pattern) =>
    (post.label_values ?? []).filter((it) => pattern.test(repaired(it.label))).map((it) => repaired(it.value));
  const isDraft = valuesOf(DRAFT).some((it) => !NO.test(it)) || valuesOf(PUBLISHED).some((it) => it && NO.test(it));
  const media = objectsWithUri(post).filter(({ uri }) => !/\.(srt|vtt)$/.test(uri));
  if (media.length === 0) throw new Error("the post has no medium");
  return media.map(({ uri, title, creation_timestamp, media_metadata }) => ({
    uri,
    isDraft,
    isVideo:
      VIDEO.test(uri) || (!PHOTO.test(uri) && Boolean(media_metadata?.video_metadata || /\/(reels|igtv)\//.test(uri))),
    texts: splitText(repaired(title || post.title) || valuesOf(CAPTION)[0]),
    time: timeOf(post.creation_timestamp) ?? timeOf(post.timestamp) ?? timeOf(creation_timestamp),
    subtitles: String(media_metadata?.video_metadata?.subtitles?.uri ?? ""),
  }));
}

function objectsWithUri(value) {
  if (typeof value !== "object" || !value) return [];
  return typeof value.uri === "string" ? [value] : Object.values(value).flatMap(objectsWithUri);
}

/** A file's name ends in the medium's id. Its folder changes when the post is archived. */
function keyOfMedium(uri, time) {
  const id = withoutExtension(uri).match(/\d{15,}$/)?.[0];
  return keyOf("instagram", id ?? `${nameOf(uri)} ${time}`);
}

/** The export has UTF-8 that was read as Latin-1. A text that cannot have this origin is already correct. */
function repaired(value) {
  const text = String(value ?? "");
  if (/[\u0100-\uffff]/.test(text)) return text;
  const decoded = new TextDecoder().decode(Uint8Array.from(text, (character) => character.charCodeAt(0)));
  return decoded.includes("\ufffd") ? text : decoded;
}
