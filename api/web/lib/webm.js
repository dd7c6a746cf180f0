// Repairs an interrupted WebM recording. MediaRecorder's chunks can end within a frame, and only a site that
// transcodes accepts such a file.

/** The elements Segment and Cluster. A recording does not state their sizes. */
const CONTAINERS = [0x18538067, 0x1f43b675];
/** The elements SimpleBlock and BlockGroup. */
const FRAMES = [0xa3, 0xa0];
const HEADER_BYTES_MAX = 12;
const READ_BYTES = 4 << 20;

/** Returns the size of `file` up to the end of its last complete frame, or 0 if it has none. */
export async function completeSizeOf(file) {
  let complete = 0;
  let bytes = new Uint8Array();
  for (let offset = 0; offset < file.size;) {
    if (bytes.length < HEADER_BYTES_MAX) {
      bytes = new Uint8Array(await file.slice(offset, offset + READ_BYTES).arrayBuffer());
    }
    const { id, headerSize, bodySize } = readHeader(bytes);
    const size = headerSize + (CONTAINERS.includes(id) ? 0 : bodySize);
    offset += size;
    bytes = bytes.subarray(size);
    if (FRAMES.includes(id) && offset <= file.size) complete = offset;
  }
  return complete;
}

/** Reads the id and the size of an element (RFC 8794). If `bytes` end within them, `headerSize` exceeds their length. */
function readHeader(bytes) {
  const lengthOf = (first) => Math.clz32(first) - 23;
  const append = (number, byte) => number * 256 + byte;
  const idLength = lengthOf(bytes[0]);
  const sizeLength = lengthOf(bytes[idLength]);
  const headerSize = idLength + sizeLength;
  const id = bytes.subarray(0, idLength).reduce(append, 0);
  const bodySize = bytes.subarray(idLength + 1, headerSize).reduce(append, bytes[idLength] & (0xff >> sizeLength));
  return { id, headerSize, bodySize };
}
