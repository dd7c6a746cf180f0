// A running cluster as its operator and other servers see it: the command line, and a load balancer.
import { strict as assert } from "node:assert";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { pipeline } from "node:stream";
import { promisify } from "node:util";

import { call, until } from "../sample.mjs";

export class Site {
  /**
   * Listens at `url`, the public URL, and passes each request to the next node. `nodes` are `{ url, data, pid }`.
   * `spare` is `{ url, data, arguments }`: where `restore` puts its node, and the arguments of `program` that start it.
   */
  static async open({ program, url, nodes, spare }) {
    const site = Object.assign(new Site(), { program, url, nodes, spare });
    let requests = 0;
    const balancer = createServer((incoming, outgoing) => {
      const { method, headers } = incoming;
      const node = site.nodes[requests++ % site.nodes.length];
      const forwarded = request(node.url + incoming.url, { method, headers, agent: false }, (response) => {
        if (response.statusCode >= 400) console.log(`  yin: ${method} ${incoming.url}: ${response.statusCode}`);
        pipeline(response, outgoing.writeHead(response.statusCode, response.headers), () => {});
      });
      incoming.pipe(forwarded).on("error", () => outgoing.destroy());
    });
    // Closing an idle connection would race with its next request.
    balancer.keepAliveTimeout = 0;
    await once(balancer.listen(new URL(url).port, new URL(url).hostname), "listening");
    return site;
  }

  /** Runs a command of yin for a node, and returns its output. Throws if it fails. */
  async yin(words, node = this.nodes[0]) {
    return (await promisify(execFile)(this.program, [...words, "--data", node.data])).stdout;
  }

  /** Waits until every node responds to a guest's `GET` of `path` with `status`. */
  async responds(path, status) {
    for (const node of this.nodes) {
      const get = () => fetch(node.url + path).catch(() => null);
      await until(get, (response) => response?.status === status);
    }
  }

  async offers(feature) {
    for (const node of this.nodes) {
      const get = () => call(node.url, null, "GET", "site");
      await until(get, ({ features }) => features.includes(feature));
    }
  }

  async killLeader() {
    const leader = await this.#leader();
    this.nodes = this.nodes.filter((node) => node !== leader);
    process.kill(leader.pid, "SIGKILL");
    await this.#leader();
    await this.responds("/readyz", 200);
  }

  /** Backs up the cluster, kills it, and puts a restored node behind the public URL. */
  async restore() {
    const backups = `${this.spare.data}-backups`;
    await this.yin(["backup", "--to", backups], await this.#leader());
    for (const { pid } of this.nodes) process.kill(pid, "SIGKILL");
    this.nodes = [this.spare];
    await this.yin(["restore", "--latest", "--from", backups]);
    const server = spawn(this.program, this.spare.arguments, { stdio: "inherit" });
    process.on("exit", () => server.kill("SIGKILL"));
    await this.responds("/readyz", 200);
  }

  async verify() {
    for (const node of this.nodes) {
      assert.equal(JSON.parse(await this.yin(["verify", "--output", "json"], node)).difference_count, 0);
    }
  }

  #leader() {
    return until(async () => {
      for (const node of this.nodes) {
        // A warning makes the command fail, but it still prints the status.
        const status = await this.yin(["status", "--output", "json"], node).catch((error) => error.stdout);
        if (status && JSON.parse(status).role === "leader") return node;
      }
    }, Boolean);
  }
}
