// What a page had when it was left, for each entry of the browser's history. Back and Forward continue from there.
import { useLayoutEffect, useMemo, useState } from "preact/hooks";

import { onAnyChange } from "./changes.js";
import { List } from "./list.js";
import { Store } from "./store.js";

/** Older visits are forgotten. Browsers keep about as many entries. */
const VISITS_MAX = 50;
const STORED = "yin.positions";

/** By the id of their entry, least recently shown first. `positions` belong to ui/scroll.js, and `values` to `useKept`. */
const visits = new Map(takeStored().map(([id, positions]) => [id, { positions, values: new Map() }]));
const current = new Store(null);

export function currentVisit() {
  return current.value;
}

/** Makes the entry with this id the current one. */
export function enterVisit(id) {
  const visit = visits.get(id) ?? { positions: null, values: new Map() };
  visits.delete(id);
  visits.set(id, visit);
  if (visits.size > VISITS_MAX) visits.delete(visits.keys().next().value);
  current.value = visit;
}

export function forgetVisit(id) {
  visits.delete(id);
}

/** Calls `listener` with each visit that ends, while its page is still shown. Returns a function that cancels it. */
export function onVisitEnd(listener) {
  let shown = current.value;
  return current.subscribe((next) => {
    listener(shown);
    shown = next;
  });
}

/**
 * Returns the value that the page had under `name` when this entry was left, or else `create()`. A kept `List` follows
 * changes, but loads nothing.
 * @type {<T>(name: string, create: () => T) => T}
 */
export function useKept(name, create) {
  const value = useMemo(() => {
    const { values } = current.value;
    const kept = values.get(name);
    values.delete(name);
    return kept ?? create();
  }, [name]);
  useLayoutEffect(() => onVisitEnd(({ values }) => values.set(name, value)), [value]);
  return value;
}

/** Like `useState`, for what selects the items of a list, such as a filter. */
export function useKeptState(name, initial) {
  const kept = useKept(name, () => ({ value: initial }));
  const [value, setValue] = useState(kept.value);
  kept.value = value;
  return [value, setValue];
}

/** Lets the positions outlive a reload of this tab. */
export function storePositions() {
  try {
    sessionStorage.setItem(STORED, JSON.stringify([...visits].map(([id, { positions }]) => [id, positions])));
  } catch {
    // A browser can forbid this. Pages then begin at the top.
  }
}

function takeStored() {
  try {
    const stored = sessionStorage.getItem(STORED);
    sessionStorage.removeItem(STORED);
    return JSON.parse(stored) ?? [];
  } catch {
    return [];
  }
}

onAnyChange((change) => {
  if (change.kind === "left") visits.clear();
  const kept = new Set([...visits.values()].flatMap(({ values }) => [...values.values()]));
  for (const value of kept) if (value instanceof List) value.apply(change);
});
