// Links that delay and drop real packets, so that the kernel's congestion control and buffers take part. See link.py.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

/** Each port of this host leads through its link to the same port of ours. */
export const LINKED_HOST = "10.0.0.2";

const relay = spawn(new URL("link.py", import.meta.url).pathname, { stdio: ["pipe", "pipe", "inherit"] });
relay.on("exit", () => process.exit(1));
const lines = createInterface(relay.stdout)[Symbol.asyncIterator]();
await lines.next();

/** Puts a link in front of `port`. Returns its `url`, and `end`, which returns the bytes sent downstream. Await each call. */
export async function shape(port, { roundTrip, rates, loss = 0 }) {
  const restart = async () => {
    relay.stdin.write(`${JSON.stringify({ port, round_trip_ms: roundTrip, rates, loss })}\n`);
    return Number((await lines.next()).value);
  };
  await restart();
  return { url: `https://${LINKED_HOST}:${port}`, end: restart };
}
