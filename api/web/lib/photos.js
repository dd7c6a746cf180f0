// Photo posts. Each picture is drawn on a canvas, which drops its metadata, and becomes a frame of the draft's file.
// That file is all that is stored, so the list of photos is read from it.
import { AVI_TYPE, readAvi, writeAvi } from "./avi.js";
import { accountStore } from "./changes.js";
import { site } from "./site.js";
import { choosePhotos, removeVideo, upload } from "./uploads.js";

export const FRAME = { width: 720, height: 1280, frameMs: 3_000 };
const PHOTOS_MAX = 20;
const JPEG_QUALITY = 0.9;
const IDLE = { left: 0, unreadable: [], excess: 0 };

/** The last choice of files: how many are `left`, the names of the `unreadable` ones, and the `excess` over the limit. */
export const adding = accountStore(IDLE);
/** The photos of each file. They keep their identity when they are moved. */
const known = new WeakMap();

/** Returns how many photos a post may have at this site. */
export function photosMax() {
  const fitting = Math.floor((site.value?.max_duration_ms ?? Infinity) / FRAME.frameMs);
  return Math.min(PHOTOS_MAX, fitting);
}

/** Returns the photos of a draft's file as JPEG blobs, or `undefined` until `loadPhotos` has read them. */
export function photosOf(file) {
  return known.get(file);
}

export async function loadPhotos(file) {
  if (!known.has(file)) known.set(file, await readAvi(file));
  return known.get(file);
}

/** Makes `photos` the draft's video. */
export function setPhotos(photos) {
  if (photos.length === 0) return removeVideo();
  const file = new File([writeAvi(photos, FRAME)], "photos.avi", { type: AVI_TYPE });
  known.set(file, photos);
  choosePhotos(file);
}

/** Appends pictures to the draft. It decodes one at a time, because 48 megapixels take 200 MB. */
export async function addPhotos(files) {
  let state = { ...IDLE, left: files.length };
  adding.value = state;
  for (const file of files) {
    const photo = currentPhotos().length < photosMax() ? await drawPhoto(file).catch(() => null) : undefined;
    if (adding.value !== state) return;
    // The user has chosen or recorded a video meanwhile.
    if (upload.value.source && !upload.value.source.hasPhotos) return stopAdding();
    state = { ...state, left: state.left - 1 };
    if (photo) setPhotos([...currentPhotos(), photo]);
    else if (photo === null) state.unreadable = [...state.unreadable, file.name];
    else state.excess += 1;
    adding.value = state;
  }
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

/** Returns a JPEG of the frame's size with the whole picture, or `null`. The browser applies rotation and colours. */
async function drawPhoto(file) {
  const image = await createImageBitmap(file);
  const { width, height } = FRAME;
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  const context = canvas.getContext("2d", { alpha: false });
  const scale = Math.min(width / image.width, height / image.height);
  const drawnWidth = Math.round(image.width * scale);
  const drawnHeight = Math.round(image.height * scale);
  const left = (width - drawnWidth) >> 1;
  const top = (height - drawnHeight) >> 1;
  context.fillRect(0, 0, width, height);
  // Transparent pictures are usually made for a light background.
  context.fillStyle = "#fff";
  context.fillRect(left, top, drawnWidth, drawnHeight);
  context.imageSmoothingQuality = "high";
  context.drawImage(image, left, top, drawnWidth, drawnHeight);
  image.close();
  return new Promise((resolve) => canvas.toBlob(resolve, "image/jpeg", JPEG_QUALITY));
}

// Photos that are still being read must not go into the next draft.
let hadPhotos = false;
upload.subscribe(({ source }) => {
  const hasPhotos = Boolean(source?.hasPhotos);
  if (hasPhotos !== hadPhotos && !hasPhotos) stopAdding();
  hadPhotos = hasPhotos;
});
