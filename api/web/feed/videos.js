// Paginated lists of videos. A list outlives its page, so Back returns to the same position.
import { reportViews } from "./views.js";
import { account, linkKeys, read, readPage } from "../lib/account.js";
import { cacheVideo } from "../lib/records.js";
import { HEDGE_MS } from "../lib/server.js";
import { Store } from "../lib/store.js";
import { isPublic, reloadVideo } from "../lib/video.js";

/** Short pages let the recommendations follow what was just watched. boot.js has the same limit. */
const RECOMMENDED = { limit: 10 };

class VideoList {
  videos = [];
  /** The video on the screen. */
  place = 0;
  /** Grows when videos are removed or put back, which can move the one on the screen. */
  removals = 0;
  isComplete = false;
  failure = null;
  /** Grows with each change, for `useStore`. */
  changes = new Store(0);
  /** The `reason` and `reposted_by` of each video, by its id. A later page that repeats the video does not change them. */
  origins = new Map();
  #first;
  #next;
  #loading = null;

  /** `first()` returns a page: its `videos`, their `origins` and, unless it is the last, `next()` for the next page. */
  constructor(first) {
    this.#first = first;
    this.#next = first;
  }

  get isLoading() {
    return this.#loading !== null;
  }

  get isEmpty() {
    return this.isComplete && this.videos.length === 0;
  }

  /** Loads the next page. */
  more() {
    if (this.isComplete) return Promise.resolve();
    return this.#load(this.#next, (page) => {
      this.videos = [...new Set([...this.videos, ...page.videos])];
      this.origins = new Map([...(page.origins ?? []), ...this.origins]);
    });
  }

  /** Loads the list again. The old one stays until then. */
  refresh() {
    return this.#load(this.#first, (page) => {
      // If there are more pages, the rest of the old list stays, too.
      const before = page.next ? this.videos.slice(0, page.videos.length) : this.videos;
      const isSame = before.length === page.videos.length && before.every((video, at) => video === page.videos[at]);
      this.origins = new Map([...this.origins, ...(page.origins ?? [])]);
      if (isSame && this.videos.length > 0) return false;
      this.videos = page.videos;
      this.place = 0;
    });
  }

  /** Loads the same videos for another viewer, and removes those that are hidden from them. The place stays. */
  async renew() {
    const before = this.videos;
    const visible = new Set();
    let next = this.#first;
    try {
      while (next && visible.size < before.length) {
        const page = await next();
        next = page.next;
        for (const video of page.videos) visible.add(video);
      }
    } catch {
      // The list then shows the previous viewer's likes until it is refreshed.
      return;
    }
    const compared = next ? before.slice(0, before.findLastIndex((video) => visible.has(video)) + 1) : before;
    this.remove((video) => !visible.has(video) && compared.includes(video));
  }

  /** Forgets all videos but those in `kept`. The list continues with its first page when it is next shown. */
  restart(kept = []) {
    this.videos = kept;
    this.origins = new Map(kept.map(({ id }) => [id, this.origins.get(id)]));
    this.place = 0;
    this.isComplete = false;
    this.failure = null;
    this.#next = this.#first;
    this.#loading = null;
    this.removals += 1;
    this.changes.value += 1;
  }

  /** Puts a removed video back on the screen. */
  putBack(video) {
    if (this.videos.includes(video)) return;
    this.videos = this.videos.toSpliced(this.place, 0, video);
    this.removals += 1;
    this.changes.value += 1;
  }

  /** Removes the videos that pass `test`. If the one on the screen is among them, the next takes its place. */
  remove(test) {
    if (!this.videos.some(test)) return;
    this.place -= this.videos.slice(0, this.place).filter(test).length;
    this.videos = this.videos.filter((video) => !test(video));
    this.removals += 1;
    this.changes.value += 1;
  }

  /** Loads pages until the list has this video. Returns its place, or -1. */
  async find(id) {
    for (;;) {
      const place = this.videos.findIndex((video) => video.id === id);
      if (place >= 0 || this.isComplete || this.failure) return place;
      await this.more();
    }
  }

  #load(fetchPage, add) {
    if (this.#loading) return this.#loading;
    const accept = (page) => {
      this.failure = null;
      if (add(page) === false) return;
      this.#next = page.next;
      this.isComplete = !page.next;
    };
    const end = (apply) => (result) => {
      // The list was restarted meanwhile.
      if (this.#loading !== loading) return;
      apply(result);
      this.#loading = null;
      this.changes.value += 1;
    };
    const loading = fetchPage().then(end(accept), end((failure) => { this.failure = failure; }));
    this.#loading = loading;
    return loading;
  }
}

export const forYou = new VideoList(recommended);
export const following = new VideoList(async () => (account.value ? pageOf("feeds/following") : { videos: [] }));
/** The videos of all users, newest first. */
export const newest = new VideoList(latest);
/** The tabs of the home page, by their route. */
export const FEEDS = new Map([["following", following], ["", forYou], ["latest", newest]]);

/** Older lists are forgotten: each search makes one. */
const LISTS_MAX = 20;
const lists = new Map();
let shared = null;

/** Returns the videos at a path of the API. */
export function videosAt(path, query) {
  const name = `${path}?${new URLSearchParams(query)}`;
  const list = lists.get(name) ?? new VideoList(() => pageOf(path, query));
  lists.delete(name);
  lists.set(name, list);
  if (lists.size > LISTS_MAX) lists.delete(lists.keys().next().value);
  return list;
}

/** The video with this id, followed by the newest videos. `key` is the link key of an unlisted video, or `null`. */
export function startingWith(id, key) {
  const first = async () => {
    const video = (await takeFirst(`videos/${id}`)) ?? (await read(`videos/${id}`));
    return { videos: [cacheVideo(video)], next: latest };
  };
  if (shared?.id !== id || shared.key !== key) {
    if (key) linkKeys.set(id, key);
    shared = { id, key, list: new VideoList(first) };
  }
  return shared.list;
}

/** Call this after a change of what the feeds may show. */
export function restartFeeds() {
  for (const list of FEEDS.values()) list.restart();
}

/** Removes the videos that pass `test` from all lists. */
export function removeVideos(test) {
  for (const list of [...FEEDS.values(), shared?.list, ...lists.values()]) list?.remove(test);
}

/** Removes the videos that pass `test` from the feeds, but not from profiles. */
export function removeFromFeeds(test) {
  for (const list of FEEDS.values()) list.remove(test);
  shared?.list.remove((video) => video.id !== shared.id && test(video));
}

/** Removes the videos that are in the feed `following` because `user` has reposted them. */
export function removeRepostsBy(user) {
  following.remove(({ id }) => following.origins.get(id)?.reposted_by?.id === user.id);
}

function latest() {
  return pageOf("feeds/latest");
}

function recommended() {
  return pageOf("feeds/for-you", RECOMMENDED);
}

async function pageOf(path, query, cursor) {
  // These lists depend on the views.
  if (account.value && (path === "feeds/for-you" || path === "me/history")) await reportViews();
  const first = cursor ? null : await takeFirst(path);
  const { items, next_cursor: after } = first?.items.length ? first : await readPage(path, cursor, query);
  // The page may have named a video that is no longer the first.
  const isPlaying = ({ id }) => Number(id === globalThis.firstVideo?.id);
  if (first) items.sort((one, other) => isPlaying(other) - isPlaying(one));
  // Several people may have reposted a video. The first entry counts.
  const origins = items.map(({ id, reason, reposted_by }) => [id, { reason, reposted_by }]).reverse();
  return { videos: [...new Set(items.map(cacheVideo))], origins, next: after && (() => pageOf(path, query, after)) };
}

/** boot.js sends the first request while the modules load. Returns its body once, if it succeeds in time. */
function takeFirst(path) {
  const first = globalThis.firstRequest;
  globalThis.firstRequest = null;
  if (first?.path !== path) return null;
  return Promise.race([first.body, new Promise((resolve) => setTimeout(resolve, HEDGE_MS))]);
}

let viewer = account.value?.id;
account.subscribe((own) => {
  // The next person at this browser must not see what was restricted to the previous one.
  if (viewer && viewer !== own?.id) {
    removeVideos((video) => !isPublic(video));
    for (const name of ["history", "bookmarks", "reposts"]) videosAt(`me/${name}`).restart();
  }
  // A guest who logs in to like a video stays on it.
  const kept = viewer ? [] : forYou.videos.slice(forYou.place, forYou.place + 1);
  viewer = own?.id;
  forYou.restart(kept);
  kept.forEach(reloadVideo);
  following.restart();
  newest.renew();
  if (!shared) return;
  // A shared video may be visible only after a login.
  if (shared.list.videos[0]?.id === shared.id) shared.list.renew();
  else shared.list.refresh();
});
