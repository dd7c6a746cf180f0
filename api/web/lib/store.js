// Observable values. A component that uses one renders again when it changes.
import { useEffect, useState } from "preact/hooks";

/** @template [T=any] */
export class Store {
  /** @type {T} */
  #value;
  #subscribers = new Set();

  constructor(value) {
    this.#value = value;
  }

  get value() {
    return this.#value;
  }

  set value(value) {
    if (Object.is(value, this.#value)) return;
    this.#value = value;
    for (const subscriber of [...this.#subscribers]) subscriber(value);
  }

  /** Calls `subscriber` with each new value. Returns a function that cancels it. */
  subscribe(subscriber) {
    this.#subscribers.add(subscriber);
    return () => this.#subscribers.delete(subscriber);
  }
}

/**
 * Returns the value of a store, and draws the component again when it changes.
 * @type {<T>(store: Store<T>) => T}
 */
export function useStore(store) {
  const [, draw] = useState({});
  useEffect(() => {
    draw({});
    return store.subscribe(() => draw({}));
  }, [store]);
  return store.value;
}

/** Returns a store whose value outlives the page. Other tabs get its changes, too. */
export function persistentStore(name, fallback) {
  const store = new Store(readStored(name) ?? fallback);
  store.subscribe((value) => keep(name, value));
  const load = () => {
    const value = readStored(name) ?? fallback;
    if (JSON.stringify(value) !== JSON.stringify(store.value)) store.value = value;
  };
  // There is no key if all was cleared. A page in the back/forward cache gets no such events.
  addEventListener("storage", ({ key }) => (key === null || key === PREFIX + name) && load());
  addEventListener("pageshow", ({ persisted }) => persisted && load());
  return store;
}

const PREFIX = "yin.";

export function readStored(name) {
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

/** Returns the names of the kept values. */
export function storedNames() {
  try {
    return Object.keys(localStorage).flatMap((key) => (key.startsWith(PREFIX) ? key.slice(PREFIX.length) : []));
  } catch {
    // A browser that forbids this has kept nothing.
    return [];
  }
}

/** Deletes the kept values whose names pass `test`. */
export function removeStored(test) {
  for (const name of storedNames().filter(test)) keep(name, null);
}

/** Returns the name of a user's IndexedDB database. */
export function databaseOf(user) {
  return `${PREFIX}user.${user}`;
}
