// The friends of the person, each with the latest message, and how many messages are unread.
//
// The cluster does not know what was read, so this browser remembers it. Friends are asked for while the page
// is visible; a conversation that is open has its own long poll.
import { account, hasEnded } from "./account.js";
import { keepUser } from "./records.js";
import { get } from "./server.js";
import { Store, keptStore } from "./store.js";
import { unread } from "../ui/navigation.js";

const PAUSE_MS = 5_000;
const FRIENDS_PAGE = 100;
const MESSAGES_MAX = 100;
const RECEIVED = 0;

/** `null` until loaded, then `{ user, text, isOwn, unread, since }`, latest message first. `since`: see `readTimes`. */
export const friends = new Store(null);
/** Whether the person may have friends beyond those in `friends`. */
export const hasMoreFriends = new Store(false);
/** How many pages of friends are kept current. */
let pages = 1;
/** Times of the last message that was read, by `reader/writer`. */
const readTimes = keptStore("read", {});

export function markRead(peer, time) {
  const name = `${account.value.id}/${peer}`;
  if ((readTimes.value[name] ?? 0) >= time) return;
  readTimes.value = { ...readTimes.value, [name]: time };
  if (friends.value) show(friends.value.map((friend) => (friend.user.id === peer ? { ...friend, unread: 0 } : friend)));
}

export async function loadFriends() {
  if (!account.value) return show(null);
  const { id, token } = account.value;
  const listed = await listFriends(id, token);
  const known = new Map((friends.value ?? []).map((friend) => [friend.user.id, friend]));
  const loaded = await Promise.all(listed.map(async ({ message, msgType, ...user }, at) => {
    const friend = { user: keepUser(user), text: message, isOwn: msgType !== RECEIVED, unread: 0 };
    if (!message || friend.isOwn) return friend;
    const before = known.get(user.id);
    const since = readTimes.value[`${id}/${user.id}`];
    // A new message moves its writer to the top. So elsewhere, the same text is the same message.
    const isSame = before?.text === message && before.since === since && at > 0;
    return { ...friend, since, unread: isSame ? before.unread : await countUnread(id, token, user.id, since) };
  }));
  if (account.value?.id === id) show(loaded);
}

export function loadMoreFriends() {
  pages = Math.ceil(friends.value.length / FRIENDS_PAGE) + 1;
  return loadFriends();
}

async function listFriends(id, token) {
  // A message between two requests changes the order, so a friend may come twice.
  const byId = new Map();
  let [cursor, isFull] = [undefined, true];
  for (let page = 0; page < pages && isFull; page++) {
    const body = await get("douyin/relation/friend/list/", { user_id: id, token, limit: FRIENDS_PAGE, cursor });
    const before = byId.size;
    for (const friend of body.user_list) byId.set(friend.id, friend);
    cursor = body.user_list.at(-1)?.id;
    isFull = body.user_list.length === FRIENDS_PAGE && byId.size > before;
  }
  hasMoreFriends.value = isFull;
  return [...byId.values()];
}

async function countUnread(id, token, peer, since) {
  const parameters = { token, to_user_id: peer, pre_msg_time: since, limit: MESSAGES_MAX };
  const { message_list: messages } = await get("douyin/message/chat/", parameters);
  if (since) return messages.filter((message) => message.from_user_id === peer).length;
  // A new browser: what came after one's own last message counts.
  const answered = messages.findLastIndex((message) => message.from_user_id === id);
  return messages.length - 1 - answered;
}

function show(list) {
  friends.value = list;
  unread.value = (list ?? []).reduce((sum, friend) => sum + friend.unread, 0);
}

async function keepLoading() {
  for (;;) {
    const own = account.value;
    if (own && !document.hidden) {
      await loadFriends().catch((error) => {
        if (hasEnded(error) && account.value?.token === own.token) account.value = null;
      });
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

account.follow(() => loadFriends().catch(() => {}));
keepLoading();
