// Which clicks from a keyboard or a screen reader count as the second half of a double press.
import { strict as assert } from "node:assert";
import { mock, test } from "node:test";

import { elapse, load } from "./browser.mjs";

// A dispatched event would not be trusted.
const listeners = new Map();
const spy = mock.method(EventTarget.prototype, "addEventListener", (type, listener) => listeners.set(type, listener));
// No control is marked as settling.
const { querySelector } = document;
document.querySelector = (selector) => (selector === "[data-settling]" ? null : querySelector(selector));
globalThis.MutationObserver = class {
  observe() {}
  disconnect() {}
};
await load("ui/taps");
spy.mock.restore();

function button(name, { removes = false } = {}) {
  const element = {
    textContent: name,
    closest: (selector) => (selector === "li" ? null : element),
    getAttribute: () => null,
    matches: (selector) => (selector === "[data-removes]" ? removes : selector.includes("button")),
  };
  return element;
}

/** Returns whether the event reaches the page. */
function passes(type, fields) {
  let isIgnored = false;
  const preventDefault = () => {
    isIgnored = true;
  };
  listeners.get(type)({
    isTrusted: true,
    timeStamp: performance.now(),
    preventDefault,
    stopPropagation() {},
    ...fields,
  });
  return !isIgnored;
}

/** Focuses and activates `control`, with `key` or else as a screen reader does. Returns whether it acts. */
function activate(control, key) {
  document.activeElement = control;
  return (!key || passes("keydown", { key })) && passes("click", { detail: 0 });
}

for (const key of ["Enter", " ", undefined]) {
  test(`${JSON.stringify(key) ?? "a screen reader"} removes one thing, and the next only after a pause`, async () => {
    const remove = button("Remove", { removes: true });
    await elapse(20_000);
    assert.ok(activate(remove, key));
    await elapse(200);
    assert.ok(!activate(remove, key));
    await elapse(1_000);
    assert.ok(activate(remove, key));
  });
}

test("a screen reader may move the focus and click at once", async () => {
  await elapse(20_000);
  assert.ok(activate(button("Like")));
  await elapse(1_500);
  assert.ok(activate(button("Share")));
});
