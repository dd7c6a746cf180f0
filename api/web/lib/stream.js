// Reads GET /v1/events. `EventSource` cannot send a token, and gives up after one error from a proxy.
import { withToken } from "./account.js";
import { cacheMode, checked, currentNode, nodes } from "./server.js";

/** The server sends a ping every 3 s. */
const HEDGE_MS = 10_000;
const PAUSE_MS = 250;
const PAUSE_MAX_MS = 15_000;
/** A connection that ends sooner counts as failed, so the next one waits longer and tries another node. */
const STABLE_MS = 5_000;

/** Calls `onEvent(data, id)` for each event until `signal` aborts. Each connection resumes after the id `position()`. */
export async function followStream(position, onEvent, signal) {
  for (let failures = 0; !signal.aborted;) {
    const node = nodes[(nodes.indexOf(currentNode.value) + failures) % nodes.length];
    let openedAt = Infinity;
    let backoffMs = 0;
    const deliver = (data, id) => {
      if (openedAt === Infinity && position() && !signal.aborted) onEvent({ kind: "resumed" });
      openedAt = Math.min(openedAt, performance.now());
      if (!signal.aborted) onEvent(data, id);
    };
    try {
      await withToken((token) => readStream(node, token, position(), deliver, signal));
    } catch (failure) {
      // Every failure is retried. After a 401, the end of the session aborts `signal`.
      backoffMs = failure.backoffMs || 0;
      // The position was rejected.
      if (failure.status === 400) deliver({ kind: "reset" }, "");
    }
    failures = performance.now() - openedAt > STABLE_MS ? 0 : failures + 1;
    const pause = Math.min(PAUSE_MS * 2 ** Math.floor(failures / nodes.length), PAUSE_MAX_MS);
    // The random part spreads the clients of a node that has stopped.
    await new Promise((resolve) => setTimeout(resolve, Math.max(backoffMs, pause) * (1 + Math.random())));
  }
}

async function readStream(node, token, after, onEvent, signal) {
  const silence = new AbortController();
  const watch = () => setTimeout(() => silence.abort(), HEDGE_MS);
  let timer = watch();
  try {
    const response = await fetch(`${node}v1/events`, {
      headers: { Authorization: `Bearer ${token}`, ...(after && { "Last-Event-ID": after }) },
      cache: cacheMode(node),
      signal: AbortSignal.any([signal, silence.signal]),
    });
    if (!response.ok) checked(response.status, await response.json(), response.headers.get("Retry-After"));
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      clearTimeout(timer);
      timer = watch();
      const blocks = (rest + part.value).split("\n\n");
      rest = blocks.pop();
      for (const block of blocks) {
        const field = (name) =>
          block
            .split("\n")
            .find((line) => line.startsWith(name))
            ?.slice(name.length)
            .trim();
        if (field("data:")) onEvent(JSON.parse(field("data:")), field("id:"));
      }
    }
  } finally {
    clearTimeout(timer);
    silence.abort();
  }
}
