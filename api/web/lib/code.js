// Loads the files of the app that the first screen does not need, from any node.
//
// `import()` cannot do that. A module is identified by its URL, so one from another node would import second copies of
// the modules that hold the app's state. The source is therefore fetched, and imported as a blob whose imports name
// the instances that exist. That requires imports without cycles, which tests/app/modules.mjs checks.
import { home, withFailover } from "./server.js";

/** Where the first modules came from: `FOLDER`, or its alias in a page from reload_worker.js. */
const FIRST_FOLDER = new URL("../", import.meta.url).href;
/** The URL of the files of this release. */
export const FOLDER = FIRST_FOLDER.replace("/app/copy/", "/app/");
/** How long a file that is in the copy may take to come from the HTTP cache or the node. */
const KEPT_TIMEOUT_MS = 500;
/** A relative import, as the formatter writes it. */
const IMPORT = /^((?:import|\}) [^"\n]*")(\.[^"]+)";$/gm;

/** The URL of each module's instance, by its name. boot.js has imported the first ones. */
const instances = new Map((globalThis.firstModules ?? []).map((name) => [name, FIRST_FOLDER + name]));
/** The source of each module that has been fetched, by its name. */
export const sources = new Map();

/**
 * Returns the text of a file of the app, such as "style/pages.css". With `isIdle`, the request has a low priority,
 * and may take long.
 */
export async function fetchFile(name, isIdle = false) {
  const kept = await globalThis.caches?.match(FOLDER + name).catch(console.warn);
  // The original comes first, so that a damaged copy does no harm while the node works.
  if (kept) return fetchFileAt(home, name, { signal: AbortSignal.timeout(KEPT_TIMEOUT_MS) }).catch(() => kept.text());
  const priority = isIdle ? "low" : "auto";
  const fetchAt = (node, signal) => fetchFileAt(node, name, { signal, priority, isAnyRelease: node === home });
  return withFailover(fetchAt, { isSlow: isIdle });
}

/**
 * Returns the text of a file at `node`. The other options are those of `fetch`.
 *
 * A node of another release responds 404 for later scripts, and marks its version of other files for revalidation. That is an
 * error too, unless `isAnyRelease`: a proxy may mark every file so.
 */
export async function fetchFileAt(node, name, { isAnyRelease = false, ...options }) {
  const url = node + FOLDER.slice(home.length) + name;
  const response = await fetch(url, options);
  if (!response.ok) throw new Error(`${url}: status ${response.status}`);
  const isOtherRelease = response.headers.get("Cache-Control") === "no-cache";
  if (isOtherRelease && !isAnyRelease) throw new Error(`${url}: this node runs another release`);
  return response.text();
}

/** Returns the exports of a module, such as "pages/comments.js". After a failure, it can be called again. */
export async function importModule(name) {
  for (let missing = missingFor(name); missing.length > 0; missing = missingFor(name)) {
    await Promise.all(missing.map((it) => fetchModule(it)));
  }
  return import(instanceOf(name));
}

/** Returns the modules that are known to be needed for `name`, and have not been fetched. */
export function missingFor(name) {
  const needed = new Set([name]);
  for (const module of needed) {
    for (const [, , path] of sources.get(module)?.matchAll(IMPORT) ?? []) needed.add(resolve(path, module));
  }
  return [...needed].filter((it) => !instances.has(it) && !sources.has(it));
}

export async function fetchModule(name, isIdle = false) {
  sources.set(name, await fetchFile(name, isIdle));
}

function instanceOf(name) {
  if (!instances.has(name)) {
    const url = FOLDER + name;
    const linked = sources
      .get(name)
      .replace(IMPORT, (_, start, path) => `${start}${instanceOf(resolve(path, name))}";`)
      .replaceAll("import.meta.url", JSON.stringify(url));
    // The comment gives stack traces and debuggers the module's name.
    const blob = new Blob([linked, `\n//# sourceURL=${url}`], { type: "text/javascript" });
    instances.set(name, URL.createObjectURL(blob));
  }
  return instances.get(name);
}

function resolve(path, importer) {
  return new URL(path, FOLDER + importer).href.slice(FOLDER.length);
}
