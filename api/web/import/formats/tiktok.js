// TikTok's export, as JSON or TXT. It has links instead of files.
import { PHOTO, folderOf, keyOf, nameOf, splitText, timeOf, withinAccount } from "../values.js";

const IS_PRIVATE = { Enabled: true, Disabled: false };
const AUDIENCES = new Map([
  ["Everyone", "public"],
  ["Friends", "friends"],
]);

/** @param {import("../scan.js").Scan} scan */
export async function readTikTok(scan) {
  for (const file of scan.matching(/(^|\/)user_data(_tiktok)?( ?\(\d+\))?\.json$/)) {
    scan.roots.add(folderOf(file.path));
    await scan.json(file, (data) => {
      const settings = Object.values(data).find((it) => it?.Settings?.SettingsMap)?.Settings.SettingsMap;
      // The watch history is also called `VideoList`.
      const section = data.Post ?? data.Posts ?? data.Video;
      const rows = (section.Posts ?? section.Videos).VideoList ?? [];
      scan.rows(file, rows, (row) => addPost(scan, row, IS_PRIVATE[settings?.["Private Account"]]));
    });
  }
  for (const file of scan.matching(/(^|\/)(Posts?\/Posts?|Videos?\/Videos)\.txt$|^Posts\.txt$/)) {
    const root = folderOf(file.path, 2);
    scan.roots.add(root);
    const settings = scan.matching(/(^|\/)Settings\.txt$/).find(({ path }) => folderOf(path, 2) === root);
    const isPrivate = settings && (await scan.text(settings, (text) => IS_PRIVATE[field(text, "Private Account")]));
    await scan.text(file, (text) => {
      const blocks = text.split(/^(?=Date: *\d{4})/m).filter((block) => block.startsWith("Date:"));
      scan.rows(file, blocks, (block) => addPost(scan, rowOf(block), isPrivate));
    });
  }
}

function rowOf(block) {
  return {
    Date: field(block, "Date"),
    Link: field(block, "(?:Video )?Link"),
    Title: field(block, "Title"),
    WhoCanView: field(block, "Who can view"),
    AllowComments: field(block, "Allow comments"),
  };
}

function field(text, name) {
  return text.match(new RegExp(`^\\s*${name}:(.*)`, "im"))?.[1].trim();
}

function addPost(scan, row, isPrivate) {
  const texts = splitText(row.Title === "N/A" ? "" : row.Title);
  const links = (row.Link ?? row.VideoLink ?? "").match(/^https?:\/\/\S+/gm);
  if (!links) return scan.skip("missing", texts.title || row.Date);
  const { pathname, searchParams } = new URL(links[0]);
  if (PHOTO.test(pathname) || pathname.includes("photomode")) return scan.skip("photo", texts.title || row.Date);
  const stated = row.WhoCanView && row.WhoCanView !== "N/A" ? "private" : "unknown";
  scan.addLink(links[0], {
    key: keyOf("tiktok", searchParams.get("video_id") ?? nameOf(pathname.replace(/\/$/, ""))),
    ...texts,
    time: timeOf(row.Date),
    audience: withinAccount(AUDIENCES.get(row.WhoCanView) ?? stated, isPrivate),
    comments_enabled: row.AllowComments !== "No",
    ai_generated: row.AIGeneratedContent === "Yes",
  });
}
