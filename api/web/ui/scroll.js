// Restores the scroll positions of every page after Back, Forward and a reload. Browsers do that only for the document.
// This enters the first visit. boot.js imports all modules at once, so it would not otherwise be certain to run first.
import "../lib/route.js";
import { currentVisit, onVisitEnd, storePositions } from "../lib/visits.js";

/** The list of conversations. It stays in place while one after another is opened beside it. */
const SIDEBAR = "main .inbox";
/** The elements that scroll. A feed has the `place` of its list instead, and a conversation has pages/reading.js. */
const AREAS = ["main .page", "main .scroll:not([role=log])", SIDEBAR];

/** By area: the `{ offset, height }` to restore, until the content has that height again or the user takes over. */
const pending = new Map();
/** The `scrollTop` that each element was last given. */
const applied = new WeakMap();
const observer = new MutationObserver(apply);

function save(visit) {
  visit.positions = {};
  for (const area of AREAS) {
    const element = document.querySelector(area);
    if (pending.has(area)) visit.positions[area] = pending.get(area);
    else if (element?.clientHeight) visit.positions[area] = { offset: element.scrollTop, height: element.scrollHeight };
  }
}

function restore(positions) {
  cancel();
  for (const area of AREAS) if (positions?.[area]) pending.set(area, positions[area]);
  if (pending.size > 0) observer.observe(document.body, { childList: true, subtree: true });
}

/** If a list is too short, this shows its end, which loads its next page. */
function apply() {
  for (const [area, { offset, height }] of pending) {
    const element = document.querySelector(area);
    if (!element?.clientHeight) continue;
    element.scrollTop = offset;
    applied.set(element, element.scrollTop);
    if (element.scrollHeight >= height) pending.delete(area);
  }
  if (pending.size === 0) observer.disconnect();
}

function cancel() {
  pending.clear();
  observer.disconnect();
}

function onScroll({ target }) {
  if (applied.has(target) && applied.get(target) !== target.scrollTop) cancel();
}

onVisitEnd((visit) => {
  save(visit);
  restore(currentVisit().positions ?? { [SIDEBAR]: visit.positions[SIDEBAR] });
});
addEventListener("scroll", onScroll, true);
for (const name of ["pointerdown", "keydown"]) addEventListener(name, cancel, true);
addEventListener("pagehide", () => {
  save(currentVisit());
  storePositions();
});
restore(currentVisit().positions);
