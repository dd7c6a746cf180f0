// The button that follows or unfollows a user.
import { html } from "./html.js";
import { follow } from "../lib/reactions.js";
import { t } from "../lib/texts.js";

/** @param {Props} props */
export function FollowButton({ user, onFollow }) {
  if (user.remote_url) return null;
  const isOn = user.followed || user.requested;
  const toggle = () => {
    if (!isOn) onFollow?.();
    follow(user, !isOn);
  };
  return html`
    <button type="button" class="button ${isOn ? "" : "main"}" aria-pressed=${isOn} onClick=${toggle}>
      ${t(user.followed ? "following" : user.requested ? "requested" : "follow")}
    </button>
  `;
}
