// Keeps the numbers of unread messages and notifications up to date.
import { account, call } from "./account.js";
import { onEvents } from "./live.js";
import { unread } from "../ui/navigation.js";

const NONE = { messages: 0, notifications: 0 };

function show({ messages: all, request_messages: requests = 0, notifications }) {
  const messages = all - requests;
  unread.value = { messages, requests, notifications, total: messages + notifications };
}

/** Another tab's stream sends the numbers only when they change. */
async function load() {
  if (!account.value) return;
  const before = unread.value;
  // After a failure, the next connection of the stream brings them.
  const loaded = await call("GET", "me/unread").catch(() => null);
  if (loaded && unread.value === before) show(loaded);
}

onEvents(["unread"], (event) => show(event.unread));
onEvents(["reset"], load);
account.subscribe(() => {
  show(NONE);
  load();
});
load();
