// The rules of remixes: which videos can be a source, and the recipe of a draft.
//
// A draft keeps its recipe among the fields of `access`. Every release stores and posts those as they are, so a tab
// with an older app cannot post the upload without its recipe, which could publish a muted microphone.
//
// For a take that was recorded in step with its source, the stored start is that at the take's beginning, and
// `recipeOf` adds the trim. So no trim can bring the two out of step, and a retake begins at the same place.
import { hasFeature } from "./site.js";
import { t } from "./texts.js";
import { isOwn, isPublic } from "./video.js";

/** The longest part of its source that a stitch may have. */
export const STITCH_MAX_MS = 5_000;
export const FULL_VOLUME = 100;
/** A source starts at least this long before its end, so that a frame is left. */
export const SOURCE_MIN_MS = 100;
const FIELDS = ["remix_of", "remix_kind", "remix_start_ms", "remix_end_ms", "own_volume", "source_volume"];

/** Returns whether the viewer, once logged in, may use a video as a source. */
export function canRemix(video) {
  const isAllowed = video.remixes_enabled || isOwn(video);
  return hasFeature("remixes") && isAllowed && !video.remix?.closed && isPublic(video);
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
 * Returns a draft's recipe as it is posted, or `null` if the draft is no remix.
 * @param {Draft} draft
 * @returns {Recipe | null}
 */
export function recipeOf(draft) {
  const { access } = draft;
  if (!access.remix_of) return null;
  const given = Object.entries(access).filter(([name]) => FIELDS.includes(name));
  const defaults = { own_volume: FULL_VOLUME, source_volume: FULL_VOLUME };
  return /** @type {Recipe} */ ({ ...defaults, ...Object.fromEntries(given), remix_start_ms: startOf(draft) });
}

/**
 * Returns a draft's fields `access` with another recipe, or with none if that is `null`.
 * @param {Draft} draft
 */
export function withRecipe(draft, recipe) {
  const others = Object.entries(draft.access).filter(([name]) => !FIELDS.includes(name));
  const access = { ...Object.fromEntries(others), ...recipe };
  if (!originalInStep(draft, recipe)) return access;
  const { remix_start_ms: start = 0 } = recipe;
  // The stored start may be outside the source, and must then survive a change of volume.
  const isSame = recipe.remix_of === draft.access.remix_of && start === startOf(draft);
  return { ...access, remix_start_ms: isSame ? draft.access.remix_start_ms : start - (draft.trim.trim_start_ms ?? 0) };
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

/** Returns the source of `recipe` if the draft was recorded in step with it. */
function originalInStep({ source }, recipe) {
  const original = source?.recording?.original;
  return original?.id === recipe?.remix_of ? original : undefined;
}

function startOf(draft) {
  const { remix_start_ms: start = 0 } = draft.access;
  const original = originalInStep(draft, draft.access);
  if (!original) return Math.max(0, start);
  const shifted = start + (draft.trim.trim_start_ms ?? 0);
  return Math.max(0, Math.min(shifted, original.durationMs - SOURCE_MIN_MS));
}
