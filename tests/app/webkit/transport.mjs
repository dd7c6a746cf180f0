// Carries the Web Inspector's protocol between Playwright and one page, and corrects two things on the way.
import { need } from "../packages.mjs";

const WebSocket = need("ws");

/** Begins the console messages in which a page reports its URL. */
export const URL_REPORT = "yin-url";
/** The inspector's server closes the connection after a frame of more than 128 KiB. */
const FRAME_BYTES = 65_536;

/** A `ConnectionTransport` for Playwright, which sets `onmessage` and `onclose`. */
export class Transport {
  #url;
  #socket;
  #unsent = [];
  #mainFrame;

  constructor(url) {
    this.#url = url;
  }

  open() {
    this.#socket = new WebSocket(this.#url, { allowSynchronousEvents: false });
    this.#socket.on("open", () => this.#unsent.splice(0).forEach((message) => this.send(message)));
    this.#socket.on("message", (data) => this.onmessage?.(this.#withNavigations(JSON.parse(data))));
    this.#socket.on("close", () => this.onclose?.());
  }

  send(message) {
    if (this.#socket.readyState === WebSocket.CONNECTING) return void this.#unsent.push(message);
    const bytes = Buffer.from(JSON.stringify(withoutGesture(message)));
    for (let start = 0; start < bytes.length; start += FRAME_BYTES) {
      const end = start + FRAME_BYTES;
      this.#socket.send(bytes.subarray(start, end), { binary: false, fin: end >= bytes.length });
    }
  }

  close() {
    this.#socket.terminate();
  }

  /** Replaces a page's report of its URL with the event that only Playwright's own WebKit sends. */
  #withNavigations(outer) {
    if (outer.method !== "Target.dispatchMessageFromTarget") return outer;
    const { method, params } = JSON.parse(outer.params.message);
    if (method === "Page.frameNavigated" && !params.frame.parentId) this.#mainFrame = params.frame.id;
    if (method !== "Console.messageAdded" || params.message.text !== URL_REPORT) return outer;
    const url = params.message.parameters[1].value;
    return withInner(outer, { method: "Page.navigatedWithinDocument", params: { frameId: this.#mainFrame, url } });
  }
}

/** Otherwise each script of a test would count as a tap, and the rules for autoplay would never apply. */
function withoutGesture(outer) {
  if (outer.method !== "Target.sendMessageToTarget") return outer;
  const inner = JSON.parse(outer.params.message);
  delete inner.params?.emulateUserGesture;
  return withInner(outer, inner);
}

function withInner(outer, inner) {
  return { ...outer, params: { ...outer.params, message: JSON.stringify(inner) } };
}
