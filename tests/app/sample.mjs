// People and videos that are there before the story begins. They come over the HTTP API.
import { strict as assert } from "node:assert";
import { randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

import { PASSWORD } from "./people.mjs";

const VIDEOS = [
  ["lin", "dunes", "Four friends, no hurry #travel"],
  ["lin", "city", "Rain at two in the morning. I opened the window and just listened."],
  ["noa", "sea", "Last boat home, with @lin #boats #travel"],
  ["lin", "lanterns", "One wish each. The lake festival, seen from our boat #boats"],
];
const COMMENTS = [
  ["emil", "I could watch this all evening."],
  ["noa", "We were there too! Right by the old pier."],
  ["maya", "What did you wish for?"],
];

export async function addSample(node) {
  const people = {};
  for (const name of ["emil", "maya", "noa", "lin"]) people[name] = await register(node, name);
  const { lin } = people;
  await lin.call("PATCH", "me", { display_name: "Lin Xiaoyu", bio: "Night walks and slow boats.\nOne clip a week." });
  const videos = [];
  for (const [name, clip, title] of VIDEOS) {
    videos.push(await people[name].publish(title, new URL(`clips/${clip}.mp4`, import.meta.url)));
  }
  await lin.call("PUT", "me/avatar", await (await fetch(videos[0].cover_url)).blob());
  for (const person of Object.values(people)) {
    if (person !== lin) await person.call("PUT", `users/${lin.id}/follow`);
    await Promise.all(videos.map((video) => person.call("PUT", `videos/${video.id}/like`)));
    await person.call("POST", "views", { views: videos.map(({ id }) => ({ video_id: id, watched_ms: 6_000 })) });
  }
  const path = `videos/${videos.at(-1).id}/comments`;
  let comment;
  for (const [name, text] of COMMENTS) comment = await people[name].call("POST", path, { text });
  await lin.call("POST", path, { text: "That stays a secret.", reply_to: comment.id });
  return people;
}

/** Returns a client of the API for a new user. */
export async function register(node, name, invite) {
  return clientOf(node, await call(node, undefined, "POST", "users", { name, password: PASSWORD, invite }));
}

/** Returns a client of the API with a new session. */
export async function logIn(node, name, password = PASSWORD) {
  return clientOf(node, await call(node, undefined, "POST", "sessions", { name, password }));
}

/** Sends `body` as JSON, unless it is a form or a file. A failure throws an error that has the response's `status`. */
export async function call(node, token, method, path, body) {
  const isJson = body && !(body instanceof FormData || body instanceof Blob);
  const headers = {
    ...(token && { Authorization: `Bearer ${token}` }),
    ...(isJson && { "Content-Type": "application/json" }),
    // Lets a write with an unknown outcome be repeated.
    ...(method !== "GET" && { "Idempotency-Key": randomUUID() }),
  };
  for (let tries = 1; ; tries++) {
    const response = await fetch(`${node}/v1/${path}`, { method, headers, body: isJson ? JSON.stringify(body) : body });
    const text = await response.text();
    if (response.ok) return text && JSON.parse(text);
    if (response.status !== 503 || tries === 30) {
      throw Object.assign(new Error(`${method} ${path}: ${text}`), { status: response.status });
    }
    await sleep(1_000 * response.headers.get("Retry-After"));
  }
}

function clientOf(node, { user, token }) {
  const publish = async (title, file, fields = {}) => {
    const form = new FormData();
    for (const [name, value] of Object.entries({ title, ...fields })) form.append(name, value);
    form.append("file", new Blob([await readFile(file)]));
    return call(node, token, "POST", "videos", form);
  };
  return { id: user.id, name: user.name, token, call: (...request) => call(node, token, ...request), publish };
}

/** Returns the first result of `get` that passes `test`. */
export async function until(get, test, seconds = 90) {
  for (let tries = 0; ; tries++) {
    const value = await get();
    if (test(value)) return value;
    assert.ok(tries < 5 * seconds, `waited in vain for ${test}`);
    await sleep(200);
  }
}

/** Returns a function that gets the items of a list at a node, which may lag the one that was written to. */
export function listAt(node, client, path) {
  return async () => (await call(node.url, client.token, "GET", path)).items;
}
