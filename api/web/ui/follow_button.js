// The button that follows or unfollows a user.
import { html } from "./html.js";
import { follow } from "../lib/reactions.js";
import { t } from "../lib/texts.js";

/** @param {Props} props */
export function FollowButton({ user }) {
  if (user.remote_url) return null;
  const isOn = user.followed || user.requested;
  return html`
    <button class="button ${isOn ? "" : "main"}" aria-pressed=${isOn} onClick=${() => follow(user, !isOn)}>
      ${t(user.followed ? "following" : user.requested ? "requested" : "follow")}
    </button>
  `;
}
