// The captions that an author edits. Unsaved lines stay in this browser, with the version from which they were made.
import { call, read } from "./account.js";
import { newKey } from "./keys.js";
import { cacheVideo } from "./records.js";
import { Store, keep, readStored, storedNames } from "./store.js";
import { loadCues } from "../feed/captions.js";

/** @typedef {{ start: number, end: number, text: string }} Cue Its times are seconds. */
/** @typedef {{ base: Cue[], cues: Cue[] }} Changes The `cues` that were made from the saved ones, `base`. */

const NEW_CUE_S = 2;
/** A new line gets at least this much time. */
const ROOM_MIN_S = 0.2;
const CHANGED_MEANWHILE = 3036;

/**
 * The captions of a video in one language. The value has the `cues` to show, or `null` until they are loaded, and
 * whether they are unsaved (`isUnsaved`). It `isMerged` if unsaved lines were carried over to a newer version.
 */
export class CaptionDraft extends Store {
  #video;
  #language;
  /** @type {Cue[] | null} */
  #saved = null;
  /** @type {Changes | null} */
  #changes;
  #loads = 0;

  /** @param {Schemas["Video"]} video */
  constructor(video, language) {
    super({ cues: null, isUnsaved: false, isMerged: false });
    this.#video = video;
    this.#language = language;
    this.#changes = readChanges(video, language);
    this.#show();
  }

  /** Reads the saved captions. Returns their `cues`, and their `track` if there is one. */
  async load() {
    const load = ++this.#loads;
    const loaded = await this.#fetch();
    if (load === this.#loads) this.#adopt(loaded.cues);
    return loaded;
  }

  /** @param {Cue[]} cues */
  edit(cues) {
    const base = this.#changes?.base ?? this.#saved;
    this.#keep(isSame(cues, base) ? null : { base, cues });
  }

  discard() {
    this.#keep(null);
  }

  /** Gives the unsaved lines to another language, unless one of the two has other captions. */
  moveTo(language) {
    const isSaved = this.#video.captions.some((it) => [language, this.#language].includes(it.language));
    if (!this.#changes || isSaved || readChanges(this.#video, language)) return;
    if (keep(prefixOf(this.#video) + language, this.#changes)) this.discard();
  }

  /**
   * Saves the lines, or replaces them with those of `file`. With `null`, or without lines, removes the captions. Throws
   * instead if they have changed since they were shown.
   * @param {Blob | null} [file]
   */
  async save(file) {
    const sent = this.#changes;
    const seen = sent?.base ?? this.#saved;
    const lines = this.value.cues;
    const body = file === undefined && lines.length > 0 ? new Blob([vttOf(lines)]) : (file ?? undefined);
    const { track, cues: current } = await this.load();
    if (seen && !isSame(current, seen) && !isSame(current, lines)) throw conflict();
    const path = /** @type {const} */ (`videos/${this.#video.id}/captions/${this.#language}`);
    const options = { query: { replaces: track ? track.version : "none" }, key: newKey() };
    try {
      await (body ? call("PUT", path, { ...options, body }) : call("DELETE", path, options));
    } catch (failure) {
      if (failure.code !== CHANGED_MEANWHILE) throw failure;
      await this.load();
      throw conflict();
    }
    await this.#finish(sent, lines);
  }

  /** What was typed while the `lines` were sent stays unsaved. */
  async #finish(sent, lines) {
    this.#loads += 1;
    this.#saved = lines;
    // The stored changes can also be those of a later visit, or of another tab.
    const stored = readChanges(this.#video, this.#language);
    const later = [this.#changes, stored].find((it) => it && JSON.stringify(it) !== JSON.stringify(sent));
    this.#keep(later ? { base: lines, cues: later.cues } : null);
    await this.load();
    this.value = { ...this.value, isMerged: false };
  }

  async #fetch() {
    const loaded = await read(`videos/${this.#video.id}`);
    cacheVideo(loaded);
    const track = loaded.captions.find((it) => it.language === this.#language);
    return { track, cues: track ? await loadCues(track) : [] };
  }

  #adopt(saved) {
    const changes = this.#changes;
    this.#saved = saved;
    if (!changes || isSame(changes.base, saved)) return this.#show();
    const cues = merged(changes, saved);
    this.value = { ...this.value, isMerged: true };
    this.#keep(isSame(cues, saved) ? null : { base: saved, cues });
  }

  #keep(changes) {
    this.#changes = changes;
    keep(prefixOf(this.#video) + this.#language, changes);
    this.#show();
  }

  #show() {
    const isUnsaved = Boolean(this.#changes);
    this.value = { cues: this.#changes?.cues ?? this.#saved, isUnsaved, isMerged: isUnsaved && this.value.isMerged };
  }
}

/** Returns the languages in which a video has unsaved lines. */
export function unsavedLanguages(video) {
  const prefix = prefixOf(video);
  return storedNames().flatMap((name) => (name.startsWith(prefix) ? name.slice(prefix.length) : []));
}

/**
 * Returns an empty line for the first free time from `positionS` on, or else from the beginning. Without any, it is
 * shown together with the line at that position.
 * @param {Cue[]} cues
 * @returns {Cue}
 */
export function newCue(cues, positionS, durationS = Infinity) {
  const position = Math.max(0, Math.floor(Math.min(positionS, durationS - ROOM_MIN_S) * 10) / 10);
  const lineAt = (start, limit) => ({ start, end: Math.min(rounded(start + NEW_CUE_S), limit), text: "" });
  const ends = cues.map((it) => it.end).sort((one, other) => one - other);
  for (const start of [position, ...ends.filter((it) => it > position), 0, ...ends]) {
    const limit = Math.min(durationS, ...cues.filter((it) => it.end > start).map((it) => it.start));
    if (rounded(limit - start) >= ROOM_MIN_S) return lineAt(start, limit);
  }
  return lineAt(position, durationS);
}

/**
 * Returns the name of the text that says why viewers would never see a line, if that is so.
 * @param {Cue} cue
 */
export function faultOf({ start, end, text }, durationS = Infinity) {
  if (start >= durationS) return "captions.afterEnd";
  if (rounded(end) <= rounded(start)) return "captions.noLength";
  if (text !== "" && text.trim() === "") return "captions.noText";
}

/** @param {Cue[]} cues */
export function inOrder(cues) {
  return cues.toSorted((one, other) => one.start - other.start);
}

/**
 * Applies `changes` to a newer version. Of a line that both have changed, both results remain.
 * @param {Changes} changes
 * @param {Cue[]} newer
 */
function merged({ base, cues }, newer) {
  const [inBase, inOwn, inNewer] = [base, cues, newer].map((lines) => new Set(lines.map(blockOf)));
  const kept = newer.filter((it) => inOwn.has(blockOf(it)) || !inBase.has(blockOf(it)));
  const added = cues.filter((it) => !inBase.has(blockOf(it)) && !inNewer.has(blockOf(it)));
  return inOrder([...kept, ...added]);
}

function conflict() {
  return Object.assign(new Error("the captions have changed"), { text: `error${CHANGED_MEANWHILE}` });
}

function prefixOf(video) {
  return `draft.captions.${video.id}.`;
}

/** @returns {Changes | null} */
function readChanges(video, language) {
  const stored = readStored(prefixOf(video) + language);
  // Releases up to 0.13.0 stored only the lines.
  return Array.isArray(stored) ? { base: [], cues: stored } : stored;
}

function isSame(cues, others) {
  const flat = (lines) => JSON.stringify(lines.map(({ start, end, text }) => [rounded(start), rounded(end), text]));
  return flat(cues) === flat(others);
}

function rounded(seconds) {
  return Math.round(seconds * 1_000) / 1_000;
}

function vttOf(cues) {
  return `WEBVTT\n\n${cues.map(blockOf).join("\n")}`;
}

function blockOf({ start, end, text }) {
  const time = (seconds) => new Date(Math.round(seconds * 1_000)).toISOString().slice(11, 23);
  // An empty line would end the cue.
  const escaped = text
    .trim()
    .replace(/\n+/g, "\n")
    .replace(/[&<>]/g, (it) => `&#${it.charCodeAt(0)};`);
  return `${time(start)} --> ${time(end)}\n${escaped}\n`;
}
