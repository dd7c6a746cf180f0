// One video of a feed, with its caption and actions.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { GONE, UNREACHABLE } from "./players.js";
import { Timeline } from "./timeline.js";
import { account } from "../lib/account.js";
import { follow, like } from "../lib/reactions.js";
import { change } from "../lib/records.js";
import { openPanel } from "../lib/route.js";
import { reachable } from "../lib/server.js";
import { useStore } from "../lib/store.js";
import { short, t } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { share } from "../ui/share.js";

/** Two taps within this time like the video; a single one pauses it. */
const DOUBLE_TAP_MS = 260;
const UPRIGHT = 9 / 16;
/** A video that nearly has the shape of a phone's screen fills it, and loses at most this part. */
const CUT_MAX = 0.16;

export function Slide({ video, player, screen, isCurrent }) {
  const state = useStore(player.state);
  const [hearts, burst] = useHearts();
  const ratio = video.ratio ?? UPRIGHT;
  const cut = 1 - Math.min(ratio / screen, screen / ratio);
  const onTap = useTaps({
    onSingle: () => toggle(player),
    onDouble: (event) => {
      burst(event);
      if (!video.liked) like(video, true);
    },
  });
  return html`
    <div class="slide ${cut <= CUT_MAX ? "is-filling" : ""}" style=${{ "--ratio": ratio }}
      inert=${!isCurrent} onClick=${onTap}>
      <div class="stage">
        <img class="cover" src=${reachable(video.cover_url)} alt=""
          onLoad=${(event) => measure(video, event.target)} />
        <${Picture} player=${player} video=${video} />
      </div>
      <div class="overlay">
        <${State} name=${isCurrent ? state : "playing"} video=${video} player=${player} />
        <${Caption} video=${video} />
        <${Actions} video=${video} />
        ${isCurrent && html`<${Timeline} media=${player.element} />`}
      </div>
      ${hearts}
    </div>
  `;
}

/** Puts the shared <video> element here, unless it shows another video by now. */
function Picture({ player, video }) {
  const place = useRef();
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

function toggle(player) {
  if (player.element.paused) player.play();
  else player.element.pause();
}

function State({ name, video, player }) {
  if (name === "playing") return null;
  if (name === "loading") return html`<div class="spinner" aria-hidden="true"></div>`;
  if (name === "paused") {
    return html`
      <button class="play" aria-label=${t("play")} onClick=${() => player.play()}><${Icon} name="play" /></button>
    `;
  }
  return html`
    <div class="failure" role="alert">
      <p>${t(name)}</p>
      ${name === UNREACHABLE && html`<button class="button" onClick=${() => player.retry()}>${t("retry")}</button>`}
      ${name !== GONE && html`
        <a class="button" href=${reachable(video.play_url)} download="" target="_blank" rel="noopener">
          ${t("download")}
        </a>
      `}
    </div>
  `;
}

function Caption({ video }) {
  const [isLong, setLong] = useState(false);
  const [isOpen, setOpen] = useState(false);
  const text = useRef();
  useEffect(() => setLong(text.current.scrollHeight > text.current.clientHeight + 2), [video.title]);
  return html`
    <div class="caption">
      <div class="byline">
        <a class="author" href="#/user/${video.author.id}">${video.author.display_name || `@${video.author.name}`}</a>
        <time datetime=${video.created_at}>${ago(video.created_at)}</time>
      </div>
      <p ref=${text} class=${isOpen ? "" : "is-short"}>${video.title}</p>
      ${isLong && html`
        <button class="more" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
          ${t(isOpen ? "less" : "more")}
        </button>
      `}
    </div>
  `;
}

function Actions({ video }) {
  const { author } = video;
  const isOwn = useStore(account)?.id === author.id;
  return html`
    <div class="actions">
      <div class="portrait">
        <a href="#/user/${author.id}" aria-label=${`@${author.name}`}>
          <img class="avatar" src=${reachable(author.avatar_url)} alt="" />
        </a>
        ${!isOwn && !author.followed && html`
          <button aria-label="${t("follow")} @${author.name}" onClick=${() => follow(author, true)}>
            <${Icon} name="plus" />
          </button>
        `}
      </div>
      <button class="action like" aria-pressed=${video.liked} onClick=${() => like(video, !video.liked)}>
        <${Icon} name="heart" /><span class="off-screen">${t("like")}</span> ${short(video.like_count)}
      </button>
      <button class="action" onClick=${() => openPanel("comments")}>
        <${Icon} name="comment" /><span class="off-screen">${t("comments")}</span> ${short(video.comment_count)}
      </button>
      <button class="action" onClick=${() => share(video.title, video.share_url)}>
        <${Icon} name="share" />${t("share")}
      </button>
      ${isOwn && html`
        <button class="action" onClick=${() => openPanel("title")}><${Icon} name="pencil" />${t("edit")}</button>
      `}
    </div>
  `;
}

/** Tells single taps from quick ones, of which each but the first is double. Taps on links and buttons are neither. */
function useTaps({ onSingle, onDouble }) {
  const waiting = useRef(null);
  return (event) => {
    if (event.target.closest("a, button, input, .failure")) return;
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
  const shown = hearts.map(({ id, left, top }) => html`
    <span key=${id} class="burst" style=${{ left: `${left}px`, top: `${top}px` }}
      onAnimationEnd=${() => setHearts((hearts) => hearts.filter((heart) => heart.id !== id))}>
      <${Icon} name="heart" />
    </span>
  `);
  return [shown, burst];
}
