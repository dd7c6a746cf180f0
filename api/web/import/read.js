// Finds the posts in exports, downloaders' folders and loose files. It needs no DOM, and opens no medium.
import { readDownloads, readLooseFiles } from "./formats/downloads.js";
import { readLoops, readMastodon, readPeerTube } from "./formats/fediverse.js";
import { readInstagram } from "./formats/instagram.js";
import { readTikTok } from "./formats/tiktok.js";
import { readYin } from "./formats/yin.js";
import { readYouTube } from "./formats/youtube.js";
import { Scan } from "./scan.js";

/** Formats that name their files come before those that match them by a link or a title. */
const FORMATS = [readYin, readInstagram, readPeerTube, readMastodon, readTikTok, readLoops, readDownloads, readYouTube];

/**
 * Returns the videos, oldest first, and what was skipped. A damaged file or row is skipped, and never throws.
 *
 * `files` are those of all parts together, below any folders. `reason` names a text `import.skip.*`.
 * `aliases` are further names by which the site may know a video: see `namesOfOwn`.
 * @param {{ path: string, size: number, text: () => Promise<string> }[]} files
 * @returns {Promise<{ videos: (FoundVideo & { aliases?: string[] })[], skipped: { reason: string, name: string }[] }>}
 */
export async function read(files) {
  const scan = new Scan(files);
  for (const readFormat of FORMATS) await readFormat(scan);
  readLooseFiles(scan);
  const videos = [...scan.videos.values()].sort((one, other) => (one.time ?? "").localeCompare(other.time ?? ""));
  if (videos.length + scan.skipped.length === 0) scan.skip(scan.roots.size > 0 ? "noVideos" : "unknownLayout", "");
  return { videos, skipped: scan.skipped };
}
