// What awaits the account's attention: follow requests and moderation decisions. Decisions are loaded with the
// profile, so a new role or a suspension also appears without a reload.
import { exclusion } from "./access.js";
import { account, call, readPage } from "./account.js";
import { accountStore, onChanges } from "./changes.js";
import { loadMe } from "./me.js";
import { revalidate } from "./records.js";
import { site } from "./site.js";
import { keep, readStored } from "./store.js";
import { followRequests } from "./unread.js";

/** The notifications that announce a change. */
const KINDS = ["alert", "moderation"];
const NONE = { requests: 0, decisions: [], unseen: 0 };

/** The number of follow `requests`, the newest `decisions`, and how many of those are `unseen` in this browser. */
export const notices = accountStore(NONE);

export const refreshNotices = coalesced(async () => {
  const own = account.value;
  if (!own) return;
  try {
    await loadMe();
    const { items: decisions } = await readPage("me/actions");
    if (decisions.length > 0 && !exclusion.value && !readStored(`seen.${own.id}`)) await recallSeen(decisions);
    if (account.value?.token === own.token) show({ decisions });
  } catch {
    // The previous counts stay until the next refresh.
  }
});

/** Records that the user has seen the newest `decisions`. */
export function markSeen(decisions) {
  keep(`seen.${account.value.id}`, decisions.map(versionOf));
  show({ decisions });
  // After a failure, they stay unread.
  markAnnouncementsRead().catch(() => {});
}

/** The browser forgets what was seen at each logout. Decisions count as seen if no unread notification announces one. */
async function recallSeen(decisions) {
  const { items, next_cursor } = await readPage("notifications");
  const mayBeUnread = items.some((it) => !it.read && it.kind === "moderation") || (next_cursor && !items.at(-1).read);
  const name = `seen.${account.value.id}`;
  keep(name, readStored(name) ?? (mayBeUnread ? [] : decisions.map(versionOf)));
}

/** A read mark also covers all older notifications, so it stops before the oldest unread one of another kind. */
async function markAnnouncementsRead() {
  const { items, next_cursor } = await readPage("notifications");
  const unread = items.filter((item) => !item.read);
  if (next_cursor && unread.length === items.length) return;
  const newest = unread[unread.map((item) => item.kind === "moderation").lastIndexOf(false) + 1];
  if (newest) await call("PUT", "notifications/read", { body: { up_to: newest.id } });
}

/** The outcome of an appeal makes a decision unseen again. */
function versionOf({ id, appeal }) {
  return appeal && appeal.status !== "open" ? `${id} ${appeal.status}` : id;
}

/** Returns a function that calls `load`. Calls during a load cause one more load after it, so bursts are cheap. */
function coalesced(load) {
  let running = null;
  let queued = null;
  const start = () => {
    queued = null;
    running = load().finally(() => {
      running = null;
    });
    return running;
  };
  return () => queued ?? (running ? (queued = running.then(start, start)) : start());
}

function show(changes) {
  const next = { ...notices.value, ...changes };
  const seen = readStored(`seen.${account.value?.id}`) ?? [];
  next.unseen = next.decisions.filter((decision) => !seen.includes(versionOf(decision))).length;
  notices.value = next;
}

site.subscribe(refreshNotices);
onChanges(["reset", "viewer", "POST appeals"], refreshNotices);
onChanges(["notification"], ({ notification }) => KINDS.includes(notification.kind) && refreshNotices());
// Every button for that user then shows the new relation.
onChanges(["notification"], ({ notification: { kind, actor } }) => {
  if (actor && ["follow", "follow_accepted"].includes(kind)) revalidate(`users/${actor.id}`);
});
followRequests.subscribe((requests) => show({ requests }));
show({ requests: followRequests.value });
refreshNotices();
