// Runs host.py on a screen of its own. Both end with this process at the latest.
import { strict as assert } from "node:assert";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

import { until } from "../sample.mjs";

/** Debian's packages are not visible to another Python. */
const PYTHON = "/usr/bin/python3";
/** No test needs the services of a desktop. */
const WITHOUT_DESKTOP = {
  GDK_BACKEND: "x11",
  GIO_USE_NETWORK_MONITOR: "base",
  GIO_USE_VFS: "local",
  GSETTINGS_BACKEND: "memory",
  NO_AT_BRIDGE: "1",
};

const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url));
const linesOf = (child) => createInterface({ input: child.stdout })[Symbol.asyncIterator]();

export class Host {
  /** The address of the Web Inspector's server. */
  #inspector = `127.0.0.1:${Number(execFileSync(pathOf("../../scripts/free-port.py")))}`;
  #knownPaths = new Set();
  #process;
  #replies;
  #isStopping = false;

  static async start(timezone = process.env.TZ) {
    const host = new Host();
    const env = { ...process.env, ...WITHOUT_DESKTOP, TZ: timezone, WEBKIT_INSPECTOR_HTTP_SERVER: host.#inspector };
    env.DISPLAY = await startScreen();
    host.#process = spawn(PYTHON, ["-B", pathOf("host.py")], { env, stdio: ["pipe", "pipe", "inherit"] });
    host.#process.on("exit", (status, signal) => assert.ok(host.#isStopping, `WebKit ended: ${signal ?? status}`));
    host.#replies = linesOf(host.#process);
    return host;
  }

  /** Calls a method of `Host` in host.py. */
  async call(...nameAndArguments) {
    this.#process.stdin.write(`${JSON.stringify(nameAndArguments)}\n`);
    await this.#replies.next();
  }

  /** Opens an empty page. Returns its number, and the URL of its inspector. */
  async open({ width, height }) {
    const number = this.#knownPaths.size;
    await this.call("open", number, width, height);
    const path = await until(() => this.#findNewPath(), Boolean);
    this.#knownPaths.add(path);
    return { number, url: `ws://${this.#inspector}${path}` };
  }

  async stop() {
    this.#isStopping = true;
    this.#process.stdin.end();
    await once(this.#process, "exit");
  }

  async #findNewPath() {
    const list = await (await fetch(`http://${this.#inspector}/`)).text();
    return list.match(/\/socket\/\d+\/\d+\/WebPage/g)?.find((path) => !this.#knownPaths.has(path));
  }
}

/** Returns the name of a new display, which ends with its last client. */
async function startScreen() {
  const options = ["-displayfd", "1", "-screen", "0", "1280x1024x24", "-nolisten", "tcp", "-terminate"];
  const screen = spawn("Xvfb", options, { stdio: ["ignore", "pipe", "ignore"] });
  const { value } = await linesOf(screen).next();
  assert.ok(value, "Xvfb did not start");
  return `:${value}`;
}
