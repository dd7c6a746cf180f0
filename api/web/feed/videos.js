// Paginated lists of videos. A list outlives its page, so Back returns to the same position.
import { reportViews } from "./views.js";
import { account, departures, linkKeys, read, readPage } from "../lib/account.js";
import { match, onAnyChange } from "../lib/changes.js";
import { sharedTag } from "../lib/links.js";
import { List } from "../lib/list.js";
import { cutOffNodes, isCutOff, watchingNode } from "../lib/outage.js";
import { cacheVideo, knownUser, knownVideo, revalidate } from "../lib/records.js";
import { route } from "../lib/route.js";
import { HEDGE_MS, home } from "../lib/server.js";
import { isPublic } from "../lib/video.js";

/** Short pages let the recommendations follow what was just watched. boot.js has the same limit. */
const RECOMMENDED = { limit: 10 };

/** The cursor after a shared video. */
const LATEST = "latest";

const isSame = (video, id) => video.id === id;
const isBy = (video, user) => video.author.id === user;
const isFrom = (video, user, entry) => isBy(video, user) || entry?.reposted_by?.id === user;
const isForFriendsOf = (video, user) => isBy(video, user) && video.audience === "friends";

const EVERYWHERE = {
  keep: cacheVideo,
  removes: {
    "DELETE videos/*": isSame,
    "PUT users/*/block": isFrom,
    "DELETE users/*/follow": isForFriendsOf,
    "DELETE me/followers/*": isForFriendsOf,
  },
  staleAfter: [
    "POST videos",
    "PATCH videos/*",
    "* users/*/block",
    "* users/*/follow",
    "PUT me/follow-requests/*",
    "POST moderation/*",
    "video",
  ],
};
const IN_FEEDS = {
  ...EVERYWHERE,
  removes: {
    ...EVERYWHERE.removes,
    "PUT users/*/mute": isFrom,
    "video_withdrawn *": isSame,
    "users_suspended *": (video, ids) => ids.split(",").includes(video.author.id),
    "DELETE users/*/follow": (video, user) => isBy(video, user) && !isPublic(video),
  },
  edits: { mute_undone: (_, restore) => restore() },
  restartsAfter: ["DELETE users/*/mute", "DELETE users/*/block", "PATCH me/privacy", "PATCH me/feed-preferences"],
};
/** The further writes that change a list, by the end of its path. */
const WRITES = {
  likes: ["* videos/*/like"],
  bookmarks: ["* videos/*/bookmark"],
  reposts: ["* videos/*/repost"],
  history: ["DELETE me/history"],
  remixes: ["DELETE videos/*/remix"],
};

export const forYou = new List((cursor) => pageOf("feeds/for-you", cursor, RECOMMENDED), {
  ...IN_FEEDS,
  isRanked: true,
  removes: { ...IN_FEEDS.removes, "PUT videos/*/not-interested": isSame },
  edits: {
    ...IN_FEEDS.edits,
    "DELETE videos/*/not-interested": (videos, _, id) =>
      videos.toSpliced(forYou.place, 0, knownVideo(id)).filter(Boolean),
  },
  restartsAfter: [...IN_FEEDS.restartsAfter, "DELETE me/history"],
});
export const following = new List(
  async (cursor) => (account.value ? pageOf("feeds/following", cursor) : { items: [] }),
  {
    ...IN_FEEDS,
    removes: {
      ...IN_FEEDS.removes,
      "DELETE users/*/follow": (video, user, entry) => (entry.reposted_by ?? video.author).id === user,
    },
    staleAfter: [...IN_FEEDS.staleAfter, "reset"],
  },
);
/** The videos of all users, newest first. */
export const newest = new List((cursor) => pageOf("feeds/latest", cursor), IN_FEEDS);
/** The tabs of the home page, by their route. */
export const FEEDS = new Map([
  ["following", following],
  ["", forYou],
  ["latest", newest],
]);

/** Older lists are forgotten: each search makes one. */
const LISTS_MAX = 20;
const lists = new Map();
/** While the last mute can be undone: the `undo` to expect, and for each list a function that restores it. */
let lastMute = null;

/**
 * Returns the videos at a path of the API.
 * @type {<P extends string>(path: Readable<P>, query?: Record<string, string>) => List<Props["video"]>}
 */
export function videosAt(path, query) {
  const name = `${path}?${new URLSearchParams(query)}`;
  const rules = path.startsWith("feeds/") ? IN_FEEDS : EVERYWHERE;
  const staleAfter = [...rules.staleAfter, ...(WRITES[path.split("/").pop()] ?? [])];
  return remembered(name, () => new List((cursor) => pageOf(path, cursor, query), { ...rules, staleAfter }));
}

/**
 * Returns the videos of a profile: first the pinned ones, whose ids are in `firstPage.pinned`, and then the others. The
 * pages still contain the pinned videos, but a list shows an item only at its first place.
 * @param {string} user
 * @returns {List<Props["video"]>}
 */
export function profileVideos(user) {
  const path = `users/${user}/videos`;
  const fetchPage = async (cursor) => {
    if (cursor) return pageOf(path, cursor);
    const [loaded, page] = await Promise.all([readPins(user).catch(() => null), pageOf(path)]);
    const pins = loaded ?? shownPins(list);
    return { ...page, items: [...pins, ...page.items], pinned: pins.map(({ id }) => id) };
  };
  const rules = {
    ...EVERYWHERE,
    staleAfter: [...EVERYWHERE.staleAfter, "* videos/*/pin"],
    hasSameOrder: (old, loaded) => String(old.pinned) === String(loaded.pinned),
  };
  const list = remembered(`profile ${user}`, () => new List(fetchPage, rules));
  return list;
}

/** Returns the entries of the pinned videos that a profile's list still has. They replace pins that fail to load. */
function shownPins({ items, entries, firstPage }) {
  return items.filter(({ id }) => firstPage?.pinned?.includes(id)).map(({ id }) => entries.get(id));
}

/**
 * Returns the pinned videos of a user.
 * @param {string} user
 */
export async function readPins(user) {
  return (await read(`users/${user}/pins`)).items;
}

function remembered(name, create) {
  const list = lists.get(name) ?? create();
  lists.delete(name);
  lists.set(name, list);
  if (lists.size > LISTS_MAX) lists.delete(lists.keys().next().value);
  return list;
}

/**
 * Returns the list of a `visit`. A new one has the video with this id, followed by the newest videos. `key` is the
 * link key of an unlisted video, or `null`.
 */
export function startingWith(id, key, visit) {
  const fetchPage = async (cursor) => {
    if (cursor) return pageOf("feeds/latest", cursor === LATEST ? undefined : cursor);
    const video = (await takeFirst(`videos/${id}`)) ?? (await read(`videos/${id}`));
    return { items: [video], next_cursor: LATEST };
  };
  if (key) linkKeys.set(id, key);
  // What only hides a video from the feeds does not apply to the one that the link names.
  const others = Object.entries(IN_FEEDS.removes).map(([pattern, test]) => [
    pattern,
    (video, value, entry) => video.id !== id && test(video, value, entry),
  ]);
  const removes = { ...Object.fromEntries(others), ...EVERYWHERE.removes };
  return remembered(`link ${visit}`, () => new List(fetchPage, { ...EVERYWHERE, removes, edits: IN_FEEDS.edits }));
}

/**
 * Returns why `list` recommends a video. A reason that no longer holds has no `kind`. It has the `title` of a similar
 * video only together with a `tag` of both, because the viewer cannot see any other similarity.
 */
export function reasonFor(list, video) {
  const reason = list.entries.get(video.id)?.reason;
  if (reason?.title) {
    const tag = sharedTag(reason.title, video.tags);
    return tag ? { ...reason, tag } : { kind: reason.kind };
  }
  return reason?.kind === "following" && !video.author.followed ? {} : reason;
}

async function pageOf(path, cursor, query) {
  const departed = departures.value;
  // These lists depend on the views.
  if (account.value && (path === "feeds/for-you" || path === "me/history")) await unlessCutOff(reportViews());
  const isFirstLoad = globalThis.firstRequest?.path === path;
  const first = cursor ? null : await takeFirst(path);
  if (departed !== departures.value) return { items: [] };
  const { items, next_cursor } = first?.items.length ? first : await readPage(path, cursor, query);
  // The page may have named a video that is no longer the first.
  const isPlaying = ({ id }) => Number(id === globalThis.firstVideo?.id);
  if (isFirstLoad) items.sort((one, other) => isPlaying(other) - isPlaying(one));
  // A guest's page includes the people whom the account has hidden.
  const isHidden = ({ author: { id } }) =>
    knownUser(id)?.blocked || (knownUser(id)?.muted && path.startsWith("feeds/"));
  return { items: isCutOff.value ? items.filter((video) => !isHidden(video)) : items, next_cursor };
}

/** boot.js sends the first request while the modules load. Returns its body once, if it succeeds in time. */
function takeFirst(path) {
  const first = globalThis.firstRequest;
  globalThis.firstRequest = null;
  if (first?.path !== path || cutOffNodes.has(home)) return null;
  return unlessCutOff(Promise.race([first.body, new Promise((resolve) => setTimeout(resolve, HEDGE_MS))]));
}

/** Returns the result of `promise`, or `null` as soon as the node turns out to be cut off. */
function unlessCutOff(promise) {
  return watchingNode(
    (signal) =>
      new Promise((resolve) => {
        const end = () => resolve(null);
        signal.addEventListener("abort", end);
        promise.then(resolve).finally(() => signal.removeEventListener("abort", end));
      }),
  );
}

/**
 * Applies a mute. Returns a function that gives the items without it, and moves back unless the viewer has moved on.
 * @type {(list: List, change: object) => () => any[]}
 */
function applyMute(list, change) {
  const { items, place } = list;
  // A reload would forget who reposted or why it recommended a muted video.
  const entries = [...list.entries];
  list.apply(change);
  const next = list.items[list.place];
  return () => {
    list.entries = new Map([...entries, ...list.entries]);
    const shown = list.items[list.place];
    const restored = [...new Set([...items, ...list.items])];
    list.place = shown === next ? place : [...restored, undefined].indexOf(shown);
    return restored;
  };
}

onAnyChange((change) => {
  const all = [...FEEDS.values(), ...lists.values()];
  const restores = change.kind === lastMute?.undo && !change.isUncertain ? lastMute.restores : null;
  // Undo must not bring back what something else has removed.
  const ending = [...Object.keys(IN_FEEDS.removes), ...IN_FEEDS.restartsAfter, "PUT videos/*/not-interested", "left"];
  if (ending.some((pattern) => match(pattern, change))) lastMute = null;
  if (match("PUT users/*/mute", change)) {
    const applied = all.map((list) => /** @type {const} */ ([list, applyMute(list, change)]));
    lastMute = { undo: change.kind.replace("PUT", "DELETE"), restores: new Map(applied) };
    return;
  }
  for (const list of all)
    list.apply(restores?.has(list) ? { kind: "mute_undone", result: restores.get(list) } : change);
  // A guest who logs in to like a video stays on it.
  if (change.kind === "viewer") for (const { id } of forYou.items) revalidate(`videos/${id}`);
  if (change.kind !== "left") return;
  lists.clear();
  globalThis.firstRequest = null;
});
route.subscribe(() => {
  lastMute = null;
});
