// What a user does in a conversation besides writing: replying, reacting, muting and clearing.
import { asUser, call, inOrder } from "./account.js";
import { accountStore, announce, onChanges } from "./changes.js";
import { newKey } from "./keys.js";

export const EMOJIS = ["❤️", "😂", "😮", "😢", "👍", "🙏"];
/** The kinds of messages that report a change of a group. A newer release may have others. */
const KINDS = ["created", "renamed", "joined", "left", "removed"];
/** One search for the original of a quote loads at most this many pages. */
const SEARCHED_PAGES_MAX = 20;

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
export function originalOf(list, id) {
  const found = list.items.find((message) => message.id === id);
  if (found) return isGone(found) ? null : found;
  const newest = listedOf(list, list.items)[0];
  return Number(id) < Number(newest?.id) && reachesBackTo(list, id) ? null : undefined;
}

/** Like `originalOf`, but first loads older pages, up to a limit or a failure. */
export async function loadOriginal(list, id) {
  for (let pages = 0; pages < SEARCHED_PAGES_MAX && !reachesBackTo(list, id); pages++) {
    await list.more();
    if (list.failure) break;
  }
  return originalOf(list, id);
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
  const write = () => (emoji ? call("PUT", path, { body: { emoji }, key }) : call("DELETE", path, { key }));
  const send = async () => {
    // An event may be newer than the response. If it is older, the write's own event follows it.
    let hasEvent = false;
    const stop = onChanges(["message_changed"], ({ group_id, user_id, message }) => {
      hasEvent ||= (group_id ?? user_id) === peer && message.id === id;
    });
    const result = await asUser(write).finally(stop);
    if (result && !hasEvent) announce({ kind: "reacted", peer, message_id: id, emoji });
  };
  unsavedReactions.value = new Map(unsavedReactions.value).set(path, choice);
  try {
    await inOrder(path, send);
  } finally {
    unsavedReactions.value = new Map([...unsavedReactions.value].filter(([, other]) => other !== choice));
  }
}

/** Returns `undefined` if the user declines to log in again. */
export function muteConversation(peer, isOn) {
  const path = /** @type {const} */ (`conversations/${peer}/mute`);
  return inOrder(path, () => asUser(() => call(isOn ? "PUT" : "DELETE", path, { key: newKey() })));
}

/**
 * Returns a function that clears a conversation up to the messages of `list` that are `shown` now, or `undefined` if
 * there are none. A message that was just sent stays only if it follows one that was not shown.
 */
export function clearerOf(peer, list, shown) {
  if (shown.length === 0) return undefined;
  const ids = new Set(shown.map(({ id }) => Number(id)));
  const listedId = Math.max(0, ...listedOf(list, shown).map(({ id }) => Number(id)));
  const sentIds = [...ids].filter((id) => id > listedId);
  return async () => {
    if (sentIds.some((id) => !list.entries.has(String(id)))) {
      await list.refresh();
      if (list.failure) throw list.failure;
    }
    const listed = reachesBackTo(list, listedId) ? listedOf(list, list.items) : [];
    const later = listed.filter(isKnown).map(({ id }) => Number(id));
    const firstUnseen = Math.min(...later.filter((id) => id > listedId && !ids.has(id)));
    const upTo = Math.max(listedId, ...later.filter((id) => ids.has(id) && id < firstUnseen));
    if (upTo === 0) return;
    await asUser(() => call("DELETE", `conversations/${peer}`, { query: { up_to: String(upTo) }, key: newKey() }));
  };
}

/** Omits the `messages` that were just sent, since the list may lack those that precede them. */
function listedOf({ entries }, messages) {
  return messages.filter(({ id }) => entries.has(id));
}

/** Returns whether the older pages that are not loaded cannot have this id. */
function reachesBackTo(list, id) {
  return list.isComplete || Number(listedOf(list, list.items).at(-1)?.id) <= Number(id);
}

function reactionPath(peer, id) {
  return /** @type {const} */ (`conversations/${peer}/messages/${id}/reaction`);
}
