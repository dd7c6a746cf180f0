// The lists of the account's conversations and of their messages.
import { account, call, readPage } from "./account.js";
import { onAnyChange } from "./changes.js";
import { withReaction } from "./chat.js";
import { isGroup } from "./groups.js";
import { partsOf } from "./links.js";
import { List } from "./list.js";
import { cacheUser } from "./records.js";

/** These can move a conversation to another folder. */
const MOVES = ["folder", "* me/message-requests/*", "* users/*/follow"];
/** Any message may have been hidden, or deleted while there was no connection. */
const DELETIONS = ["conversation_changed", "* users/*/block", "reset", "resumed"];
/** Scrolling through many messages sends at most one read mark in this time. */
const MARK_INTERVAL_MS = 500;
const MARK_FAILURES_MAX = 6;

export const inbox = folderOf("accepted");
/** The conversations that strangers began, by the name of their folder. */
export const REQUESTS = new Map(["requests", "declined"].map((name) => [name, folderOf(name)]));

/** Returns the messages of the conversation with `peer`, which is the id of a user or a group, newest first. */
export function messagesWith(peer) {
  const path = /** @type {const} */ (`conversations/${peer}/messages`);
  const membership = `DELETE groups/${peer}/members/*`;
  return new List((cursor) => readPage(path, cursor, { limit: 30 }), {
    concerns: (change) => (peerOf(change) ?? peer) === peer,
    edits: { [`POST ${path}`]: (items, sent) => [...items, sent].sort((one, other) => other.id - one.id) },
    rewrites: {
      [`DELETE ${path}/*`]: (message, _, id) => withoutContentOf(id, message),
      message_deleted: (message, { message_id }) => withoutContentOf(message_id, message),
      message_changed: (message, { message: { id, reactions } }) =>
        message.id === id && !message.deleted ? { ...message, reactions } : message,
      reacted: (message, { message_id, emoji }) =>
        message.id === message_id && !message.deleted
          ? { ...message, reactions: withReaction(message.reactions ?? [], account.value.id, emoji) }
          : message,
      "PUT users/*/block": (message, _, user) => (isGroup(peer) ? withoutUser(user, message) : message),
      [membership]: (message, _, user) => (user === account.value.id ? null : message),
    },
    growsAfter: [
      ...MOVES,
      "message",
      "read",
      `POST ${path}`,
      `* ${path}/*/reaction`,
      `* conversations/${peer}/mute`,
      `PATCH groups/${peer}`,
      `* groups/${peer}/members/*`,
    ],
    staleAfter: [...DELETIONS, `DELETE ${path}/*`],
    restartsAfter: [`DELETE conversations/${peer}`],
    forgetsAfter: ["conversation_changed"],
    keepsWithdrawn: isGroup(peer),
    isLive: true,
  });
}

/** Returns the id of the user or group of a row in the inbox. */
export function idOf({ user = undefined, group = undefined }) {
  return (user ?? group).id;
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
  const fetchPage = (cursor) => readPage("conversations", cursor, { limit: 50, folder: name, groups: true });
  const isRowOf = (row, peer) => idOf(row) === peer;
  const list = new List(fetchPage, {
    keep: (row) => ({ ...row, user: row.user && cacheUser(row.user) }),
    key: idOf,
    removes: { "DELETE conversations/*": isRowOf, ...(name !== "accepted" && { "* me/message-requests/*": isRowOf }) },
    rewrites: {
      message_deleted: (row, change) =>
        isRowOf(row, peerOf(change)) ? withPreview(row, (last) => withoutContentOf(change.message_id, last)) : row,
      "PUT users/*/block": (row, _, user) => (row.group ? withPreview(row, (last) => withoutUser(user, last)) : row),
    },
    staleAfter: [
      ...MOVES,
      ...DELETIONS,
      "message",
      "unread",
      "* conversations/*/*",
      "DELETE conversations/*/messages/*",
      "POST groups",
      "PATCH groups/*",
      "* groups/*/members/*",
    ],
    // It can lower a number of unread messages.
    growsAfter: ["message_deleted"],
    forgetsAfter: ["conversation_changed"],
    isLive: true,
  });
  onAnyChange(list.apply);
  return list;
}

function withPreview(row, rewrite) {
  return { ...row, last_message: (row.last_message && rewrite(row.last_message)) ?? undefined };
}

/** Returns the id of the conversation that a change names, if it names one. */
function peerOf(change) {
  return change.peer ?? change.group_id ?? change.user_id;
}

/** Returns `message` as it is once the one with this `id` is deleted. */
function withoutContentOf(id, message) {
  const { sender_id, sender, created_at } = message;
  if (message.id === id) return { id, sender_id, sender, created_at, deleted: true };
  return message.quoted?.id === id ? { ...message, quoted: undefined } : message;
}

/** Returns a message of a group as it is once the user with this `id` is blocked, or `null` if it is hidden. */
function withoutUser(id, message) {
  if (message.sender_id === id) return null;
  const quoted = message.quoted?.sender_id === id ? undefined : message.quoted;
  return { ...message, quoted, reactions: message.reactions?.filter((it) => it.user_id !== id) };
}
