// Runs the app's modules in Node.js: a page without elements, with a simulated clock, storage and network.
import { strict as assert } from "node:assert";
import { setMaxListeners } from "node:events";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { setImmediate as microtasks } from "node:timers/promises";

export const NODES = ["http://a/", "http://b/", "http://c/"];
/** `handle(request)` returns a `reply`, or throws if the connection fails. `requests` has all that were sent. */
export const network = { handle: null, requests: [] };

// In this copy, Node.js takes the files for modules, and finds their libraries.
const copy = mkdtempSync(`${tmpdir()}/yin-web-`);
process.on("exit", () => rmSync(copy, { recursive: true }));
cpSync(new URL("../../../api/web", import.meta.url), copy, { recursive: true });
writeFileSync(`${copy}/package.json`, '{"type":"module"}');
symlinkSync(`${process.env.YIN_APP_TOOLS}/node_modules`, `${copy}/node_modules`);

const timers = new Set();
let now = 0;
let instances = 0;

/** Returns the exports of these modules, such as "lib/list". */
export async function load(...names) {
  return Object.assign({}, ...(await Promise.all(names.map((name) => import(`${copy}/${name}.js`)))));
}

/** Returns another instance of a module, which shares its imports and the storage with the first. */
export function loadAgain(name) {
  return import(`${copy}/${name}.js?${++instances}`);
}

/** Advances the clock, and runs all that is due. */
export async function elapse(ms) {
  const end = now + ms;
  for (;;) {
    await microtasks();
    now = Math.min(end, ...[...timers].map(({ at }) => at));
    const due = [...timers].filter(({ at }) => at <= now);
    if (due.length === 0) return;
    for (const timer of due) {
      if (!timers.delete(timer)) continue;
      if (timer.interval) timers.add(Object.assign(timer, { at: now + timer.interval }));
      timer.run();
    }
  }
}

/** Returns the result of `promise`, which must settle within `ms`. */
export async function within(ms, promise) {
  let isSettled = false;
  Promise.allSettled([promise]).then(() => {
    isSettled = true;
  });
  await elapse(ms);
  assert.ok(isSettled, `no result after ${ms} ms`);
  return promise;
}

/** Returns a function that picks an element of an array. Its choices depend only on `seed`. */
export function picker(seed) {
  let state = Math.imul(seed, 2_654_435_761) >>> 1;
  return (choices) => {
    state = (state * 48_271) % 2_147_483_647;
    return choices[state % choices.length];
  };
}

export const delay = (ms, value) => new Promise((resolve) => setTimeout(resolve, ms, value));
export const silence = () => new Promise(() => {});
export const refusal = () => Promise.reject(new TypeError("connection refused"));

/** Returns a response with a copy of `body`. */
export function reply(status, body = null, headers = {}) {
  const text = JSON.stringify(body);
  return {
    status,
    ok: status < 300,
    headers: { get: (name) => headers[name] ?? null },
    text: async () => text,
    json: async () => JSON.parse(text),
  };
}

/** Replaces the server. Returns the list to which its requests are added. */
export function serve(handle) {
  return Object.assign(network, { handle, requests: [] }).requests;
}

async function fetch(url, { method = "GET", headers = {}, body, signal, cache } = {}) {
  if (url.includes("/locales/")) return reply(200, JSON.parse(readFileSync(`${copy}/locales/en.json`)));
  if (!network.handle) return reply(200, { name: "yin", features: [] });
  const [, node, path, search] = url.match(/^(http:..\w\/)(?:v1\/)?([^?]*)(.*)/);
  const named = Array.isArray(headers) ? Object.fromEntries(headers) : headers;
  const request = {
    node,
    method,
    path,
    query: new URLSearchParams(search),
    headers: named,
    body,
    signal,
    cache,
    at: now,
  };
  signal?.throwIfAborted();
  network.requests.push(request);
  return new Promise((resolve, reject) => {
    signal?.addEventListener("abort", () => reject(signal.reason));
    Promise.resolve(network.handle(request)).then(resolve, reject);
  });
}

/** Those of Node.js use the real clock, and would take most of the tests' time. */
class AbortSignal {
  aborted = false;
  listeners = new Set();
  static any(signals) {
    const any = new AbortController();
    for (const signal of signals) {
      if (signal.aborted) any.abort(signal.reason);
      signal.addEventListener("abort", () => any.abort(signal.reason));
    }
    return any.signal;
  }
  static timeout(ms) {
    const controller = new AbortController();
    setTimeout(() => controller.abort(), ms);
    return controller.signal;
  }
  addEventListener(_, listener) {
    this.listeners.add(listener);
  }
  removeEventListener(_, listener) {
    this.listeners.delete(listener);
  }
  throwIfAborted() {
    if (this.aborted) throw this.reason;
  }
}

class AbortController {
  signal = new AbortSignal();
  abort(reason = { name: "AbortError" }) {
    if (this.signal.aborted) return;
    Object.assign(this.signal, { aborted: true, reason });
    for (const listener of this.signal.listeners) listener();
  }
}

class XMLHttpRequest {
  status = 0;
  upload = {};
  #headers = {};
  #controller = new AbortController();
  open = (method, url) => Object.assign(this, { method, url });
  setRequestHeader = (name, value) => Object.assign(this.#headers, { [name]: value });
  getResponseHeader = () => null;
  abort = () => this.#controller.abort();
  async send(body) {
    const options = { method: this.method, headers: this.#headers, body, signal: this.#controller.signal };
    const { status, headers, json } = await fetch(this.url, options).catch(() => reply(0));
    Object.assign(this, { status, response: await json(), getResponseHeader: headers.get }).onloadend();
  }
}

function addTimer(run, ms, interval) {
  const timer = { run, at: now + ms, interval };
  timers.add(timer);
  return timer;
}

const page = new EventTarget();
setMaxListeners(0, page);
const META = {
  "meta[name=yin-nodes]": NODES.slice(1).join(" "),
  "meta[name=yin-url]": "http://alias",
  "meta[name=yin-public-url]": "http://public",
  "meta[name=yin-site]": "{}",
};
const globals = {
  AbortController,
  AbortSignal,
  XMLHttpRequest,
  fetch,
  window: globalThis,
  crypto: { getRandomValues: (numbers) => numbers.map(() => Math.random() * 256) },
  performance: { now: () => now, getEntriesByType: () => [] },
  setTimeout: (run, ms = 0, ...values) => addTimer(() => run(...values), ms),
  setInterval: (run, ms) => addTimer(run, ms, ms),
  clearTimeout: (timer) => timers.delete(timer),
  clearInterval: (timer) => timers.delete(timer),
  addEventListener: (name, listener) => page.addEventListener(name, listener),
  dispatchEvent: (event) => page.dispatchEvent(event),
  matchLanguage: ([chosen]) => chosen ?? "en",
  navigator: { languages: ["en"] },
  location: { hash: "" },
  history: {
    replaceState(state, _, hash = location.hash) {
      this.state = state;
      location.hash = hash;
    },
    pushState(...entry) {
      this.replaceState(...entry);
    },
  },
  localStorage: Object.create({
    getItem(name) {
      return this[name] ?? null;
    },
    setItem(name, value) {
      this[name] = value;
    },
    removeItem(name) {
      delete this[name];
    },
  }),
  document: Object.assign(new EventTarget(), {
    baseURI: NODES[0],
    documentElement: { dataset: { languages: "en" }, style: { setProperty() {} } },
    querySelector: (selector) => ({ getAttribute: () => META[selector] }),
  }),
};
for (const [name, value] of Object.entries(globals)) Object.defineProperty(globalThis, name, { value });
