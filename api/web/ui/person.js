// A user as a row of a `.rows` list, and the mark of a remote user.
import { Avatar } from "./avatar.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { UserLine } from "./text.js";
import { isolated } from "../lib/direction.js";
import { hostOf, nameOf } from "../lib/records.js";
import { t } from "../lib/texts.js";

/** The row leads to the route `to`. `detail` follows the user name. `children` are its buttons. */
export function PersonRow({ user, to = `user/${user.id}`, detail, children }) {
  return html`
    <li>
      <a href="#/${to}">
        ${user.name ? html`<${Avatar} user=${user} />` : html`<i class="avatar"></i>`}
        <span>
          <${UserLine} as="b" text=${nameOf(user) || t("deletedAccount")} />
          <small>${[user.name && isolated(`@${user.remote_url ? user.name.split("@")[0] : user.name}`), detail].filter(Boolean).join(" · ")}<${RemoteTag} user=${user} /></small>
        </span>
      </a>
      ${children}
    </li>
  `;
}

/**
 * Names the server of a remote user, who can choose the same display name as a member.
 * @param {Props} props
 */
export function RemoteTag({ user }) {
  if (!user?.remote_url) return null;
  return html`
    <span class="tag remote" title=${t("fediverse.remote")}>
      <${Icon} name="globe" /><span class="off-screen">${t("fediverse.remote")}</span><span class="host"><bdi dir="ltr">${hostOf(user)}</bdi></span>
    </span>
  `;
}
