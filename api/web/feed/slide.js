// One video of a feed, with its caption and actions.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { canFillScreen, isFullscreen, isWide, toggleFullscreen } from "./fullscreen.js";
import { GONE, UNREACHABLE, autoplay } from "./players.js";
import { beginPress, speed } from "./speed.js";
import { Timeline } from "./timeline.js";
import { account } from "../lib/account.js";
import { importModule } from "../lib/code.js";
import { bookmark, follow, like } from "../lib/reactions.js";
import { change, nameOf } from "../lib/records.js";
import { openPanel } from "../lib/route.js";
import { useFeature } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { short, t } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import {
  AUDIENCES,
  REMIX_ICONS,
  fillsScreen,
  isOwn,
  isUnplayable,
  isVeiled,
  isWithheld,
  photoCountOf,
  reloadVideo,
  statusOf,
  viewsOf,
} from "../lib/video.js";
import { conditions } from "../playback/scheduler.js";
import { MediaSourceClass } from "../playback/stream.js";
import { Avatar } from "../ui/avatar.js";
import { Cover } from "../ui/cover.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Later, showDialog } from "../ui/later.js";
import { showNotice } from "../ui/notice.js";
import { share } from "../ui/share.js";
import { UserLine, UserText } from "../ui/text.js";

/** Two taps within this time like the video; a single one pauses it. */
const DOUBLE_TAP_MS = 260;
/** A press on these is neither a tap on the video nor a hold. */
const CONTROLS = "a, button, input, .failure, .is-veiled, .is-open";
/** So many new URLs are tried in a row. */
const RENEWALS_MAX = 3;
const UPRIGHT = 9 / 16;

const LABELS = { sensitive: "eyeOff", ai_generated: "sparkle" };
/** The icon of each kind of reason for a recommendation. */
export const REASONS = {
  similar: "sparkle",
  trending: "trend",
  new: "sparkle",
  following: "people",
  latest: "clock",
  seen: "eye",
};

/**
 * `reason` reports why the video is recommended, and `reposted_by` who reposted it, if that is why it is in the list.
 * @param {Props} props
 */
export function Slide({ video, player, screen, isCurrent, reason, reposted_by }) {
  useStore(account);
  const state = useRenewal(video, player, isCurrent);
  const hasVeil = isVeiled(video);
  useLayoutEffect(() => (hasVeil && isCurrent ? keepPaused(player.element) : undefined), [hasVeil, isCurrent, player]);
  const { hearts, burst } = useHearts();
  const ratio = ratioOf(video);
  // The first frame of a stream arrives as soon as a cover would.
  const isManual = !useStore(autoplay);
  const hasCover = isManual || hasVeil || !MediaSourceClass || !video.sources.some((it) => it.index_range);
  const onTap = useTaps({
    onSingle: () => player.toggle(),
    onDouble: (event) => {
      burst(event);
      if (!video.liked) like(video, true);
    },
  });
  const pressHandlers = useHold(player, isCurrent, onTap);
  return html`
    <div class="slide ${fillsScreen(video, ratio, screen) ? "is-filling" : ""} ${hasVeil ? "is-veiled" : ""}"
      style=${{ "--ratio": ratio }} inert=${!isCurrent} ...${pressHandlers}>
      <div class="stage">
        ${
          hasCover &&
          html`
          <${Cover} video=${video} class="cover" isLarge=${isManual && isCurrent && conditions().quality !== "saver"}
            onLoad=${(event) => measure(video, event.target)} />
        `
        }
        <${Picture} player=${player} video=${video} />
      </div>
      <div class="overlay">
        ${
          hasVeil
            ? html`<${SensitiveOverlay} video=${video} player=${player} />`
            : html`<${State} name=${isCurrent ? state : "playing"} video=${video} player=${player} />`
        }
        <${Caption} video=${video} reason=${reason} reposter=${reposted_by}>
          ${!hasVeil && html`<${Playback} video=${video} reason=${reason} player=${isCurrent ? player : null} />`}
        <//>
        <${Actions} video=${video} reason=${reason} />
        ${isCurrent && !hasVeil && html`<${Timeline} player=${player} />`}
      </div>
      ${hearts}
    </div>
  `;
}

/** Returns the width of a video divided by its height. */
export function ratioOf(video) {
  return video.ratio ?? (video.width / video.height || UPRIGHT);
}

/** Returns the player's state. Before it shows a failure, it reloads the video, whose URLs may have changed. */
function useRenewal(video, player, isCurrent) {
  const state = useStore(player.state);
  const [isFinal, setFinal] = useState(false);
  const renewals = useRef(0);
  if (state === "playing") renewals.current = 0;
  const hasFailed = isCurrent && player.video === video && [GONE, UNREACHABLE].includes(state);
  useEffect(() => {
    if (!hasFailed) return;
    let isOver = false;
    // The host changes with the node that responds.
    const file = (url) => url.replace(/^.*?\/media\//, "");
    reloadVideo(video).then((result) => {
      if (isOver) return;
      const urls = [video.play_url, ...(video.sources ?? []).map(({ url }) => url)];
      const isRenewed = !urls.map(file).includes(file(player.url));
      if (isRenewed && renewals.current++ < RENEWALS_MAX) return player.retry();
      // Unless the video itself is gone, the player keeps trying.
      if (!result.isNotFound && !isWithheld(video)) player.state.value = UNREACHABLE;
      setFinal(true);
    });
    return () => {
      isOver = true;
      setFinal(false);
    };
  }, [hasFailed]);
  return hasFailed && !isFinal ? "loading" : state;
}

/** Pauses the element whenever something starts it. Returns a function that cancels it. */
function keepPaused(element) {
  const pause = () => element.pause();
  pause();
  element.addEventListener("play", pause);
  return () => element.removeEventListener("play", pause);
}

/**
 * The warning in front of a sensitive video.
 * @param {Props} props
 */
function SensitiveOverlay({ video, player }) {
  const reveal = () => {
    change(video, { isRevealed: true });
    // The `play` event follows in a later task, when the video is no longer kept paused.
    player.play();
  };
  return html`
    <div class="veil">
      <${Icon} name="eyeOff" />
      <h2>${t("sensitiveContent")}</h2>
      <p>${t("sensitiveHint")}</p>
      <button class="button" onClick=${reveal}>${t("watchAnyway")}</button>
    </div>
  `;
}

/**
 * Puts the shared <video> element here, unless it shows another video by now.
 * @param {Props} props
 */
function Picture({ player, video }) {
  const place = useRef(null);
  useLayoutEffect(() => {
    const { element } = player;
    if (element.parentNode === place.current) return;
    // Where it exists, `moveBefore` lets a video play on.
    if (element.isConnected && place.current.moveBefore) place.current.moveBefore(element, null);
    else place.current.append(element);
  }, [player, video]);
  return html`<div class="picture" ref=${place}></div>`;
}

/** The cover loads before the video, and has its shape. */
function measure(video, { naturalWidth, naturalHeight }) {
  if (!video.ratio && naturalHeight) change(video, { ratio: naturalWidth / naturalHeight });
}

/** @param {Props} props */
function State({ name, video, player }) {
  if (isUnplayable(video)) return html`<${Later} page="feed/unplayable#Unplayable" video=${video} player=${player} />`;
  if (name === "playing") return null;
  if (name === "loading") return html`<div class="spinner" aria-hidden="true"></div>`;
  if (name === "paused") {
    // Keyboards and screen readers have the feed's button.
    return html`
      <button class="play" aria-hidden="true" tabindex="-1" onClick=${() => player.play()}><${Icon} name="play" /></button>
    `;
  }
  return html`
    <div class="failure" role="alert">
      <p>${t(name)}</p>
      ${name === UNREACHABLE && html`<button class="button" onClick=${() => player.retry()}>${t("retry")}</button>`}
      ${
        name !== GONE &&
        video.download_url &&
        html`<button class="button" onClick=${() => save(video)}>${t("download")}</button>`
      }
    </div>
  `;
}

function save(video) {
  importModule("pages/save_video.js").then(
    ({ saveVideo }) => saveVideo(video),
    () => showNotice(t("videoNotSaved")),
  );
}

/**
 * The author, the title and the description. `children` are placed above them.
 * @param {Props} props
 */
function Caption({ video, reason, reposter, children }) {
  const [isLong, setLong] = useState(false);
  const [isOpen, setOpen] = useState(false);
  const text = useRef(null);
  const views = viewsOf(video);
  useEffect(() => setLong(text.current.scrollHeight > text.current.clientHeight + 2), [video.title, video.description]);
  return html`
    <div class="caption">
      ${children}
      ${
        REASONS[reason?.kind] &&
        html`
        <button class="reason" title=${t("whyThisVideo")} onClick=${() => showDialog("pages/recommendations#WhyThisVideo", { video, reason })}>
          <${Icon} name=${REASONS[reason.kind]} />
          <span>${t(reason.title ? "becauseYouWatched" : `recommended.${reason.kind}`, reason)}</span>
        </button>
      `
      }
      ${
        reposter &&
        html`
        <a class="reason" href="#/user/${reposter.id}">
          <${Icon} name="repost" /><span>${t("repostedBy", { name: nameOf(reposter) })}</span>
        </a>
      `
      }
      <${Badges} video=${video} />
      <div class="byline">
        <${UserLine} as="a" class="author" href="#/user/${video.author.id}" text=${video.author.display_name || `@${video.author.name}`} />
        <time datetime=${video.created_at}>${ago(video.created_at)}</time>
        ${views > 0 && html`<span class="views">${t("views", { count: views, short: short(views) })}</span>`}
      </div>
      <${UserText} ref=${text} class=${isOpen ? "is-open" : "is-short"} tabindex=${isOpen ? 0 : undefined}
        tags=${video.tags} mentions=${video.mentions} text=${`${video.title}\n${video.description}`.trim()} />
      ${
        isLong &&
        html`
        <button class="more" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
          ${t(isOpen ? "less" : "more")}
        </button>
      `
      }
      <${SoundLink} video=${video} />
    </div>
  `;
}

/**
 * Names the video's sound or source, and leads to its page.
 * @param {Props} props
 */
function SoundLink({ video }) {
  const own = { kind: "sound", source_id: video.id, source_author: video.author };
  const { kind, source_id, source_author } = video.remix ?? own;
  if (!useFeature("remixes") || !source_author || !REMIX_ICONS[kind]) return null;
  return html`
    <a class="sound-link" href="#/sound/${source_id}">
      <${Icon} name=${REMIX_ICONS[kind]} /><span>${t(`remix.with.${kind}`, { name: `@${source_author.name}` })}</span>
    </a>
  `;
}

/**
 * The status, the audience unless it is everyone, and the labels.
 * @param {Props} props
 */
export function Badges({ video }) {
  const badges = [
    statusOf(video),
    video.audience !== "public" && AUDIENCES[video.audience] && [AUDIENCES[video.audience], `badge.${video.audience}`],
    ...video.labels.map((label) => LABELS[label] && [LABELS[label], `badge.${label}`]),
  ].filter(Boolean);
  return (
    badges.length > 0 &&
    html`
    <ul class="badges">${badges.map(([icon, text]) => html`<li><${Icon} name=${icon} />${t(text)}</li>`)}</ul>
  `
  );
}

/** @param {Props} props */
function Actions({ video, reason }) {
  const { author } = video;
  const openMenu = () => showDialog("pages/video_menu#VideoMenu", { video, reason });
  const openShare = () =>
    account.value ? showDialog("pages/share_video#ShareVideo", { video }) : share(video.title, video.share_url);
  return html`
    <div class="actions">
      <div class="portrait">
        <a href="#/user/${author.id}" aria-label=${`@${author.name}`}>
          <${Avatar} user=${author} />
        </a>
        ${
          !isOwn(video) &&
          !author.followed &&
          !author.requested &&
          html`
          <button aria-label="${t("follow")} @${author.name}" onClick=${() => follow(author, true)}>
            <${Icon} name="plus" />
          </button>
        `
        }
      </div>
      <button class="action like" aria-pressed=${video.liked} onClick=${() => like(video, !video.liked)}>
        <${Icon} name="heart" /><span class="off-screen">${t("like")}</span> ${short(video.like_count)}
      </button>
      <button class="action" onClick=${() => openPanel("comments")}>
        <${Icon} name="comment" /><span class="off-screen">${t("comments")}</span> ${short(video.comment_count)}
      </button>
      <button class="action bookmark" aria-pressed=${video.bookmarked} onClick=${() => bookmark(video, !video.bookmarked)}>
        <${Icon} name="bookmark" />${t("bookmark")}
      </button>
      <button class="action" onClick=${openShare}>
        <${Icon} name="share" />${t("share")}
      </button>
      <button class="action" onClick=${openMenu}><${Icon} name="dots" />${t("moreActions")}</button>
    </div>
  `;
}

/**
 * Shows captions and their button, counts photos, offers full screen for a wide video, and shows an unusual speed.
 * @param {Props} props
 */
function Playback({ video, reason, player }) {
  const element = player?.element ?? null;
  const total = photoCountOf(video);
  const photos = useModule("feed/photos.js", total > 1, element);
  const captions = useModule("feed/captions.js", video.captions.length > 0, element);
  useModule("feed/decoder.js", video.sources.at(-1)?.kind === "av1", element);
  const chosen = useStore(speed);
  const canExpand = !useStore(isFullscreen) && isWide(video) && canFillScreen(video);
  const openMenu = () => showDialog("pages/video_menu#VideoMenu", { video, reason });
  const button = (icon, text, onClick) =>
    html`<button class="reason" onClick=${onClick}><${Icon} name=${icon} /><span>${text}</span></button>`;
  return html`
    ${captions && html`<${captions.FeedCaptions} video=${video} element=${element} />`}
    <div class="playback">
      ${photos && html`<${photos.PhotoCounter} total=${total} player=${player} />`}
      ${captions && html`<${captions.CaptionsButton} />`}
      ${canExpand && button("expand", t("fullscreen"), () => toggleFullscreen(video))}
      ${chosen !== 1 && button("speed", t("speed.value", { speed: chosen }), openMenu)}
    </div>
  `;
}

/**
 * Returns a module that only some videos need, once it is loaded. After a failure, it loads when `element` changes.
 * @type {(name: string, isNeeded: boolean, element: HTMLVideoElement | null) => any}
 */
function useModule(name, isNeeded, element) {
  const [module, setModule] = useState(null);
  useEffect(() => {
    if (isNeeded) importModule(name).then(setModule, console.warn);
  }, [isNeeded, element]);
  return isNeeded && module;
}

/** Returns the handlers that play faster while the video is held. They pass other clicks to `onTap`. */
function useHold(player, isCurrent, onTap) {
  const press = useRef(null);
  useLayoutEffect(() => () => press.current?.end(), [isCurrent]);
  return {
    onPointerDown: (event) => {
      press.current?.end();
      const canHold = event.isPrimary && event.button === 0 && !event.target.closest(CONTROLS);
      press.current = canHold ? beginPress(event, player.element) : null;
    },
    onClick: (event) => {
      if (!press.current?.wasHeld) onTap(event);
      press.current = null;
    },
  };
}

/** Tells single taps from quick ones, of which each but the first is double. Taps on links and buttons are neither. */
function useTaps({ onSingle, onDouble }) {
  const waiting = useRef(null);
  return (event) => {
    if (event.target.closest(CONTROLS)) return;
    const isDouble = waiting.current !== null;
    clearTimeout(waiting.current);
    waiting.current = setTimeout(() => {
      waiting.current = null;
      if (!isDouble) onSingle();
    }, DOUBLE_TAP_MS);
    if (isDouble) onDouble(event);
  };
}

/** Hearts that rise where the video was tapped. */
function useHearts() {
  const [hearts, setHearts] = useState([]);
  const burst = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    const heart = { id: event.timeStamp, left: event.clientX - box.left, top: event.clientY - box.top };
    setHearts((hearts) => [...hearts, heart]);
  };
  const shown = hearts.map(
    ({ id, left, top }) => html`
    <span key=${id} class="burst" style=${{ left: `${left}px`, top: `${top}px` }}
      onAnimationEnd=${() => setHearts((hearts) => hearts.filter((heart) => heart.id !== id))}>
      <${Icon} name="heart" />
    </span>
  `,
  );
  return { hearts: shown, burst };
}
