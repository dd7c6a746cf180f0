// The parts of the upload form for a photo post: choosing the photos, ordering them, and showing them in turn.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { isolated } from "../lib/direction.js";
import { addPhotos, adding, loadPhotos, moved, photosMax, photosOf, setPhotos } from "../lib/photos.js";
import { useStore } from "../lib/store.js";
import { language, t } from "../lib/texts.js";
import { PHOTO_MS } from "../lib/video.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";

/** Without HEIC in this list, an iPhone converts its photos to JPEG. */
const TYPES = "image/jpeg,image/png,image/webp,image/avif";
const THUMBNAIL_PX = 144;
const SLIDE_PX = 720;
const TICK_MS = 50;
/** A pointer that moves less than this only selects a photo. */
const DRAG_PX = 8;
const STEPS = { ArrowLeft: -1, ArrowRight: 1 };

/** Opens the system's chooser, and calls `onChosen` with the files. */
export function pickPhotos(onChosen) {
  const input = Object.assign(document.createElement("input"), { type: "file", accept: TYPES, multiple: true });
  input.hidden = true;
  input.addEventListener("cancel", () => input.remove());
  input.addEventListener("change", () => {
    input.remove();
    if (input.files.length > 0) onChosen([...input.files]);
  });
  // Safari reports no choice for an input outside the document.
  document.body.append(input);
  input.click();
}

/** Returns the photos of a draft, or `undefined` if it has none, or until they are read. */
export function usePhotos({ file, source }) {
  const [, setLoaded] = useState(null);
  useEffect(() => {
    if (file && source.hasPhotos) loadPhotos(file).then(setLoaded, console.warn);
  }, [file]);
  return photosOf(file);
}

/** Reports the progress of the last choice of photos, and those that were left out. */
export function PhotoProblems() {
  const { left, unreadable, excess } = useStore(adding);
  const names = new Intl.ListFormat(language()).format(unreadable.map(isolated));
  return html`
    ${left > 0 && html`<small role="status">${t("photos.adding", { count: left })}</small>`}
    ${unreadable.length > 0 && html`<p class="problem" role="alert">${t("photos.unreadable", { names })}</p>`}
    ${excess > 0 && html`<p class="problem" role="alert">${t("photos.excess", { count: excess, max: photosMax() })}</p>`}
  `;
}

/** The photos in their order. One is selected, which buttons and arrow keys move. `onSelect` gets its index. */
export function PhotoList({ photos, disabled, onSelect }) {
  const [chosen, setChosen] = useState(null);
  const [announcement, setAnnouncement] = useState("");
  const list = useRef(null);
  const isAdding = useStore(adding).left > 0;
  const index = Math.max(0, photos.indexOf(chosen));
  const select = (photo, at) => {
    setChosen(photo);
    onSelect(at);
  };
  const move = (from, to) => {
    if (disabled || to < 0 || to >= photos.length || to === from) return;
    setPhotos(moved(photos, from, to));
    select(photos[from], to);
    setAnnouncement(t("photos.moved", { number: to + 1, total: photos.length }));
  };
  const remove = () => {
    const others = photos.toSpliced(index, 1);
    const next = Math.min(index, others.length - 1);
    setPhotos(others);
    select(others[next], next);
    setAnnouncement(t("photos.removed"));
  };
  const onKeyDown = (from) => (event) => {
    if (!STEPS[event.key] || event.altKey || event.metaKey) return;
    event.preventDefault();
    const button = event.currentTarget;
    move(from, from + STEPS[event.key]);
    // An element that is moved in the document loses the focus.
    requestAnimationFrame(() => button.focus());
  };
  const { drag, onPointerDown } = useDrag(list, move);
  const shown = drag ? moved(photos, drag.from, drag.to) : photos;
  const tool = (icon, text, onClick, isPossible = true) => html`
    <button class="plain" aria-label=${t(text)} title=${t(text)} aria-disabled=${disabled || !isPossible}
      data-removes=${onClick === remove ? "" : undefined} onClick=${() => disabled || onClick()}><${Icon} name=${icon} /></button>
  `;
  return html`
    <div class="photos" role="group" aria-label=${t("photos")}>
      <ul ref=${list}>
        ${photos.map(
          (photo, at) => html`
          <li key=${photo} style=${{ order: shown.indexOf(photo) }} class=${drag?.from === at ? "is-dragged" : ""}>
            <button aria-label=${t("photos.one", { number: at + 1, total: photos.length })} aria-pressed=${at === index}
              disabled=${disabled} onClick=${() => select(photo, at)} onKeyDown=${onKeyDown(at)} onPointerDown=${onPointerDown(at)}>
              <${Picture} photo=${photo} width=${THUMBNAIL_PX} /><b aria-hidden="true">${shown.indexOf(photo) + 1}</b>
            </button>
          </li>
        `,
        )}
        ${
          photos.length < photosMax() &&
          html`
          <li key="add" class="add" style=${{ order: photos.length }}>
            <button aria-label=${t("photos.add")} title=${t("photos.add")} disabled=${disabled || isAdding} onClick=${() => pickPhotos(addPhotos)}>
              <${Icon} name="plus" />
            </button>
          </li>
        `
        }
      </ul>
      <div class="tools">
        <small>${t("photos.hint")}</small>
        ${tool("back", "photos.earlier", () => move(index, index - 1), index > 0)}
        ${tool("forward", "photos.later", () => move(index, index + 1), index < photos.length - 1)}
        ${tool("close", "photos.remove", remove)}
      </div>
      <p class="off-screen" role="status">${announcement}</p>
    </div>
  `;
}

/** Shows the photos as the video will, because browsers cannot play its file. `onMeasured` is that of `FileVideo`. */
export function Slideshow({ photos, onMeasured }) {
  const clock = useMemo(() => new SlideshowClock(), []);
  const [index, setIndex] = useState(0);
  clock.duration = (photos.length * PHOTO_MS) / 1_000;
  useEffect(() => {
    onMeasured({ preview: clock, origin: 0, durationMs: clock.duration * 1_000 });
    const timer = setInterval(() => setIndex(Math.floor((clock.currentTime * 1_000) / PHOTO_MS)), TICK_MS);
    return () => clearInterval(timer);
  }, []);
  return html`<${Picture} photo=${photos[index] ?? photos[0]} width=${SLIDE_PX} />`;
}

/** Has the members of a looping <video> element that `MixPlayer` uses. */
class SlideshowClock {
  duration = 0;
  paused = true;
  #positionS = 0;
  #positionAt = 0;

  get currentTime() {
    const elapsedS = this.paused ? 0 : (performance.now() - this.#positionAt) / 1_000;
    return (this.#positionS + elapsedS) % this.duration;
  }

  set currentTime(seconds) {
    this.#positionS = seconds;
    this.#positionAt = performance.now();
  }

  async play() {
    this.#setPaused(false);
  }

  pause() {
    this.#setPaused(true);
  }

  #setPaused(paused) {
    const position = this.currentTime;
    this.paused = paused;
    this.currentTime = position;
  }
}

/** Draws a photo on a canvas, because the Content Security Policy allows no `blob:` images. */
function Picture({ photo, width }) {
  const canvas = useRef(null);
  useLayoutEffect(() => {
    let isWanted = true;
    const draw = (image) => {
      if (isWanted) {
        const height = Math.round((width * image.height) / image.width);
        canvas.current.height = height;
        canvas.current.getContext("2d").drawImage(image, 0, 0, width, height);
      }
      image.close();
    };
    createImageBitmap(photo, { resizeWidth: width, resizeQuality: "medium" }).then(draw, console.warn);
    return () => {
      isWanted = false;
    };
  }, [photo]);
  return html`<canvas ref=${canvas} width=${width}></canvas>`;
}

/** Lets a pointer drag the items of `list`. `drag` has the indexes `from` and `to` until `onDrop` gets them. */
function useDrag(list, onDrop) {
  const [drag, setDrag] = useState(null);
  const latest = useRef(null);
  latest.current = onDrop;
  const onPointerDown = (from) => (down) => {
    if (!down.isPrimary || down.button !== 0) return;
    const places = [...list.current.querySelectorAll("li:not(.add)")].map((item) => item.getBoundingClientRect());
    const ended = new AbortController();
    let to = from;
    const follow = ({ clientX: x, clientY: y }) => {
      if (Math.hypot(x - down.clientX, y - down.clientY) < DRAG_PX && to === from) return;
      const distances = places.map((it) => Math.hypot(it.x + it.width / 2 - x, it.y + it.height / 2 - y));
      to = distances.indexOf(Math.min(...distances));
      setDrag({ from, to });
    };
    const end = ({ type }) => {
      ended.abort();
      setDrag(null);
      if (type === "pointerup") latest.current(from, to);
    };
    addEventListener("pointermove", follow, { signal: ended.signal });
    for (const type of ["pointerup", "pointercancel"]) addEventListener(type, end, { signal: ended.signal });
  };
  return { drag, onPointerDown };
}
