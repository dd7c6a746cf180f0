// A conversation. New messages arrive by a long poll, which runs only while the page is visible: browsers allow
// six connections to a node, for all tabs together.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { account, asUser } from "../lib/account.js";
import { loadFriends, markRead } from "../lib/inbox.js";
import { keepUser, knownUser, useRecords } from "../lib/records.js";
import { goBack } from "../lib/route.js";
import { currentNode, get, post, reachable } from "../lib/server.js";
import { explain, language, t } from "../lib/texts.js";
import { Composer } from "../ui/composer.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { ListEnd } from "../ui/lists.js";

const WAIT_MS = 20_000;
const RETRY_MS = 1_000;
/** So many messages are loaded after one was sent. */
const LATEST = 20;
/** So many older messages are loaded at a time. */
const OLDER = 100;
/** A longer silence is shown with its time. */
const SILENCE_MS = 15 * 60_000;

export function Conversation({ peer }) {
  const [messages, failure, add] = useMessages(peer);
  const own = account.value.id;
  const user = knownUser(peer);
  const end = useRef();
  const older = useOlder(peer, messages?.[0]?.id, add, end);
  useRecords();
  useEffect(() => {
    if (user) return;
    asUser(async (token) => keepUser((await get("douyin/user/", { user_id: peer, token })).user)).catch(() => {});
  }, [peer]);
  useLayoutEffect(() => end.current.scrollIntoView({ block: "end" }), [messages?.at(-1)?.id]);

  const send = async (content, key) => {
    const body = await asUser(async (token) => {
      await post("douyin/message/action/", { token, to_user_id: peer, action_type: 1, content }, { key });
      // That answer has neither id nor time. If this request fails, the text stays in its field with its key.
      return get("douyin/message/chat/", { token, to_user_id: peer, limit: LATEST });
    });
    if (!body) return false;
    add(body.message_list);
    loadFriends().catch(() => {});
    return true;
  };
  const name = user?.name ?? "";
  return html`
    <section class="conversation" aria-label=${t("conversation", { name })}>
      <header class="bar">
        <button class="plain back" aria-label=${t("back")} onClick=${() => goBack("/messages")}>
          <${Icon} name="back" />
        </button>
        ${user && html`
          <a href="#/user/${peer}"><img class="avatar" src=${reachable(user.avatar)} alt="" /><b>${name}</b></a>
        `}
      </header>
      <div class="scroll" role="log" tabindex="0" aria-label=${t("messages")}>
        ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
        ${messages?.length === 0 && html`<p class="hello">${t("sayHello", { name })}</p>`}
        ${!older.isComplete && html`<${ListEnd} ...${older} />`}
        ${messages?.map((message, at) => html`
          ${isAfterSilence(messages, at) && html`<time>${moment(message.create_time)}</time>`}
          <p class="bubble ${message.from_user_id === own ? "is-own" : ""}">${message.content}</p>
        `)}
        <div ref=${end}></div>
      </div>
      <${Composer} name="message.${peer}" label=${t("writeMessage")} send=${send} />
    </section>
  `;
}

/** Returns the properties of a `ListEnd` that loads the messages before `oldest`. `end` is in the scrolling element. */
function useOlder(peer, oldest, add, end) {
  // The first message of the whole conversation, once it is known.
  const [first, setFirst] = useState();
  const [failure, setFailure] = useState(null);
  const fromBottom = useRef(null);
  // What the person is reading stays where it is.
  useLayoutEffect(() => {
    const log = end.current.parentNode;
    if (fromBottom.current !== null) log.scrollTop = log.scrollHeight - fromBottom.current;
    fromBottom.current = null;
  }, [oldest]);
  const more = async () => {
    setFailure(null);
    try {
      const body = await asUser((token) =>
        get("douyin/message/chat/", { token, to_user_id: peer, cursor: oldest, limit: OLDER }));
      // A short page proves nothing: the operator may allow fewer. An older node ignores the cursor.
      if (!body?.message_list.some((message) => message.id < oldest)) return setFirst(oldest);
      const log = end.current?.parentNode;
      if (log) fromBottom.current = log.scrollHeight - log.scrollTop;
      add(body.message_list);
    } catch (error) {
      setFailure(error);
    }
  };
  return { isComplete: oldest === undefined || oldest === first, failure, more };
}

/** Returns the messages, why they can't be loaded, and a function that adds some. */
function useMessages(peer) {
  const [messages, setMessages] = useState(null);
  const [failure, setFailure] = useState(null);
  const add = (fresh) => setMessages((messages) => merge(messages ?? [], fresh));
  // If the latest messages do not reach back to the known ones, those in between would never be loaded.
  const resume = (latest) => setMessages((known) =>
    merge(known?.some((message) => message.id === latest[0]?.id) ? known : [], latest));
  useEffect(() => {
    let reading;
    const restart = () => {
      reading?.abort();
      reading = new AbortController();
      if (!document.hidden) read(peer, reading.signal, resume, add, setFailure);
    };
    restart();
    document.addEventListener("visibilitychange", restart);
    const unfollow = currentNode.follow(restart);
    return () => {
      reading.abort();
      document.removeEventListener("visibilitychange", restart);
      unfollow();
    };
  }, [peer]);
  return [messages, failure, add];
}

/** Loads the conversation, then waits for one message after the other. */
async function read(peer, signal, onLatest, onMessages, onFailure) {
  const ask = (parameters) => asUser((token) =>
    get("douyin/message/chat/", { token, to_user_id: peer, ...parameters }, { signal, isPatient: true }));
  // Later than no message: from here on, only received ones are wanted.
  let last = 1;
  let isLoaded = false;
  while (!signal.aborted) {
    const began = performance.now();
    try {
      const body = await ask(isLoaded ? { pre_msg_time: last, wait_ms: WAIT_MS } : {});
      if (!body || signal.aborted) return;
      const { message_list: messages } = body;
      onFailure(null);
      if (!isLoaded) onLatest(messages);
      else if (messages.length > 0) onMessages(messages);
      if (messages.length > 0) {
        last = messages.at(-1).create_time;
        markRead(peer, last);
      } else if (isLoaded && performance.now() - began < RETRY_MS) {
        // A node that shuts down, or has too many polls, does not wait.
        await pause();
      }
      isLoaded = true;
    } catch (error) {
      if (signal.aborted) return;
      onFailure(error);
      if (error.isRefusal) return;
      await pause();
    }
  }
}

function pause() {
  return new Promise((resolve) => setTimeout(resolve, RETRY_MS));
}

/** Adds messages. Some may be there already. */
function merge(messages, fresh) {
  const byId = new Map([...messages, ...fresh].map((message) => [message.id, message]));
  return [...byId.values()].sort((one, other) => one.create_time - other.create_time);
}

function isAfterSilence(messages, at) {
  return at === 0 || messages[at].create_time - messages[at - 1].create_time > SILENCE_MS;
}

function moment(time) {
  const date = new Date(time);
  const isToday = date.toDateString() === new Date().toDateString();
  const day = isToday ? {} : { month: "short", day: "numeric" };
  return new Intl.DateTimeFormat(language(), { ...day, hour: "2-digit", minute: "2-digit" }).format(date);
}
