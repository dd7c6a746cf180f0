// Blocking, muting and removing a follower: the actions, and their menu items.
import { showReport } from "./report.js";
import { asUser, call, inOrder, isLoggedIn } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { change } from "../lib/records.js";
import { go } from "../lib/route.js";
import { t } from "../lib/texts.js";
import { attempt, confirmFirst } from "../ui/menu.js";
import { isModerator } from "../ui/navigation.js";
import { showNotice } from "../ui/notice.js";

export function muteItem(user) {
  const text = t(user.muted ? "unmuteUser" : "muteUser", user);
  return !user.blocked && { icon: user.muted ? "soundOn" : "soundOff", text, run: () => mute(user, !user.muted) };
}

export function blockItem(user) {
  if (user.blocked) return { icon: "ban", text: t("unblockUser", user), run: () => block(user, false) };
  const run = async () =>
    (await isLoggedIn("logInTo.block")) &&
    confirmFirst({
      title: t("confirmBlock", user),
      text: t("blockHint"),
      action: t("block"),
      run: () => block(user, true),
    });
  return { icon: "ban", text: t("blockUser", user), run, isGrave: true };
}

/** The items for another user's account, in a profile or a conversation. */
export function userItems(user) {
  return [
    muteItem(user),
    user.follows_you && { icon: "personOff", text: t("removeFollower"), run: () => confirmRemoveFollower(user) },
    blockItem(user),
    { icon: "flag", text: t("report.user"), run: () => showReport("user", { user_id: user.id }), isGrave: true },
    isModerator.value && { icon: "shield", text: t("moderate"), run: () => go(`/moderation/user/${user.id}`) },
  ];
}

export async function mute(user, isOn) {
  if (!(await send(isOn, `users/${user.id}/mute`, "logInTo.mute"))) return;
  change(user, { muted: isOn });
  showNotice(t(isOn ? "mutedUser" : "unmutedUser", user), isOn && (() => attempt(() => mute(user, false))));
}

export async function block(user, isOn) {
  if (!(await send(isOn, `users/${user.id}/block`))) return;
  change(user, { blocked: isOn, followed: false, follows_you: false, requested: false });
  showNotice(t(isOn ? "blockedUser" : "unblockedUser", user));
}

export function confirmRemoveFollower(user) {
  const run = async () => {
    if (!(await send(false, `me/followers/${user.id}`))) return;
    change(user, { follows_you: false });
    showNotice(t("followerRemoved", user));
  };
  const title = t("confirmRemoveFollower", user);
  const text = t("removeFollowerHint");
  confirmFirst({ title, text, action: t("remove"), run });
}

/** Turns a relation on or off. Returns `undefined` if the user declines to log in. */
function send(isOn, path, reason) {
  return inOrder(path, () => asUser(() => call(isOn ? "PUT" : "DELETE", path, { key: newKey() }), reason));
}
