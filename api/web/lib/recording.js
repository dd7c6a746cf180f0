// Records from the camera. MediaRecorder cannot change its track or its size, so it records a canvas of fixed size,
// and the camera is switched during a pause. Each chunk is stored with the draft at once.
import { isWebKit } from "./engine.js";
import { site } from "./site.js";
import { Store } from "./store.js";
import { beginRecording } from "./uploads.js";

const FRAME_RATE = 30;
const PICTURE = { width: { ideal: 1280 }, height: { ideal: 720 }, frameRate: { ideal: FRAME_RATE } };
/**
 * Browsers process a microphone for speech by default: Chromium 156 fades a held note by 19 dB within 3 s. Echo
 * cancellation stays on, because it removes only what the device itself plays.
 */
const SOUND = { noiseSuppression: false, autoGainControl: false };
const BITS_PER_SECOND = 3_000_000;
const TYPES = ["video/webm", "video/mp4"];
const CHUNK_MS = 500;
/** A recorder without data is asked for some after the first of these numbers of frames, and fails after the second. */
const FRAMES_UNTIL_ASKED = 2 * FRAME_RATE;
const FRAMES_UNTIL_FAILED = 4 * FRAME_RATE;
/** A recording ends this far below the site's limits, because the encoder's output lags. */
const SPARE_MS = 400;
const SPARE_BYTES = 1_000_000;
/** A shorter recording may have no frame. */
export const DURATION_MIN_MS = 1_000;
/** The text for each error of `getUserMedia`. */
const PROBLEMS = { NotAllowedError: "denied", SecurityError: "denied", NotFoundError: "noCamera" };

export function canRecord() {
  return Boolean(navigator.mediaDevices?.getUserMedia && globalThis.MediaRecorder);
}

/**
 * The value has `step` (`"ready"`, `"recording"`, `"paused"` or `"finished"`), the recorded `ms`, the picture's `ratio`,
 * the `pauses` in ms, the seconds left of a `countdown`, a `problem`, and the flags `isLive`, `isSilent`,
 * `wantsSound`, `isMirrored` and `canSwitch`. It `isStarting` during the run-up of a take.
 */
export class Camera extends Store {
  /** @type {Recording["original"]} */
  original;
  #canvas = document.createElement("canvas");
  #closed = new AbortController();
  #isAtLimit = false;
  #bytes = 0;
  #frames = 0;
  /** Whether the recording continues after a switch of cameras. A pause during the switch cancels that. */
  #shouldResume = false;
  #accompaniment = null;
  /** The time at which the recording would have begun without pauses. */
  #beganAt = 0;
  #options;
  /** The constraints that have selected the camera. */
  #choice;
  #preview;
  #picture;
  #sound;
  #recorder;
  #timer;
  #countdownTimer;

  /** `isUpright`: the picture is so on every screen. `addedMs`: the posted video will be this much longer. */
  constructor({ wantsSound = true, isUpright = false, addedMs = 0 } = {}) {
    super({ step: "ready", ms: 0, pauses: [], countdown: 0, ratio: 9 / 16, wantsSound });
    this.#options = { isUpright, addedMs };
  }

  /** The longest recording that the site accepts. */
  get limitMs() {
    return (site.value?.max_duration_ms ?? Infinity) - this.#options.addedMs;
  }

  /** Plays an `Accompaniment` during each take. */
  accompany(accompaniment) {
    this.#accompaniment = accompaniment;
    accompaniment.onPaused(() => this.value.step === "recording" && this.pause(), this.#closed.signal);
  }

  /** Turns the microphone on or off. A recording cannot change its tracks, so this works only before it starts. */
  setSound(wantsSound) {
    if (this.#recorder) return;
    this.#sound?.stop();
    this.#sound = undefined;
    this.#set({ wantsSound, isSilent: true });
    if (wantsSound) this.connect(this.#choice);
  }

  /** Shows the camera in the <video> element `preview`. */
  open(preview) {
    const { signal } = this.#closed;
    this.#preview = preview;
    preview.addEventListener("resize", () => this.#fit(), { signal });
    document.addEventListener("visibilitychange", () => document.hidden && this.pause(), { signal });
    this.connect();
  }

  /** `choice` selects the camera. Without a microphone, the recording has no sound. */
  async connect(choice = /** @type {MediaTrackConstraints} */ ({ facingMode: "user" })) {
    this.#choice = choice;
    this.#set({ isLive: false, problem: null });
    // Phones open only one camera at a time.
    this.#picture?.stop();
    const request = (audio) => navigator.mediaDevices.getUserMedia({ video: { ...PICTURE, ...choice }, audio });
    try {
      const needsMicrophone = this.value.wantsSound && !this.#sound && !this.#recorder;
      const stream = await (needsMicrophone ? request(SOUND).catch(() => request(false)) : request(false));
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

  /** Calls `record` after a countdown, which `pause` cancels. */
  recordAfter(seconds) {
    clearTimeout(this.#countdownTimer);
    if (seconds > this.value.countdown) this.#accompaniment?.allowPlayback();
    this.#set({ countdown: seconds });
    if (seconds === 0) this.record();
    else this.#countdownTimer = setTimeout(() => this.recordAfter(seconds - 1), 1_000);
  }

  /** Starts or resumes the recording. */
  async record() {
    const { isLive, isStarting, step, ms } = this.value;
    if (!isLive || isStarting || !["ready", "paused"].includes(step)) return;
    if (!this.#accompaniment) return this.#beginTake();
    this.#set({ isStarting: true });
    const isInStep = await this.#accompaniment.runUp(ms, Boolean(this.#sound)).catch(() => this.#fail("sourceFailed"));
    if (isInStep) this.#beginTake();
    this.#set({ isStarting: false });
  }

  pause() {
    this.#shouldResume = false;
    clearTimeout(this.#countdownTimer);
    this.#accompaniment?.pause();
    this.#set({ countdown: 0, isStarting: false });
    if (this.value.step !== "recording") return;
    clearInterval(this.#timer);
    this.#recorder.pause();
    // The timer's last value is up to a frame old, and the error of each take would add up.
    const ms = performance.now() - this.#beganAt;
    // A phone may discard the page during the pause.
    this.#recorder.requestData();
    this.#set({ step: "paused", ms, pauses: [...this.value.pauses, ms] });
  }

  /** Turns the camera off. What was recorded becomes the draft's file. */
  finish() {
    clearTimeout(this.#countdownTimer);
    clearInterval(this.#timer);
    this.#closed.abort();
    this.#accompaniment?.close();
    this.#recorder?.stop();
    this.#release();
    this.#set({ step: "finished", countdown: 0, isStarting: false, isLive: false });
  }

  #beginTake() {
    this.#draw();
    if (this.#recorder) this.#recorder.resume();
    else this.#start();
    this.#beganAt = performance.now() - this.value.ms;
    this.#set({ step: "recording" });
    this.#timer = setInterval(() => {
      this.#draw();
      this.#set({ ms: performance.now() - this.#beganAt });
      this.#accompaniment?.follow(this.value.ms);
      this.#expectData();
      if (this.value.ms >= this.limitMs - SPARE_MS) this.#finishAtLimit();
    }, 1_000 / FRAME_RATE);
  }

  /** It counts frames, because a page that was frozen gets its data late. */
  #expectData() {
    this.#frames += 1;
    if (this.#bytes > 0) return;
    if (this.#frames === FRAMES_UNTIL_ASKED) this.#recorder.requestData();
    if (this.#frames === FRAMES_UNTIL_FAILED) this.finish();
  }

  #start() {
    const stream = this.#canvas.captureStream(FRAME_RATE);
    if (this.#sound) stream.addTrack(this.#sound);
    // WebKit's WebM has VP8 instead of H.264. Chromium's MP4 has faults of its own.
    const types = isWebKit() ? TYPES.toReversed() : TYPES;
    const mimeType = types.find((type) => MediaRecorder.isTypeSupported(type));
    this.#recorder = new MediaRecorder(stream, { mimeType, videoBitsPerSecond: BITS_PER_SECOND });
    const draft = beginRecording(mimeType, {
      ratio: this.value.ratio,
      isSilent: !this.#sound,
      original: this.original,
    });
    this.#recorder.addEventListener("dataavailable", ({ data }) => {
      draft.add(data);
      this.#bytes += data.size;
      if (this.#bytes >= (site.value?.max_upload_bytes ?? Infinity) - SPARE_BYTES) this.#finishAtLimit();
    });
    // It also stops after an error.
    this.#recorder.addEventListener("stop", () => {
      this.finish();
      if (this.#bytes > 0 && this.value.ms >= DURATION_MIN_MS) return draft.finish({ isAtLimit: this.#isAtLimit });
      draft.abort();
      this.#set({ problem: "failed" });
    });
    this.#recorder.start(CHUNK_MS);
  }

  /** Until the recording starts, the canvas follows the camera. An upright screen gets an upright video. */
  #fit() {
    const { videoWidth, videoHeight } = this.#preview;
    if (this.#recorder || !videoHeight) return;
    const isUpright = this.#options.isUpright || innerWidth < innerHeight;
    const width = isUpright ? Math.min(videoWidth, (videoHeight * 9) / 16) : videoWidth;
    // Encoders need even sizes.
    Object.assign(this.#canvas, { width: width & ~1, height: videoHeight & ~1 });
    this.#set({ ratio: width / videoHeight });
  }

  /** Fills the canvas with the middle of the picture. */
  #draw() {
    const { width, height } = this.#canvas;
    const { videoWidth, videoHeight } = this.#preview;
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
