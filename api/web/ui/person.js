// A user as a row of a `.rows` list.
import { html } from "./html.js";
import { nameOf } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { t } from "../lib/texts.js";

/** The row leads to the route `to`. `detail` follows the user name. `children` are its buttons. */
export function PersonRow({ user, to = `user/${user.id}`, detail, children }) {
  return html`
    <li>
      <a href="#/${to}">
        ${user.name ? html`<img class="avatar" src=${reachable(user.avatar_url)} alt="" />` : html`<i class="avatar"></i>`}
        <span>
          <b>${nameOf(user) || t("deletedAccount")}</b>
          <small>${[user.name && `@${user.name}`, detail].filter(Boolean).join(" · ")}</small>
        </span>
      </a>
      ${children}
    </li>
  `;
}
