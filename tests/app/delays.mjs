// Delays the API's responses within the page, so that they arrive late and out of order, as on a real network.
// Playwright's routes would disable the HTTP cache, answer preflights themselves, and take CPU time.

export const SEED = process.env.YIN_SEED || "1";
/** For measurements and recordings. */
export const NO_DELAY = { delayMs: [0, 0] };
/** For stories that assert a time, which only long runs do. */
export const TIMED = process.env.YIN_LONG ? NO_DELAY : {};

/**
 * Delays each response that the pages of `context` fetch from /v1 by `min` to `max` milliseconds. Events and the
 * chunks of uploads are not delayed.
 */
export async function delayResponses(context, [min, max] = [0, 300]) {
  if (max > 0) await context.addInitScript(wrapFetch, { seed: SEED, min, max });
}

/** Runs in the page. A delay depends only on the seed, the route, and the number of earlier requests to that route. */
function wrapFetch({ seed, min, max }) {
  const { fetch, setTimeout } = globalThis;
  const counts = new Map();
  const delayOf = (route) => {
    const count = counts.get(route) ?? 0;
    counts.set(route, count + 1);
    // FNV-1a
    let hash = 0x811c9dc5;
    for (const letter of `${seed} ${count} ${route}`) hash = Math.imul(hash ^ letter.charCodeAt(0), 0x01000193);
    return min + ((max - min) * (hash >>> 0)) / 2 ** 32;
  };
  globalThis.fetch = async (url, options) => {
    const path = String(url).match(/(?:^|\/)v1\/([^?]*)/)?.[1];
    if (!path || path === "events") return fetch(url, options);
    const ms = delayOf(`${options?.method ?? "GET"} ${path.replace(/\d+/g, "*")}`);
    const response = await fetch(url, options);
    await new Promise((resolve) => {
      setTimeout(resolve, ms);
      options?.signal?.addEventListener("abort", resolve);
    });
    options?.signal?.throwIfAborted();
    return response;
  };
}
