// Makes archives for the tests of imports.
import { BlobReader, Uint8ArrayWriter, ZipWriter } from "../../api/web/vendor/zip.mjs";

/** Only the messages of `instagramExport` contain this text. */
export const SECRET = "our-little-secret";

/** Returns a ZIP file. `files` maps paths to bytes, text or JSON. Entries are stored unless `options` has a `level`. */
export async function zipOf(files, options = {}) {
  const writer = new ZipWriter(new Uint8ArrayWriter(), { useWebWorkers: false, level: 0, ...options });
  for (const [path, content] of Object.entries(files)) {
    const isRaw = typeof content === "string" || Buffer.isBuffer(content);
    await writer.add(path, new BlobReader(new Blob([isRaw ? content : JSON.stringify(content)])));
  }
  return Buffer.from(await writer.close());
}

/** Returns an MP4 file with `text` in a box that players ignore. */
export function marked(clip, text) {
  const box = Buffer.from(`\0\0\0\0free${text}`);
  box.writeUInt32BE(box.length);
  return Buffer.concat([clip, box]);
}

/** Returns the files of an export with one reel for each title, a day apart from 2024-03-01, each with captions. */
export function instagramExport(clip, titles) {
  const inbox = `your_instagram_activity/messages/inbox/${SECRET}_1`;
  const files = { [`${inbox}/message_1.json`]: { content: SECRET }, [`${inbox}/videos/1.mp4`]: marked(clip, SECRET) };
  const ig_reels_media = titles.map((title, at) => {
    const [uri, subtitles] = ["mp4", "srt"].map((it) => `media/reels/202403/1790000000000${1_000 + at}.${it}`);
    files[uri] = marked(clip, `reel-${at}.`);
    files[subtitles] = "1\n00:00:00,000 --> 00:00:00,400\nBoil the water\n";
    const media_metadata = { video_metadata: { subtitles: { uri: subtitles } } };
    return { media: [{ uri, title, creation_timestamp: 1_709_287_200 + at * 86_400, media_metadata }] };
  });
  return { ...files, "your_instagram_activity/media/reels.json": { ig_reels_media } };
}
