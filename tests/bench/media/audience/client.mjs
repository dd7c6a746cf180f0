// Clients that connect as a browser does: each has its own address, and one HTTP/2 connection over TLS.
import { connect as connectHttp2 } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls, createSecureContext } from "node:tls";

import { PASSWORD } from "../../../app/people.mjs";

/** Chromium's flow control windows. */
const STREAM_WINDOW_BYTES = 6 << 20;
const CONNECTION_WINDOW_BYTES = 15 << 20;
const TRIES_MAX = 300;
const RESPONSE_TIMEOUT_MS = 90_000;
const REGISTRATIONS_PARALLEL = 16;
const secureContext = createSecureContext();

export class Client {
  /** The number of requests so far, including retries. */
  requests = 0;
  /** The error that has ended the connection, if any. */
  error = null;
  #socket;
  #session;

  /** Connects to `node` from the loopback address that belongs to `number`. */
  constructor(node, number = 0) {
    const localAddress = `127.${1 + (number >> 15)}.${(number >> 7) & 255}.${1 + (number & 127)}`;
    const tls = { secureContext, ALPNProtocols: ["h2"], rejectUnauthorized: false };
    this.#socket = connectTls({ host: "127.0.0.1", port: node.port, localAddress, ...tls });
    this.#session = connectHttp2(`https://127.0.0.1:${node.port}`, {
      createConnection: () => this.#socket,
      settings: { initialWindowSize: STREAM_WINDOW_BYTES },
    });
    this.#session.on("connect", (session) => {
      if (!session.destroyed) session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
    });
    // Open streams fail with this error too.
    this.#session.on("error", (error) => {
      this.error = error;
    });
  }

  /** The bytes of all HTTP/2 frames that were received. */
  get bytes() {
    return this.#socket.bytesRead;
  }

  get isConnected() {
    return !this.#session.destroyed;
  }

  close() {
    this.#session.destroy();
    this.#socket.destroy();
  }

  /** Sends a request, and returns its stream. `body` is a string or a buffer, by default of JSON. */
  open(method, path, { token, body, headers } = {}) {
    if (this.error) throw this.error;
    this.requests++;
    const all = {
      ":method": method,
      ":path": path,
      ...(token && { authorization: `Bearer ${token}` }),
      ...(body && { "content-type": "application/json" }),
      ...headers,
    };
    const stream = this.#session.request(all, { endStream: !body });
    if (body) stream.end(body);
    return stream;
  }

  /** Returns the chunks of a successful response. Repeats the request while the node asks for that. */
  async send(method, path, options) {
    for (let tries = 1; ; tries++) {
      const { headers, chunks } = await readResponse(this.open(method, path, options));
      const status = headers[":status"];
      if (status < 300) return chunks;
      if (![429, 503].includes(status) || tries === TRIES_MAX) {
        throw new Error(`${method} ${path}: ${status} ${Buffer.concat(chunks)}`);
      }
      await sleep(1_000 * (headers["retry-after"] ?? 1));
    }
  }

  async json(method, path, options) {
    return JSON.parse(Buffer.concat(await this.send(method, path, options)));
  }
}

/** Returns the status of one request on a new connection. */
export async function statusOf(node, path) {
  const client = new Client(node);
  try {
    const { headers } = await readResponse(client.open("GET", path));
    return headers[":status"];
  } finally {
    client.close();
  }
}

/** Returns the `headers` of a stream's response, and the `chunks` of its body. */
function readResponse(stream) {
  return new Promise((resolve, reject) => {
    const chunks = [];
    let headers;
    const timer = setTimeout(() => reject(new Error("the response has timed out")), RESPONSE_TIMEOUT_MS);
    stream.on("response", (received) => {
      headers = received;
    });
    stream.on("data", (chunk) => chunks.push(chunk));
    stream.on("error", reject);
    stream.on("close", () => {
      clearTimeout(timer);
      if (headers) resolve({ headers, chunks });
      else reject(new Error(`the stream has closed without a response, with code ${stream.rstCode}`));
    });
  });
}

/** Registers `count` users, and returns the `token` and the `user` of each. */
export async function registerMany(node, prefix, count) {
  const client = new Client(node);
  const logins = await mapParallel(count, REGISTRATIONS_PARALLEL, (number) => {
    const name = `${prefix}${number}`;
    const body = JSON.stringify({ name, password: PASSWORD });
    return client.json("POST", "/v1/users", { body, headers: { "idempotency-key": name } });
  });
  client.close();
  return logins;
}

/** Returns the results of `work` for the numbers below `count`, with at most `parallel` calls in progress. */
export async function mapParallel(count, parallel, work) {
  const results = [];
  let next = 0;
  const worker = async () => {
    while (next < count) {
      const number = next++;
      results[number] = await work(number);
    }
  };
  await Promise.all(Array.from({ length: parallel }, worker));
  return results;
}
