// A user as a row of a `.rows` list.
import { html } from "./html.js";
import { nameOf } from "../lib/records.js";
import { reachable } from "../lib/server.js";

/** The row leads to the route `to`. `detail` follows the user name. `children` are its buttons. */
export function PersonRow({ user, to = `user/${user.id}`, detail, children }) {
  return html`
    <li>
      <a href="#/${to}">
        <img class="avatar" src=${reachable(user.avatar_url)} alt="" />
        <span><b>${nameOf(user)}</b><small>@${user.name}${detail && ` · ${detail}`}</small></span>
      </a>
      ${children}
    </li>
  `;
}
