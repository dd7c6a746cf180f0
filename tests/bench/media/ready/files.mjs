// The files that `make bench NAME=ready` derives from the given recordings, and the time of plain ffmpeg.
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { extname } from "node:path";

import { quantile } from "../table.mjs";

const SHORT_S = 5;
/** A transcode of this length outlasts a measurement that runs beside it. */
const ENDLESS_S = 90;
/** As in api/web/lib/video.js. */
const PHOTO_S = 3;
const PHOTOS_MAX = 20;
const TRACKS = "-map 0:V:0 -map 0:a:0?";
const FIT = "scale='if(gt(a,1),-2,min(720,iw))':'if(gt(a,1),min(720,ih),-2)'";
const SDR = "format=yuv420p,setparams=colorspace=bt709:color_primaries=bt709:color_trc=bt709";
/** Like Chromium's MediaRecorder in api/web/lib/recording.js. Such a file has no duration and no index. */
const RECORDER = "-r 30 -c:v libvpx -deadline realtime -cpu-used 8 -b:v 3M -g 100 -c:a libopus -ac 1 -live 1";

export class Files {
  #dir;
  #paths = new Map();
  #plainSeconds = new Map();

  constructor(dir) {
    this.#dir = dir;
  }

  /** Returns the file as `long`, and its beginning as `short`. A cut at the end hides no frames. */
  clip(long) {
    if (!existsSync(long)) throw new Error(`${long} does not exist`);
    return { long, short: this.#derive(long, `${TRACKS} -t ${SHORT_S} -c copy`) };
  }

  /** Returns both lengths of a clip as a browser would have recorded them. */
  recording(clip) {
    const long = this.#derive(clip.long, `${TRACKS} -vf ${FIT},${SDR} ${RECORDER}`, { extension: ".webm" });
    return { long, short: this.#derive(long, `-t ${SHORT_S} -c copy -live 1`) };
  }

  /** Returns a photo post of the file's key frames, about as long as the file. The web app also sends JPEGs in AVI. */
  photos(file) {
    const count = Math.min(PHOTOS_MAX, Math.ceil(this.seconds(file) / PHOTO_S - 0.1));
    const pictures = `-map 0:V:0 -vf ${FIT},setpts=N*${PHOTO_S}/TB -r 1/${PHOTO_S} -frames:v ${count}`;
    const input = ["-stream_loop", `${count}`, "-skip_frame", "nokey"];
    return this.#derive(file, `${pictures} -c:v mjpeg -pix_fmt yuvj420p -q:v 3`, { input, extension: ".avi" });
  }

  endless(file) {
    return this.#derive(file, `${TRACKS} -t ${ENDLESS_S} -c copy`, { input: ["-stream_loop", "-1"] });
  }

  seconds(file) {
    return Number(execFileSync("ffprobe", ["-v", "error", "-show_entries", "format=duration", "-of", "csv=p=0", file]));
  }

  /** Returns the median time of a conversion to 720p with ffmpeg's default threads, and without tone mapping. */
  plainSeconds(file, rounds) {
    if (!this.#plainSeconds.has(file)) {
      const times = Array.from({ length: rounds }, () => {
        const began = performance.now();
        ffmpeg([], file, `${TRACKS} -vf ${FIT},format=yuv420p -fps_mode vfr -preset veryfast`, `${this.#dir}/out.mp4`);
        return (performance.now() - began) / 1_000;
      });
      this.#plainSeconds.set(file, quantile(times, 0.5));
    }
    return this.#plainSeconds.get(file);
  }

  /** Makes each file only once. */
  #derive(file, options, { input = [], extension = extname(file) } = {}) {
    const key = `${file} ${options}`;
    if (!this.#paths.has(key)) {
      this.#paths.set(key, `${this.#dir}/${this.#paths.size}${extension}`);
      ffmpeg(input, file, options, this.#paths.get(key));
    }
    return this.#paths.get(key);
  }
}

function ffmpeg(input, file, options, output) {
  execFileSync("ffmpeg", ["-v", "error", ...input, "-i", file, ...options.split(" "), "-y", output], { stdio: "pipe" });
}
