// The lists of the account's conversations and of their messages.
import { account, call, readPage } from "./account.js";
import { onAnyChange } from "./changes.js";
import { partsOf } from "./links.js";
import { List } from "./list.js";
import { cacheUser } from "./records.js";

/** These can move a conversation to another folder. */
const MOVES = ["folder", "* me/message-requests/*", "* users/*/follow", "* users/*/block"];
/** Messages may have been deleted, also while there was no connection. */
const DELETIONS = ["message_deleted", "reset", "resumed"];
/** Scrolling through many messages sends at most one read mark in this time. */
const MARK_INTERVAL_MS = 500;
const MARK_FAILURES_MAX = 6;

export const inbox = folderOf("accepted");
/** The conversations that strangers began, by the name of their folder. */
export const REQUESTS = new Map(["requests", "declined"].map((name) => [name, folderOf(name)]));

/** Returns the messages to and from the user with the id `peer`, newest first. */
export function messagesWith(peer) {
  const path = /** @type {const} */ (`conversations/${peer}/messages`);
  const erased = ({ id, sender_id, created_at }) => ({ id, sender_id, created_at, deleted: true });
  return new List((cursor) => readPage(path, cursor, { limit: 30 }), {
    concerns: ({ user_id = peer }) => user_id === peer,
    edits: {
      [`POST ${path}`]: (items, sent) => [...items, sent].sort((one, other) => other.id - one.id),
      [`DELETE ${path}/*`]: (items, _, id) => items.map((it) => (it.id === id ? erased(it) : it)),
    },
    growsAfter: [...MOVES, "message", "read", `POST ${path}`],
    staleAfter: DELETIONS,
  });
}

/** Returns the body of a message. The first link to a video of this site shares it, and alone needs no text. */
export function messageBody(text) {
  const parts = partsOf(text);
  const link = parts.map((part) => part.href?.match(/^#\/video\/(\d+)(.*)/)).find(Boolean);
  if (!link) return { text };
  const parameters = new URLSearchParams(link[2]);
  const video = { video_id: link[1], key: parameters.get("key") ?? undefined };
  return parts.length === 1 && !parameters.has("comment") ? video : { text, ...video };
}

/**
 * Returns a function that marks the messages of `peer` as read up to an id. It sends one request at a time, also after
 * the conversation was left, and gives up after a rejection or `MARK_FAILURES_MAX` failures.
 */
export function readMarker(peer) {
  const reader = account.value?.id;
  let wanted = 0;
  let marked = 0;
  let isSending = false;
  return async (id) => {
    wanted = Math.max(wanted, Number(id));
    if (isSending) return;
    isSending = true;
    let failures = 0;
    while (marked < wanted && failures < MARK_FAILURES_MAX && account.value?.id === reader) {
      const sent = wanted;
      try {
        await call("PUT", `conversations/${peer}/read`, { body: { message_id: String(sent) } });
        marked = sent;
      } catch (failure) {
        if (failure.isRejection && failure.status !== 429) break;
        failures += 1;
      }
      await new Promise((resolve) => setTimeout(resolve, MARK_INTERVAL_MS * 2 ** failures));
    }
    isSending = false;
  };
}

function folderOf(name) {
  const list = new List((cursor) => readPage("conversations", cursor, { limit: 50, folder: name }), {
    keep: (item) => ({ ...item, user: cacheUser(item.user) }),
    key: (item) => item.user.id,
    removes: name === "accepted" ? {} : { "* me/message-requests/*": (item, peer) => item.user.id === peer },
    staleAfter: [
      ...MOVES,
      ...DELETIONS,
      "message",
      "unread",
      "* conversations/*/*",
      "DELETE conversations/*/messages/*",
    ],
  });
  onAnyChange(list.apply);
  return list;
}
