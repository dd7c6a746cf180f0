// The state of one `read`: the files, and what the formats have found in them.
import { EncodingError, VIDEO, groupBy, nameOf } from "./values.js";

/** A larger table would exhaust the memory of a tab. */
const TEXT_BYTES_MAX = 256 << 20;
/** What operating systems add to folders. */
const SYSTEM = /(^|\/)(__MACOSX\/|@eaDir\/|\.Trash[^/]*\/|\$RECYCLE\.BIN\/|\.trashed-|\._)|\/$/;
/** Messages, stories and deleted posts. Their files are never opened or offered, whatever refers to them. */
const WITHHELD = folders(
  "messages/(inbox|message_requests|\\w+_threads|e2ee_cutover|photos|videos)",
  "direct[ _]messages\\w*|chat_media|(direct|stories)/\\d{6}|media/stories|recently[ _]deleted\\w*",
);
/** These show that a file belongs to an export, even if the part with the rows is missing. */
const EXPORTED = folders(
  "your_\\w+_activity|media/(posts|reels|igtv|archived_posts|other|profile)|messages|inbox/[^/]+_\\d+",
  "(instagram|facebook)-[^/]+-\\d{4}-\\d\\d-\\d\\d-[^/]+|takeout( \\d+|-\\d{8}T[^/]+)?|youtube[^/]+youtube\\smusic[^/]*",
  "media_attachments|videos/video-files|videos/\\d+(?=/video\\.)",
);

export class Scan {
  /** @type {Map<string, FoundVideo>} By key. */
  videos = new Map();
  skipped = [];
  /** The top folders of the recognised exports. */
  roots = new Set();
  /** The paths of the media that a row accounts for. */
  taken = new Set();
  #byName;
  #byLink;

  constructor(files) {
    const visible = files.filter(({ path }) => !SYSTEM.test(path));
    this.files = visible.filter(({ path }) => !WITHHELD.test(path)).sort((a, b) => (a.path < b.path ? -1 : 1));
    for (const { path } of visible) if (WITHHELD.test(path) && VIDEO.test(path)) this.skip("notPost", path);
    this.#byName = groupBy(this.files, ({ path }) => nameOf(path).normalize());
  }

  matching(pattern) {
    return this.files.filter(({ path }) => pattern.test(path.normalize()));
  }

  /** Returns the video files that no row accounts for yet. */
  remaining() {
    return this.matching(VIDEO).filter(({ path }) => !this.taken.has(path));
  }

  /** Returns the file with this path, if there is one. */
  at(path) {
    return this.#named(path).find((file) => file.path.normalize() === path.normalize());
  }

  /** Returns the full path of a file of the export at `root`. It may be in another part. */
  locate(root, relative) {
    const isIt = ({ path }) => `/${path}`.normalize().endsWith(`/${relative}`.normalize());
    return (this.at(root + relative) ?? this.#named(relative).find(isIt))?.path;
  }

  isExported(path) {
    return EXPORTED.test(path) || [...this.roots].some((root) => path.startsWith(root));
  }

  /** Returns `use(text)`. If the file cannot be read, or `use` throws, reports that and returns `undefined`. */
  async text(file, use) {
    let reason = "damaged";
    try {
      if (file.size > TEXT_BYTES_MAX) return this.skip("tooLarge", file.path);
      const text = (await file.text()).replace(/^\uFEFF/, "");
      reason = "unknownLayout";
      return await use(text);
    } catch (error) {
      if (error instanceof EncodingError) return this.skip("encoding", `${file.path}:${error.line}`);
      this.skip(error instanceof SyntaxError ? "damaged" : reason, file.path);
    }
  }

  json(file, use) {
    return this.text(file, (text) => use(JSON.parse(text)));
  }

  /** Calls `use` with each row, and reports those for which it throws. */
  rows(file, rows, use) {
    rows.forEach((row, at) => {
      try {
        use(row);
      } catch {
        this.skip("damaged", `${file.path} (${at + 1})`);
      }
    });
  }

  /** `path` is the medium of the skipped row, if it has one. */
  skip(reason, name, path = undefined) {
    this.taken.add(path);
    this.skipped.push({ reason, name: String(name ?? "") });
  }

  /** Adds a video. Rows with one key give one video, which is private if their audiences differ. */
  add({ captions = {}, ...row }) {
    const [title, description] = [row.title, row.description].map((text) => (text ?? "").trim());
    if (!row.file && !row.url) return this.skip("missing", title || row.time);
    /** @type {any} */
    const video = { audience: "unknown", sensitive: false, comments_enabled: true, ...row, title, description };
    video.captions = Object.fromEntries(Object.entries(captions).filter(([, path]) => path));
    this.taken.add(video.file);
    const first = this.videos.get(video.key);
    if (!first) return void this.videos.set(video.key, video);
    if (first.audience !== video.audience) first.audience = "private";
    first.was_for_followers &&= video.was_for_followers;
    if (!first.title) Object.assign(first, { title, description });
    first.captions = { ...video.captions, ...first.captions };
    if (first.file !== video.file) this.skip("duplicate", video.file);
  }

  /** Adds a video for which the export has only a link. A file that is named like the link's end takes its place. */
  addLink(url, row) {
    // Downloaders may append the query, an id, or an extension (also a second one).
    const stemOf = (path) =>
      nameOf(path)
        .replace(/([?@]| \[).*/, "")
        .replace(VIDEO, "")
        .replace(VIDEO, "");
    const isDownload = ({ path }) => !EXPORTED.test(path) && (VIDEO.test(path) || !/\.[a-z]{3,5}$/i.test(path));
    this.#byLink ??= groupBy(this.files.filter(isDownload), ({ path }) => stemOf(path));
    const files = this.#byLink.get(stemOf(new URL(url).pathname.replace(/\/$/, ""))) ?? [];
    const isFree = files.length === 1 && (!this.taken.has(files[0].path) || this.videos.has(row.key));
    this.add({ ...row, ...(isFree ? { file: files[0].path } : { url }) });
  }

  #named(path) {
    return this.#byName.get(nameOf(path).normalize()) ?? [];
  }
}

function folders(...patterns) {
  return new RegExp(`(^|/)(${patterns.join("|")})/`, "i");
}
