// A peer with one account at snac, driven through the Mastodon API. YIN_APP_SNAC is the path of the program.
import { strict as assert } from "node:assert";
import { execFileSync, spawn } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";

import { until } from "../sample.mjs";

/** Starts the server at the URL `origin`, with its data in `dir`. Returns a peer, as story.mjs describes it. */
export async function start(origin, dir) {
  const program = process.env.YIN_APP_SNAC;
  execFileSync(program, ["init", dir], { input: `${origin.hostname}\n${origin.port}\n${origin.host}\n\n\n` });
  const settings = JSON.parse(await readFile(`${dir}/server.json`));
  await writeFile(`${dir}/server.json`, JSON.stringify({ ...settings, protocol: "http" }));
  const [, password] = String(execFileSync(program, ["adduser", dir, "fan"])).match(/password is (\S+)/);
  const server = spawn(program, ["httpd", dir], { stdio: "inherit" });
  process.on("exit", () => server.kill());

  const form = { method: "POST", body: new URLSearchParams({ login: "fan", passwd: password }).toString() };
  const headers = { "Content-Type": "application/x-www-form-urlencoded" };
  const logIn = () => fetch(`${origin}oauth/x-snac-get-token`, { ...form, headers }).catch(() => null);
  const token = (await (await until(logIn, Boolean)).text()).trim();
  return {
    ...mastodonClient(origin, token),
    async openTimeline(browser) {
      const page = await browser.newPage({ httpCredentials: { username: "fan", password } });
      await page.goto(`${origin}fan/admin`);
      return page;
    },
  };
}

export function mastodonClient(origin, token) {
  const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
  const call = async (method, path, body) => {
    const response = await fetch(`${origin}api/${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
    return JSON.parse(text);
  };
  let creator;
  return {
    async follow(url) {
      [creator] = (await call("GET", `v2/search?resolve=true&type=accounts&q=${encodeURIComponent(url)}`)).accounts;
      await call("POST", `v1/accounts/${creator.id}/follow`, {});
    },
    isFollowing: async () => (await call("GET", `v1/accounts/relationships?id[]=${creator.id}`))[0].following,
    unfollow: () => call("POST", `v1/accounts/${creator.id}/unfollow`, {}),
    async posts() {
      const posts = (await call("GET", "v1/timelines/home")).filter((post) => post.account.id === creator.id);
      return posts.map(({ id, uri, content, media_attachments: [file] }) => ({
        id,
        uri,
        html: content,
        video: file?.url,
      }));
    },
    like: (post) => call("POST", `v1/statuses/${post.id}/favourite`, {}),
    unlike: (post) => call("POST", `v1/statuses/${post.id}/unfavourite`, {}),
    reply: (post, status) => call("POST", "v1/statuses", { status, in_reply_to_id: post.id, visibility: "public" }),
    edit: (reply, status) => call("PUT", `v1/statuses/${reply.id}`, { status }),
  };
}
