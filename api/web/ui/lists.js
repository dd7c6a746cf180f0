// Lists that grow when their end comes into view. That also works where no scroll bar appears.
import { useEffect, useLayoutEffect, useMemo, useRef } from "preact/hooks";

import { html } from "./html.js";
import { Icon, Spinner } from "./icon.js";
import { read, readPage } from "../lib/account.js";
import { onAnyChange } from "../lib/changes.js";
import { List } from "../lib/list.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";
import { useKept } from "../lib/visits.js";

/**
 * Shows a list that outlives the component, and keeps it current. It is reloaded when the component appears.
 * @type {<T>(list: List<T>) => List<T>}
 */
export function useSharedList(list) {
  useStore(list.changes);
  useEffect(() => {
    list.reload();
    return list.watch();
  }, [list]);
  return list;
}

/**
 * Shows the list that `create` returns, and keeps it current. It is created again when one of `inputs` changes.
 * @type {<T>(create: () => List<T>, inputs?: any[]) => List<T>}
 */
export function useList(create, inputs = []) {
  const list = useMemo(create, inputs);
  useStore(list.changes);
  useLayoutEffect(() => onAnyChange(list.apply), [list]);
  useLayoutEffect(() => list.watch(), [list]);
  return list;
}

/**
 * Like `useList`, but after Back or Forward the list still has its pages. `name` identifies it within the page.
 * @type {<T>(name: string, create: () => List<T>) => List<T>}
 */
export function useKeptList(name, create) {
  const list = useKept(name, create);
  useLayoutEffect(() => {
    if (list.firstPage) list.reload();
  }, [list]);
  return useList(() => list, [list]);
}

/**
 * Shows a list of the API. Besides its `rules`, it follows the writes to its own path and to its items.
 * @type {<P extends string, T = Entry<P>>(path: Readable<P>, rules?: ListRules<Entry<P>, T>, query?: object) => List<T>}
 */
export function usePages(path, rules = {}, query = {}) {
  const removes = { [`DELETE ${path}/*`]: (item, id) => item.id === id, ...rules.removes };
  const fetchPage = (cursor) => readPage(/** @type {any} */ (path), cursor, query);
  const name = JSON.stringify([path, query, rules]);
  return useKeptList(name, () => new List(fetchPage, { ...withOwnWrites(path, rules), removes }));
}

/**
 * Shows one resource, as a list of one item. Until there is a `value`, the result suits `ListEnd`.
 * @type {<P extends string>(path: Readable<P>, rules?: ListRules, query?: object)
 *   => { value?: Resource<P>, failure?: any, more: () => Promise<void>, refresh: () => Promise<void> }}
 */
export function useResource(path, rules = {}, query = undefined) {
  const fetchPage = async () => ({ items: [await read(path, query)] });
  const edits = { [`PATCH ${path}`]: (_, result) => [rules.keep?.(result) ?? result] };
  const { items, failure, more, refresh } = useList(
    () => new List(fetchPage, { ...withOwnWrites(path, rules), edits }),
    [path],
  );
  return { value: items[0], failure, more, refresh };
}

function withOwnWrites(path, rules) {
  return { ...rules, staleAfter: ["reset", `* ${path}`, `* ${path}/*`, ...(rules.staleAfter ?? [])] };
}

/** Returns `first`, followed by the items of `second` whose ids are not in `first`. */
export function joined(first, second) {
  const ids = new Set(first.map((item) => item.id));
  return [...first, ...second.filter((item) => !ids.has(item.id))];
}

/** The end of a list. Calls `more` when it comes into view, and after a failure when the network returns. */
export function ListEnd({ isComplete, failure, more }) {
  const place = useRef(null);
  const latest = useRef(null);
  latest.current = more;
  const isWaiting = !isComplete && !failure;
  // A later effect could run after the observer has asked again.
  useLayoutEffect(() => {
    if (!isWaiting) return;
    let isLoading = false;
    let isOver = false;
    const observer = new IntersectionObserver(async (entries) => {
      // A busy page gets several changes at once.
      const entry = entries.at(-1);
      if (!entry.isIntersecting || isLoading) return;
      isLoading = true;
      await latest.current();
      isLoading = false;
      // If the end is still in view, this asks again.
      if (isOver) return;
      observer.unobserve(entry.target);
      observer.observe(entry.target);
    });
    observer.observe(place.current);
    return () => {
      isOver = true;
      observer.disconnect();
    };
  }, [isWaiting]);
  useEffect(() => {
    if (!failure) return;
    const retry = () => latest.current();
    addEventListener("online", retry);
    return () => removeEventListener("online", retry);
  }, [Boolean(failure)]);
  return html`
    <div class="list-end" ref=${place}>
      ${isWaiting && html`<${Spinner} />`}
      ${failure && html`<${Failed} failure=${failure} onRetry=${more} />`}
    </div>
  `;
}

/** Tells what is missing or forbidden from what has failed, and can be tried again. */
function Failed({ failure, onRetry }) {
  const status = failure.isRejection && failure.status;
  if (status === 404) return html`<${Empty} icon="eyeOff" title=${explain(failure)} hint=${t("goneHint")} />`;
  if (status === 403) return html`<${Empty} icon="lock" title=${explain(failure)} />`;
  return html`<p role="alert">${explain(failure)}</p><button class="button" onClick=${onRetry}>${t("retry")}</button>`;
}

/** What a list says instead of nothing. */
export function Empty({ icon, title, hint, children }) {
  return html`
    <div class="empty">
      ${icon && html`<${Icon} name=${icon} />`}
      <h2>${title}</h2>
      ${hint && html`<p>${hint}</p>`}
      ${children}
    </div>
  `;
}
