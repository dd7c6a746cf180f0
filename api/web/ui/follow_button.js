// The button that follows a person, or ends that.
import { html } from "./html.js";
import { follow } from "../lib/reactions.js";
import { t } from "../lib/texts.js";

export function FollowButton({ user }) {
  return html`
    <button class="button ${user.followed ? "" : "main"}" aria-pressed=${user.followed}
      onClick=${() => follow(user, !user.followed)}>${t(user.followed ? "following" : "follow")}</button>
  `;
}
