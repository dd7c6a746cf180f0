// Scripts that run in each document before its own.

/**
 * Has devices.py make the input that Playwright would only imitate, without focus, pointer events or a user's gesture.
 * `__pwWebViewInput` is internal to Playwright, so check this after an update.
 */
export function useDevices() {
  const awaited = new Map();
  // These come first, because later listeners can stop an event.
  for (const type of ["keydown", "keyup", "pointerdown", "pointermove", "pointerup"]) {
    addEventListener(type, () => awaited.get(type)?.(), true);
  }
  const send = (event) =>
    new Promise((resolve) => {
      awaited.set(event.type.replace("mouse", "pointer"), resolve);
      webkit.messageHandlers.input.postMessage(event);
    });
  const unsupported = () => Promise.reject(new Error("WebKit's driver has only a mouse without a wheel, and keys"));
  globalThis.__pwWebViewInput = {
    keydown: (event) => send({ ...event, type: "keydown" }),
    keyup: (event) => send({ ...event, type: "keyup" }),
    insertText: (text) => document.execCommand("insertText", false, text),
    mouseMove: (event) => send({ ...event, type: "mousemove" }),
    // WebKit derives the clicks from these.
    mouseEvent: (event) => event.type.startsWith("mouse") && send(event),
    // The devices reach frames by themselves, so Playwright must send everything to the top one.
    activeIFrame: () => null,
    positionInIFrame: (x, y) => ({ iframe: null, x, y }),
    tap: unsupported,
    wheel: unsupported,
  };
}

/** Reports each change of the URL within the document to transport.mjs, in a console message that begins with `tag`. */
export function reportUrls(tag) {
  if (top !== self) return;
  // The console merges equal messages.
  let count = 0;
  const report = () => console.debug(tag, location.href, count++);
  addEventListener("popstate", report);
  for (const name of ["pushState", "replaceState"]) {
    const change = history[name].bind(history);
    history[name] = (...entry) => {
      change(...entry);
      report();
    };
  }
}

/** An iPhone has only `ManagedMediaSource`. */
export function removeMediaSource() {
  delete globalThis.MediaSource;
}

export function blockServiceWorkers() {
  if (navigator.serviceWorker) navigator.serviceWorker.register = async () => {};
}
