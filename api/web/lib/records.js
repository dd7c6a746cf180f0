// The latest state of every loaded user, video and comment. All pages share these objects, so a like in the feed
// also shows in the profile.
import { linkKeys, read } from "./account.js";
import { logicalTime, onChanges, readTimeOf } from "./changes.js";
import { Store, useStore } from "./store.js";

const users = new Map();
const videos = new Map();
const comments = new Map();
const changes = new Store(0);
const UNRELATED = {
  followed: false,
  follows_you: false,
  requested: false,
  blocked: false,
  muted: false,
  suspended: false,
};
/** Defaults for fields that a response may omit, such as `liked` without a login. */
const PLAIN_VIDEO = {
  liked: false,
  audience: "public",
  comments_enabled: true,
  downloads_enabled: false,
  download_url: null,
  labels: [],
  tags: [],
  mentions: [],
  description: "",
  language: "",
  captions: [],
  spoken: null,
  thumbnail_url: null,
  hls_url: null,
  bookmarked: false,
  reposted: false,
  publish_at: null,
  publish_audience: null,
  failure_reason: null,
  sources: [],
  remix: null,
  remixes_enabled: false,
  remix_count: 0,
};

/** For each record, the logical time of each field. A response to an earlier request does not replace the field. */
const times = new WeakMap();
/** The numbers of failed reads, by the path of a record that a write has changed. */
const unconfirmed = new Map();
const RETRY_MS = 10_000;
const RETRIES_MAX = 60;
let timer;

/** Changes fields of a record, wherever it is shown. If `isPending`, no response replaces them until their next change. */
export function change(record, fields, { isPending = false } = {}) {
  for (const name in fields) times.get(record)[name] = isPending ? Infinity : logicalTime();
  Object.assign(record, fields);
  changes.value += 1;
}

/** Reads the user or video at `path` again, if it is loaded. After a failure, tries again later. */
export async function revalidate(path, failures = 0) {
  const [kind, id] = path.split("/");
  unconfirmed.delete(path);
  if (!{ users, videos }[kind].has(id)) return;
  try {
    (kind === "users" ? cacheUser : cacheVideo)(await read(path));
  } catch (failure) {
    if ((failure.isRejection && failure.status !== 429) || failures === RETRIES_MAX) return;
    unconfirmed.set(path, failures + 1);
    clearTimeout(timer);
    timer = setTimeout(() => [...unconfirmed].map((entry) => revalidate(...entry)), RETRY_MS);
  }
}

/** Draws the component again when a record changes. */
export function useRecords() {
  useStore(changes);
}

/** Returns a user that was loaded before. */
export function knownUser(id) {
  return users.get(id);
}

/** Returns a video that was loaded before. */
export function knownVideo(id) {
  return videos.get(id);
}

/** Returns the name to show for a user. */
export function nameOf(user) {
  return user.display_name || (user.remote_url ? user.name.split("@")[0] : user.name);
}

/** Returns the server of a user with a `remote_url`, whose name is `handle@host`. */
export function hostOf(user) {
  return user.name.split("@").at(-1);
}

/** Stores a loaded user and returns the shared record. Without a login, responses omit the relations to the viewer. */
export function cacheUser(user) {
  return merged(users, user, UNRELATED);
}

export function cacheVideo(video) {
  const key = new URL(video.share_url).searchParams.get("key");
  if (key) linkKeys.set(video.id, key);
  return merged(videos, video, PLAIN_VIDEO);
}

/** @returns {Schemas["Comment"]} */
export function cacheComment(comment) {
  const defaults = { liked: false, like_count: 0, pinned: false, mentions: [] };
  return merged(comments, comment, defaults);
}

function merged(records, loaded, defaults) {
  const time = readTimeOf(loaded);
  const record = records.get(loaded.id) ?? {};
  const known = times.get(record) ?? {};
  const set = (name, value) => {
    if (time < known[name]) return;
    record[name] = value;
    known[name] = time;
  };
  for (const name in defaults) if (!(name in loaded)) set(name, defaults[name]);
  for (const name in loaded) set(name, name === "author" ? cacheUser(loaded.author) : loaded[name]);
  times.set(record, known);
  records.set(loaded.id, record);
  changes.value += 1;
  return record;
}

// In a later task, so that the read follows the writer's own changes of the record.
onChanges(["* users/*/*", "* me/followers/*", "* me/follow-requests/*"], (_, id) =>
  setTimeout(revalidate, 0, `users/${id}`),
);
onChanges(["PATCH videos/*", "* videos/*/*", "DELETE videos/*/comments/*"], (_, id) =>
  setTimeout(revalidate, 0, `videos/${id}`),
);
onChanges(["video"], ({ video }) => revalidate(`videos/${video.id}`));
onChanges(["left"], () => {
  for (const collection of [users, videos, comments, unconfirmed]) collection.clear();
  changes.value += 1;
});
