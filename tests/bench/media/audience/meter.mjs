// What a node has used, according to the kernel and its files.
import { readdirSync, readFileSync } from "node:fs";

/** The unit of times in `/proc`. */
const TICK_MS = 10;
const SAMPLE_EVERY_MS = 50;

export function cpuMs(node) {
  const fields = readFileSync(`/proc/${node.pid}/stat`, "utf8").split(") ").at(-1).split(" ");
  const [user, system] = fields.slice(11, 13).map(Number);
  return (user + system) * TICK_MS;
}

export function anonymousBytes(node) {
  const match = readFileSync(`/proc/${node.pid}/status`, "utf8").match(/RssAnon:\s+(\d+) kB/);
  if (!match) throw new Error(`${node.name} has ended: see its log`);
  return 1024 * Number(match[1]);
}

/** Samples the node's anonymous memory, until the returned function is called. That returns the peak in bytes. */
export function watchMemory(node) {
  let peak = anonymousBytes(node);
  const sample = () => {
    peak = Math.max(peak, anonymousBytes(node));
  };
  const timer = setInterval(sample, SAMPLE_EVERY_MS);
  return () => {
    clearInterval(timer);
    sample();
    return peak;
  };
}

export function openFiles(node) {
  return readdirSync(`/proc/${node.pid}/fd`).length;
}

/** Returns the used bytes of the Raft log. Its files begin as zeros, so this is right until a snapshot recycles one. */
export function logBytes(node) {
  const dir = `${node.data}/log`;
  const used = readdirSync(dir).map((name) => readFileSync(`${dir}/${name}`).findLastIndex((byte) => byte !== 0) + 1);
  return sum(used);
}

export function sum(numbers) {
  return numbers.reduce((all, it) => all + it, 0);
}
