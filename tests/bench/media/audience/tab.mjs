// An open tab of the app: a connection of its own, with an event stream.
import { Client } from "./client.mjs";

const RESPONSE_TIMEOUT_MS = 30_000;

export class Tab {
  /**
   * `streaming`; `turned away`, by a 503 with `Retry-After`; `lost`, if the stream has ended; or else why the stream
   * has never begun.
   */
  state = "connecting";
  pings = 0;

  /** Returns a tab once the node has responded, or has failed to. One that was turned away keeps its connection. */
  static async open(node, number, token) {
    const tab = new Tab(new Client(node, number));
    await tab.#listen(token);
    return tab;
  }

  constructor(client) {
    this.client = client;
  }

  #listen(token) {
    return new Promise((resolve) => {
      const settle = (state) => {
        clearTimeout(timer);
        if (this.state === "connecting") this.state = state;
        resolve();
      };
      const timer = setTimeout(() => settle("no response"), RESPONSE_TIMEOUT_MS);
      const stream = this.client.open("GET", "/v1/events", { token });
      stream.on("response", (headers) => settle(stateAfter(headers)));
      stream.on("data", (chunk) => {
        if (chunk.includes("event: ping")) this.pings++;
      });
      stream.on("error", (error) => settle(`reset (${error.cause?.code ?? error.code})`));
      stream.on("close", () => {
        if (this.state === "streaming") this.state = "lost";
        settle("reset");
      });
    });
  }
}

function stateAfter(headers) {
  const status = headers[":status"];
  if (status === 200) return "streaming";
  return status === 503 && headers["retry-after"] ? "turned away" : `status ${status}`;
}
