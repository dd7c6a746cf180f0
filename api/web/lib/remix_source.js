// The source of the remix that is being made. Its file is downloaded whole, so that no take waits for the network.
import { useEffect, useMemo } from "preact/hooks";

import { read } from "./account.js";
import { onChanges } from "./changes.js";
import { downloadMedia } from "./download.js";
import { cacheVideo } from "./records.js";
import { canRemix, hasSound } from "./remixes.js";
import { route } from "./route.js";
import { loadSite, site } from "./site.js";
import { decodeSound, isInaudible } from "./speaker.js";
import { Store, useStore } from "./store.js";

/**
 * `sound` is the result of `decodeSound`. Whether it `isSilent` may be known only after the download.
 * @typedef {LoadedSource & { sound: AudioBuffer | null, isSilent: boolean }} Original
 */

/** The width of a duet's tile. */
const SIDE_MIN_PX = 360;
/** The file is kept while one of these pages is open. */
const PAGES = ["remix", "upload"];
const NONE = new Store(null);

/** @type {RemixSource | null} */
let latest = null;

/**
 * Loads the source with this `id`, if there is one. Each use checks again whether it may be remixed.
 * @returns {Original | null}
 */
export function useRemixSource(id) {
  const source = useMemo(() => (id ? sourceOf(id) : null), [id]);
  useEffect(() => {
    if (!source) return;
    const { load } = source.value;
    load();
    addEventListener("online", load);
    return () => removeEventListener("online", load);
  }, [source]);
  return useStore(source ?? NONE);
}

/** @extends {Store<Original>} */
class RemixSource extends Store {
  id;
  #released = new AbortController();
  #downloading = null;

  constructor(id) {
    super({
      video: null,
      url: null,
      sound: null,
      isSilent: false,
      percent: 0,
      problem: null,
      load: () => this.#load(),
    });
    this.id = id;
  }

  release() {
    this.#released.abort();
    if (this.value.url) URL.revokeObjectURL(this.value.url);
  }

  async #load() {
    if (this.value.problem === "failed") this.#set({ problem: null });
    let video;
    try {
      if (!site.value) await loadSite();
      video = cacheVideo(await read(`videos/${this.id}`));
    } catch (failure) {
      if (failure.isNotFound) this.#set({ video: null, problem: "gone" });
      else this.#fail();
      return;
    }
    if (!site.value) return this.#fail();
    this.#set({ video, isSilent: this.value.isSilent || !hasSound(video), problem: canRemix(video) ? null : "closed" });
    if (this.value.problem || this.value.url) return;
    this.#downloading ??= this.#download(video);
  }

  async #download(video) {
    const { signal } = this.#released;
    const onProgress = (part) => this.#set({ percent: Math.floor(100 * part) });
    try {
      const file = await downloadMedia(urlOf(video), { signal, onProgress });
      const sound = hasSound(video) ? await decodeSound(file, video.duration_ms) : null;
      const isSilent = this.value.isSilent || (sound !== null && isInaudible(sound));
      const problem = this.value.problem === "failed" ? null : this.value.problem;
      if (!signal.aborted) this.#set({ url: URL.createObjectURL(file), sound, isSilent, problem });
    } catch {
      this.#fail();
    }
    this.#downloading = null;
  }

  #fail() {
    if (!this.value.url && !this.value.problem) this.#set({ problem: "failed", percent: 0 });
  }

  #set(changes) {
    this.value = { ...this.value, ...changes };
  }
}

function sourceOf(id) {
  if (latest?.id !== id) release();
  latest ??= new RemixSource(id);
  return latest;
}

/** Returns the smallest file that fills a duet's tile. Renditions are listed from the largest. */
function urlOf({ sources, play_url }) {
  const renditions = sources.filter(({ kind }) => kind === "rendition");
  const chosen = renditions.findLast(({ width, height }) => Math.min(width, height) >= SIDE_MIN_PX) ?? renditions[0];
  return chosen?.url ?? play_url;
}

function release() {
  latest?.release();
  latest = null;
}

route.subscribe(([page]) => PAGES.includes(page) || release());
onChanges(["left"], release);
