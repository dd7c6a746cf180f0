// Records from the camera. MediaRecorder cannot change its track or its size, so it records a canvas of fixed size,
// and the camera is switched during a pause.
import { departures } from "./account.js";
import { accountStore } from "./changes.js";
import { site } from "./site.js";
import { Store } from "./store.js";
import { upload } from "./uploads.js";

const FRAME_RATE = 30;
const PICTURE = { width: { ideal: 1280 }, height: { ideal: 720 }, frameRate: { ideal: FRAME_RATE } };
const BITS_PER_SECOND = 3_000_000;
const TYPES = ["video/webm", "video/mp4"];
const CHUNK_MS = 500;
/** A recording ends this far below the site's limits, because the encoder's output lags. */
const [SPARE_MS, SPARE_BYTES] = [400, 1_000_000];
/** A shorter recording may have no frame. */
export const DURATION_MIN_MS = 1_000;
/** The text for each error of `getUserMedia`. */
const PROBLEMS = { NotAllowedError: "denied", SecurityError: "denied", NotFoundError: "noCamera" };

/** The finished recording until it is used or discarded: its `file`, `ms`, `ratio`, and whether it `isAtLimit`. */
export const take = accountStore(null);
const files = new WeakSet();

export function canRecord() {
  return Boolean(navigator.mediaDevices?.getUserMedia && globalThis.MediaRecorder);
}

/** Such a file exists only in this page. */
export function isRecorded(file) {
  return files.has(file);
}

/**
 * The value has `step` (`"ready"`, `"recording"`, `"paused"` or `"finished"`), the recorded `ms`, the picture's `ratio`,
 * a `problem`, and the flags `isLive`, `isSilent`, `isMirrored` and `canSwitch`.
 */
export class Camera extends Store {
  #canvas = document.createElement("canvas");
  /** The recording is kept only while this equals `departures`. */
  #owner = departures.value;
  #closed = new AbortController();
  #isAtLimit = false;
  /** Whether the recording continues after a switch of cameras. A pause during the switch cancels that. */
  #shouldResume = false;
  #preview;
  #picture;
  #sound;
  #recorder;
  #timer;

  constructor() {
    super({ step: "ready", ms: 0, ratio: 9 / 16 });
  }

  /** Shows the camera in the <video> element `preview`. */
  open(preview) {
    const { signal } = this.#closed;
    this.#preview = preview;
    preview.addEventListener("resize", () => this.#fit(), { signal });
    document.addEventListener("visibilitychange", () => document.hidden && this.pause(), { signal });
    addEventListener("beforeunload", (event) => this.#recorder && event.preventDefault(), { signal });
    this.connect();
  }

  /** `choice` selects the camera. Without a microphone, the recording has no sound. */
  async connect(choice = /** @type {MediaTrackConstraints} */ ({ facingMode: "user" })) {
    this.#set({ isLive: false, problem: null });
    // Phones open only one camera at a time.
    this.#picture?.stop();
    const request = (audio) => navigator.mediaDevices.getUserMedia({ video: { ...PICTURE, ...choice }, audio });
    try {
      const stream = await (this.#sound || this.#recorder ? request(false) : request(true).catch(() => request(false)));
      [this.#picture] = stream.getVideoTracks();
      this.#sound ??= stream.getAudioTracks()[0];
      if (this.#closed.signal.aborted) return this.#release();
      this.#picture.addEventListener("ended", () => this.#fail("unavailable"));
      this.#preview.srcObject = new MediaStream([this.#picture]);
      const [cameras] = await Promise.all([listCameras(), this.#preview.play()]);
      this.#fit();
      const isMirrored = this.#picture.getSettings().facingMode !== "environment";
      this.#set({ isLive: true, isSilent: !this.#sound, isMirrored, canSwitch: cameras.length > 1 });
    } catch (error) {
      this.#fail(PROBLEMS[error.name] ?? "unavailable");
    }
  }

  async switch() {
    const wasRecording = this.value.step === "recording";
    const { facingMode, deviceId } = this.#picture.getSettings();
    this.pause();
    this.#shouldResume = wasRecording;
    this.#set({ isLive: false });
    const ids = await listCameras();
    // A phone lists each lens of its back camera.
    await this.connect(
      facingMode && matchMedia("(pointer: coarse)").matches
        ? { facingMode: facingMode === "user" ? "environment" : "user" }
        : { deviceId: { exact: ids[(ids.indexOf(deviceId) + 1) % ids.length] } },
    );
    if (this.#shouldResume) this.record();
  }

  /** Starts or resumes the recording. */
  record() {
    if (!this.value.isLive || !["ready", "paused"].includes(this.value.step)) return;
    this.#draw();
    if (this.#recorder) this.#recorder.resume();
    else this.#start();
    const began = performance.now() - this.value.ms;
    this.#set({ step: "recording" });
    this.#timer = setInterval(() => {
      this.#draw();
      this.#set({ ms: performance.now() - began });
      if (this.value.ms >= (site.value?.max_duration_ms ?? Infinity) - SPARE_MS) this.#finishAtLimit();
    }, 1_000 / FRAME_RATE);
  }

  pause() {
    this.#shouldResume = false;
    if (this.value.step !== "recording") return;
    clearInterval(this.#timer);
    this.#recorder.pause();
    this.#set({ step: "paused" });
  }

  /** Turns the camera off. What was recorded becomes the `take`. */
  finish() {
    clearInterval(this.#timer);
    this.#closed.abort();
    this.#recorder?.stop();
    this.#release();
    this.#set({ step: "finished", isLive: false });
  }

  discard() {
    this.#owner = null;
    this.finish();
  }

  #start() {
    const stream = this.#canvas.captureStream(FRAME_RATE);
    if (this.#sound) stream.addTrack(this.#sound);
    const mimeType = TYPES.find((type) => MediaRecorder.isTypeSupported(type));
    const chunks = [];
    let bytes = 0;
    this.#recorder = new MediaRecorder(stream, { mimeType, videoBitsPerSecond: BITS_PER_SECOND });
    this.#recorder.addEventListener("dataavailable", ({ data }) => {
      chunks.push(data);
      bytes += data.size;
      if (bytes >= (site.value?.max_upload_bytes ?? Infinity) - SPARE_BYTES) this.#finishAtLimit();
    });
    // It also stops after an error.
    this.#recorder.addEventListener("stop", () => {
      this.finish();
      const { ms, ratio } = this.value;
      if (this.#owner !== departures.value) return;
      if (bytes === 0 || ms < DURATION_MIN_MS) return this.#set({ problem: "failed" });
      const file = new File(chunks, mimeType.replace("video/", "recording."), { type: mimeType });
      files.add(file);
      take.value = { file, ms, ratio, isAtLimit: this.#isAtLimit };
    });
    this.#recorder.start(CHUNK_MS);
  }

  /** Until the recording starts, the canvas follows the camera. An upright screen gets an upright video. */
  #fit() {
    const { videoWidth, videoHeight } = this.#preview;
    if (this.#recorder || !videoHeight) return;
    const width = innerWidth < innerHeight ? Math.min(videoWidth, (videoHeight * 9) / 16) : videoWidth;
    // Encoders need even sizes.
    Object.assign(this.#canvas, { width: width & ~1, height: videoHeight & ~1 });
    this.#set({ ratio: width / videoHeight });
  }

  /** Fills the canvas with the middle of the picture. */
  #draw() {
    const [{ width, height }, { videoWidth, videoHeight }] = [this.#canvas, this.#preview];
    const scale = Math.max(width / videoWidth, height / videoHeight);
    const [drawnWidth, drawnHeight] = [videoWidth * scale, videoHeight * scale];
    const context = this.#canvas.getContext("2d", { alpha: false });
    context.drawImage(this.#preview, (width - drawnWidth) / 2, (height - drawnHeight) / 2, drawnWidth, drawnHeight);
  }

  #finishAtLimit() {
    this.#isAtLimit = true;
    this.finish();
  }

  #fail(problem) {
    this.pause();
    this.#set({ isLive: false, problem });
  }

  #release() {
    for (const track of [this.#picture, this.#sound, ...(this.#recorder?.stream.getTracks() ?? [])]) track?.stop();
  }

  #set(changes) {
    this.value = { ...this.value, ...changes };
  }
}

async function listCameras() {
  const devices = await navigator.mediaDevices.enumerateDevices();
  return devices.filter(({ kind }) => kind === "videoinput").map(({ deviceId }) => deviceId);
}

addEventListener("beforeunload", (event) => {
  if (take.value || (isRecorded(upload.value.file) && upload.value.step !== "done")) event.preventDefault();
});
