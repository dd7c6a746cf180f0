// Likes, bookmarks, reposts, follows and alerts. They are shown at once, and reverted if the cluster rejects them.
import { asUser, call, inOrder, isLoggedIn } from "./account.js";
import { announce } from "./changes.js";
import { newKey } from "./keys.js";
import { change, revalidate } from "./records.js";
import { explain } from "./texts.js";
import { showNotice } from "../ui/notice.js";

export function like(video, isLiked) {
  return react(video, "liked", isLiked, "like_count", `videos/${video.id}/like`, "logInTo.like");
}

export function likeComment(video, comment, isLiked) {
  return react(
    comment,
    "liked",
    isLiked,
    "like_count",
    `videos/${video.id}/comments/${comment.id}/like`,
    "logInTo.likeComment",
  );
}

export function bookmark(video, isOn) {
  return react(video, "bookmarked", isOn, null, `videos/${video.id}/bookmark`, "logInTo.bookmark");
}

export function repost(video, isOn) {
  return react(video, "reposted", isOn, null, `videos/${video.id}/repost`, "logInTo.repost");
}

/** Follows or unfollows a user. For a private account, sends or withdraws a follow request. */
export function follow(user, isFollowed) {
  const path = /** @type {const} */ (`users/${user.id}/follow`);
  const isRequest = isFollowed ? user.private : user.requested;
  if (!isRequest) return react(user, "followed", isFollowed, "follower_count", path, "logInTo.follow");
  return react(user, "requested", isFollowed, null, path, "logInTo.follow");
}

/**
 * Turns the alerts for the new videos of a followed user on or off.
 * @param {Schemas["User"]} user
 * @param {boolean} isOn
 */
export function setAlerts(user, isOn) {
  return react(user, "alerts", isOn, null, `users/${user.id}/alerts`, "logInTo.follow");
}

/** For each record and flag with requests in progress: their number, and the fields as the cluster has them. */
const pending = new WeakMap();

/**
 * `count` names the field that counts the flag, if there is one. `reason` names the text that asks a guest to log in.
 * @type {<P extends string>(record: any, flag: string, isOn: boolean, count: string, path: Writable<P>, reason: string) => Promise<void>}
 */
async function react(record, flag, isOn, count, path, reason) {
  if (!(await isLoggedIn(reason)) || record[flag] === isOn) return;
  const withFlag = (fields, value) => ({
    [flag]: value,
    ...(count && { [count]: Math.max(0, fields[count] + value - fields[flag]) }),
  });
  if (!pending.has(record)) pending.set(record, {});
  const flags = pending.get(record);
  flags[flag] ??= { requests: 0, stored: withFlag(record, record[flag]) };
  const state = flags[flag];
  state.requests += 1;
  change(record, withFlag(record, isOn), { isPending: true });
  // The key prevents a delayed attempt from restoring a like that was removed since.
  const send = () => call(isOn ? "PUT" : "DELETE", /** @type {any} */ (path), { key: newKey() });
  // Alerts need the follow, which may still be on its way.
  const queue = path.replace(/alerts$/, "follow");
  const response = await inOrder(queue, () => asUser(send)).catch((failure) => showNotice(explain(failure)));
  if (response) state.stored = withFlag(state.stored, isOn);
  else state.hasFailed = true;
  if (--state.requests > 0) return;
  delete flags[flag];
  change(record, state.stored);
  if (!state.hasFailed) return;
  if (path.includes("/comments/")) announce({ kind: "comment_like_failed" });
  else revalidate(path.replace(/\/\w+$/, ""));
}
