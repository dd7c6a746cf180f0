// What follows from a video's audience, status and labels.
import { account, read } from "./account.js";
import { cacheVideo } from "./records.js";

/** The audiences, from the widest to the narrowest, and their icons. */
export const AUDIENCES = { public: "globe", unlisted: "link", followers: "people", friends: "friend", private: "lock" };
/** The icon and text of each status in which other users cannot see a video. */
export const STATUSES = {
  processing: ["clock", "processing"],
  failed: ["warning", "notPublished"],
  needs_consent: ["warning", "consent.needed"],
  held: ["clock", "inReview"],
  taken_down: ["ban", "takenDown"],
  source_unavailable: ["eyeOff", "remix.unavailable"],
};
/** The kinds of remixes, and their icons. */
export const REMIX_ICONS = { sound: "note", duet: "duet", stitch: "stitch" };

/** How long a photo post shows each photo, and how many it can have. */
export const PHOTO_MS = 3_000;
export const PHOTOS_MAX = 20;

/** A video that nearly has the shape of a phone's screen fills it, and loses at most this part. */
const CUT_MAX = 0.16;

/**
 * Returns whether a video is cut to fill the screen. Both shapes are width divided by height. Only videos of at least
 * 16:9 are made for that, and never a photo post.
 * @type {(video: Props["video"], ratio: number, screen: number) => boolean}
 */
export function fillsScreen(video, ratio, screen) {
  const isFilm = Math.max(ratio, 1 / ratio) > 1.7 && !video.photo_post;
  return isFilm && 1 - Math.min(ratio / screen, screen / ratio) <= CUT_MAX;
}

/**
 * Returns the number of photos in a photo post, or else 0.
 * @param {Props["video"]} video
 */
export function photoCountOf({ photo_post, duration_ms }) {
  return photo_post ? Math.round((duration_ms ?? 0) / PHOTO_MS) : 0;
}

/** Returns the icon and text for the reason why other users cannot see a video yet, if there is one. */
export function statusOf(video) {
  return STATUSES[video.status] ?? (video.publish_at ? ["clock", "own.scheduled"] : undefined);
}

export function isOwn(video) {
  return video.author.id === account.value?.id;
}

/**
 * The author of a video that was taken down, or has lost its source, sees its entry without its files. A moderator
 * gets them, unless the remix has been purged.
 */
export function isWithheld(video) {
  if (video.status === "source_unavailable") return isOwn(video) || Boolean(video.failure_reason);
  return video.status === "taken_down" && isOwn(video);
}

export function isUnplayable(video) {
  const lacksFile = ["processing", "failed"].includes(video.status) && video.sources.length === 0;
  return lacksFile || isWithheld(video) || (video.status === "needs_consent" && isOwn(video));
}

/** Returns the name of the text that explains the status `source_unavailable`. */
export function whyUnavailable(video) {
  if (!isOwn(video)) return "remix.unavailable";
  return video.failure_reason ? "remix.sourceDeleted" : "remix.sourceHidden";
}

/** A sensitive video is hidden behind a warning until the viewer reveals it. */
export function isVeiled(video) {
  return video.labels.includes("sensitive") && !video.isRevealed && !isOwn(video);
}

/** Returns whether a guest could see the video in a list. */
export function isPublic(video) {
  return video.audience === "public" && !STATUSES[video.status] && !video.author.private;
}

/** Returns the views by users plus the plays by guests. */
export function viewsOf({ view_count, guest_play_count = 0 }) {
  return view_count + guest_play_count;
}

/** Loads a video again, because signed media URLs expire. Returns the record, or the failure. */
export function reloadVideo(video) {
  return read(`videos/${video.id}`).then(cacheVideo, (failure) => failure);
}

/** Calls `listener` now, and on these `events` of a <video> `element`. Returns a function that cancels it. */
export function follow(element, events, listener) {
  listener();
  for (const event of events) element.addEventListener(event, listener);
  return () => {
    for (const event of events) element.removeEventListener(event, listener);
  };
}
