// The export of another yin site.
import { folderOf, groupBy, keyOf, nameOf, timeOf, withinAccount } from "../values.js";

/** @param {import("../scan.js").Scan} scan */
export async function readYin(scan) {
  const folders = groupBy(
    scan.files.map(({ path }) => path),
    (path) => folderOf(path),
  );
  const tables = scan.matching(/(^|\/)videos\/\d+\/video\.json$/);
  for (const [root, files] of groupBy(tables, ({ path }) => folderOf(path, 3))) {
    scan.roots.add(root);
    const account = scan.at(`${root}account.json`);
    const isPrivate = account && (await scan.json(account, ({ privacy }) => privacy?.private));
    for (const file of files)
      await scan.json(file, (row) => addVideo(scan, row, folders.get(folderOf(file.path)), isPrivate));
  }
}

/** Returns the key of a video of the API or of an export. Ids alone are equal on different sites. */
export function keyOfOwn({ id, created_at }) {
  return keyOf("yin", id, created_at);
}

function addVideo(scan, row, paths, isPrivate) {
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
    key: keyOfOwn(row),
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
