// Keeps the numbers of unread messages and notifications up to date.
import { account, call } from "./account.js";
import { inbox, refreshInbox } from "./inbox.js";
import { onEvents } from "./live.js";
import { notices } from "./notices.js";
import { has } from "./site.js";
import { unread } from "../ui/navigation.js";

const NONE = { messages: 0, notifications: 0 };

function show({ messages, notifications }, others = 0) {
  unread.value = { messages, notifications, total: messages + notifications + others };
}

/** Another tab's stream sends the numbers only when they change. */
async function load() {
  if (!account.value) return;
  if (!has("notifications")) return refreshInbox();
  const before = unread.value;
  // After a failure, the next connection of the stream brings them.
  const loaded = await call("GET", "me/unread").catch(() => null);
  if (loaded && unread.value === before) show(loaded);
}

/** During a rolling upgrade, the app adds up what it has loaded. */
function count() {
  if (has("notifications")) return;
  const messages = (inbox.value.items ?? []).reduce((sum, item) => sum + item.unread_count, 0);
  show({ ...NONE, messages }, notices.value.requests + notices.value.unseen);
}

onEvents(["unread"], (event) => show(event.unread));
onEvents(["reset", "poll"], load);
for (const store of [inbox, notices]) store.follow(count);
account.follow(() => {
  show(NONE);
  load();
});
load();
