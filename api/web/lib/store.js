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
  onStorage((changed) => changed === name, load);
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

/** Keeps a value; `null` deletes it. Returns false if the browser forbids this, or its storage is full. */
export function keep(name, value) {
  try {
    if (value === null) localStorage.removeItem(PREFIX + name);
    else localStorage.setItem(PREFIX + name, JSON.stringify(value));
    return true;
  } catch {
    return false;
  }
}

/** Returns the names of all kept values. */
export function storedNames() {
  try {
    const keys = Object.keys(localStorage).filter((key) => key.startsWith(PREFIX));
    return keys.map((key) => key.slice(PREFIX.length));
  } catch {
    // A browser that forbids this has kept nothing.
    return [];
  }
}

/**
 * Calls `listener` when another tab may have changed a kept value whose name passes `test`. Returns a function that
 * cancels it.
 */
export function onStorage(test, listener) {
  // There is no key if all was cleared. A page in the back/forward cache gets no such events.
  const onChange = ({ key }) =>
    (key === null || (key.startsWith(PREFIX) && test(key.slice(PREFIX.length)))) && listener();
  const onShow = ({ persisted }) => persisted && listener();
  addEventListener("storage", onChange);
  addEventListener("pageshow", onShow);
  return () => {
    removeEventListener("storage", onChange);
    removeEventListener("pageshow", onShow);
  };
}

/** Deletes the kept values whose names pass `test`. */
export function removeStored(test) {
  for (const name of storedNames().filter(test)) keep(name, null);
}

/** Returns the name of a user's IndexedDB database. */
export function databaseOf(user) {
  return `${PREFIX}user.${user}`;
}
