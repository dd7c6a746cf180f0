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

export function useFeedKeys(actions) {
  const latest = useRef(null);
  latest.current = actions;
  useEffect(() => {
    const onKey = (event) => {
      const [name, value] = ACTIONS[event.key] ?? ACTIONS[event.key?.toLowerCase()] ?? [];
      // While a Chinese word is chosen, Escape ends only that.
      if (!name || event.isComposing || event.ctrlKey || event.altKey || event.metaKey || isTaken(event)) return;
      event.preventDefault();
      latest.current[name](value);
    };
    document.addEventListener("keydown", onKey);
    return () => document.removeEventListener("keydown", onKey);
  }, []);
}

/** The element with the focus has its own use for this key. */
function isTaken({ key, target }) {
  if (document.querySelector("dialog[open]")) return true;
  if (key === "Escape") return false;
  if (target.closest(".timeline")) return /^(Arrow|Page)/.test(key);
  if (key === " ") return Boolean(target.closest("button, a, input, textarea, select"));
  return Boolean(target.closest("input, textarea, select, .panel, .nobody-followed"));
}
