// Paginated lists of videos. A list outlives its page, so Back returns to the same position.
import { account, linkKeys, read, readPage } from "../lib/account.js";
import { keepVideo } from "../lib/records.js";
import { SILENCE_MS } from "../lib/server.js";
import { Store } from "../lib/store.js";
import { isPublic } from "../lib/video.js";

/** In a list that begins with a shared video, the cursor for the first page of the newest videos. */
const NEWEST = Symbol("newest");

class VideoList {
  videos = [];
  /** The video on the screen. */
  place = 0;
  /** Grows when videos are removed, which can move the one on the screen. */
  removals = 0;
  isComplete = false;
  failure = null;
  /** Grows with each change, for `useStore`. */
  changes = new Store(0);
  #fetchPage;
  #cursor;
  #loading = null;

  /** `fetchPage(cursor)` returns `{ videos, cursor }`; without a cursor, the list is complete. */
  constructor(fetchPage) {
    this.#fetchPage = fetchPage;
  }

  get isLoading() {
    return this.#loading !== null;
  }

  /** Loads the next page. */
  more() {
    if (this.isComplete) return Promise.resolve();
    return this.#load(this.#cursor, (page) => {
      const known = new Set(this.videos);
      this.videos = [...this.videos, ...page.videos.filter((video) => !known.has(video))];
    });
  }

  /** Loads the list anew. The old one stays until then. */
  refresh() {
    return this.#load(undefined, (page) => {
      // If there are more pages, the rest of the old list stays, too.
      const before = page.cursor ? this.videos.slice(0, page.videos.length) : this.videos;
      const isSame = before.length === page.videos.length && before.every((video, at) => video === page.videos[at]);
      if (isSame && this.videos.length > 0) return false;
      this.videos = page.videos;
      this.place = 0;
    });
  }

  /** Loads the same videos for another viewer, and removes those that are hidden from them. The place stays. */
  async renew() {
    const before = this.videos;
    const visible = new Set();
    let cursor;
    try {
      do {
        const page = await this.#fetchPage(cursor);
        cursor = page.cursor;
        for (const video of page.videos) visible.add(video);
      } while (cursor && visible.size < before.length);
    } catch {
      // The list then shows the previous viewer's likes until it is refreshed.
      return;
    }
    const compared = cursor ? before.slice(0, before.findLastIndex((video) => visible.has(video)) + 1) : before;
    this.remove((video) => !visible.has(video) && compared.includes(video));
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

  #load(cursor, add) {
    this.#loading ??= this.#fetchPage(cursor)
      .then((page) => {
        this.failure = null;
        if (add(page) === false) return;
        this.#cursor = page.cursor;
        this.isComplete = !page.cursor;
      })
      .catch((failure) => { this.failure = failure; })
      .finally(() => {
        this.#loading = null;
        this.changes.value += 1;
      });
    return this.#loading;
  }
}

/** The videos of all users, newest first. */
export const newest = new VideoList((cursor) => pageOf("feeds/latest", cursor));

const lists = new Map();
let shared = null;

/** The videos that a user published (`"video"`) or likes (`"liked"`). */
export function videosOf(user, kind) {
  const path = `users/${user}/${kind === "liked" ? "likes" : "videos"}`;
  if (!lists.has(path)) lists.set(path, new VideoList((cursor) => pageOf(path, cursor)));
  return lists.get(path);
}

/** The video with this id, followed by the newest videos. `key` is the link key of an unlisted video, or `null`. */
export function startingWith(id, key) {
  const fetchPage = async (cursor) => {
    if (cursor) return pageOf("feeds/latest", cursor === NEWEST ? undefined : cursor);
    const video = (await takeFirst(`videos/${id}`)) ?? (await read(`videos/${id}`));
    return { videos: [keepVideo(video)], cursor: NEWEST };
  };
  if (shared?.id !== id || shared.key !== key) {
    if (key) linkKeys.set(id, key);
    shared = { id, key, list: new VideoList(fetchPage) };
  }
  return shared.list;
}

/** Removes the videos that pass `test` from all lists. */
export function removeVideos(test) {
  for (const list of [newest, shared?.list, ...lists.values()]) list?.remove(test);
}

/** Removes the videos that pass `test` from the feeds, but not from profiles. */
export function removeFromFeeds(test) {
  newest.remove(test);
  shared?.list.remove((video) => video.id !== shared.id && test(video));
}

async function pageOf(path, cursor) {
  const first = cursor ? null : await takeFirst(path);
  const page = first?.items.length ? first : await readPage(path, cursor);
  return { videos: page.items.map(keepVideo), cursor: page.next_cursor };
}

/** boot.js sends the first request while the modules load. Returns its body once, if it succeeds in time. */
function takeFirst(path) {
  const first = globalThis.firstRequest;
  globalThis.firstRequest = null;
  if (first?.path !== path) return null;
  return Promise.race([first.body, new Promise((resolve) => setTimeout(resolve, SILENCE_MS))]);
}

let viewer = account.value?.id;
account.follow((own) => {
  // The next person at this browser must not see what was restricted to the previous one.
  if (viewer && viewer !== own?.id) removeVideos((video) => !isPublic(video));
  viewer = own?.id;
  newest.renew();
  if (!shared) return;
  // A shared video may be visible only after a login.
  if (shared.list.videos[0]?.id === shared.id) shared.list.renew();
  else shared.list.refresh();
});
