// Settings that are saved as soon as they change.
import { useRef, useState } from "preact/hooks";

import { attempt } from "./menu.js";
import { inOrder } from "../lib/account.js";

/**
 * `save(fields, send)` calls `send` after the earlier requests of `queue`, and shows its failure as a notice. `unsaved`
 * has all such `fields` until the last request has ended. Show them in place of the stored values.
 */
export function useUnsaved(queue) {
  const [unsaved, setUnsaved] = useState(/** @type {Props} */ ({}));
  const latest = useRef(null);
  const save = async (fields, send) => {
    setUnsaved((unsaved) => ({ ...unsaved, ...fields }));
    const request = attempt(() => inOrder(queue, send));
    latest.current = request;
    await request;
    if (latest.current === request) setUnsaved({});
  };
  return { unsaved, save };
}
