// An S3 server and nodes on loopback. The nodes serve HTTPS, and trust no proxy.
import { strict as assert } from "node:assert";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../../../app/sample.mjs";
import { ENV, freePort } from "../site.mjs";
import { statusOf } from "./client.mjs";

export const MIB = 2 ** 20;
const COMMAND_TIMEOUT_MS = 60_000;
const START_TIMEOUT_MS = 300_000;
const POLL_MS = 200;
/** The feature level of 0.12.0. */
const LEVEL_MIN = 13;
/** The exit status of a command that has succeeded with warnings. */
const WARNED = 3;
/** These limits would only slow down the preparation, whose requests all come from one address. */
const RAISED_LIMITS = ["register_per_address", "upload_per_address", "write_per_address", "write_per_user"];
const SETTINGS = [
  "[api.password]",
  "memory_kib = 8",
  "passes = 1",
  "[api.limits]",
  ...RAISED_LIMITS.map((name) => `${name} = { per_second = 1_000_000, burst = 1_000_000 }`),
  "[media]",
  "jobs_max = 0",
  "[https]",
  "certificate_file = 'certificate'",
  "key_file = 'key'",
];

export class Cluster {
  nodes = [];
  #children = new Set();

  /** Starts the S3 server in the empty directory `dir`. */
  static async create(yin, dir) {
    const cluster = new Cluster(yin, dir);
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "key"];
    const certificate = ["-x509", "-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1"];
    execFileSync("openssl", ["req", ...key, ...certificate, "-out", "certificate"], { cwd: dir, stdio: "pipe" });
    const s3 = cluster.spawn("s3", ["dev", "s3", "--listen", `127.0.0.1:${cluster.s3Port}`, "--dir", "s3"]);
    await untilStarted(s3, () => fetch(`http://127.0.0.1:${cluster.s3Port}`, { method: "HEAD" }));
    return cluster;
  }

  constructor(yin, dir) {
    this.yin = yin;
    this.dir = dir;
    this.s3Port = freePort();
    process.on("exit", () => this.#children.forEach((child) => child.kill("SIGKILL")));
  }

  /** Starts a node with further flags for `yin serve`. The first one creates the cluster, and the others join it. */
  async add(...flags) {
    const node = new Node(this, `node${this.nodes.length + 1}`, flags);
    const first = this.nodes[0];
    this.nodes.push(node);
    if (first) {
      const [token] = first.admin("token").match(/YINJOIN-\S+/);
      await node.start({ flags: ["--join", first.clusterAddress, "--token", token] });
    } else {
      node.admin("init");
      await node.start();
      // A new cluster raises its feature level shortly after its start.
      await until(
        () => node.status().level,
        (level) => level >= LEVEL_MIN,
      );
    }
    return node;
  }

  /** Starts a process of `yin`, which ends with this one at the latest. */
  spawn(name, args) {
    const log = openSync(`${this.dir}/${name}.log`, "a");
    const child = spawn(this.yin, args, { cwd: this.dir, env: ENV, stdio: ["ignore", log, log] });
    closeSync(log);
    this.#children.add(child);
    child.on("exit", () => this.#children.delete(child));
    return child;
  }

  async kill() {
    await Promise.all([...this.#children].map((child) => end(child, "SIGKILL")));
  }
}

class Node {
  port = freePort();
  clusterAddress = `127.0.0.1:${freePort()}`;
  #child;

  constructor(cluster, name, flags) {
    this.cluster = cluster;
    this.name = name;
    this.flags = flags;
    this.data = `${cluster.dir}/${name}`;
  }

  get pid() {
    return this.#child.pid;
  }

  /** Waits until the node is ready. The `flags`, and the lines of TOML in `settings`, apply only to this start. */
  async start({ flags = [], settings = [] } = {}) {
    writeFileSync(`${this.data}.toml`, [...SETTINGS, ...settings].join("\n"));
    const files = ["--config", `${this.name}.toml`, "--data", this.name];
    const addresses = ["--http-listen", `127.0.0.1:${this.port}`, "--cluster-listen", this.clusterAddress];
    const bucket = ["--s3-endpoint", `http://127.0.0.1:${this.cluster.s3Port}`, "--s3-path-style"];
    this.#child = this.cluster.spawn(this.name, ["serve", ...files, ...addresses, ...bucket, ...this.flags, ...flags]);
    await untilStarted(this.#child, async () => assert.equal(await statusOf(this, "/readyz"), 200));
  }

  stop() {
    return end(this.#child, "SIGTERM");
  }

  /** Runs a command of `yin` for this node, and returns its output. */
  admin(...args) {
    const options = { cwd: this.cluster.dir, env: ENV, encoding: "utf8", timeout: COMMAND_TIMEOUT_MS };
    const done = spawnSync(this.cluster.yin, [...args, "--data", this.name], options);
    if (done.status === 0 || done.status === WARNED) return done.stdout;
    throw new Error(`yin ${args.join(" ")} failed at ${this.name}: ${done.error ?? done.stderr + done.stdout}`);
  }

  status() {
    return JSON.parse(this.admin("status", "--output", "json"));
  }

  /** Returns the warnings of `yin status`, and its lines about memory, connections and views. */
  describe() {
    const lines = this.admin("status").split("\n");
    const facts = lines.filter((line) => /^\s*(memory|connections|(stored |indexed )?views)\b/.test(line));
    return [...facts, ...this.status().warnings.map((warning) => `warning: ${warning}`)];
  }
}

async function end(child, signal) {
  const exited = once(child, "exit");
  if (!child.kill(signal)) throw new Error(`process ${child.pid} has ended early: see its log`);
  await exited;
}

/** Repeats `check` until it succeeds, because a process that is starting refuses or drops connections. */
async function untilStarted(child, check) {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (child.exitCode === null && child.signalCode === null) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
    await sleep(POLL_MS);
  }
  throw new Error(`process ${child.pid} has ended during its start: see its log`);
}
