// A peer with one account, built on Fedify, which does the signatures, the lookups and the parsing.
import { strict as assert } from "node:assert";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";

import { need } from "../packages.mjs";

const { createFederation, MemoryKvStore } = need("@fedify/fedify");
const {
  Accept,
  Announce,
  Create,
  Delete,
  Endpoints,
  Follow,
  Like,
  Mention,
  Note,
  Person,
  PUBLIC_COLLECTION,
  Undo,
  Update,
} = need("@fedify/vocab");

const RSA = { name: "RSASSA-PKCS1-v1_5", modulusLength: 2048, publicExponent: Uint8Array.of(1, 0, 1), hash: "SHA-256" };

/** Starts the server at the URL `origin`. Returns a peer, as story.mjs describes it. */
export async function start(origin) {
  const federation = createFederation({ kv: new MemoryKvStore(), allowPrivateAddress: true });
  const replies = new Map();
  await addAccount(federation);
  federation.setObjectDispatcher(Note, "/notes/{id}", (context) => replies.get(context.url.href) ?? null);
  const { accepted, notes, keep } = addInbox(federation);
  await listen(federation, origin);

  const context = federation.createContext(origin);
  const actor = context.getActorUri("fan");
  const newId = (folder) => new URL(`/${folder}/${randomUUID()}`, origin);
  let creator, follow, like;
  const send = async (Type, object) => {
    const activity = new Type({ id: newId("activities"), actor, object });
    await context.sendActivity({ identifier: "fan" }, creator, activity, { preferSharedInbox: Type === Create });
    return activity;
  };
  const sendReply = async (Type, note) => {
    replies.set(note.id.href, note);
    await send(Type, note);
    return note;
  };
  return {
    async follow(url) {
      creator = await context.lookupObject(url);
      assert.ok(creator instanceof Person, `${url} is no actor`);
      follow = await send(Follow, creator.id);
    },
    /** Gets a post with a signed request, as after a boost on a third server. */
    async fetch(url) {
      const documentLoader = await context.getDocumentLoader({ identifier: "fan" });
      await keep(context, await context.lookupObject(url, { documentLoader }));
    },
    /** Boosts the first post on a profile. Only the `Announce` is signed. */
    async boostFeatured(url) {
      creator = await context.lookupObject(url);
      assert.ok(creator.discoverable && creator.indexable);
      const [id] = (await creator.getFeatured(context)).itemIds;
      await keep(context, await context.lookupObject(id));
      await send(Announce, id);
    },
    isFollowing: () => accepted.has(follow.id.href),
    unfollow: () => send(Undo, follow),
    posts: () => [...notes.values()],
    like: async (post) => (like = await send(Like, new URL(post.uri))),
    unlike: () => send(Undo, like),
    reply(post, text) {
      const audience = { to: PUBLIC_COLLECTION, cc: creator.id, tags: [new Mention({ href: creator.id })] };
      const fields = { id: newId("notes"), attribution: actor, replyTarget: new URL(post.uri), ...audience };
      return sendReply(Create, new Note({ ...fields, content: `<p>${text}</p>` }));
    },
    edit: (note, text) => sendReply(Update, note.clone({ content: `<p>${text}</p>` })),
    async delete(note) {
      replies.delete(note.id.href);
      await send(Delete, note.id);
    },
  };
}

async function addAccount(federation) {
  const keys = await crypto.subtle.generateKey(RSA, true, ["sign", "verify"]);
  const person = async (context, name) =>
    new Person({
      id: context.getActorUri(name),
      preferredUsername: name,
      inbox: context.getInboxUri(name),
      endpoints: new Endpoints({ sharedInbox: context.getInboxUri() }),
      publicKey: (await context.getActorKeyPairs(name))[0].cryptographicKey,
    });
  federation.setActorDispatcher("/users/{identifier}", person).setKeyPairsDispatcher(() => [keys]);
}

/** Returns the ids of accepted follows, and the posts by id. Fedify passes on only what has a valid signature. */
function addInbox(federation) {
  const accepted = new Set();
  const notes = new Map();
  const store = async (context, activity) => keep(context, await activity.getObject(context));
  const keep = async (context, note) => {
    if (!(note instanceof Note)) return;
    const files = [];
    for await (const file of note.getAttachments(context)) files.push(file);
    const video = files.find((file) => file.mediaType === "video/mp4")?.url.href;
    notes.set(note.id.href, { uri: note.id.href, html: String(note.content), video });
  };
  federation
    .setInboxListeners("/users/{identifier}/inbox", "/inbox")
    .on(Accept, (_, accept) => accepted.add(accept.objectId.href))
    .on(Create, store)
    .on(Update, store)
    .on(Delete, (_, deletion) => notes.delete(deletion.objectId.href))
    .onError((_, error) => console.error(error));
  return { accepted, notes, keep };
}

function listen(federation, origin) {
  const respond = async (incoming, outgoing) => {
    const { method, headers, url } = incoming;
    const body = method === "POST" ? await buffer(incoming) : undefined;
    const response = await federation.fetch(new Request(new URL(url, origin), { method, headers, body }), {});
    const text = await response.text();
    if (!response.ok) console.log(`  Fedify: ${method} ${url}: ${response.status} ${text}`);
    outgoing.writeHead(response.status, Object.fromEntries(response.headers)).end(text);
  };
  // A killed node leaves its request unfinished.
  const server = createServer((incoming, outgoing) =>
    respond(incoming, outgoing).catch((error) => {
      console.error(error);
      outgoing.destroy();
    }),
  );
  return once(server.listen(origin.port, origin.hostname).unref(), "listening");
}
