// One node with a bucket, for the benchmarks in this folder. It serves HTTPS, and plain HTTP on the same port.
import { execFileSync, spawn } from "node:child_process";
import { X509Certificate, createHash } from "node:crypto";
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { call, logIn, register, until } from "../../app/sample.mjs";

export const ENV = { PATH: process.env.PATH, YIN_S3_ACCESS_KEY: "bench", YIN_S3_SECRET_KEY: "bench-secret-key" };

export const freePort = () => Number(execFileSync(new URL("../../scripts/free-port.py", import.meta.url).pathname));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Starts the program `yin` with its data in `dir`, listening on `address`. The processes end with this one. */
export async function startSite(yin, dir, address = "127.0.0.1") {
  const port = freePort();
  const s3 = `127.0.0.1:${freePort()}`;
  const isNew = !existsSync(`${dir}/node`);
  mkdirSync(dir, { recursive: true });
  const run = (program, line) => execFileSync(program, line.split(" "), { cwd: dir, env: ENV, stdio: "pipe" });
  const admin = (line) => run(yin, `${line} --data node`);
  if (isNew) {
    admin("init");
    run("openssl", "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout key -out certificate");
    const https = `[https]\ncertificate_file = '${dir}/certificate'\nkey_file = '${dir}/key'`;
    writeFileSync(`${dir}/yin.toml`, `${https}\n[api]\ntrusted_proxies = ['127.0.0.1']\n[cluster]\nlisten = '127.0.0.1:${freePort()}'`);
  }
  const start = (line) => {
    const log = openSync(`${dir}/log`, "a");
    const child = spawn(yin, line.split(" "), { cwd: dir, env: ENV, stdio: ["ignore", log, log] });
    process.on("exit", () => child.kill("SIGKILL"));
    child.unref();
    return child.pid;
  };
  start(`dev s3 --listen ${s3} --dir s3`);
  await until(() => fetch(`http://${s3}`).catch(() => null), Boolean);
  const pid = start(`serve --config yin.toml --data node --http-listen ${address}:${port} --s3-endpoint http://${s3} --s3-path-style`);
  const url = `http://127.0.0.1:${port}`;
  await until(() => call(url, null, "GET", "site").catch(() => null), (site) => site?.features.includes("transcoding"));
  const isIdle = () => JSON.parse(admin("jobs --backlog --output json")).queues.every((it) => it.waiting + it.running === 0);
  const [author, viewer] = await Promise.all(["author", "viewer"].map((name) => (isNew ? register : logIn)(url, name)));
  const { publicKey } = new X509Certificate(readFileSync(`${dir}/certificate`));
  const pin = createHash("sha256").update(publicKey.export({ type: "spki", format: "der" })).digest("base64");
  return { port, pid, pin, isNew, admin, idle: () => poll(isIdle, 1_000), author, viewer };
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

export const quantile = (numbers, part) => [...numbers].sort((a, b) => a - b)[Math.ceil(part * numbers.length) - 1];

export function printRow(...cells) {
  console.log(`| ${cells.map((it) => (typeof it === "number" ? it.toFixed(it < 100 ? 2 : 0) : it)).join(" | ")} |`);
}

export function printHeader(...names) {
  console.log(`\n| ${names.join(" | ")} |\n${"|---".repeat(names.length)}|`);
}
