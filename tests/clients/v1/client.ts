// Uses the client that @hey-api/openapi-ts generates.
import assert from "node:assert/strict";
import { openAsBlob } from "node:fs";
import { createUser, getVideo, likeVideo, listUserVideos, setAvatar, updateMe, uploadVideo } from "./generated";
import { listConversations, listMessages, sendMessage } from "./generated";
import { client } from "./generated/client.gen";

async function main(baseUrl: string, clip: string, image: string) {
  const throwOnError = true;
  client.setConfig({ baseUrl });
  const newUser = { name: "typescript", password: "correct horse" };
  const { data: account } = await createUser({ body: newUser, throwOnError });
  client.setConfig({ auth: account.token });

  const titles = ["one", "two", '海边 "three"'];
  for (const title of titles) {
    const { data: video } = await uploadVideo({ body: { title, file: await openAsBlob(clip) }, throwOnError });
    assert.equal(video.title, title);
  }

  const path = { id: account.user.id };
  const { data: first } = await listUserVideos({ path, query: { limit: 2 }, throwOnError });
  const { data: last } = await listUserVideos({ path, query: { limit: 2, cursor: first.next_cursor }, throwOnError });
  assert.deepEqual([...first.items, ...last.items].map((video) => video.title), titles.reverse());
  assert.equal(last.next_cursor, undefined);

  await likeVideo({ path: { id: last.items[0].id }, throwOnError });
  assert.equal((await getVideo({ path: { id: last.items[0].id } })).data?.liked, true);

  await updateMe({ body: { display_name: "Ada" }, throwOnError });
  const { data: me } = await updateMe({ body: { bio: "Hello" }, throwOnError });
  assert.deepEqual([me.display_name, me.bio, me.recovery_code_count], ["Ada", "Hello", account.recovery_codes.length]);

  const { data: changed } = await setAvatar({ body: await openAsBlob(image), throwOnError });
  assert.notEqual(changed.avatar_url, me.avatar_url);

  const { error: problem } = await createUser({ body: newUser });
  assert.deepEqual([problem?.status, problem?.name, problem?.errors?.[0].field], [409, "name_taken", "name"]);

  // The group is not listed, because the client does not ask for groups.
  client.setConfig({ auth: process.env.CHAT_TOKEN });
  const { data: inbox } = await listConversations({ throwOnError });
  assert.deepEqual(inbox.items.map((conversation) => conversation.last_message?.text), ["answer"]);
  const chat = { user_id: inbox.items[0].user!.id };
  await sendMessage({ path: chat, body: { text: "thanks" }, throwOnError });
  const { data: messages } = await listMessages({ path: chat, throwOnError });
  assert.deepEqual(messages.items.map((message) => message.text), ["thanks", "answer", "question"]);
}

main(process.argv[2], process.argv[3], process.argv[4]);
