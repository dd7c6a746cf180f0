// What a user does in a conversation besides writing: replying, reacting, muting and clearing.
import { asUser, call, inOrder } from "./account.js";
import { accountStore, announce } from "./changes.js";
import { newKey } from "./keys.js";

export const EMOJIS = ["❤️", "😂", "😮", "😢", "👍", "🙏"];
/** The kinds of messages that report a change of a group. A newer release may have others. */
const KINDS = ["created", "renamed", "joined", "left", "removed"];

/** The user's reactions that await a response, as `{ emoji }` by their path. One that is withdrawn has no emoji. */
export const unsavedReactions = accountStore(new Map());

/** Returns whether this release can show a message. */
export function isKnown({ kind = undefined }) {
  return !kind || KINDS.includes(kind);
}

/** Returns whether a message has lost its content. */
export function isGone({ kind = undefined, text = "", video_id = undefined }) {
  return !kind && !text && !video_id;
}

/** Returns the message with this id, `null` if it is deleted or hidden, or `undefined` if its page is not loaded. */
export function originalOf({ items, isComplete }, id) {
  const found = items.find((message) => message.id === id);
  if (found) return isGone(found) ? null : found;
  return isComplete || Number(items.at(-1)?.id) < Number(id) ? null : undefined;
}

/** Returns the reactions to a message, including one that the user with the id `own` has only just chosen. */
export function reactionsOf(peer, message, own) {
  const unsaved = unsavedReactions.value.get(reactionPath(peer, message.id));
  const { reactions = [] } = message;
  return unsaved ? withReaction(reactions, own, unsaved.emoji) : reactions;
}

/** Replaces a user's reaction. Without an `emoji`, removes it. */
export function withReaction(reactions, user_id, emoji) {
  if (reactions.some((it) => it.user_id === user_id && it.emoji === emoji)) return reactions;
  const others = reactions.filter((it) => it.user_id !== user_id);
  return emoji ? [...others, { user_id, emoji }] : others;
}

/** Returns `[emoji, ids of its users]` for each emoji that was used. The order does not depend on the counts. */
export function byEmoji(reactions) {
  const emojis = new Set([...EMOJIS, ...reactions.map((it) => it.emoji)]);
  const usersOf = (emoji) => reactions.filter((it) => it.emoji === emoji).map((it) => it.user_id);
  return [...emojis].map((emoji) => [emoji, usersOf(emoji)]).filter(([, users]) => users.length > 0);
}

/** Sets the user's reaction, or removes it without an `emoji`. It is shown at once, and undone after a failure. */
export async function react(peer, id, emoji) {
  const path = reactionPath(peer, id);
  const choice = { emoji };
  const key = newKey();
  const send = () => (emoji ? call("PUT", path, { body: { emoji }, key }) : call("DELETE", path, { key }));
  unsavedReactions.value = new Map(unsavedReactions.value).set(path, choice);
  try {
    if (await inOrder(path, () => asUser(send))) announce({ kind: "reacted", peer, message_id: id, emoji });
  } finally {
    unsavedReactions.value = new Map([...unsavedReactions.value].filter(([, other]) => other !== choice));
  }
}

/** Like the next function, returns `undefined` if the user declines to log in again. */
export function muteConversation(peer, isOn) {
  const path = /** @type {const} */ (`conversations/${peer}/mute`);
  return inOrder(path, () => asUser(() => call(isOn ? "PUT" : "DELETE", path, { key: newKey() })));
}

/** `upTo` is the id of the newest message that the user was shown. Later ones stay. */
export function clearConversation(peer, upTo) {
  return asUser(() => call("DELETE", `conversations/${peer}`, { query: { up_to: upTo }, key: newKey() }));
}

function reactionPath(peer, id) {
  return /** @type {const} */ (`conversations/${peer}/messages/${id}/reaction`);
}
