// A model of the API for one account, "0": three other users, with two videos each, and comments on video 1.
import { reply } from "./browser.mjs";

export const USERS = ["1", "2", "3"];
export const VIDEOS = ["6", "5", "4", "3", "2", "1"];
const PAGE = 3;

export class Site {
  /** The paths that were PUT and not deleted since. */
  relations = new Set();
  comments = ["4", "3", "2", "1"];
  messages = [];
  #deleted = new Set();
  #replies = new Map();
  #pin = null;
  #lastId = 4;

  handle = (request) => {
    if (["GET", "HEAD"].includes(request.method)) return this.#read(request);
    const key = request.headers["Idempotency-Key"] ?? {};
    if (!this.#replies.has(key)) this.#replies.set(key, this.#write(request));
    return this.#replies.get(key);
  };

  /** Returns all items of a list. */
  list(path) {
    if (path.endsWith("/messages")) return this.messages;
    if (path.endsWith("/comments")) return this.comments.map(this.#comment).filter((it) => !it.author.blocked);
    const test = {
      "feeds/latest": ({ author }) => !author.muted,
      "feeds/for-you": ({ author }) => !author.muted,
      "feeds/following": ({ author }) => !author.muted && author.followed,
      "me/bookmarks": (video) => video.bookmarked,
      "me/reposts": (video) => video.reposted,
      "users/0/likes": (video) => video.liked,
    }[path];
    return VIDEOS.filter((id) => !this.#deleted.has(id))
      .map(this.video)
      .filter((it) => !it.author.blocked && test(it));
  }

  user = (id) => {
    const [followed, muted, blocked] = ["follow", "mute", "block"].map((it) => this.relations.has(`users/${id}/${it}`));
    return { id, followed, muted, blocked, follower_count: 3 + followed };
  };

  video = (id) => {
    const [liked, bookmarked, reposted] = ["like", "bookmark", "repost"].map((it) =>
      this.relations.has(`videos/${id}/${it}`),
    );
    const counts = { like_count: 7 + liked, comment_count: id === "1" ? this.comments.length : 0 };
    return {
      id,
      share_url: "http://a/",
      audience: "public",
      author: this.user(USERS[id % 3]),
      liked,
      bookmarked,
      reposted,
      ...counts,
    };
  };

  addMessage() {
    this.messages.unshift({ id: `${++this.#lastId}` });
    return this.messages[0];
  }

  #comment = (id) => {
    const liked = this.relations.has(`videos/1/comments/${id}/like`);
    return { id, author: this.user(USERS[id - 1] ?? "0"), liked, like_count: 2 + liked, pinned: id === this.#pin };
  };

  #read({ path, query }) {
    const [, kind, id] = path.match(/^(user|video)s\/(\d+)$/) ?? [];
    if (path === "site" || path === "healthz") return reply(200, {});
    if (kind) return reply(200, this[kind](id));
    const rest = this.list(path).filter(({ id }) => id < Number(query.get("cursor") ?? Infinity));
    return reply(200, { items: rest.slice(0, PAGE), next_cursor: rest[PAGE] && rest[PAGE - 1].id });
  }

  #write({ method, path }) {
    const [, id, kind, part, action] = path.split("/");
    if (kind === "follow" && this.user(id).blocked) return reply(403, { code: 3000, detail: "blocked" });
    if (method === "POST" && kind === "messages") return reply(201, this.addMessage());
    if (method === "POST") {
      this.comments.unshift(`${++this.#lastId}`);
      return reply(201, this.#comment(this.comments[0]));
    }
    if (!kind) this.#deleted.add(id);
    else if (action === "pin") this.#pin = method === "PUT" ? part : null;
    else if (part && !action) this.comments = this.comments.filter((it) => it !== part);
    else this.relations[method === "PUT" ? "add" : "delete"](path);
    if (method === "PUT" && kind === "block") this.relations.delete(`users/${id}/follow`);
    return reply(204);
  }
}
