// A user's profile with a grid of videos, and the same videos as a feed.
import { useEffect, useState } from "preact/hooks";

import { Bell, OfferAfterBell } from "./alerts.js";
import { Grid, Playlist } from "./grid.js";
import { People } from "./people.js";
import { feedItem } from "./reach.js";
import { block, userItems } from "./relations.js";
import { Suspension } from "./suspension.js";
import { profileVideos, videosAt } from "../feed/videos.js";
import { isMembersOnly } from "../lib/access.js";
import { account, read } from "../lib/account.js";
import { notices } from "../lib/notices.js";
import { cacheUser, hostOf, knownUser, nameOf, useRecords } from "../lib/records.js";
import { decoded, go, route } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { explain, short, t, unitOf } from "../lib/texts.js";
import { Avatar } from "../ui/avatar.js";
import { CodesReminder } from "../ui/codes.js";
import { FollowButton } from "../ui/follow_button.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { showDialog } from "../ui/later.js";
import { Empty, useResource } from "../ui/lists.js";
import { LinkRow, attempt, showMenu } from "../ui/menu.js";
import { share } from "../ui/share.js";
import { BackButton } from "../ui/subpage.js";
import { NO_NAMES, UserLine, UserText } from "../ui/text.js";

const BIO_LINES_MAX = 6;
/** The tabs that only the profile's owner has, and their icons. */
const OWN_TABS = new Map([
  ["reposts", "repost"],
  ["bookmarks", "lock"],
]);

/** @param {Props} props */
export function Profile({ id, tab = "video" }) {
  const own = useStore(account)?.id;
  const staleAfter = [
    "* videos/*/like",
    "* users/*/*",
    "* me/followers/*",
    "* me/follow-requests/*",
    "* videos/*",
    "PATCH me",
    "follow_requests",
  ];
  const { failure, more: load } = useResource(`users/${id}`, { keep: cacheProfile, staleAfter });
  useRecords();
  const user = knownUser(id);
  const { requests } = useStore(notices);
  if (!user || failure?.isNotFound) return html`<${Placeholder} failure=${failure} onRetry=${load} />`;
  if (tab === "followers" || tab === "following") {
    const obstacle = obstacleOf(user, own, t(user.requested ? "requestPendingPeople" : "privatePeopleHint"));
    return html`<${People} user=${user} kind=${tab} obstacle=${obstacle} key=${tab} />`;
  }
  return html`
    <div class="page profile">
      ${own === id ? html`<${Suspension} />` : html`<div class="bar"><${BackButton} parent="/" /></div>`}
      <${Head} user=${user} isOwn=${own === id} />
      ${own === id ? html`<${CodesReminder} />` : html`<${OfferAfterBell} user=${user} />`}
      ${
        own === id &&
        requests > 0 &&
        html`
        <ul class="sheet menu requests">
          <${LinkRow} to="settings/follow-requests" icon="people" text=${t("followRequests")} count=${requests} />
        </ul>
      `
      }
      <${Content} user=${user} tab=${tab} own=${own} />
    </div>
  `;
}

/** Lists never have these members, so only their absence from a profile means that they have ended. */
function cacheProfile(user) {
  user.fediverse_address ??= null;
  user.messages_restricted ??= false;
  user.alerts ??= false;
  return cacheUser(user);
}

/**
 * Returns the reason why the account `own` cannot see the videos and the people of `user`, if there is one.
 * @param {Schemas["User"]} user
 * @param {string | undefined} own
 * @param {string} privateHint
 */
function obstacleOf(user, own, privateHint) {
  if (user.blocked) return html`<${Empty} icon="ban" title=${t("youBlocked", user)} hint=${t("youBlockedHint")} />`;
  if (user.remote_url)
    return html`<${Empty} icon="globe" title=${t("fediverse.remote")} hint=${t("fediverse.remoteHint", { host: hostOf(user) })} />`;
  const isClosed = user.private && !user.followed && own !== user.id;
  return isClosed ? html`<${Empty} icon="lock" title=${t("privateAccount")} hint=${privateHint} />` : null;
}

/**
 * The grids, or the reason why the viewer cannot see them.
 * @param {Props} props
 */
function Content({ user, tab, own }) {
  const { id } = user;
  const ownTabs = own === id ? [...OWN_TABS.keys()] : [];
  const obstacle = obstacleOf(user, own, t(user.requested ? "requestPending" : "privateHint"));
  if (obstacle) return obstacle;
  return html`
    <div class="tabs">
      <a href="#/user/${id}" aria-current=${tab === "video" ? "page" : undefined}>${t("videos")}</a>
      <a href="#/user/${id}/liked" aria-current=${tab === "liked" ? "page" : undefined}>${t("liked")}</a>
      ${ownTabs.map(
        (name) => html`
        <a href="#/user/${id}/${name}" aria-current=${tab === name ? "page" : undefined}>${t(name)}</a>
      `,
      )}
    </div>
    <${Videos} user=${id} kind=${tab} isOwn=${own === id} key="${tab} ${own} ${user.followed}" />
  `;
}

/** Redirects to the profile of the user whose URL-encoded name is `id`. */
export function NamedProfile({ id = "" }) {
  const [failure, setFailure] = useState(null);
  const open = async () => {
    const page = route.value;
    const {
      items: [user],
    } = await read("users", { name: decoded(id) });
    if (route.value !== page) return;
    if (user) go(`/user/${cacheUser(user).id}`, { isReplacing: true });
    else setFailure({ isNotFound: true });
  };
  const load = () => {
    setFailure(null);
    open().catch(setFailure);
  };
  useEffect(load, [id]);
  return html`<${Placeholder} failure=${failure} onRetry=${load} />`;
}

/** Stands in for a profile that is loading, or has failed to. */
function Placeholder({ failure, onRetry }) {
  if (!failure) return html`<div class="page empty"><${Spinner} /></div>`;
  const [title, hint, action] = failure.isNotFound
    ? [t("profileGone"), t("goneHint"), html`<a class="button" href="#/">${t("watchOthers")}</a>`]
    : [
        t(failure.isUnanswered ? "noConnection" : "profileFailed"),
        explain(failure),
        html`<button class="button" onClick=${onRetry}>${t("retry")}</button>`,
      ];
  return html`
    <div class="page profile">
      <div class="bar"><${BackButton} parent="/" /></div>
      <${Empty} title=${title} hint=${hint}>${action}<//>
    </div>
  `;
}

/** @param {Props} props */
function Head({ user, isOwn }) {
  const tags = [
    user.suspended && "suspendedTag",
    user.private && "badge.private",
    user.follows_you && "followsYou",
    user.muted && "mutedTag",
  ].filter(Boolean);
  const feed = () => !user.private && !user.remote_url && feedItem(`@${encodeURIComponent(user.name)}`);
  return html`
    <header class="head">
      <${Avatar} user=${user} />
      <div class="about">
        <${UserLine} as="h1" text=${nameOf(user)} />
        <p class="handle"><${UserLine} text="@${user.name}" />${tags.map((tag) => html` <span class="tag">${t(tag)}</span>`)}</p>
        ${user.fediverse_address && !isMembersOnly.value && html`<${Address} address=${user.fediverse_address} />`}
      </div>
      ${!user.remote_url && html`<${Counters} user=${user} />`}
      ${user.bio && html`<${UserText} class="bio" text=${compact(user.bio)} ...${user.remote_url && NO_NAMES} />`}
      <div class="buttons">
        ${
          isOwn
            ? html`
            <a class="button" href="#/settings/profile">${t("editProfile")}</a>
            <a class="button" href="#/settings">${t("settings")}</a>
            <a class="round" href="#/videos" aria-label=${t("own")} title=${t("own")}><${Icon} name="list" /></a>
          `
            : html`<${Relation} user=${user} />`
        }
        <button class="round" aria-label=${t("shareProfile")} onClick=${() => share(nameOf(user), user.share_url)}>
          <${Icon} name="share" />
        </button>
        ${
          !isOwn &&
          html`
          <button class="round" aria-label=${t("moreActions")} onClick=${() => showMenu(nameOf(user), [feed(), ...userItems(user)])}>
            <${Icon} name="dots" />
          </button>
        `
        }
      </div>
    </header>
  `;
}

/**
 * The buttons for another user.
 * @param {Props} props
 */
function Relation({ user }) {
  const chat = (text) => html`<a class="button" href="#/messages/${user.id}">${text}</a>`;
  if (user.blocked) {
    return html`
      <button class="button main" onClick=${() => attempt(() => block(user, false))}>${t("unblock")}</button>
      ${!user.remote_url && chat(t("earlierMessages"))}
    `;
  }
  if (user.remote_url)
    return html`<a class="button" href=${user.remote_url} target="_blank" rel="noopener nofollow ugc">${t("fediverse.originalProfile")}</a>`;
  return html`<${FollowButton} user=${user} /><${Bell} user=${user} />${!user.messages_restricted && chat(t("message"))}`;
}

function Address({ address }) {
  const show = () => showDialog("pages/fediverse#HowToFollow", { address });
  return html`<button class="address" title=${t("fediverse.follow")} onClick=${show}><${Icon} name="globe" /><span>${address}</span></button>`;
}

/** @param {Props} props */
function Counters({ user }) {
  return html`
    <ul class="counters">
      <li><a href="#/user/${user.id}/following"><${Stat} name="followed" count=${user.following_count} /></a></li>
      <li><a href="#/user/${user.id}/followers"><${Stat} name="followers" count=${user.follower_count} /></a></li>
      <li><${Stat} name="likesReceived" count=${user.received_like_count} /></li>
    </ul>
  `;
}

/** Joins the lines beyond the limit, so that a bio cannot push the rest of the profile off the screen. */
function compact(bio) {
  return bio.split("\n").reduce((text, line, at) => text + (at < BIO_LINES_MAX ? "\n" : " ") + line);
}

function Stat({ name, count }) {
  return html`<b>${short(count)}</b> ${unitOf(name, count)}`;
}

/** @param {Props} props */
function Videos({ user, kind, isOwn }) {
  if (isOwn && OWN_TABS.has(kind)) {
    const empty = html`<${Empty} icon=${OWN_TABS.get(kind)} title=${t(`${kind}.none`)} hint=${t(`${kind}.hint`)} />`;
    return html`<${Grid} ...${videosOf(user, kind)}>${empty}<//>`;
  }
  return html`
    <${Grid} ...${videosOf(user, kind)}>
      <${Empty} title=${t(kind === "liked" ? (isOwn ? "noLiked" : "noLikedShown") : "noUploads")}>
        ${isOwn && kind !== "liked" && html`<a class="button main" href="#/upload">${t("firstUpload")}</a>`}
      <//>
    <//>
  `;
}

/**
 * The videos of a profile as a feed, from `start` on.
 * @param {Props} props
 */
export function VideosOf({ user, kind, start }) {
  return html`<${Playlist} ...${videosOf(user, kind)} start=${start} parent="/user/${user}" />`;
}

/** The videos that a user published (`"video"`) or likes (`"liked"`), or those of one of `OWN_TABS`. */
function videosOf(user, kind) {
  return { list: listOf(user, kind), to: (id) => `/user/${user}/${kind}/${id}` };
}

function listOf(user, kind) {
  if (kind === "liked") return videosAt(`users/${user}/likes`);
  const isOwnTab = OWN_TABS.has(kind) && user === account.value?.id;
  return isOwnTab ? videosAt(`me/${kind === "reposts" ? "reposts" : "bookmarks"}`) : profileVideos(user);
}
