// The export of another yin site.
import { folderOf, groupBy, keyOf, nameOf, timeOf, withinAccount } from "../values.js";

/** The keys that `keyOf` returns. Those of other programs may be equal for different videos. */
const OUR_KEY = /^\w+:[0-9a-f]{12,16}$/;

/** @param {import("../scan.js").Scan} scan */
export async function readYin(scan) {
  const folders = groupBy(
    scan.files.map(({ path }) => path),
    (path) => folderOf(path),
  );
  for (const { path } of scan.matching(/(^|\/)sessions\.json$/)) {
    if (scan.at(`${folderOf(path)}account.json`)) scan.roots.add(folderOf(path));
  }
  const tables = scan.matching(/(^|\/)videos\/\d+\/video\.json$/);
  for (const [root, files] of groupBy(tables, ({ path }) => folderOf(path, 3))) {
    scan.roots.add(root);
    const table = scan.at(`${root}account.json`);
    const summary = ({ privacy, created_at }) => ({ isPrivate: privacy?.private, createdAt: created_at });
    const account = (table && (await scan.json(table, summary))) ?? {};
    for (const file of files)
      await scan.json(file, (row) => addVideo(scan, row, folders.get(folderOf(file.path)), account));
  }
}

/**
 * Returns the keys and aliases under which an export can have a video of the API.
 *
 * A site gives each post a time of its own, which a copy keeps. That time therefore connects the two in both directions.
 * @param {{ id: string, created_at: string, import_key?: string }} video
 */
export function namesOfOwn({ id, created_at, import_key }) {
  const byTime = import_key ? isCopy(import_key) && `copy of ${created_at}` : `posted at ${created_at}`;
  return [import_key, keyOf("yin", id, created_at), byTime].filter(Boolean);
}

/** The first alias is the key of releases up to 0.13.0. */
function aliasesOfRow({ id, created_at, import_key }) {
  const byTime = import_key ? isCopy(import_key) && `posted at ${created_at}` : `copy of ${created_at}`;
  return [keyOf("yin", id, created_at), byTime].filter(Boolean);
}

/**
 * An imported video keeps its key. Ids alone are equal on different sites, and a video's date changes when its schedule
 * publishes it, so the account's date is preferred.
 */
function keyOfRow({ id, created_at, import_key }, accountCreatedAt) {
  return OUR_KEY.test(import_key) ? import_key : keyOf("yin", id, accountCreatedAt ?? created_at);
}

function isCopy(importKey) {
  return importKey.startsWith("yin:");
}

function addVideo(scan, row, paths, { isPrivate, createdAt }) {
  const file = paths.find((path) => /^video\.(?!json$)\w+$/.test(nameOf(path)));
  if (["taken_down", "deleted"].includes(row.status)) return scan.skip("removed", row.title, file);
  const { title, description, language, automatic_captions, ai_generated, trim_start_ms, trim_end_ms } = row;
  const trim = [trim_start_ms, trim_end_ms];
  if (!trim.every((ms) => Number.isSafeInteger(ms ?? 0) && !(ms < 0))) return scan.skip("damaged", title, file);
  // Until 0.10.0, exports had the whole file, and no sign of a trim.
  const may_be_uncut = trim.includes(undefined);
  // Such a file has the microphone at its full volume, even if the author had muted it.
  const is_own_part = Boolean(row.remix);
  const stated = row.status === "live" && !row.publish_at && !is_own_part ? row.audience : "private";
  const isForFollowers = stated === "followers" || (stated === "public" && isPrivate === true);
  const open = may_be_uncut ? "unknown" : stated;
  const restricted = stated === "friends" && !may_be_uncut ? "friends" : "private";
  const tracks = paths.map((path) => [nameOf(path).match(/^captions\.([\w-]+)\.vtt$/)?.[1], path]);
  scan.add({
    file,
    key: keyOfRow(row, createdAt),
    aliases: aliasesOfRow(row),
    time: timeOf(row.created_at),
    audience: withinAccount(["public", "unlisted"].includes(stated) ? open : restricted, isPrivate),
    was_for_followers: isForFollowers && !may_be_uncut,
    was_unlisted: stated === "unlisted",
    captions: Object.fromEntries(tracks.filter(([tag]) => tag)),
    sensitive: Boolean(row.sensitive),
    comments_enabled: row.comments_enabled !== false,
    ...(row.downloads_enabled === true && { downloads_enabled: true }),
    title,
    description,
    language,
    automatic_captions,
    ai_generated,
    trim_start_ms,
    trim_end_ms,
    may_be_uncut,
    ...(is_own_part && { is_own_part }),
  });
}
