// Videos with a sidecar file of yt-dlp, gallery-dl or douyin-downloader, and videos without one.
import { VIDEO, groupBy, keyOf, nameOf, splitText, timeOf, withinAccount, withoutExtension } from "../values.js";

const SUBTITLES = /(?:\.([a-z]{2,3}(?:[-_]\w+)*))?\.(?:vtt|srt)$/i;
/** A single track, or an unfinished file, of yt-dlp. */
const INTERMEDIATE = /\.(f\d+|temp)\.\w+$/;

/** @param {import("../scan.js").Scan} scan */
export async function readDownloads(scan) {
  const captionsOf = captionFinder(scan);
  const used = new Set();
  for (const { path: file } of scan.matching(VIDEO)) {
    const stem = withoutExtension(file);
    const formats = { [`${stem}.info.json`]: ytDlp, [`${file}.json`]: galleryDl, [`${stem}_data.json`]: douyin };
    const path = Object.keys(formats).find((path) => scan.at(path));
    if (!path) continue;
    used.add(scan.at(path));
    if (scan.taken.has(file)) continue;
    // Also if the sidecar is damaged, because it may have said that the post is private.
    scan.taken.add(file);
    await scan.json(scan.at(path), (sidecar) => {
      // Another program's file, such as that of Google Photos.
      if (!(sidecar.id ?? sidecar.aweme_id ?? sidecar.media_id)) return scan.taken.delete(file);
      const row = formats[path](sidecar);
      if (row) scan.add({ file, ...row, captions: captionsOf(file) });
      else scan.skip("notPost", file);
    });
  }
  for (const file of scan.matching(/\.(info|mp4)\.json$/).filter((file) => !used.has(file))) {
    await scan.json(file, ({ _type, title }) => _type === "playlist" || scan.skip("missing", title || file.path));
  }
}

/**
 * Offers the remaining videos, unless they belong to an export.
 * @param {import("../scan.js").Scan} scan
 */
export function readLooseFiles(scan) {
  const captionsOf = captionFinder(scan);
  for (const { path, size } of scan.remaining()) {
    const name = nameOf(path).normalize();
    const captions = captionsOf(path);
    if (scan.isExported(path)) scan.skip("noRow", path);
    else if (INTERMEDIATE.test(path)) scan.skip("damaged", path);
    else scan.add({ file: path, key: keyOf("file", `${size} ${name}`), title: withoutExtension(name), captions });
  }
  for (const { path } of scan.matching(/\.(zip|tar|tar\.gz|tgz|7z|rar)$/i)) scan.skip("packed", path);
}

/** Returns a function that gives the files `STEM.LANGUAGE.vtt` and `.srt` of a video, by language. */
function captionFinder(scan) {
  const tracks = groupBy(scan.matching(SUBTITLES), ({ path }) => path.replace(SUBTITLES, "").normalize());
  const entryOf = ({ path }) => [path.match(SUBTITLES)[1]?.replace(/-orig$/, "") ?? "und", path];
  return (video) => {
    const stem = withoutExtension(video);
    // The end of a stem such as `my.cat` looks like a language.
    const plain = scan.at(`${stem}.vtt`) ?? scan.at(`${stem}.srt`);
    const named = [video, stem].flatMap((name) => tracks.get(name.normalize()) ?? []);
    return { und: plain?.path, ...Object.fromEntries(named.map(entryOf)) };
  };
}

function ytDlp({ id, title, description, availability, ...row }) {
  const site = (row.extractor_key ?? row.extractor ?? "web").toLowerCase().replace(/\W/g, "").slice(0, 20);
  if (site === "instagramstory") return null;
  // Elsewhere, "public" ignores a private account, and "unlisted" can mean followers.
  const isOpen = site === "youtube" && ["public", "unlisted"].includes(availability);
  // For a site without titles, yt-dlp shortens the text, or makes a title up.
  const text = description ?? (/^(Video by |TikTok video #)/.test(title) ? "" : title);
  return {
    key: keyOf(site, id),
    ...(/^(tiktok|instagram|douyin|twitter)/.test(site) ? splitText(text) : { title, description }),
    time: timeOf(row.timestamp) ?? timeOf(row.upload_date?.replace(/^(\d{4})(\d\d)/, "$1-$2-")),
    audience: isOpen ? availability : (availability ?? "public") === "public" ? "unknown" : "private",
    sensitive: row.age_limit >= 18,
  };
}

function galleryDl(row) {
  if (/^(stor(y|ies)|highlights)$/.test(row.subcategory)) return null;
  const isHidden = row.privateItem || row.secret || row.takeDown;
  const open = row.privateItem === false ? "public" : "unknown";
  const stated = isHidden ? "private" : row.forFriend ? "friends" : open;
  return {
    key: keyOf(
      (row.category ?? "web").replace(/\W/g, "").slice(0, 20),
      row.media_id ?? row.id,
      ...(row.num > 1 ? [row.num] : []),
    ),
    ...splitText(row.desc ?? row.description ?? row.title),
    time: timeOf(row.date) ?? timeOf(row.createTime),
    audience: withinAccount(stated, row.author?.secret || row.author?.privateAccount),
  };
}

function douyin({ aweme_id, desc, create_time, status, author }) {
  if (status?.is_delete) return null;
  const isHidden = status?.is_private || status?.is_prohibited || status?.part_see;
  const chosen = { 0: "public", 2: "friends" }[status?.private_status];
  const stated = isHidden ? "private" : (chosen ?? (status?.private_status ? "private" : "unknown"));
  const audience = withinAccount(stated, { 0: false, 1: true }[author?.secret]);
  return { key: keyOf("douyin", aweme_id), ...splitText(desc), time: timeOf(create_time), audience };
}
