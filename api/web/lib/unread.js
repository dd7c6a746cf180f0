// Keeps the numbers of unread messages, notifications and follow requests up to date.
import { account, call } from "./account.js";
import { accountStore, announce, onChanges } from "./changes.js";
import { outbox } from "./outbox.js";
import { unread } from "../ui/navigation.js";

/** The number of follow requests that await a decision. Each change is announced as "follow_requests". */
export const followRequests = accountStore(0);
/** The latest counts from the server. */
let shown = null;

/** @param {Schemas["Unread"]} counts */
function show(counts) {
  shown = counts;
  const { notifications, request_messages = 0, message_requests: requests = 0, follow_requests = 0 } = counts;
  // This is the only sign of a notification that was withdrawn, such as a mention that was edited away.
  if (notifications < unread.value.notifications) announce({ kind: "fewer_notifications" });
  unread.value = withTotal({ messages: counts.messages - request_messages, requests, notifications });
  if (follow_requests === followRequests.value) return;
  followRequests.value = follow_requests;
  announce({ kind: "follow_requests" });
}

/**
 * Adds the badge's `total`, which also counts the unsent texts that need the user's decision.
 * @param {{ messages: number, requests: number, notifications: number }} counts
 */
function withTotal(counts) {
  const held = outbox.value.filter((entry) => entry.state !== "pending").length;
  return { ...counts, total: counts.messages + counts.notifications + held };
}

/** Another tab's stream sends the numbers only when they change. */
async function load() {
  if (!account.value) return;
  const before = shown;
  // After a failure, the next connection of the stream brings them.
  const loaded = await call("GET", "me/unread").catch(() => null);
  if (loaded && shown === before) show(loaded);
}

onChanges(["unread"], (event) => show(event.unread));
onChanges(["reset", "viewer", "* me/follow-requests/*"], load);
outbox.subscribe(() => {
  const counts = withTotal(unread.value);
  if (counts.total !== unread.value.total) unread.value = counts;
});
load();
