// What a transcode costs the other users of a site.

const FEED_S = 5;

/** Every user uploads the file. The time runs from the earliest last byte until all videos are ready. */
export async function manyAtOnce(site, file) {
  const uploads = await Promise.all(site.users.map((user) => site.upload(file, {}, user)));
  for (const upload of uploads) await site.ready(upload);
  return { seconds: (performance.now() - Math.min(...uploads.map((it) => it.sentAt))) / 1_000 };
}

export async function shortDuringLong(site, short, long) {
  const running = await beginTranscode(site, long);
  const { seconds } = await site.ready(await site.upload(short, {}, site.users[1]));
  return { seconds, hasOvertaken: await site.cancel(running) };
}

export async function feedRates(site, long) {
  const term = site.term();
  const alone = await site.feed(FEED_S);
  await site.idle();
  const running = await beginTranscode(site, long);
  const during = await site.feed(FEED_S);
  if (!(await site.cancel(running))) throw new Error("the transcode ended before the measurement: use a heavier clip");
  return {
    alone: alone.perSecond,
    during: during.perSecond,
    share: during.perSecond / alone.perSecond,
    errors: alone.errors + during.errors,
    terms: site.term() - term,
  };
}

async function beginTranscode(site, file) {
  const upload = await site.upload(file);
  if (upload.video.status !== "processing") throw new Error("the first clip must be one that needs transcoding");
  await site.encoding();
  return upload;
}
