// The people that a user follows, or that follow them.
import { account } from "../lib/account.js";
import { keepUser, nameOf } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { short, t } from "../lib/texts.js";
import { FollowButton } from "../ui/follow_button.js";
import { html } from "../ui/html.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";
import { Subpage } from "../ui/subpage.js";

/** `kind` is `"following"` or `"followers"`. */
export function People({ user, kind }) {
  const people = usePages(`users/${user.id}/${kind}`, keepUser);
  const title = `${t(kind === "following" ? "followedTitle" : "followersTitle")} · ${nameOf(user)}`;
  return html`
    <${Subpage} title=${title} parent="/user/${user.id}">
      ${people.isComplete && people.items.length === 0 && html`<${Empty} title=${t("noPeople")} />`}
      <ul class="rows">
        ${people.items.map((person) => html`
          <li key=${person.id}>
            <a href="#/user/${person.id}">
              <img class="avatar" src=${reachable(person.avatar_url)} alt="" />
              <span>
                <b>${nameOf(person)}</b>
                <small>
                  @${person.name} · ${short(person.follower_count)} ${t("followers", { count: person.follower_count })}
                </small>
              </span>
            </a>
            ${account.value?.id !== person.id && html`<${FollowButton} user=${person} />`}
          </li>
        `)}
      </ul>
      <${ListEnd} ...${people} />
    <//>
  `;
}
