// An S3 server and nodes, for the benchmarks in this folder. The nodes serve HTTPS, and plain HTTP on the same port.
import { strict as assert } from "node:assert";
import { execFile, execFileSync, spawn, spawnSync } from "node:child_process";
import { X509Certificate, createHash } from "node:crypto";
import { once } from "node:events";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { call, logIn, register, until } from "../../app/sample.mjs";
import { statusOf } from "./audience/client.mjs";

export const MIB = 2 ** 20;
const ENV = { PATH: process.env.PATH, YIN_S3_ACCESS_KEY: "bench", YIN_S3_SECRET_KEY: "bench-secret-key" };
const COMMAND_TIMEOUT_MS = 60_000;
const START_TIMEOUT_MS = 300_000;
const POLL_MS = 200;
const IDLE_POLL_MS = 500;
/** The feature level of 0.12.0. */
const LEVEL_MIN = 13;
/** The exit status of a command that has succeeded with warnings. */
const WARNED = 3;
/** These limits would only slow down the preparation, whose requests all come from one address. */
const RAISED_LIMITS = ["register_per_address", "upload_per_address", "write_per_address", "write_per_user"];
/** For an audience: many cheap accounts, and no transcoding. */
const AUDIENCE = [
  "[api.password]",
  "memory_kib = 8",
  "passes = 1",
  "[api.limits]",
  ...RAISED_LIMITS.map((name) => `${name} = { per_second = 1_000_000, burst = 1_000_000 }`),
  "[media]",
  "jobs_max = 0",
];
const HTTPS = ["[https]", "certificate_file = 'certificate'", "key_file = 'key'"];

const freePort = () => Number(execFileSync(new URL("../../scripts/free-port.py", import.meta.url).pathname));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Starts one node that transcodes, with an author and a viewer. It continues with the data in `dir`, if there is any. */
export async function startSite(yin, dir, address = "127.0.0.1", publicHost = null) {
  const isNew = !existsSync(`${dir}/node1`);
  mkdirSync(dir, { recursive: true });
  const cluster = await Cluster.create(yin, dir, { address, settings: ["[api]", "trusted_proxies = ['127.0.0.1']"] });
  cluster.publicHost = publicHost;
  const node = await cluster.add();
  const url = `http://127.0.0.1:${node.port}`;
  await until(
    () => call(url, null, "GET", "site"),
    (site) => site.features.includes("transcoding"),
  );
  const admin = (line) => node.admin(...line.split(" "));
  const isIdle = () =>
    JSON.parse(admin("jobs --backlog --output json")).queues.every((it) => it.waiting + it.running === 0);
  const [author, viewer] = await Promise.all(["author", "viewer"].map((name) => (isNew ? register : logIn)(url, name)));
  const { publicKey } = new X509Certificate(readFileSync(`${dir}/certificate`));
  const pin = createHash("sha256")
    .update(publicKey.export({ type: "spki", format: "der" }))
    .digest("base64");
  const idle = () => poll(isIdle, IDLE_POLL_MS);
  return { cluster, url, port: node.port, pid: node.pid, pin, isNew, admin, idle, author, viewer };
}

/** Returns the CPU seconds of a process: its `own`, and those of its finished `children`. */
export function cpuSeconds(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1).split(" ");
  const [user, system, childUser, childSystem] = fields.slice(11, 15).map((ticks) => ticks / 100);
  return { own: user + system, children: childUser + childSystem };
}

/** Returns the first true result of `get`, within an hour. */
export async function poll(get, intervalMs) {
  for (let waited = 0; waited < 3_600_000; waited += intervalMs) {
    const value = await get();
    if (value) return value;
    await sleep(intervalMs);
  }
  throw new Error(`timed out waiting for ${get}`);
}

export class Cluster {
  nodes = [];
  /** The host at which clients reach the nodes, if that is not where they listen. */
  publicHost = null;
  #children = new Set();

  /** Starts the S3 server in `dir`. The nodes will listen on `address`, and have the lines of TOML in `settings`. */
  static async create(yin, dir, { address = "127.0.0.1", settings = AUDIENCE } = {}) {
    const cluster = new Cluster(yin, dir, address, settings);
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "key"];
    const certificate = ["-x509", "-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1"];
    execFileSync("openssl", ["req", ...key, ...certificate, "-out", "certificate"], { cwd: dir, stdio: "pipe" });
    const s3 = cluster.spawn("s3", ["dev", "s3", "--listen", `127.0.0.1:${cluster.s3Port}`, "--dir", "s3"]);
    await untilStarted(s3, () => fetch(`http://127.0.0.1:${cluster.s3Port}`, { method: "HEAD" }));
    return cluster;
  }

  constructor(yin, dir, address, settings) {
    this.yin = yin;
    this.dir = dir;
    this.address = address;
    this.settings = settings;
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
      if (!existsSync(node.data)) node.admin("init");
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

  /** Runs a command of `yin` that needs no data directory, and returns its output. */
  async run(...args) {
    return (await promisify(execFile)(this.yin, args, { cwd: this.dir, env: ENV, timeout: COMMAND_TIMEOUT_MS })).stdout;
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
    const { publicHost } = this.cluster;
    const http = publicHost ? ["[http]", `advertise_url = 'https://${publicHost}:${this.port}'`] : [];
    writeFileSync(`${this.data}.toml`, [...this.cluster.settings, ...HTTPS, ...http, ...settings].join("\n"));
    const files = ["--config", `${this.name}.toml`, "--data", this.name];
    const addresses = [
      "--http-listen",
      `${this.cluster.address}:${this.port}`,
      "--cluster-listen",
      this.clusterAddress,
    ];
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
