// The lists of the account's conversations and of their messages.
import { readPage } from "./account.js";
import { onAnyChange } from "./changes.js";
import { List } from "./list.js";
import { cacheUser } from "./records.js";
import { hasFeature, site } from "./site.js";

/** These can move a conversation to another folder. Release 0.10.0 sends no "folder", but often "unread". */
const MOVES = ["folder", "unread", "* me/message-requests/*", "* users/*/follow", "* users/*/block"];
/** Messages may have been deleted, also while there was no connection. */
const DELETIONS = ["message_deleted", "reset", "resumed"];

export const inbox = folderOf("accepted");
/** The conversations that strangers began, by the name of their folder. */
export const REQUESTS = new Map(["requests", "declined"].map((name) => [name, folderOf(name)]));

export function folderQuery(folder) {
  return !site.value || hasFeature("everyday") ? { folder } : {};
}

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

function folderOf(name) {
  const list = new List((cursor) => readPage("conversations", cursor, { limit: 50, ...folderQuery(name) }), {
    keep: (item) => ({ ...item, user: cacheUser(item.user) }),
    key: (item) => item.user.id,
    removes: name === "accepted" ? {} : { "* me/message-requests/*": (item, peer) => item.user.id === peer },
    staleAfter: [...MOVES, ...DELETIONS, "message", "* conversations/*/*", "DELETE conversations/*/messages/*"],
  });
  onAnyChange(list.apply);
  return list;
}
