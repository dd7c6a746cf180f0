// The people that a user follows, or that follow them.
import { confirmRemoveFollower } from "./relations.js";
import { account } from "../lib/account.js";
import { isolated } from "../lib/direction.js";
import { cacheUser, nameOf } from "../lib/records.js";
import { short, t, unitOf } from "../lib/texts.js";
import { FollowButton } from "../ui/follow_button.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";
import { PersonRow } from "../ui/person.js";
import { Subpage } from "../ui/subpage.js";

/**
 * `kind` is `"following"` or `"followers"`. An `obstacle` is shown in place of a list that the viewer may not see.
 * @param {Props} props
 */
export function People({ user, kind, obstacle }) {
  const title = `${t(kind === "following" ? "followedTitle" : "followersTitle")} · ${isolated(nameOf(user))}`;
  return html`
    <${Subpage} title=${title} parent="/user/${user.id}">${obstacle ?? html`<${Rows} user=${user} kind=${kind} />`}<//>
  `;
}

/** @param {Props} props */
function Rows({ user, kind }) {
  const people = usePages(`users/${user.id}/${kind === "following" ? "following" : "followers"}`, {
    keep: cacheUser,
    staleAfter: [
      "* users/*/follow",
      "* users/*/block",
      "DELETE me/followers/*",
      "PUT me/follow-requests/*",
      "notification",
    ],
    concerns: ({ notification }) => !notification || ["follow", "follow_accepted"].includes(notification.kind),
  });
  const own = account.value?.id;
  return html`
    ${people.isEmpty && html`<${Empty} title=${t("noPeople")} />`}
    <ul class="rows flush">
      ${people.items.map(
        (person) => html`
        <${PersonRow} key=${person.id} user=${person}
          detail=${!person.remote_url && `${short(person.follower_count)} ${unitOf("followers", person.follower_count)}`}>
          ${own !== person.id && html`<${FollowButton} user=${person} />`}
          ${
            own === user.id &&
            kind === "followers" &&
            html`
            <button class="plain" aria-label="${t("remove")} @${person.name}" onClick=${() => confirmRemoveFollower(person)}>
              <${Icon} name="close" />
            </button>
          `
          }
        <//>
      `,
      )}
    </ul>
    <${ListEnd} ...${people} />
  `;
}
