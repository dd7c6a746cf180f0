// Lists the chosen files and the entries of ZIP files. An entry is extracted while it is sent, a chunk at a time.
import { BlobReader, ZipReader } from "../vendor/zip.mjs";
import { decode } from "./values.js";

/** Workers would violate the Trusted Types policy. No name is ever used as a path on a disk. */
const OPTIONS = { useWebWorkers: false, checkCrc32: true, filenameValidation: "tolerant" };

/**
 * Returns the `files` for `plan`, and the archives that were `skipped`. `open(signal)` returns a file for `transfer`.
 * @param {File[]} chosen
 */
export async function list(chosen) {
  const files = new Map();
  const skipped = [];
  for (const [number, file] of chosen.entries()) {
    const name = file.webkitRelativePath || file.name;
    const { size, lastModified: modified } = file;
    // Files from different folders can have one name.
    const add = (it) => {
      const path = files.has(it.path) ? `${number}/${it.path}` : it.path;
      const bytes = () => it.open().slice(0, it.size).arrayBuffer();
      files.set(path, { ...it, path, bytes, text: async () => decode(await bytes()) });
    };
    if (!/\.zip$/i.test(name)) add({ path: name, size, modified, open: () => file });
    else
      await entriesOf(file, name).then(
        (entries) => entries.forEach(add),
        () => skipped.push({ reason: "archive", name }),
      );
  }
  return { files: [...files.values()], skipped };
}

async function entriesOf(file, name) {
  const entries = [];
  for await (const entry of new ZipReader(new BlobReader(file), OPTIONS).getEntriesGenerator()) {
    if (entry.directory) continue;
    if (entry.encrypted) throw new Error("the archive has a password");
    entries.push({
      path: `${name}/${entry.filename.replaceAll("\\", "/").replace(/^\.?\//, "")}`,
      size: entry.uncompressedSize,
      modified: entry.lastModDate?.getTime(),
      open: (signal) => new Extraction(entry, signal),
    });
  }
  return entries;
}

/** Reads an entry like a `Blob`, but holds only the last slice. Reading an earlier one starts again. */
class Extraction {
  size = 0;
  #entry;
  #signal;
  #reader;
  #finished;
  /** The extracted pieces that are still needed, and the offset of their end. */
  #pieces = [];
  #end = 0;

  constructor(entry, signal) {
    this.#entry = entry;
    this.#signal = signal;
    this.size = entry.uncompressedSize;
  }

  slice(start, end) {
    return { arrayBuffer: () => this.#read(start, Math.min(end, this.size)) };
  }

  async #read(start, end) {
    if (!this.#reader || start < (this.#pieces[0]?.at ?? this.#end)) await this.#restart();
    this.#pieces = this.#pieces.filter(({ at, bytes }) => at + bytes.length > start);
    // The last slice waits for the checksum, so the upload of a damaged entry is never complete.
    while (this.#end < end || end === this.size) {
      const { done, value: bytes } = await this.#reader.read();
      if (done) {
        await this.#finished;
        break;
      }
      if (this.#end + bytes.length > start) this.#pieces.push({ at: this.#end, bytes });
      this.#end += bytes.length;
      if (this.#end > this.size) break;
    }
    if (this.#end < end || this.#end > this.size) throw new Error("the entry has another size than the archive states");
    const slice = new Uint8Array(end - start);
    for (const { at, bytes } of this.#pieces.filter(({ at }) => at < end)) {
      slice.set(bytes.subarray(Math.max(start - at, 0), end - at), Math.max(at - start, 0));
    }
    return slice.buffer;
  }

  async #restart() {
    await this.#reader?.cancel();
    let controller;
    const { readable, writable } = new TransformStream({ start: (it) => void (controller = it) });
    this.#reader = readable.getReader();
    this.#pieces = [];
    this.#end = 0;
    this.#finished = this.#entry.getData(writable, { signal: this.#signal });
    this.#finished.catch((error) => controller.error(error));
  }
}
