// Tells whether an MP4 file has sound. The API says so only for renditions, which a small upload does not get.

const HEADER_BYTES = 16;
/** A file has a few boxes before its index, and the index of a long video takes a few megabytes. */
const BOXES_MAX = 20;
const INDEX_BYTES_MAX = 16 << 20;
/** The box `hdlr` of a sound track: its name, 8 bytes, and the kind of the track. */
const SOUND_TRACK = /hdlr.{8}soun/s;

/**
 * Returns true only if `file` is an MP4 or MOV file without a sound track.
 * @param {Blob} file
 */
export async function lacksSoundTrack(file) {
  const textOf = (bytes) => new TextDecoder("latin1").decode(bytes);
  let offset = 0;
  for (let boxes = 0; boxes < BOXES_MAX && offset + HEADER_BYTES <= file.size; boxes++) {
    const header = new DataView(await file.slice(offset, offset + HEADER_BYTES).arrayBuffer());
    const size = header.getUint32(0) === 1 ? Number(header.getBigUint64(8)) : header.getUint32(0);
    if (textOf(header.buffer.slice(4, 8)) === "moov") {
      if (size === 0 || size > INDEX_BYTES_MAX) return false;
      return !SOUND_TRACK.test(textOf(await file.slice(offset, offset + size).arrayBuffer()));
    }
    offset += size;
  }
  return false;
}
