// The conversations of the account.
import { account, call, readPage } from "./account.js";
import { coalesced } from "./live.js";
import { cacheUser } from "./records.js";
import { hasFeature } from "./site.js";
import { Store } from "./store.js";

const PAGE = { limit: 50 };
const EMPTY = { items: null, cursor: undefined, failure: null };

/** The value has `items` (most recent first; `null` until loaded), the next page's `cursor`, and the last `failure`. */
class Folder extends Store {
  constructor(name) {
    super(EMPTY);
    this.name = name;
    account.subscribe(() => this.show(EMPTY));
  }

  /** Reloads the first page. */
  refresh = coalesced(async () => {
    const own = account.value;
    if (!own) return;
    const changes = await this.#read().then((page) => withFirstPage(page, this.value.items ?? []), (failure) => ({ failure }));
    if (account.value === own) this.show(changes);
  });

  more = async () => {
    const { cursor } = this.value;
    const append = (page) => ({ items: merged(this.value.items ?? [], kept(page)), cursor: page.next_cursor });
    const changes = await this.#read(cursor).then(append, (failure) => ({ failure }));
    if (this.value.cursor === cursor) this.show(changes);
  };

  show(changes) {
    this.value = { ...this.value, failure: null, ...changes };
  }

  #read(cursor) {
    return readPage("conversations", cursor, { ...PAGE, ...folderQuery(this.name) });
  }
}

export const inbox = new Folder("accepted");
export const refreshInbox = inbox.refresh;
/** The conversations that strangers began, by the name of their folder. */
export const REQUESTS = new Map(["requests", "declined"].map((name) => [name, new Folder(name)]));

export function folderQuery(folder) {
  return hasFeature("everyday") ? { folder } : {};
}

/** Marks the messages from `peer` as read, up to and including `message_id`. */
export async function markRead(peer, message_id) {
  await call("PUT", `conversations/${peer}/read`, { body: { message_id } });
  // The conversation may be beyond the first page.
  const isRead = (item) => item.user.id === peer && item.last_message.id === message_id;
  inbox.show({ items: inbox.value.items?.map((item) => (isRead(item) ? { ...item, unread_count: 0 } : item)) ?? null });
  await refreshInbox();
}

/** Removes a conversation from the loaded requests, after it was accepted or declined. */
export function forgetRequest(peer) {
  for (const folder of REQUESTS.values()) {
    folder.show({ items: folder.value.items?.filter((item) => item.user.id !== peer) ?? null });
  }
}

/** Later pages stay if the new first page reaches them, that is, if its last conversation is unchanged. */
function withFirstPage(page, known) {
  const items = kept(page);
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
