// The videos that the benchmarks of playback show.
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";

/** Returns a 720p file of 1.6 to 2.8 Mbit/s. Its noise is coarse, so that small renditions reach their limits too. */
export function synthesize(dir, number) {
  const file = `${dir}/${number}.mp4`;
  const kbps = 1_600 + 600 * number;
  const recipe = `-v error -f lavfi -i testsrc2=180x320:r=30,noise=alls=18:allf=t,scale=720:1280 -f lavfi -i anoisesrc=seed=1
    -t ${16 + 2 * number} -ac 2 -aac_coder fast -preset superfast -b:v ${kbps}k -maxrate ${kbps}k -bufsize ${kbps}k -g 60`;
  if (!existsSync(file)) execFileSync("ffmpeg", [...recipe.split(/\s+/), file]);
  return file;
}

/**
 * Runs in the page: repeats the feed's videos under new ids, which saves transcoding. The app caches no fragments.
 * Each URL ends with `#` and the video's place in the feed.
 */
export function repeatFeed() {
  const original = fetch;
  globalThis.fetch = async (url, options) => {
    const response = await original(url, options);
    if (!`${url}`.includes("v1/feeds/")) return response;
    const videos = (await response.json()).items.sort((one, other) => other.id - one.id);
    const items = Array.from({ length: 13 }, (_, place) => {
      const video = videos[place % videos.length];
      const id = place < videos.length ? video.id : `${video.id}00${place}`;
      return { ...video, id, sources: video.sources.map((it) => ({ ...it, url: `${it.url}#${place}` })) };
    });
    return Response.json({ items });
  };
}
