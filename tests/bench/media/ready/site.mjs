// The site of one build, with timed uploads.
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { request } from "node:http";
import { json } from "node:stream/consumers";

import { register, until } from "../../../app/sample.mjs";
import { cpuSeconds, poll, startSite } from "../cluster.mjs";

const POLL_MS = 25;
/** Longer than the gaps between the processes of a job. */
const QUIET_MS = 2_000;
const USERS = 10;
const NODES = 3;
/** Fills a page of the feed. */
const FEED_VIDEOS = 30;
const FEED_CONNECTIONS = 64;

export class Site {
  /** The ids of videos that may be remixed, by their files. */
  sources = new Map();
  users = [];
  #site;

  static async start(yin, dir) {
    const site = new Site(await startSite(yin, dir));
    for (let number = 0; number < USERS; number++) site.users.push(await register(site.#site.url, `user${number}`));
    await site.idle();
    return site;
  }

  constructor(site) {
    this.#site = site;
  }

  /** Waits until the backlog is empty. */
  idle() {
    return this.#site.idle();
  }

  /** Waits until the node encodes pictures. A job first examines its file. */
  encoding() {
    return until(
      () => this.#hasChild("libx264"),
      (isEncoding) => isEncoding,
    );
  }

  /** Returns the CPU time of the node and its finished children. */
  cpuSeconds() {
    const { own, children } = cpuSeconds(this.#site.pid);
    return own + children;
  }

  /** Returns an upload with the `video` of the response, and the time at which its last byte was sent. */
  async upload(file, fields = {}, user = this.users[0]) {
    const form = new FormData();
    for (const entry of Object.entries({ title: "Clip", remixes_enabled: true, ...fields })) form.append(...entry);
    form.append("file", new Blob([await readFile(file)]));
    // `fetch` does not tell when it has sent the body.
    const encoded = new Response(form);
    const headers = { "Content-Type": encoded.headers.get("Content-Type"), Authorization: `Bearer ${user.token}` };
    const body = Buffer.from(await encoded.arrayBuffer());
    const sending = request(`${this.#site.url}/v1/videos`, { method: "POST", headers, agent: false });
    let sentAt;
    sending.end(body, () => (sentAt = performance.now()));
    const [response] = await once(sending, "response");
    const video = await json(response);
    if (response.statusCode >= 300) throw new Error(`${file} was rejected: ${JSON.stringify(video)}`);
    return { user, video, sentAt };
  }

  /** Waits until an upload is ready. Returns its `video`, and the `seconds` since its last byte. */
  async ready(upload) {
    let { video } = upload;
    if (video.status === "processing") {
      await poll(async () => (video = await this.read(upload)).status !== "processing", POLL_MS);
    }
    const seconds = (performance.now() - upload.sentAt) / 1_000;
    if (video.status !== "ready") throw new Error(`video ${video.id} is ${video.status}: ${video.failure_reason}`);
    return { video, seconds };
  }

  read({ user, video }) {
    return user.call("GET", `videos/${video.id}`);
  }

  /** Deletes an upload, and waits until its job has ended. Returns whether it was still processing. */
  async cancel(upload) {
    const { status } = await this.read(upload);
    if (!["processing", "ready"].includes(status)) throw new Error(`video ${upload.video.id} is ${status}`);
    await upload.user.call("DELETE", `videos/${upload.video.id}`);
    // The job leaves the backlog at once, but its worker notices that only seconds later.
    let busyAt = performance.now();
    await poll(() => {
      if (this.#hasChild("ffmpeg|ffprobe")) busyAt = performance.now();
      return performance.now() - busyAt > QUIET_MS;
    }, QUIET_MS / 10);
    return status === "processing";
  }

  /** Returns the id of a video with this file, which has all its renditions. */
  async sourceOf(file) {
    if (!this.sources.has(file)) {
      this.sources.set(file, (await this.ready(await this.upload(file))).video.id);
      await this.idle();
    }
    return this.sources.get(file);
  }

  /** Adds voters that do not transcode, and videos for the feed. */
  async prepareFeed() {
    const { cluster } = this.#site;
    while (cluster.nodes.length < NODES) await cluster.add("--media-jobs-max", "0");
    await until(
      () => cluster.nodes[0].status(),
      ({ voters }) => voters.length === NODES,
    );
    await this.feed(0.1, FEED_VIDEOS);
    await this.idle();
  }

  /** Requests the feed from the node that transcodes. `yin bench` first publishes at least two small videos. */
  async feed(seconds, videos = 2) {
    const load = `--scenario feed --connections ${FEED_CONNECTIONS} --seconds ${seconds} --users 5 --videos ${videos}`;
    const output = await this.#site.cluster.run("bench", "--node", this.#site.url, "--output=json", ...load.split(" "));
    const [{ per_second, errors }] = JSON.parse(output);
    return { perSecond: per_second, errors: Object.values(errors).reduce((sum, it) => sum + it, 0) };
  }

  term() {
    return Math.max(...this.#site.cluster.nodes.map((node) => node.status().term));
  }

  #hasChild(pattern) {
    const { status, error } = spawnSync("pgrep", ["--parent", `${this.#site.pid}`, "--full", pattern]);
    if (error) throw error;
    return status === 0;
  }
}
