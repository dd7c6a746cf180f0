// The conversations of the account.
import { account, call, readPage } from "./account.js";
import { coalesced } from "./live.js";
import { cacheUser } from "./records.js";
import { Store } from "./store.js";

const PAGE = { limit: 50 };
const EMPTY = { items: null, cursor: undefined, failure: null };

/** `items` (most recent first; `null` until loaded), the `cursor` of the next page, and the last `failure`. */
export const inbox = new Store(EMPTY);

/** Reloads the first page. */
export const refreshInbox = coalesced(async () => {
  const own = account.value;
  if (!own) return;
  const changes = await readPage("conversations", undefined, PAGE).then(withFirstPage, (failure) => ({ failure }));
  if (account.value === own) show(changes);
});

export async function loadMoreConversations() {
  const { cursor } = inbox.value;
  const append = (page) => ({ items: merged(inbox.value.items ?? [], kept(page)), cursor: page.next_cursor });
  const changes = await readPage("conversations", cursor, PAGE).then(append, (failure) => ({ failure }));
  if (inbox.value.cursor === cursor) show(changes);
}

/** Marks the messages from `peer` as read, up to and including `message_id`. */
export async function markRead(peer, message_id) {
  await call("PUT", `conversations/${peer}/read`, { body: { message_id } });
  // The conversation may be beyond the first page.
  const isRead = (item) => item.user.id === peer && item.last_message.id === message_id;
  show({ items: inbox.value.items?.map((item) => (isRead(item) ? { ...item, unread_count: 0 } : item)) ?? null });
  await refreshInbox();
}

/** Later pages stay if the new first page reaches them, that is, if its last conversation is unchanged. */
function withFirstPage(page) {
  const items = kept(page);
  const known = inbox.value.items ?? [];
  const last = items.at(-1);
  const isSame = (item) => item.user === last.user && item.last_message.id === last.last_message.id;
  const isJoined = page.next_cursor && known.some(isSame);
  return isJoined ? { items: merged(items, known) } : { items, cursor: page.next_cursor };
}

function kept(page) {
  return page.items.map((item) => ({ ...item, user: cacheUser(item.user) }));
}

function merged(first, second) {
  const users = new Set(first.map((item) => item.user));
  return [...first, ...second.filter((item) => !users.has(item.user))];
}

function show(changes) {
  inbox.value = { ...inbox.value, failure: null, ...changes };
}

account.subscribe(() => show(EMPTY));
