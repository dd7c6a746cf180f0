// Photo posts. Each picture is drawn on a canvas, which drops its metadata, and becomes a frame of the draft's file.
// That file is all that is stored, so the list of photos is read from it.
import { AVI_TYPE, readAvi, readAviSize, writeAvi } from "./avi.js";
import { accountStore } from "./changes.js";
import { holdReload } from "./holds.js";
import { site } from "./site.js";
import { choosePhotos, removeVideo, upload } from "./uploads.js";
import { PHOTOS_MAX, PHOTO_MS } from "./video.js";

/** @typedef {{ width: number, height: number }} Size */

const SHORT_SIDE_PX = 720;
const LONG_SIDE_PX = 1280;
/** A phone fills its screen with a narrower video, and cuts off its sides. */
const UNCUT_RATIO = 3 / 4;
const JPEG_QUALITY = 0.9;
const IDLE = { left: 0, unreadable: [], excess: 0 };

/** The last choice of files: how many are `left`, the names of the `unreadable` ones, and the `excess` over the limit. */
export const adding = accountStore(IDLE);
/** The `photos` of each file, and their `frame`. They keep their identity when they are moved. */
const known = new WeakMap();

/** Returns how many photos a post may have at this site. */
export function photosMax() {
  const fitting = Math.floor((site.value?.max_duration_ms ?? Infinity) / PHOTO_MS);
  return Math.min(PHOTOS_MAX, fitting);
}

/** Returns the photos of a draft's file as JPEG blobs, or `undefined` until `loadPhotos` has read them. */
export function photosOf(file) {
  return known.get(file)?.photos;
}

/**
 * Returns the size of the photos that `photosOf` returns.
 * @returns {Size | undefined}
 */
export function frameOf(file) {
  return known.get(file)?.frame;
}

export async function loadPhotos(file) {
  if (!known.has(file)) known.set(file, { photos: await readAvi(file), frame: await readAviSize(file) });
  return photosOf(file);
}

/** Makes `photos` the draft's video. */
export function setPhotos(photos, frame = frameOf(upload.value.file)) {
  if (photos.length === 0) return removeVideo();
  const file = new File([writeAvi(photos, { ...frame, frameMs: PHOTO_MS })], "photos.avi", { type: AVI_TYPE });
  known.set(file, { photos, frame });
  choosePhotos(file);
}

/** Appends pictures to the draft. It decodes one at a time, because 48 megapixels take 200 MB. */
export async function addPhotos(files) {
  let state = { ...IDLE, left: files.length };
  adding.value = state;
  const isWanted = () => {
    // The user has chosen or recorded a video meanwhile.
    if (adding.value === state && upload.value.source && !upload.value.source.hasPhotos) stopAdding();
    return adding.value === state;
  };
  const added = [];
  for (const [index, file] of files.entries()) {
    const hasRoom = currentPhotos().length + added.length < photosMax();
    const picture = hasRoom ? await drawPhoto(file, reduced).catch(() => null) : undefined;
    if (!isWanted()) return;
    state = { ...state, left: Math.max(1, files.length - index - 1) };
    if (picture) added.push({ ...picture, name: file.name });
    else if (picture === null) state.unreadable = [...state.unreadable, file.name];
    else state.excess += 1;
    adding.value = state;
  }
  const result = added.length > 0 ? await framed(added).catch(() => null) : undefined;
  if (!isWanted()) return;
  if (result) setPhotos(result.photos, result.frame);
  const lost = result === null ? added.map(({ name }) => name) : [];
  adding.value = { ...state, left: 0, unreadable: [...state.unreadable, ...lost] };
}

/**
 * Returns the frame for pictures of these `sizes`: the `current` one, or else one of their median shape. It is widened
 * if a phone would otherwise cut a wider picture.
 * @param {Size[]} sizes
 * @param {Size} [current]
 * @returns {Size}
 */
export function frameFor(sizes, current) {
  const ratios = sizes.map(({ width, height }) => width / height).sort((one, other) => one - other);
  const usual = current ? current.width / current.height : ratios[(ratios.length - 1) >> 1];
  const ratio = Math.max(usual, Math.min(ratios.at(-1), UNCUT_RATIO));
  const longSide = Math.min(LONG_SIDE_PX, 2 * Math.round((SHORT_SIDE_PX * Math.max(ratio, 1 / ratio)) / 2));
  return ratio < 1 ? { width: SHORT_SIDE_PX, height: longSide } : { width: longSide, height: SHORT_SIDE_PX };
}

/** Returns whether `addPhotos` is running, or has left a result. */
export function hasChosenPhotos() {
  return adding.value !== IDLE;
}

/** Stops `addPhotos`, and forgets its problems. */
export function stopAdding() {
  adding.value = IDLE;
}

/** Returns `photos` with the one at the index `from` moved to the index `to`. */
export function moved(photos, from, to) {
  return photos.toSpliced(from, 1).toSpliced(to, 0, photos[from]);
}

function currentPhotos() {
  return photosOf(upload.value.file) ?? [];
}

/** Returns the draft's `photos` followed by the `added` results of `drawPhoto`, all in one `frame`. */
async function framed(added) {
  const current = frameOf(upload.value.file);
  const frame = frameFor(added, current);
  const photos = [];
  for (const { jpeg, width, height } of [...currentPhotos().map((jpeg) => ({ jpeg, ...current })), ...added]) {
    const fits = width === frame.width && height === frame.height;
    photos.push(fits ? jpeg : (await drawPhoto(jpeg, () => frame)).jpeg);
  }
  return { photos, frame };
}

/** Returns the size at which a picture fills the largest frame of its shape. */
function reduced(size) {
  return fitted(size, frameFor([size]));
}

function fitted({ width, height }, frame) {
  const scale = Math.min(frame.width / width, frame.height / height);
  return { width: Math.round(width * scale) || 1, height: Math.round(height * scale) || 1 };
}

/**
 * Returns a `jpeg` with the whole picture, and its size, which `sizeFor` chooses from that of the picture. The browser
 * applies rotation and colours.
 * @param {Blob} file
 * @param {(size: Size) => Size} sizeFor
 */
async function drawPhoto(file, sizeFor) {
  const whole = await createImageBitmap(file);
  const { width, height } = sizeFor(whole);
  const { width: drawnWidth, height: drawnHeight } = fitted(whole, { width, height });
  // Firefox ignores `imageSmoothingQuality`, so scaling on the canvas would cause moiré.
  const options = /** @type {const} */ ({ resizeWidth: drawnWidth, resizeHeight: drawnHeight, resizeQuality: "high" });
  const image = await createImageBitmap(whole, options).finally(() => whole.close());
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  const context = canvas.getContext("2d", { alpha: false });
  const left = (width - drawnWidth) >> 1;
  const top = (height - drawnHeight) >> 1;
  context.fillRect(0, 0, width, height);
  // Transparent pictures are usually made for a light background.
  context.fillStyle = "#fff";
  context.fillRect(left, top, drawnWidth, drawnHeight);
  context.imageSmoothingQuality = "high";
  context.drawImage(image, left, top, drawnWidth, drawnHeight);
  image.close();
  const jpeg = await new Promise((resolve) => canvas.toBlob(resolve, "image/jpeg", JPEG_QUALITY));
  if (!jpeg) throw new Error("the picture cannot be encoded");
  return { jpeg, width, height };
}

// Photos that are still being read must not go into the next draft.
let hadPhotos = false;
upload.subscribe(({ source }) => {
  const hasPhotos = Boolean(source?.hasPhotos);
  if (hasPhotos !== hadPhotos && !hasPhotos) stopAdding();
  hadPhotos = hasPhotos;
});

holdReload(() => adding.value.left > 0);
