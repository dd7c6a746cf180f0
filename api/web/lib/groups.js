// Groups: their ids, their members, and their creation.
import { account, asUser, call, read, readPage } from "./account.js";
import { newKey } from "./keys.js";
import { List } from "./list.js";
import { cacheUser } from "./records.js";
import { keep, readStored } from "./store.js";

/** Including the owner. */
export const MEMBERS_MAX = 32;
export const NAME_MAX = 50;
/** The ids from this one to its double belong to groups. */
const FIRST_ID = 2 ** 51;
const ATTEMPT = "draft.group";
/** The cluster remembers a key for an hour. */
const ATTEMPT_LIFETIME_MS = 50 * 60_000;
const KEY_REUSED = 1009;
/** These rejections say nothing about an earlier attempt. */
const TEMPORARY = [401, 408, 429];

/** The latest attempt to create a group, if the browser could not store it. */
let unstored = null;

/** Returns whether the peer of a conversation is a group, and not a user. */
export function isGroup(peer) {
  return Number(peer) >= FIRST_ID && Number(peer) < 2 * FIRST_ID;
}

/** Returns a list whose only item is the group. It is empty after the user has left or was removed. */
export function groupWith(id) {
  const path = /** @type {const} */ (`groups/${id}`);
  const cached = (group) => ({ ...group, members: group.members.map(cacheUser) });
  return new List(async () => ({ items: [await read(path)] }), {
    keep: cached,
    concerns: ({ group_id, user_id }) => (group_id ?? user_id ?? id) === id,
    edits: { [`PATCH ${path}`]: (_, group) => [cached(group)] },
    staleAfter: ["conversation_changed", "reset", "resumed", `* ${path}/members/*`],
  });
}

/** Returns `{ id, name, member_count }` for each of the user's groups, also for those that the inbox lacks. */
export async function ownGroups() {
  return (await read("groups")).items;
}

/** Returns the list of the people whom the user follows. Friends are those with `follows_you`. */
export function followedPeople() {
  const path = /** @type {const} */ (`users/${account.value.id}/following`);
  return new List((cursor) => readPage(path, cursor, { limit: 100 }), { keep: cacheUser });
}

/** Returns the members of a members-only site whom the user does not follow. */
export function unfollowedMembers() {
  return new List((cursor) => readPage("search/users", cursor, { limit: 50 }), { keep: cacheUser });
}

/** Returns `{ name, member_ids }` of a creation whose outcome is unknown, also after a reload. */
export function unconfirmedGroup() {
  return openAttempt()?.body;
}

/**
 * Creates a group, and returns it. All attempts have the same key until the outcome of one is known, so that they
 * create at most one group, even if the user edits the form or reloads the page between them.
 */
export async function createGroup(body) {
  const earlier = openAttempt();
  const key = earlier?.key ?? newKey();
  const at = earlier?.at ?? Date.now();
  let isInDoubt = Boolean(earlier);
  return asUser(async () => {
    noteAttempt({ key, body, writer: account.value.id, at });
    try {
      const group = await call("POST", "groups", { body, key });
      noteAttempt(null);
      return group;
    } catch (failure) {
      isInDoubt ||= failure.isRepeated;
      if (failure.isRejection && !(isInDoubt && TEMPORARY.includes(failure.status))) noteAttempt(null);
      if (failure.code === KEY_REUSED) failure.text = "group.alreadyCreated";
      throw failure;
    }
  });
}

/** Returns the id of the member who has caused a failure of `createGroup`, if one has. */
export function causeAmong(memberIds, failure) {
  return memberIds[failure.field?.match(/^member_ids\[(\d+)\]$/)?.[1]];
}

export function renameGroup(id, name) {
  return asUser(() => call("PATCH", `groups/${id}`, { body: { name }, key: newKey() }));
}

/** Adds or removes a member. Removing oneself leaves the group. */
export function setMember(id, member, isIn) {
  return asUser(() => call(isIn ? "PUT" : "DELETE", `groups/${id}/members/${member}`, { key: newKey() }));
}

function openAttempt() {
  const attempt = unstored ?? readStored(ATTEMPT);
  const isOpen = attempt?.writer === account.value?.id && Math.abs(Date.now() - attempt?.at) < ATTEMPT_LIFETIME_MS;
  return isOpen ? attempt : undefined;
}

function noteAttempt(attempt) {
  unstored = keep(ATTEMPT, attempt) ? null : attempt;
}
