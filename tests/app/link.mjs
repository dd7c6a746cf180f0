// A TCP proxy with the rate and the latency of a mobile link, without packet loss.
import { once } from "node:events";
import { connect, createServer } from "node:net";

/**
 * Forwards to `port` on loopback. `mbitsAt(seconds)` is the downstream rate, which all connections share. Returns the
 * proxy's `port`, the `bytes` that it has sent downstream, and `close`.
 */
export async function shape(port, roundTripMs, mbitsAt) {
  const queues = new Map();
  const began = performance.now();
  const later = (action) => setTimeout(action, roundTripMs / 2);
  const server = createServer({ noDelay: true }, (client) => {
    const node = connect({ port, host: "127.0.0.1", noDelay: true });
    const queue = [];
    queues.set(client, { queue, node });
    // TCP's handshake takes a round trip.
    setTimeout(() => client.on("data", (data) => later(() => node.write(data))), roundTripMs);
    node.on("data", (data) => queue.push(data) && node.pause());
    node.on("close", () => queue.push(null));
    client.on("close", () => queues.delete(client) && node.destroy());
    for (const socket of [client, node]) socket.on("error", () => client.destroy());
  });
  let last = began;
  const timer = setInterval(() => {
    const now = performance.now();
    const busy = [...queues].filter(([, it]) => it.queue.length > 0);
    const share = Math.round((mbitsAt((now - began) / 1_000) * 125 * (now - last)) / busy.length);
    last = now;
    for (const [client, { queue, node }] of busy) {
      for (let left = share; left > 0 && queue.length > 0;) {
        const data = queue.shift();
        const part = data?.subarray(0, left);
        if (data?.length > left) queue.unshift(data.subarray(left));
        later(() => (part ? client.write(part) : client.end()));
        link.bytes += part?.length ?? 0;
        left -= part?.length ?? 0;
      }
      if (queue.reduce((sum, it) => sum + (it?.length ?? 0), 0) < 32_000) node.resume();
    }
  }, 5);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const close = () => {
    clearInterval(timer);
    server.close();
    for (const client of queues.keys()) client.destroy();
  };
  const link = { port: server.address().port, bytes: 0, close };
  return link;
}
