// The dialog that chooses a sound for a draft. The site has no music library, so it lists the sounds of videos.
import { useState } from "preact/hooks";

import { ListenButton, useListening } from "./sound.js";
import { videosAt } from "../feed/videos.js";
import { account } from "../lib/account.js";
import { useRecords } from "../lib/records.js";
import { canRemix, hasSound, soundOf } from "../lib/remixes.js";
import { t } from "../lib/texts.js";
import { clock } from "../lib/times.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Empty, ListEnd, useSharedList } from "../ui/lists.js";
import { closeModal } from "../ui/modal.js";
import { UserLine } from "../ui/text.js";

/** The text and the videos of each tab. */
const TABS = {
  trending: ["sound.trending", () => videosAt("feeds/trending")],
  latest: ["feed.latest", () => videosAt("feeds/latest")],
  bookmarks: ["bookmarks", () => videosAt("me/bookmarks")],
  own: ["sound.own", () => videosAt(`users/${account.value.id}/videos`)],
};
/** Few videos may allow remixes, so the list asks before it reads more than this many. */
const SEARCHED_STEP = 100;

/** `onChoose` gets the id of the sound's video. */
export function SoundPicker({ onChoose }) {
  const [tab, setTab] = useState("latest");
  const choose = (id) => {
    closeModal();
    onChoose(id);
  };
  return html`
    <${Dialog} title=${t("sound.add")} isSheet>
      <div class="sound-picker">
        <div class="filters">
          ${Object.entries(TABS).map(
            ([name, [text]]) =>
              html`<button class="button small" aria-pressed=${name === tab} onClick=${() => setTab(name)}>${t(text)}</button>`,
          )}
        </div>
        <${Sounds} key=${tab} list=${TABS[tab][1]()} onChoose=${choose} />
      </div>
    <//>
  `;
}

function Sounds({ list, onChoose }) {
  const listening = useListening();
  const [searchedMax, setSearchedMax] = useState(SEARCHED_STEP);
  useSharedList(list);
  useRecords();
  const videos = usableOf(list.items);
  const isPaused = !list.isComplete && list.items.length >= searchedMax;
  const searchMore = () => setSearchedMax(list.items.length + SEARCHED_STEP);
  const row = (video) => {
    const author = soundOf(video) === video.id ? video.author : video.remix.source_author;
    return html`
      <li key=${video.id}>
        <${ListenButton} video=${video} listening=${listening} />
        <span>
          <${UserLine} as="b" text=${video.title} />
          <${UserLine} as="small" text=${[`@${author.name}`, video.duration_ms && clock(video.duration_ms)].filter(Boolean).join(" · ")} />
        </span>
        <button class="button small" aria-label="${t("sound.choose")}: ${video.title}" onClick=${() => onChoose(soundOf(video))}>
          ${t("sound.choose")}
        </button>
      </li>
    `;
  };
  return html`
    <div class="sounds">
      <ul>${videos.map(row)}</ul>
      ${videos.length === 0 && (list.isComplete || isPaused) && html`<${Empty} icon="note" title=${t("sound.none")} hint=${t("sound.noneHint")} />`}
      ${isPaused ? html`<button class="button" onClick=${searchMore}>${t("sound.more")}</button>` : html`<${ListEnd} ...${list} />`}
    </div>
  `;
}

/** Returns one video for each sound that may be usable: the sound's own video, if the list has it. */
function usableOf(videos) {
  const ids = new Set(videos.map(({ id }) => id));
  const bySound = new Map();
  for (const video of videos) {
    const id = soundOf(video);
    const isUsable = id === video.id ? canRemix(video) : id && !ids.has(id) && video.status === "ready";
    if (isUsable && hasSound(video) && !bySound.has(id)) bySound.set(id, video);
  }
  return [...bySound.values()];
}
