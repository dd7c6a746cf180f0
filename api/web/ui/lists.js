// Lists that grow when their end comes into view. That also works where no scroll bar appears.
import { useEffect, useRef, useState } from "preact/hooks";

import { html } from "./html.js";
import { Icon, Spinner } from "./icon.js";
import { read, readPage } from "../lib/account.js";
import { explain, t } from "../lib/texts.js";

/** Loads a list of the API page by page. `keep` converts each item. `setItems` changes the loaded items. */
export function usePages(path, keep = (item) => item, query = {}) {
  const [items, setItems] = useState([]);
  const [isComplete, setComplete] = useState(false);
  const [failure, setFailure] = useState(null);
  const cursor = useRef(null);
  const more = async () => {
    setFailure(null);
    try {
      const page = await readPage(path, cursor.current, query);
      cursor.current = page.next_cursor;
      const loaded = page.items.map(keep);
      setItems((items) => joined(items, loaded));
      setComplete(!page.next_cursor);
    } catch (error) {
      setFailure(error);
    }
  };
  const remove = ({ id }) => setItems((items) => items.filter((item) => item.id !== id));
  return { items, setItems, remove, isComplete, isEmpty: isComplete && items.length === 0, failure, more };
}

/**
 * Loads one resource when the component appears. Until there is a `value`, the result suits `ListEnd`.
 * @type {<P extends string>(path: P, keep?: Function, query?: object)
 *   => { value?: ApiResponse<"GET", `v1/${P}`>, failure?: any, more: () => Promise<void> }}
 */
export function useResource(path, keep = (value) => value, query = undefined) {
  const [state, setState] = useState(/** @type {Props} */ ({}));
  const more = () => read(path, query).then((value) => setState({ value: keep(value) }), (failure) => setState({ failure }));
  useEffect(() => { more(); }, [path]);
  return { ...state, more };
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
  useEffect(() => {
    if (!isWaiting) return;
    let isLoading = false;
    const observer = new IntersectionObserver(async ([entry]) => {
      if (!entry.isIntersecting || isLoading) return;
      isLoading = true;
      await latest.current();
      isLoading = false;
      // If the end is still in view, this asks again.
      if (place.current) {
        observer.unobserve(place.current);
        observer.observe(place.current);
      }
    });
    observer.observe(place.current);
    return () => observer.disconnect();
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
      ${failure && html`<p>${explain(failure)}</p><button class="button" onClick=${more}>${t("retry")}</button>`}
    </div>
  `;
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
