// Likes, bookmarks, reposts and follows. They are shown at once, and reverted if the cluster rejects them.
import { asUser, call, isLoggedIn } from "./account.js";
import { newKey } from "./keys.js";
import { change } from "./records.js";
import { explain } from "./texts.js";
import { showNotice } from "../ui/notice.js";

export function like(video, isLiked) {
  const counts = [[video, "like_count"], [video.author, "received_like_count"]];
  return react(video, "liked", isLiked, counts, `videos/${video.id}/like`);
}

export function likeComment(video, comment, isLiked) {
  return react(comment, "liked", isLiked, [[comment, "like_count"]], `videos/${video.id}/comments/${comment.id}/like`);
}

export function bookmark(video, isOn) {
  return react(video, "bookmarked", isOn, [], `videos/${video.id}/bookmark`);
}

export function repost(video, isOn) {
  return react(video, "reposted", isOn, [], `videos/${video.id}/repost`);
}

/** Follows or unfollows a user. For a private account, sends or withdraws a follow request. */
export function follow(user, isFollowed) {
  const path = `users/${user.id}/follow`;
  const isRequest = isFollowed ? user.private : user.requested;
  if (!isRequest) return react(user, "followed", isFollowed, [[user, "follower_count"]], path);
  return react(user, "requested", isFollowed, [], path);
}

/** The last request for each record while it runs. The next one waits for it, so that they arrive in order. */
const lastRequests = new WeakMap();

async function react(record, flag, isOn, counts, path) {
  if (!(await isLoggedIn()) || record[flag] === isOn) return;
  const show = (isShown) => {
    change(record, { [flag]: isShown });
    for (const [owner, count] of counts) change(owner, { [count]: Math.max(0, owner[count] + (isShown ? 1 : -1)) });
  };
  show(isOn);
  // Each request returns what the cluster has after it.
  const before = lastRequests.get(record) ?? Promise.resolve(!isOn);
  const request = before.then(async (was) => {
    // The key prevents a delayed attempt from restoring a like that was removed since.
    const send = () => call(isOn ? "PUT" : "DELETE", path, { key: newKey() });
    const response = await asUser(send).catch((error) => showNotice(explain(error)));
    return response ? isOn : was;
  });
  lastRequests.set(record, request);
  const isStored = await request;
  if (lastRequests.get(record) !== request) return;
  lastRequests.delete(record);
  if (record[flag] !== isStored) show(isStored);
}
