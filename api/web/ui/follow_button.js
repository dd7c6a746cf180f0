// The button that follows or unfollows a user.
import { html } from "./html.js";
import { follow } from "../lib/reactions.js";
import { t } from "../lib/texts.js";

export function FollowButton({ user }) {
  return html`
    <button class="button ${user.followed ? "" : "main"}" aria-pressed=${user.followed}
      onClick=${() => follow(user, !user.followed)}>${t(user.followed ? "following" : "follow")}</button>
  `;
}
