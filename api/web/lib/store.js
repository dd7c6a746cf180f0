// Observable values. A component that uses one renders again when it changes.
import { useEffect, useState } from "preact/hooks";

export class Store {
  #value;
  #followers = new Set();

  constructor(value) {
    this.#value = value;
  }

  get value() {
    return this.#value;
  }

  set value(value) {
    if (Object.is(value, this.#value)) return;
    this.#value = value;
    for (const follower of [...this.#followers]) follower(value);
  }

  /** Calls `follower` with each new value. Returns a function that ends this. */
  follow(follower) {
    this.#followers.add(follower);
    return () => this.#followers.delete(follower);
  }
}

/** Returns the value of a store, and draws the component again when it changes. */
export function useStore(store) {
  const [, draw] = useState();
  useEffect(() => {
    draw({});
    return store.follow(() => draw({}));
  }, [store]);
  return store.value;
}

/** Returns a store whose value outlives the page. Other tabs get its changes, too. */
export function keptStore(name, fallback) {
  const store = new Store(readKept(name) ?? fallback);
  store.follow((value) => keep(name, value));
  addEventListener("storage", (event) => {
    if (event.key === PREFIX + name) store.value = readKept(name) ?? fallback;
  });
  return store;
}

const PREFIX = "yin.";

export function readKept(name) {
  try {
    return JSON.parse(localStorage.getItem(PREFIX + name));
  } catch {
    return null;
  }
}

/** Keeps a value; `null` deletes it. */
export function keep(name, value) {
  try {
    if (value === null) localStorage.removeItem(PREFIX + name);
    else localStorage.setItem(PREFIX + name, JSON.stringify(value));
  } catch {
    // A browser can forbid this. Then the value lives as long as the page.
  }
}

/** Deletes the kept values whose names begin with `start`. */
export function forgetKept(start) {
  try {
    for (const key of Object.keys(localStorage)) if (key.startsWith(PREFIX + start)) localStorage.removeItem(key);
  } catch {
    // A browser that forbids this has kept nothing.
  }
}
