// The one channel of changes. A change has a `kind`:
//
// - a write, such as "PUT users/5/follow", with its `result` if this tab sent it. It `isUncertain` if it failed, but
//   may have been applied;
// - an event of /v1/events, such as "message", with that event's fields. After "reset", anything may have changed;
// - "abandoned": an unfinished upload was deleted;
// - "reacted": this tab has set the `emoji` for a `message_id` of a `peer`, which the write's result does not say;
// - "left": the account has left, and all state must be discarded;
// - "viewer": what was loaded as a guest can now be loaded for the account.
import { Store } from "./store.js";

const latest = new Store(null);
const readTimes = new WeakMap();
let clock = 0;

export function announce(change) {
  latest.value = change;
}

/** Calls `listener` with every change. Returns a function that cancels it. */
export function onAnyChange(listener) {
  return latest.subscribe(listener);
}

/** Calls `listener(change, ...ids)` with the changes that `match` one of the patterns. */
export function onChanges(patterns, listener) {
  return onAnyChange((change) => {
    const ids = patterns.map((pattern) => match(pattern, change)).find(Boolean);
    if (ids) listener(change, ...ids);
  });
}

/** In `pattern`, `*` stands for any method or segment. Returns those segments, or `null` if the kind differs. */
export function match(pattern, { kind }) {
  // Most patterns differ at one end.
  if (!["*", kind[0]].includes(pattern[0]) || !["*", kind.at(-1)].includes(pattern.at(-1))) return null;
  const wanted = pattern.split(/[ /]/);
  const parts = kind.split(/[ /]/);
  if (wanted.length !== parts.length || wanted.some((it, at) => it !== "*" && it !== parts[at])) return null;
  return parts.filter((_, at) => at > 0 && wanted[at] === "*");
}

/** Returns a store that gets its initial value back when the account leaves. */
export function accountStore(initial) {
  const store = new Store(initial);
  onChanges(["left"], () => {
    store.value = initial;
  });
  return store;
}

/** Returns the next logical time. It orders requests and local changes, because responses arrive in any order. */
export function logicalTime() {
  return ++clock;
}

/** Records the logical `time` of its request for each object in a response. Returns `body`. */
export function setReadTime(body, time) {
  if (typeof body !== "object" || !body) return body;
  readTimes.set(body, time);
  for (const part of Object.values(body)) setReadTime(part, time);
  return body;
}

export function readTimeOf(object) {
  return readTimes.get(object) ?? logicalTime();
}
