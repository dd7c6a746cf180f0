// The latest state of every loaded user and video. All pages share these objects, so a like in the feed also shows
// in the profile.
import { linkKeys } from "./account.js";
import { Store, useStore } from "./store.js";

const users = new Map();
const videos = new Map();
const changes = new Store(0);
const UNRELATED = {
  followed: false, follows_you: false, requested: false, blocked: false, muted: false, suspended: false,
};
/** Defaults for fields that a response may omit, such as `liked` without a login. */
const PLAIN_VIDEO = {
  liked: false, audience: "public", comments_enabled: true, labels: [], tags: [], mentions: [],
  description: "", language: "", captions: [], spoken: null, bookmarked: false, reposted: false,
};

/** For this long, a change made here wins over what is loaded: that request may have begun before. */
const OWN_MS = 5_000;
/** The changes made here, by record. */
const own = new WeakMap();

/** Changes fields of a record. It is drawn again wherever it is shown. */
export function change(record, fields) {
  own.set(record, { fields: { ...ownFields(record), ...fields }, until: performance.now() + OWN_MS });
  Object.assign(record, fields);
  changes.value += 1;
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
  return user.display_name || user.name;
}

/** Stores a loaded user and returns the shared record. Without a login, responses omit the relations to the viewer. */
export function cacheUser(user) {
  return merged(users, { ...UNRELATED, ...user });
}

export function cacheVideo(video) {
  const key = new URL(video.share_url).searchParams.get("key");
  if (key) linkKeys.set(video.id, key);
  return merged(videos, { ...PLAIN_VIDEO, thumbnail_url: null, ...video, author: cacheUser(video.author) });
}

function merged(records, loaded) {
  const record = records.get(loaded.id) ?? {};
  Object.assign(record, loaded, ownFields(record));
  records.set(loaded.id, record);
  changes.value += 1;
  return record;
}

function ownFields(record) {
  const kept = own.get(record);
  return kept && performance.now() < kept.until ? kept.fields : {};
}
