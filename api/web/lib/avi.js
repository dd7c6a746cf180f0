// Wraps JPEG files in an AVI file as Motion JPEG, and takes them out again. The file needs no index.

export const AVI_TYPE = "video/x-msvideo";
const CHUNK_HEADER_BYTES = 8;
const BITMAP_HEADER_BYTES = 40;
/** Where the main header has the width and the height. */
const SIZE_OFFSET = 64;
/** One plane with 24 bits for each pixel, as two 16-bit fields. */
const PLANES_AND_DEPTH = (24 << 16) | 1;

/** Returns a file that shows each of the `frames` for `frameMs`. They are blobs with JPEGs of this size. */
export function writeAvi(frames, { width, height, frameMs }) {
  const count = frames.length;
  const main = chunk("avih", numbers(frameMs * 1_000, 0, 0, 0, count, 0, 1, 0, width, height, 0, 0, 0, 0));
  const timing = numbers(0, 0, 0, frameMs, 1_000, 0, count, 0, 0, 0, 0, (height << 16) | width);
  const stream = chunk("strh", "vids", "MJPG", timing);
  const size = numbers(BITMAP_HEADER_BYTES, width, height, PLANES_AND_DEPTH);
  const format = chunk("strf", size, "MJPG", numbers(width * height * 3, 0, 0, 0, 0));
  const headers = chunk("LIST", "hdrl", main, chunk("LIST", "strl", stream, format));
  const pictures = chunk("LIST", "movi", ...frames.map((frame) => chunk("00dc", frame)));
  return chunk("RIFF", "AVI ", headers, pictures);
}

/** Returns copies of the frames in a file of `writeAvi`. They stay readable when the file is deleted. */
export async function readAvi(file) {
  const bytes = await file.arrayBuffer();
  const view = new DataView(bytes);
  const frames = [];
  for (let offset = 0; offset + CHUNK_HEADER_BYTES <= bytes.byteLength;) {
    const name = new TextDecoder().decode(bytes.slice(offset, offset + 4));
    const size = view.getUint32(offset + 4, true);
    const body = offset + CHUNK_HEADER_BYTES;
    if (name === "00dc") frames.push(new Blob([bytes.slice(body, body + size)], { type: "image/jpeg" }));
    // A list begins with its type, which other chunks follow.
    offset = ["RIFF", "LIST"].includes(name) ? body + 4 : body + size + (size % 2);
  }
  return frames;
}

/** Returns the size of the frames in a file of `writeAvi`. */
export async function readAviSize(file) {
  const view = new DataView(await file.slice(SIZE_OFFSET, SIZE_OFFSET + 8).arrayBuffer());
  return { width: view.getUint32(0, true), height: view.getUint32(4, true) };
}

/** A chunk is padded to an even size. */
function chunk(name, ...parts) {
  const body = new Blob(parts);
  return new Blob([name, numbers(body.size), body, new Uint8Array(body.size % 2)]);
}

function numbers(...values) {
  const view = new DataView(new ArrayBuffer(4 * values.length));
  for (const [index, value] of values.entries()) view.setUint32(4 * index, value, true);
  return view;
}
