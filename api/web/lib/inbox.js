// The conversations of the account, and the number of unread messages. They are polled while the page is visible,
// which also detects a session that was ended elsewhere.
import { account, call, readPage } from "./account.js";
import { keepUser } from "./records.js";
import { Store } from "./store.js";
import { unread } from "../ui/navigation.js";

const POLL_MS = 5_000;
const PAGE = { limit: 50 };
const EMPTY = { items: null, cursor: undefined, failure: null };

/** `items` (most recent first; `null` until loaded), the `cursor` of the next page, and the last `failure`. */
export const inbox = new Store(EMPTY);
/** Counts the requests for the first page, so that a late response does not replace a newer one. */
let requested = 0;
let shown = 0;

/** Reloads the first page. */
export async function refreshInbox() {
  if (!account.value) return;
  const number = ++requested;
  const changes = await readPage("conversations", undefined, PAGE).then(withFirstPage, (failure) => ({ failure }));
  if (number <= shown) return;
  shown = number;
  show(changes);
}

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
  return page.items.map((item) => ({ ...item, user: keepUser(item.user) }));
}

function merged(first, second) {
  const users = new Set(first.map((item) => item.user));
  return [...first, ...second.filter((item) => !users.has(item.user))];
}

function show(changes) {
  inbox.value = { ...inbox.value, failure: null, ...changes };
  unread.value = (inbox.value.items ?? []).reduce((sum, item) => sum + item.unread_count, 0);
}

async function poll() {
  if (!document.hidden) await refreshInbox();
  setTimeout(poll, POLL_MS);
}

account.follow(() => {
  // Discards the responses for the previous account.
  shown = requested;
  show(EMPTY);
  refreshInbox();
});
document.addEventListener("visibilitychange", () => document.hidden || refreshInbox());
poll();
