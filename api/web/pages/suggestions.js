// People to follow: in search, and in place of an empty Following feed.
import { following } from "../feed/videos.js";
import { account, isLoggedIn } from "../lib/account.js";
import { cacheUser, useRecords } from "../lib/records.js";
import { useStore } from "../lib/store.js";
import { short, t, unitOf } from "../lib/texts.js";
import { FollowButton } from "../ui/follow_button.js";
import { html } from "../ui/html.js";
import { ListEnd, usePages } from "../ui/lists.js";
import { PersonRow } from "../ui/person.js";

/** The query for all suggestions at once. */
export const SUGGESTED = { limit: 50 };

/** Shows a `list` of suggestions with a `row` for each, or else `children`. */
export function Suggestions({ title, list, row, children }) {
  if (list.isEmpty) return children;
  return html`
    <h2 class="heading">${title}</h2>
    <ul class="rows flush">${list.items.map(row)}</ul>
    <${ListEnd} ...${list} />
  `;
}

/** A follow keeps its row, so that it can be undone. */
export function SuggestedPeople({ onFollow, children }) {
  const people = usePages(
    "search/users",
    { keep: cacheUser, staleAfter: ["* users/*/block", "* users/*/mute"] },
    SUGGESTED,
  );
  useRecords();
  // A node that is cut off returns the list for guests.
  const isShown = (user) => user.id !== account.value?.id && !user.blocked && !user.muted;
  const row = (user) => isShown(user) && html`<${FoundPerson} key=${user.id} user=${user} onFollow=${onFollow} />`;
  return html`<${Suggestions} title=${t("suggested.users")} list=${people} row=${row}>${children}<//>`;
}

/** @param {Props} props */
export function FoundPerson({ user, onFollow }) {
  return html`
    <${PersonRow} user=${user} detail="${short(user.follower_count)} ${unitOf("followers", user.follower_count)}">
      ${user.id !== account.value?.id && html`<${FollowButton} user=${user} onFollow=${onFollow} />`}
    <//>
  `;
}

/** While `isChoosing`, the feed shows this even if it has videos. */
export function NobodyFollowed({ isChoosing, setChoosing }) {
  useStore(following.changes);
  const watch = () => {
    following.restart();
    setChoosing(false);
  };
  return html`
    <div class="page narrow nobody-followed">
      <div class="end">
        <h2>${t("noFollowed")}</h2>
        <p>${t("noFollowedHint")}</p>
        ${
          useStore(account)
            ? html`<a class="button" href="#/search/users">${t("findPeople")}</a>`
            : html`<button class="button main" onClick=${() => isLoggedIn("logInTo.follow")}>${t("logIn")}</button>`
        }
      </div>
      <${SuggestedPeople} onFollow=${() => setChoosing(true)} />
      ${
        isChoosing &&
        following.items.length > 0 &&
        html`<div class="dock"><button class="button main" onClick=${watch}>${t("watchFollowed")}</button></div>`
      }
    </div>
  `;
}
