// A list of videos as a grid, and the same list as a feed.
import { useEffect, useLayoutEffect, useState } from "preact/hooks";

import { Feed } from "../feed/feed.js";
import { playerAt } from "../feed/players.js";
import { account } from "../lib/account.js";
import { onChanges } from "../lib/changes.js";
import { nameOf, useRecords } from "../lib/records.js";
import { go, rename } from "../lib/route.js";
import { useSchedules } from "../lib/schedules.js";
import { useStore } from "../lib/store.js";
import { short, t } from "../lib/texts.js";
import { clock } from "../lib/times.js";
import { AUDIENCES, isVeiled, statusOf, viewsOf } from "../lib/video.js";
import { AiLabel } from "../ui/ai_label.js";
import { Avatar } from "../ui/avatar.js";
import { Cover } from "../ui/cover.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, useSharedList } from "../ui/lists.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

/** `to(id)` is the route that plays a video. `hasTitles` adds titles and authors. `children` replace an empty grid. */
export function Grid({ list, to, hasTitles, children }) {
  useSharedList(list);
  useRecords();
  useSchedules(list.items);
  if (list.isEmpty) return children;
  const pinned = list.firstPage?.pinned ?? [];
  return html`
    <ul class="grid ${hasTitles ? "has-titles" : ""}">
      ${list.items.map((video) => html`<${Tile} key=${video.id} video=${video} to=${to} hasTitle=${hasTitles} isPinned=${pinned.includes(video.id)} />`)}
    </ul>
    <${ListEnd} ...${list} />
  `;
}

/** @param {Props} props */
function Tile({ video, to, hasTitle, isPinned }) {
  const [icon, text] = statusOf(video) ?? (isVeiled(video) ? ["eyeOff", "badge.sensitive"] : []);
  const audience = video.audience !== "public" && AUDIENCES[video.audience];
  return html`
    <li>
      <a href="#${to(video.id)}" class=${isVeiled(video) ? "is-veiled" : ""}>
        <${Cover} video=${video} alt=${video.title} loading="lazy" />
        ${text && html`<strong><${Icon} name=${icon} />${t(text)}</strong>`}
        ${isPinned && html`<b class="pin-label"><${Icon} name="pin" />${t("pinned")}</b>`}
        <${AiLabel} video=${video} />
        <span>
          <${Icon} name="play" />${short(viewsOf(video))}
          ${audience && html`<i role="img" aria-label=${t(`badge.${video.audience}`)}><${Icon} name=${audience} /></i>`}
        </span>
      </a>
      ${
        hasTitle &&
        html`
        <${UserLine} as="p" aria-hidden="true" text=${video.title} />
        ${video.spoken && html`<q lang=${video.spoken.language}><b>${clock(video.spoken.start_ms)}</b> <${UserLine} text=${video.spoken.text} /></q>`}
        <small><${Avatar} user=${video.author} /><${UserLine} as="b" text=${nameOf(video.author)} /></small>
      `
      }
    </li>
  `;
}

/** Plays the videos of a grid from the id `start` on, and search results from where the words are said. `parent` is the grid's route. */
export function Playlist({ list, start, to, parent }) {
  const [place, setPlace] = useState(null);
  // The video may be visible after a login.
  const [logins, setLogins] = useState(0);
  useEffect(() => onChanges(["viewer"], () => place < 0 && setLogins(logins + 1)), [place, logins]);
  useEffect(() => {
    // Otherwise the video could vanish right after it was found.
    const current = list.isStale ? list.refresh() : Promise.resolve();
    current
      .then(() => list.find(start))
      .then((place) => {
        list.place = Math.max(0, place);
        setPlace(place);
      });
  }, [list, start, logins]);
  useStore(list.changes);
  const onWatch = (video) => {
    rename(to(video.id));
    if (video.spoken && video.duration_ms) playerAt(list.place).seek(video.spoken.start_ms / 1_000);
  };
  if (place === null) return null;
  const isMissing = place < 0 ? !list.failure : list.isEmpty;
  return html`
    <${BackButton} parent=${parent} variant="leave round" />
    ${isMissing ? html`<${NotInList} id=${start} canPlay=${place < 0} />` : html`<${Feed} list=${list} onWatch=${onWatch} />`}
  `;
}

/**
 * A video that is not in the list may still exist, as after its like was removed. A guest sees it only on request,
 * because the address may be left from an account's private list.
 */
function NotInList({ id, canPlay }) {
  const opens = canPlay && Boolean(account.value);
  useLayoutEffect(() => {
    if (opens) go(`/video/${id}`, { isReplacing: true });
  }, [opens]);
  if (opens) return null;
  const link = html`<a class="button" href="#/video/${id}">${t("openVideo")}</a>`;
  return html`<div class="page"><${Empty} icon="film" title=${t("notInList")}>${link}<//></div>`;
}
