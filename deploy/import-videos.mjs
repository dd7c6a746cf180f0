#!/usr/bin/env node
// Imports a folder into an account, with the parsers of the import page. Needs Node.js 26. See docs/guides/import.md.
import { createReadStream } from "node:fs";
import { readFile, readdir, stat } from "node:fs/promises";
import { basename, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

import { captionsOf, fieldsOf, headersOf, plan, withinQuotas } from "../api/web/import/plan.js";
import { decode } from "../api/web/import/values.js";

const USAGE = `Usage: YIN_API_TOKEN=TOKEN node import-videos.mjs [OPTIONS] URL FOLDER...

Imports the videos in unpacked exports and other folders. The token needs the scopes read and upload.

  --dry-run            Lists what would be imported, and sends nothing
  --unknown AUDIENCE   For videos whose audience is unknown: private (default), friends, followers, unlisted or public
  --keep-followers     Shows videos that were for followers to the followers at this site

Exits with 1 if something could not be imported or no video was found, and 2 after wrong arguments.
Run it again to continue.`;
const AUDIENCES = ["private", "friends", "followers", "unlisted", "public"];
const CHUNK_BYTES = 8 << 20;
/** A site may be unavailable for about two minutes, as during a restart. */
const ATTEMPTS = 40;
const PAUSE_MS = 3_000;
const TUS = { "Tus-Resumable": "1.0.0" };
/** What is skipped for these reasons is not a video post, so nothing is lost. */
const HARMLESS = ["photo", "notPost", "noRow", "removed", "duplicate", "noVideos"];

const token = process.env.YIN_API_TOKEN;
const { api, folders, choices, isDryRun } = readArguments();
await main().catch((error) => fail(`the import has stopped: ${error.message}`));

function readArguments() {
  const flag = { type: "boolean" };
  try {
    const options = { "dry-run": flag, "keep-followers": flag, help: flag, unknown: { type: "string" } };
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    if (values.help) {
      console.log(USAGE);
      process.exit(0);
    }
    const [url, ...folders] = positionals;
    const { unknown = "private" } = values;
    if (!/^https?:\/\//.test(url) || folders.length === 0) throw new Error("specify the site's URL and a folder");
    if (!token) throw new Error("set YIN_API_TOKEN");
    if (!AUDIENCES.includes(unknown)) throw new Error(`no audience ${unknown}`);
    const choices = { unknown, followers: values["keep-followers"] && "followers" };
    return { api: new URL(url.replace(/\/*$/, "/v1/")), folders, choices, isDryRun: values["dry-run"] };
  } catch (error) {
    console.error(`${error.message}\n\n${USAGE}`);
    process.exit(2);
  }
}

async function main() {
  const texts = JSON.parse(await readFile(new URL("../api/web/locales/en.json", import.meta.url), "utf8"));
  const { body: site } = await request("GET", "site");
  const files = [];
  for (const [at, folder] of folders.entries()) {
    await addFiles(files, folder, (folders.length > 1 ? `${at + 1}/` : "") + basename(resolve(folder)));
  }
  const { items, links, known, skipped } = await plan(files, site, await ownVideos());
  for (const { reason, name } of skipped) {
    (HARMLESS.includes(reason) ? print : fail)(`skipped ${name}: ${texts[`import.skip.${reason}`]}`);
  }
  if (items.length + known === 0) fail("nothing was imported: these folders have no video that can be imported");
  for (const link of links) fail(`download into the folder: ${link}`);
  if (items.some(({ video }) => video.may_be_uncut)) print(`warning: ${texts["import.uncut"]}`);
  const { fitting, exceeded } = withinQuotas(items, site.quotas ?? {}, await get("me/usage"));
  for (const name of exceeded) fail(`not all videos fit: raise quota.${name}, or continue later`);
  let imported = 0;
  for (const item of fitting) if (await importItem(item)) imported += 1;
  const counts = `${known} already present, ${items.length - imported} not imported, ${skipped.length} skipped`;
  print(`${imported} ${isDryRun ? "to import" : "imported"}, ${counts}`);
}

/** Follows no symbolic links: one in an unpacked archive could lead to another user's files. */
async function addFiles(files, folder, prefix) {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const location = join(folder, entry.name);
    const path = `${prefix}/${entry.name}`;
    if (entry.isDirectory()) await addFiles(files, location, path);
    else if (!entry.isFile()) print(`skipped ${path}: not a regular file`);
    else {
      const { size, mtimeMs: modified } = await stat(location);
      files.push({
        path,
        location,
        size,
        modified,
        bytes: () => readFile(location),
        text: async () => decode(await readFile(location)),
      });
    }
  }
}

async function ownVideos() {
  const path = `users/${(await get("me")).id}/videos?limit=100`;
  const pages = [await get(path)];
  while (pages.at(-1).next_cursor)
    pages.push(await get(`${path}&cursor=${encodeURIComponent(pages.at(-1).next_cursor)}`));
  return pages.flatMap((page) => page.items);
}

/** Returns whether the video is at the site. Throws only if no other video could be imported either. */
async function importItem(item) {
  const fields = fieldsOf(item.video, choices);
  const report =
    ({ path }) =>
    (error) => {
      if (error.isTransient || error.status === 401) throw error;
      fail(`failed ${path}: ${error.message}`);
    };
  print(`${fields.created_at?.slice(0, 10) ?? "no date"} ${fields.audience} ${fields.title}`);
  if (isDryRun) return true;
  const id = item.id ?? (await publish(item, fields).catch(report(item.file)));
  for (const [language, file] of id ? item.tracks : []) {
    const path = `videos/${id}/captions/${encodeURIComponent(language)}`;
    await retried(async () => request("PUT", path, {}, await captionsOf(file))).catch(report(file));
  }
  return Boolean(id);
}

async function publish({ video, file }, fields) {
  const created = await retried(() =>
    request("POST", "uploads", { ...TUS, ...headersOf(video), "Upload-Length": file.size }),
  );
  const upload_id = created.headers.get("Location").split("/").pop();
  const path = `uploads/${upload_id}`;
  const body = JSON.stringify({ ...fields, upload_id });
  try {
    await retried(async () => {
      let start = Number((await request("HEAD", path, TUS)).headers.get("Upload-Offset"));
      for await (const chunk of createReadStream(file.location, { start, highWaterMark: CHUNK_BYTES })) {
        await request(
          "PATCH",
          path,
          { ...TUS, "Upload-Offset": start, "Content-Type": "application/offset+octet-stream" },
          chunk,
        );
        start += chunk.length;
      }
    });
    const { body: posted } = await retried(() =>
      request("POST", "videos", { "Content-Type": "application/json" }, body),
    );
    if (posted.warning) print(`warning for ${file.path}: ${posted.warning}; its audience is ${posted.audience}`);
    return posted.id;
  } catch (error) {
    // If this fails too, the upload expires.
    await request("DELETE", path, TUS).catch(() => {});
    throw error;
  }
}

async function get(path) {
  return (await retried(() => request("GET", path))).body;
}

async function retried(send) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await send();
    } catch (error) {
      if (!error.isTransient || attempt === ATTEMPTS) throw error;
      if (attempt === 2) print(`waiting: ${error.message}`);
      await sleep(error.pauseMs || PAUSE_MS);
    }
  }
}

async function request(method, path, given = {}, sent = undefined) {
  const lost = ({ cause, message }) => {
    throw Object.assign(new Error(`${api.host}: ${cause?.message || message}`), { isTransient: true });
  };
  const options = { method, headers: { ...given, Authorization: `Bearer ${token}` }, body: sent };
  const response = await fetch(api + path, options).catch(lost);
  const { status, headers } = response;
  const text = await response.text().catch(lost);
  const body = text && headers.get("Content-Type")?.includes("json") ? JSON.parse(text) : {};
  if (response.ok) return { headers, body };
  const isTransient =
    status >= 500 ||
    ["rate_limited", "upload_offset", "upload_interrupted"].includes(body.name) ||
    (status === 429 && !body.name);
  const pauseMs = 1_000 * headers.get("Retry-After");
  throw Object.assign(new Error(body.detail ?? `${method} ${path}: status ${status}`), {
    status,
    isTransient,
    pauseMs,
  });
}

/** Names and titles could contain escape sequences for the terminal. */
function print(line, write = console.log) {
  write(line.replace(/\p{Cc}/gu, " "));
}

function fail(line) {
  print(line, console.error);
  process.exitCode = 1;
}
