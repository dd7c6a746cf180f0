// The feed: one video fills the screen, and a swipe, the mouse wheel or a key moves to the next. It uses the
// browser's scroll snapping.
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { isFullscreen, isWide, leaveFullscreen, lockLandscape, toggleFullscreen } from "./fullscreen.js";
import { useFeedKeys } from "./keys.js";
import { expect, isLoud, pauseAll, playerAt, setSound, watch } from "./players.js";
import { acceptControls, showMetadata } from "./session.js";
import { Slide, ratioOf } from "./slide.js";
import { HELD_SPEED, isHeld, stepSpeed } from "./speed.js";
import { following, forYou, newest, reasonFor, startingWith } from "./videos.js";
import { skipView } from "./views.js";
import { account, isLoggedIn, linkKeys } from "../lib/account.js";
import { isCutOff } from "../lib/outage.js";
import { like } from "../lib/reactions.js";
import { useRecords } from "../lib/records.js";
import { canGoBack, closePanel, openPanel, pageVisit, panel, query, rename, route, shownRoute } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";
import { isVeiled } from "../lib/video.js";
import { useKeptState } from "../lib/visits.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Later, showDialog } from "../ui/later.js";
import { showNotice } from "../ui/notice.js";
import { BackButton } from "../ui/subpage.js";

/** The next page is loaded when so few videos are left. */
const LEFT_MIN = 5;
/** Only the videos next to the current one are drawn. */
const DRAWN = 1;
const NO_VIDEOS = [];

/** The account that was told during this visit that no unseen videos are left. */
let caughtUp = null;

/**
 * `onWatch` gets each video that comes on the screen. `linked` has the ids of a `video` and of the `comment` to show
 * first. `children` are placed above the videos.
 */
export function Feed({ list, onWatch, linked, children }) {
  useStore(list.changes);
  useRecords();
  const { place } = list;
  const { ratio: size, box } = useSize();
  const opened = useStore(panel);
  const isTalking = opened === "comments";
  // The suggestions of an empty feed stay after the first follow, so that the viewer can choose more people.
  const [isChoosing, setChoosing] = useKeptState("choosing", false);
  const videos = isChoosing ? NO_VIDEOS : list.items;
  const video = videos[place];
  const isAwaited = videos.length === 0 && !list.failure && !list.isComplete;

  const scrollTo = useCallback((place) => {
    const article = box.current.children[place];
    article?.scrollIntoView({ behavior: isCalm() ? "instant" : "smooth" });
    // A screen reader then reports what the video is.
    if (box.current.contains(document.activeElement)) article?.focus({ preventScroll: true });
  }, []);

  // Back to where this list was left, also after it was loaded again.
  useLayoutEffect(() => {
    jumpTo(box.current, list.place);
  }, [list, videos[0], list.moves]);

  useLayoutEffect(() => {
    if (video) {
      watch(videos, place);
      onWatch?.(video);
    } else if (!isAwaited || !playerAt(0).firstId) {
      // The video of boot.js plays on while its list loads.
      pauseAll();
    }
  }, [list, place, video, isAwaited]);
  useEffect(() => {
    if (video) expect(videos, place);
  }, [videos]);
  useEffect(() => {
    if (list.entries.get(video?.id)?.reason?.kind !== "seen" || caughtUp === account.value?.id) return;
    caughtUp = account.value?.id;
    showNotice(t("caughtUp"));
  }, [video]);
  // Pages can be short, so one may not be enough.
  useEffect(() => {
    if (videos.length - place <= LEFT_MIN && !list.failure) list.more();
  }, [list, place, videos]);
  useEffect(() => {
    if (!list.failure) return;
    addEventListener("online", list.more);
    return () => removeEventListener("online", list.more);
  }, [list, list.failure]);
  useEffect(() => {
    // Someone may have posted since.
    if (list.isEmpty || (list.isStale && place === 0 && !onWatch)) list.showNewest();
    return list.watch({ isPlaying: true });
  }, [list]);
  // Before the next page starts a video or loads the watch history.
  useLayoutEffect(() => pauseAll, []);
  useEffect(() => followVisibility(box.current, (place) => moveTo(list, place)), [videos]);
  // Firefox 115 lacks `:has()`.
  useLayoutEffect(() => {
    document.body.classList.add("is-watching");
    return () => document.body.classList.remove("is-watching");
  }, []);

  useSystemControls(list, videos, box);
  useFeedKeys({
    move: (step) => scrollTo(Math.max(0, Math.min(videos.length, place + step))),
    like: () => video && like(video, !video.liked),
    comments: () => (isTalking ? closePanel() : video && openPanel("comments")),
    pause: () => video && playerAt(place).toggle(),
    skip: (steps) => video && playerAt(place).skip(steps),
    sound: () => setSound(!isLoud.value),
    speed: stepSpeed,
    fullscreen: () => toggleFullscreen(video),
    help: showShortcuts,
    close: closePanel,
  });

  return html`
    <div class="watch">
      <div class="theatre">
        ${children}
        <${FullscreenExit} video=${video} />
        <${HeldSpeed} />
        <div class="feed" role="feed" aria-label=${t("feed")} aria-busy=${list.isLoading} ref=${box} tabindex="-1">
          ${videos.map(
            (video, at) => html`
            <article key=${video.id} tabindex=${at === place ? 0 : -1} aria-posinset=${at + 1} aria-setsize="-1"
              aria-label=${t("videoBy", { name: video.author.name, title: video.title })}>
              ${
                Math.abs(at - place) <= DRAWN &&
                html`
                <${Slide} video=${video} player=${playerAt(at)} screen=${size} isCurrent=${at === place}
                  reason=${reasonFor(list, video)} reposted_by=${list.entries.get(video.id)?.reposted_by} />
              `
              }
            </article>
          `,
          )}
          <${End} list=${list} isDistant=${place < videos.length - 1} key=${`end ${videos.length}`}
            isChoosing=${isChoosing} setChoosing=${setChoosing} />
        </div>
        ${
          videos.length > 0 &&
          html`
          ${video && html`<${CornerButtons} video=${video} player=${playerAt(place)} />`}
          <${Steps} isFirst=${place === 0} isLast=${place >= videos.length} move=${(step) => scrollTo(place + step)} />
        `
        }
      </div>
      ${isTalking && video && html`<${Later} page="pages/comments#Comments" onClose=${closePanel} video=${video} linked=${linked} key=${video.id} />`}
    </div>
  `;
}

/** A link leads to its video and comment, but Back leads to where the viewer has gone from there. */
export function LinkedVideo() {
  const visit = useStore(pageVisit);
  return html`<${LinkedFeed} visit=${visit} key=${visit} />`;
}

/** @param {{ visit: string }} props */
function LinkedFeed({ visit }) {
  const [{ list, linked }] = useState(() => {
    const id = route.value[1];
    const { key = null, comment } = Object.fromEntries(new URLSearchParams(query.value));
    return { list: startingWith(id, key, visit), linked: /^\d+$/.test(comment) ? { video: id, comment } : null };
  });
  useLayoutEffect(() => {
    if (linked && !list.firstPage) openPanel("comments");
  }, []);
  const onWatch = ({ id }) => {
    const key = linkKeys.get(id);
    if (id !== shownRoute.value[1]) rename(`/video/${id}${key ? `?${new URLSearchParams({ key })}` : ""}`);
  };
  return html`
    ${canGoBack() && html`<${BackButton} parent="/" variant="leave round" />`}
    <${Feed} list=${list} linked=${linked} onWatch=${onWatch} />
  `;
}

/**
 * Follows the viewer to another place.
 * @type {(list: import("../lib/list.js").List, place: number) => void}
 */
function moveTo(list, place) {
  const video = list.items[list.place];
  const isDeclined = video && (isVeiled(video) || playerAt(list.place).state.value === "paused");
  if (isDeclined && place !== list.place) skipView();
  list.moveTo(place);
}

/** What follows the last video. Its element must stay the same, because `followVisibility` observes it. */
function End({ list, isDistant, isChoosing, setChoosing }) {
  // Without recommendations, only the newest videos tell whether the site has any.
  useStore(newest.changes);
  useEffect(() => {
    if (list === forYou && list.isEmpty && newest.items.length === 0) newest.refresh();
  }, [list, list.items]);
  if (isChoosing || (list === following && list.isEmpty)) {
    return html`
      <article aria-label=${t("noFollowed")}>
        <${Later} page="pages/suggestions#NobodyFollowed" isChoosing=${isChoosing} setChoosing=${setChoosing} />
      </article>
    `;
  }
  // From far above, the Tab key would jump to its buttons.
  if (isDistant || (!list.isComplete && !list.failure)) {
    return html`<article class="end" aria-label=${t("loading")}><div class="spinner"></div></article>`;
  }
  const { icon, title, hint, action } = list.failure ? failureOf(list) : endOf(list);
  return html`
    <article class="end" aria-label=${t(title)}>
      <${Icon} name=${icon} />
      <h2>${t(title)}</h2>
      ${hint && html`<p>${hint}</p>`}
      ${action}
    </article>
  `;
}

/** @typedef {{ icon: string, title: string, hint?: string, action: any }} Ending */

/**
 * Says why a list does not continue: its video is missing, or it has failed.
 * @type {(list: import("../lib/list.js").List) => Ending}
 */
function failureOf(list) {
  const { failure } = list;
  const isEmpty = list.items.length === 0;
  if (isEmpty && failure.isNotFound) {
    const logIn = html`<button class="link" onClick=${() => isLoggedIn("logInTo.watch")}>${t("logInIfShared")}</button>`;
    const action = html`<a class="button" href="#/">${t("watchOthers")}</a>${!account.value && logIn}`;
    // The API does not reveal whether a private video exists.
    return { icon: "eyeOff", title: "videoGone", hint: t("videoGoneHint"), action };
  }
  const action = html`
    ${list !== newest && isCutOff.value && html`<a class="button main" href="#/latest">${t("watchLatest")}</a>`}
    <button class="button" onClick=${() => (isEmpty ? list.showNewest() : list.more())}>${t("retry")}</button>
  `;
  return {
    icon: "warning",
    title: failure.isUnanswered ? "noConnection" : "videosFailed",
    hint: explain(failure),
    action,
  };
}

/**
 * Says what the end of a complete list means.
 * @type {(list: import("../lib/list.js").List) => Ending}
 */
function endOf(list) {
  if (![forYou, following, newest].includes(list)) {
    return { icon: "check", title: "listEnd", action: html`<a class="button" href="#/">${t("watchOthers")}</a>` };
  }
  // The recommendations may omit videos that the site has.
  const mayOmit = list === forYou && account.value;
  if (list.isEmpty && (!mayOmit || newest.isEmpty)) {
    const action = html`<a class="button main" href="#/upload">${t("firstUpload")}</a>`;
    return { icon: "film", title: "noVideos", hint: t("noVideosHint"), action };
  }
  const again = html`<button class="button main" onClick=${startAgain}>${t("startAgain")}</button>`;
  const more = html`
    ${mayOmit && html`<a class="button main" href="#/latest">${t("watchLatest")}</a>`}
    <button class="button" onClick=${() => list.showNewest()}>${t("lookForMore")}</button>
  `;
  return {
    icon: "check",
    title: "caughtUp",
    hint: t("caughtUpHint"),
    action: list === forYou && !list.isEmpty ? again : more,
  };
}

function startAgain() {
  caughtUp = account.value?.id;
  forYou.restart();
}

/** Sound and Pause, in a box that covers the current video but does not scroll with it. */
function CornerButtons({ video, player }) {
  return html`
    <div class="over-feed" style=${{ "--ratio": ratioOf(video) }}>
      <div class="over-video">
        <${SoundButton} />
        ${!isVeiled(video) && html`<${PauseButton} player=${player} />`}
      </div>
    </div>
  `;
}

function SoundButton() {
  const isOn = useStore(isLoud);
  return html`
    <button class="sound round" aria-label=${t(isOn ? "soundOff" : "soundOn")} onClick=${() => setSound(!isOn)}>
      <${Icon} name=${isOn ? "soundOn" : "soundOff"} />
    </button>
  `;
}

/** It is one button in both states and for all videos, so that it keeps the focus. */
function PauseButton({ player }) {
  const action = useStore(player.state) === "paused" ? "play" : "pause";
  return html`
    <button class="toggle round" aria-label=${t(action)} onClick=${() => player[action]()}><${Icon} name=${action} /></button>
  `;
}

/** Full screen also ends with the feed. */
function FullscreenExit({ video }) {
  const isOn = useStore(isFullscreen);
  const isLandscape = isOn && video && isWide(video);
  useLayoutEffect(() => leaveFullscreen, []);
  useEffect(() => (isLandscape ? lockLandscape() : undefined), [isLandscape]);
  if (!isOn) return null;
  return html`
    <button class="leave collapse round" aria-label=${t("fullscreen.exit")} onClick=${leaveFullscreen}><${Icon} name="collapse" /></button>
  `;
}

function HeldSpeed() {
  return (
    useStore(isHeld) &&
    html`<p class="reason held"><${Icon} name="speed" />${t("speed.value", { speed: HELD_SPEED })}</p>`
  );
}

function showShortcuts() {
  showDialog("pages/shortcuts#Shortcuts");
}

/** For a mouse without a wheel. */
function Steps({ isFirst, isLast, move }) {
  return html`
    <div class="steps">
      <button class="round" aria-label=${t("previous")} disabled=${isFirst} onClick=${() => move(-1)}>
        <${Icon} name="up" />
      </button>
      <button class="round" aria-label=${t("next")} disabled=${isLast} onClick=${() => move(1)}>
        <${Icon} name="down" />
      </button>
    </div>
    <button class="help plain" aria-label=${t("shortcuts")} title=${t("shortcuts")} onClick=${showShortcuts}>
      <${Icon} name="keyboard" />
    </button>
  `;
}

function useSystemControls(list, items, box) {
  const { place } = list;
  const video = items[place];
  const player = playerAt(place);
  // A hidden page has no animation frames, so it neither runs `useEffect` on time nor observes scrolling.
  useLayoutEffect(() => video && showMetadata(video, player.element), [video, video?.title, video?.isRevealed, player]);
  useLayoutEffect(() => {
    const move = (to) => () => {
      jumpTo(box.current, to);
      moveTo(list, to);
    };
    const [previous, next] = [place - 1, place + 1].map((to) => (items[to] ? move(to) : null));
    return video && acceptControls(player, { previous, next });
  }, [list, items, place]);
}

/** Without snapping, which would lead back to the video that was on the screen. */
function jumpTo(box, place) {
  box.style.scrollSnapType = "none";
  box.scrollTop = place * box.clientHeight;
  requestAnimationFrame(() => {
    box.style.scrollSnapType = "";
  });
}

function isCalm() {
  return matchMedia("(prefers-reduced-motion: reduce)").matches;
}

/** Calls `onPlace` with the place of the child that fills most of the box. */
function followVisibility(box, onPlace) {
  const observer = new IntersectionObserver(
    (entries) => {
      const shown = entries.find((entry) => entry.isIntersecting);
      if (shown) onPlace([...box.children].indexOf(shown.target));
    },
    { root: box, threshold: 0.6 },
  );
  for (const child of box.children) observer.observe(child);
  return () => observer.disconnect();
}

/** Returns width / height of an element, and the reference for it. */
function useSize() {
  const box = useRef(null);
  const [ratio, setRatio] = useState(9 / 16);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => setRatio(contentRect.width / contentRect.height));
    observer.observe(box.current);
    return () => observer.disconnect();
  }, []);
  return { ratio, box };
}
