// Keeps the numbers of unread messages and notifications up to date.
import { account, call } from "./account.js";
import { announce, onChanges } from "./changes.js";
import { unread } from "../ui/navigation.js";

function show({ messages: all, request_messages: requests = 0, notifications }) {
  // This is the only sign of a notification that was withdrawn, such as a mention that was edited away.
  if (notifications < unread.value.notifications) announce({ kind: "fewer_notifications" });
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

onChanges(["unread"], (event) => show(event.unread));
onChanges(["reset", "viewer"], load);
load();
