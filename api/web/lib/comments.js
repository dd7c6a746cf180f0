// The lists of a video's comments and of their replies.
import { read, readPage } from "./account.js";
import { List } from "./list.js";
import { cacheComment, change } from "./records.js";
import { persistentStore } from "./store.js";

/** @type {import("./store.js").Store<"top" | "newest">} The order that this browser prefers. */
export const commentOrder = persistentStore("commentOrder", "newest");

/**
 * Returns the comments of the video with this id: the pinned one, then the newest or those with the most likes.
 * @param {string} video
 * @param {"top" | "newest"} [order]
 */
export function commentsOf(video, order = "newest") {
  const path = /** @type {const} */ (`videos/${video}/comments`);
  const rules = rulesOf(video);
  let pinned;
  // The pin may have moved since the previous page was loaded.
  const keep = (entry) => {
    const comment = cacheComment(entry);
    if (comment.pinned && pinned && pinned !== comment) change(pinned, { pinned: false });
    if (comment.pinned) pinned = comment;
    return comment;
  };
  const query = order === "top" ? { sort: order } : {};
  return new List((cursor) => readPage(path, cursor, query), {
    ...rules,
    keep,
    edits: { [`POST ${path}`]: (items, posted) => (posted.reply_to ? items : [cacheComment(posted), ...items]) },
    staleAfter: [...rules.staleAfter, `* ${path}/*/pin`],
  });
}

/**
 * Returns the comment with the id `comment`, preceded by its parent if it is a reply. The list omits what is deleted or
 * hidden, and loads nothing without that id.
 */
export function threadOf(video, comment) {
  const find = (id) =>
    read(`videos/${video}/comments/${id}`).catch((failure) => (failure.isNotFound ? null : Promise.reject(failure)));
  const fetchPage = async () => {
    const found = await find(comment);
    const parent = found?.reply_to && (await find(found.reply_to));
    return { items: [parent, found].filter(Boolean) };
  };
  const rules = rulesOf(video);
  const staleAfter = [...rules.staleAfter, `* videos/${video}/comments/*/pin`];
  return new List(fetchPage, { ...rules, staleAfter, isLazy: !comment });
}

/** Returns the replies to a comment, oldest first. Both arguments are ids. */
export function repliesTo(video, comment) {
  const fetchPage = (cursor) => readPage(`videos/${video}/comments/${comment}/replies`, cursor);
  // The list disappears with its comment, and could not be loaded again.
  const concerns = ({ kind }) => kind !== `DELETE videos/${video}/comments/${comment}`;
  return new List(fetchPage, { ...rulesOf(video), concerns, isLazy: true });
}

/** Returns the replies that the user writes from now on. They are shown before their page is loaded. */
export function ownRepliesTo(video, comment) {
  const add = (items, posted) => (posted.reply_to === comment ? [...items, cacheComment(posted)] : items);
  return new List(null, { ...rulesOf(video), edits: { [`POST videos/${video}/comments`]: add }, isLazy: true });
}

/**
 * Returns the comments that the user writes from now on, newest first. Among the top comments, they could be on any page.
 * @param {string} video
 */
export function ownCommentsOn(video) {
  const rules = rulesOf(video);
  const add = (items, posted) => (posted.reply_to ? items : [cacheComment(posted), ...items]);
  // Only the list of all comments learns where the pin is.
  const removes = { ...rules.removes, [`DELETE videos/${video}/comments/*/pin`]: (comment, id) => comment.id === id };
  return new List(null, { ...rules, removes, edits: { [`POST videos/${video}/comments`]: add }, isLazy: true });
}

/**
 * Returns `comments` in the order in which they were first passed, so that a reload moves none that the viewer has liked
 * or is answering. `places` remembers that order. A pinned comment has no place yet.
 * @template {{ id: string, pinned?: boolean }} T
 * @param {T[]} comments
 * @param {Map<string, number>} places
 */
export function inFirstOrder(comments, places) {
  for (const { id, pinned } of comments) if (!pinned && !places.has(id)) places.set(id, places.size);
  return comments.toSorted((one, other) => (places.get(one.id) ?? -1) - (places.get(other.id) ?? -1));
}

function rulesOf(video) {
  return {
    keep: cacheComment,
    removes: {
      [`DELETE videos/${video}/comments/*`]: (comment, id) => comment.id === id || comment.reply_to === id,
      "PUT users/*/block": (comment, user) => comment.author.id === user,
    },
    staleAfter: [
      "reset",
      "comment_like_failed",
      "* users/*/block",
      `POST videos/${video}/comments`,
      `PATCH videos/${video}/comments/*`,
    ],
  };
}
