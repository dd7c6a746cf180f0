// The account's notifications: their order, and where each leads.
import { account, call, linkKeyOf, readPage } from "./account.js";
import { List } from "./list.js";
import { cacheUser, cacheVideo } from "./records.js";

/** Returns the notifications, the one with the latest action first. */
export function activity() {
  const byTime = (one, other) => Date.parse(other.created_at) - Date.parse(one.created_at);
  return new List(async () => ({ items: (await readAll()).sort(byTime) }), {
    keep: (item) => ({
      ...item,
      actor: item.actor && cacheUser(item.actor),
      video: item.video && cacheVideo(item.video),
    }),
    staleAfter: [
      "reset",
      "notification",
      "fewer_notifications",
      "follow_requests",
      "PUT notifications/read",
      "* users/*/block",
      "* users/*/mute",
      "DELETE videos/*",
      "* me/follow-requests/*",
    ],
  });
}

export function routeOf({ kind, role, alert, actor, actor_count, video, comment }) {
  const pages = { urgent_report: "/moderation", site_warning: "/admin", totp_exposed: "/settings/login" };
  if (alert) return pages[alert] ?? "/settings/secure";
  if (kind === "moderation") return { admin: "/admin", moderator: "/moderation" }[role] ?? "/settings/status";
  if (kind === "follow_request") return "/settings/follow-requests";
  if (video) return routeOfVideo(video.id, comment?.id);
  return actor && actor_count === 1 ? `/user/${actor.id}` : `/user/${account.value?.id}/followers`;
}

/**
 * The route of an unlisted video has its key, so that it survives a reload.
 * @param {string} id
 * @param {string | undefined} comment
 */
function routeOfVideo(id, comment) {
  const given = Object.entries({ comment, key: linkKeyOf(`videos/${id}`) }).filter(([, value]) => value);
  return given.length > 0 ? `/video/${id}?${new URLSearchParams(given)}` : `/video/${id}`;
}

/** Marks the notification of the comment with this id as read, unless the mark would also cover an older unread one. */
export async function markCommentRead(id) {
  const oldest = (await readAll()).findLast((item) => !item.read);
  if (oldest?.comment?.id === id) await call("PUT", "notifications/read", { body: { up_to: oldest.id } });
}

/** The API lists them by their first action, so the latest one can be on any page. It keeps at most 128. */
async function readAll() {
  const items = [];
  let cursor;
  do {
    const page = await readPage("notifications", cursor, { limit: 100 });
    items.push(...page.items);
    cursor = page.next_cursor;
  } while (cursor);
  return items;
}
