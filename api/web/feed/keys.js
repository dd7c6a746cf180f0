// The feed's keyboard shortcuts. They are ignored in text fields and while a modifier key is held.
import { useEffect, useRef } from "preact/hooks";

/** pages/shortcuts.js lists them for the viewer. */
const ACTIONS = {
  ArrowDown: ["move", 1],
  ArrowUp: ["move", -1],
  ArrowRight: ["skip", 1],
  ArrowLeft: ["skip", -1],
  PageDown: ["move", 1],
  PageUp: ["move", -1],
  j: ["move", 1],
  k: ["move", -1],
  l: ["like"],
  c: ["comments"],
  m: ["sound"],
  f: ["fullscreen"],
  ">": ["speed", 1],
  "<": ["speed", -1],
  "?": ["help"],
  " ": ["pause"],
  Escape: ["close"],
};
/** A held key repeats only these. */
const REPEATED = ["move", "skip", "speed"];

/** The control that was last clicked. It has the focus, but the viewer has not chosen it for the keyboard. */
let clicked = null;

export function useFeedKeys(actions) {
  const latest = useRef(null);
  latest.current = actions;
  useEffect(() => {
    const onKey = (event) => {
      if (event.key === "Tab") clicked = null;
      const [name, value] = ACTIONS[event.key] ?? ACTIONS[event.key?.toLowerCase()] ?? [];
      // While a Chinese word is chosen, Escape ends only that.
      if (!name || event.isComposing || event.ctrlKey || event.altKey || event.metaKey || isTaken(event, name)) return;
      event.preventDefault();
      if (!event.repeat || REPEATED.includes(name)) latest.current[name](value);
    };
    document.addEventListener("keydown", onKey);
    return () => document.removeEventListener("keydown", onKey);
  }, []);
}

/** The element with the focus has its own use for this key. */
function isTaken({ key, target }, action) {
  if (document.querySelector("dialog[open]")) return true;
  if (key === "Escape") return false;
  if (target.closest(".timeline")) return /^(Arrow|Page)/.test(key);
  if (target.closest("input, textarea, select")) return true;
  if (key === " ") return target !== clicked && target.matches("button, a");
  return action !== "comments" && Boolean(target.closest(".panel, .nobody-followed"));
}

addEventListener("pointerdown", ({ target }) => {
  clicked = /** @type {Element} */ (target).closest?.("button, a");
});
