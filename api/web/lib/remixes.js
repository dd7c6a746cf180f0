// The rules of remixes: which videos can be a source, and the recipe of a draft.
//
// A draft keeps its recipe among the fields of `access`. Every release stores and posts those as they are, so a tab
// with an older app cannot post the upload without its recipe, which could publish a muted microphone.
import { hasFeature } from "./site.js";
import { t } from "./texts.js";
import { isOwn, isPublic } from "./video.js";

/** The longest part of its source that a stitch may have. */
export const STITCH_MAX_MS = 5_000;
export const FULL_VOLUME = 100;
const FIELDS = ["remix_of", "remix_kind", "remix_start_ms", "remix_end_ms", "own_volume", "source_volume"];

/** Returns whether the viewer, once logged in, may use a video as a source. The server also limits the chain. */
export function canRemix(video) {
  const isAllowed = video.remixes_enabled || isOwn(video);
  return hasFeature("remixes") && isAllowed && isPublic(video);
}

/** Returns the id of the video whose sound `video` has, or `undefined` if the viewer cannot see that. */
export function soundOf(video) {
  return video.remix?.kind === "sound" ? video.remix.source_id : video.id;
}

/** Returns false only if a video is known to have no sound track. */
export function hasSound(video) {
  const codecs = video.sources.find((it) => it.kind === "rendition")?.codecs;
  return !codecs || codecs.includes("mp4a");
}

/**
 * Returns a draft's recipe with its defaults, or `null` if the draft is no remix.
 * @param {Draft} draft
 * @returns {Recipe | null}
 */
export function recipeOf({ access }) {
  if (!access.remix_of) return null;
  const given = Object.entries(access).filter(([name]) => FIELDS.includes(name));
  const defaults = { remix_start_ms: 0, own_volume: FULL_VOLUME, source_volume: FULL_VOLUME };
  return /** @type {Recipe} */ ({ ...defaults, ...Object.fromEntries(given) });
}

/** Returns the fields `access` with another recipe, or with none if that is `null`. */
export function withRecipe(access, recipe) {
  const others = Object.entries(access).filter(([name]) => !FIELDS.includes(name));
  return { ...Object.fromEntries(others), ...recipe };
}

/** Returns how much longer a remix is than its own part. */
export function addedMsOf(recipe) {
  return recipe?.remix_kind === "stitch" ? recipe.remix_end_ms - recipe.remix_start_ms : 0;
}

/**
 * Returns whether a draft's file may have a sound track.
 * @param {Draft} draft
 */
export function hasOwnSound({ source }) {
  return Boolean(source) && !source.hasPhotos && !source.recording?.isSilent;
}

/**
 * Returns whether the file of a draft is louder than its author wants. Only a remix can change its volume.
 * @param {Draft} draft
 */
export function isOwnSoundLowered(draft) {
  return hasOwnSound(draft) && recipeOf(draft)?.own_volume < FULL_VOLUME;
}

/** Returns a text such as "Duet with @ann". Without `author`, it names only the kind. */
export function nameOfRemix(kind, author) {
  return author ? t(`remix.with.${kind}`, { name: `@${author.name}` }) : t(`remix.${kind}`);
}
