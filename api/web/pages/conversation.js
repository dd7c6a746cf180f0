// A conversation. Older messages load when the user scrolls up; new ones load when an event announces them.
//
// Its parts share the object `chat`: `peer`, the `list` of messages, whether the user `canRespond` with a reply or a
// reaction, `replyTo(id)`, `showMessage(id)`, and the `foundId` of the message that this has shown.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { Head } from "./conversation_head.js";
import { Message, UnsentMessage } from "./message.js";
import { Outside } from "./outside.js";
import { ReplyBar } from "./quote.js";
import { useReading } from "./reading.js";
import { block, blockItem } from "./relations.js";
import { asUser, call, read } from "../lib/account.js";
import { loadOriginal, originalOf, unsavedReactions } from "../lib/chat.js";
import { groupWith, isGroup } from "../lib/groups.js";
import { REQUESTS, inbox, messageBody, messagesWith } from "../lib/inbox.js";
import { newKey } from "../lib/keys.js";
import { List } from "../lib/list.js";
import { enqueue, isListed, newestId } from "../lib/outbox.js";
import { cacheUser, knownUser, nameOf, useRecords } from "../lib/records.js";
import { goBack, route } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";
import { Composer, useDraft } from "../ui/composer.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Empty, ListEnd, useKeptList, useList } from "../ui/lists.js";
import { attempt } from "../ui/menu.js";
import { markPlace } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { useOutbox } from "../ui/unsent.js";

/** `peer` is the id of the other user, or of the group. */
export function Conversation({ peer }) {
  const path = `conversations/${peer}/messages`;
  const list = useKeptList(path, () => messagesWith(peer));
  const { firstPage: loaded, failure } = list;
  const reading = useReading(list, peer);
  const unsent = useOutbox(path).filter((entry) => !isListed(entry, reading.messages));
  const { user, group, details, ...known } = usePeer(peer, Boolean(loaded));
  const reply = useReply(peer, list);
  const { foundId, showMessage } = useOriginals(list, reading);
  useStore(unsavedReactions);
  useFormerMembers(group, reading.messages);

  // After a reload without a network, only the outbox has the name.
  const name = known.name ?? unsent[0]?.title ?? "";
  const isOutside = isGroup(peer) && Boolean(failure?.isNotFound);
  const canRespond = !isOutside && !user?.blocked && !REQUESTS.has(loaded?.folder);
  const chat = { peer, list, canRespond, replyTo: reply.begin, showMessage, foundId };
  const send = (text) => {
    const body = { ...messageBody(text), ...reply.fields };
    enqueue({ path, title: name, text, body, after: loaded ? newestId(list.items) : undefined });
    reply.cancel();
    reading.showEnd();
  };
  const isMissing = !isGroup(peer) && Boolean(failure?.isNotFound);
  // A pending message already says that the connection is missing.
  const showsFailure =
    failure && !isMissing && (failure.isRejection || !unsent.some((entry) => entry.state === "pending"));
  return html`
    <section class="conversation chat" aria-label=${t("conversation", { name })}>
      <${Head} chat=${chat} user=${user} group=${isOutside ? undefined : group} details=${details} name=${name}
        shown=${reading.messages} />
      <${Log} chat=${chat} reading=${reading} unsent=${unsent} name=${name} isOutside=${isOutside} isMissing=${isMissing} />
      ${showsFailure && !isOutside && html`<p class="problem" role="alert">${explain(failure)}</p>`}
      <${Foot} key="foot" chat=${chat} user=${user} reply=${reply} send=${send} isOutside=${isOutside} isMissing=${isMissing} />
    </section>
  `;
}

/** Returns the `name` of the peer, and its `user` or `group`, as far as they are known. */
function usePeer(peer, hasMessages) {
  const isLoadable = isGroup(peer);
  const details = useList(() => (isLoadable ? groupWith(peer) : new List(async () => ({ items: [] }))), [isLoadable]);
  const user = knownUser(peer);
  useRecords();
  // If the user does not exist, loading the messages reports it. One who blocks the viewer is known from the inbox.
  // After an outage, the request is repeated when the messages arrive.
  useEffect(() => {
    if (!isGroup(peer) && (!hasMessages || !user)) read(`users/${peer}`).then(cacheUser, () => {});
  }, [hasMessages]);
  const [group] = details.items;
  // A member who is removed still sees which group this was.
  const groupName = useRef(undefined);
  groupName.current = group?.name ?? groupName.current ?? inbox.items.find((row) => row.group?.id === peer)?.group.name;
  return { user, group, details, name: user ? nameOf(user) : groupName.current };
}

/** Loads the users who have reacted, but are no longer in the group. Each is requested once, and stays unnamed if that fails. */
function useFormerMembers(group, messages) {
  const requested = useRef(new Set());
  useEffect(() => {
    if (!group) return;
    for (const { user_id } of messages.flatMap((message) => message.reactions ?? [])) {
      if (knownUser(user_id) || requested.current.has(user_id)) continue;
      requested.current.add(user_id);
      read(`users/${user_id}`).then(cacheUser, console.warn);
    }
  });
}

/** `showMessage(id)` goes to the original of a quote, after loading it if necessary. The latest call wins. */
function useOriginals(list, reading) {
  const [found, setFound] = useState(null);
  const wanted = useRef(null);
  useLayoutEffect(() => {
    if (found) reading.showMessage(found.id);
  }, [found]);
  const showMessage = async (id) => {
    const isHere = markPlace();
    wanted.current = id;
    const original = await loadOriginal(list, id);
    if (wanted.current !== id || !isHere()) return;
    if (original) setFound({ id });
    else if (original === undefined && !list.failure) showNotice(t("chat.originalFar"));
  };
  return { foundId: found?.id, showMessage };
}

/** The message that the user is answering. Its id is kept like the text of the composer. */
function useReply(peer, list) {
  const [id, setId] = useDraft(`draft.reply.${peer}`);
  const [focusCount, setFocusCount] = useState(0);
  const original = id ? originalOf(list, id) : null;
  const begin = (chosen) => {
    setId(chosen);
    setFocusCount((count) => count + 1);
  };
  const fields = original === null ? {} : { reply_to: id };
  return { id, original, fields, focusCount, begin, cancel: () => setId("") };
}

/** @param {Props} props */
function Log({ chat, reading, unsent, name, isOutside, isMissing }) {
  const { peer, list } = chat;
  const { ref, isOpening, messages, dividerId, unseenCount, showUnseen } = reading;
  const { firstPage: loaded, failure } = list;
  const receipts = isGroup(peer) ? new Map() : receiptsOf(messages, peer, loaded?.peer_read_up_to);
  return html`
    <div class="scroll" role="log" tabindex="0" aria-label=${t("messages")} ref=${ref}>
      <div class="lines">
        ${isOutside && html`<${Outside} chat=${chat} />`}
        ${isMissing && html`<${Missing} />`}
        ${isOpening && !failure && html`<${Spinner} />`}
        ${list.isEmpty && unsent.length === 0 && html`<p class="hello">${t(knownUser(peer)?.blocked ? "chat.noMessages" : "sayHello", { name })}</p>`}
        ${!isOpening && !list.isComplete && !failure && html`<${ListEnd} ...${list} />`}
        ${messages.map(
          (message, at) => html`
          <${Message} key=${message.id} chat=${chat} message=${message} previous=${messages[at - 1]}
            receipt=${receipts.get(message)} hasDivider=${message.id === dividerId && !REQUESTS.has(loaded.folder)} />
        `,
        )}
        ${unsent.map((entry, at) => html`<${UnsentMessage} key=${entry.key} chat=${chat} entry=${entry} next=${unsent[at + 1]} />`)}
      </div>
    </div>
    <div class="unseen" role="status">
      ${
        unseenCount > 0 &&
        html`
        <button class="button" onClick=${showUnseen}><${Icon} name="down" />${t("newMessages", { count: unseenCount })}</button>
      `
      }
    </div>
  `;
}

function Missing() {
  const link = html`<a class="button" href="#/messages">${t("chat.toInbox")}</a>`;
  return html`<div class="outside" role="alert"><${Empty} icon="eyeOff" title=${t("chat.missing")} hint=${t("goneHint")}>${link}<//></div>`;
}

/** Returns the names of the receipts, by message. A reply implies that the messages before it were read. */
function receiptsOf(messages, peer, readUpTo = "0") {
  if (messages.at(-1)?.sender_id === peer) return new Map();
  const lastRead = messages.findLast((message) => message.sender_id !== peer && Number(message.id) <= Number(readUpTo));
  return new Map([
    [messages.at(-1), "sent"],
    [lastRead, "seen"],
  ]);
}

/**
 * The composer, or what the user must decide first.
 * @param {Props} props
 */
function Foot({ chat, user, reply, send, isOutside, isMissing }) {
  const { peer, list } = chat;
  const folder = list.firstPage?.folder;
  if (user?.blocked) {
    return html`
      <p class="footnote">
        ${t("youBlocked", user)}
        <button class="link" onClick=${() => attempt(() => block(user, false))}>${t("unblock")}</button>
      </p>
    `;
  }
  if (REQUESTS.has(folder)) {
    return html`<${Request} peer=${peer} user=${user} isDeclined=${folder === "declined"} onAccepted=${list.refresh} />`;
  }
  return html`
    <${Composer} name="message.${peer}" label=${t("writeMessage")} send=${send} isFocused=${reply.focusCount}
      isClosed=${isOutside || isMissing} onEscape=${reply.cancel}>
      ${isOutside && html`<small class="unsendable">${t("group.draftKept")}</small>`}
      ${!isOutside && reply.id && html`<${ReplyBar} original=${reply.original} onCancel=${reply.cancel} />`}
    <//>
  `;
}

/**
 * Replaces the composer until a stranger's conversation is accepted.
 * @param {Props} props
 */
function Request({ peer, user, isDeclined, onAccepted }) {
  const [isWaiting, setWaiting] = useState(false);
  const decide = async (isAccepted) => {
    setWaiting(true);
    await attempt(async () => {
      if (!(await asUser(() => call(isAccepted ? "PUT" : "DELETE", `me/message-requests/${peer}`, { key: newKey() }))))
        return;
      if (isAccepted) return onAccepted();
      if (route.value[1] === peer) goBack("/messages/requests");
    });
    setWaiting(false);
  };
  return html`
    <div class="request">
      <b>${t(isDeclined ? "youDeclined" : "wantsToMessage", { name: user ? nameOf(user) : t("someone") })}</b>
      <p class="hint">${t("requestHint")}</p>
      <div class="buttons halves">
        ${user && html`<button class="button" onClick=${blockItem(user).run}>${t("block")}</button>`}
        ${!isDeclined && html`<button class="button" disabled=${isWaiting} onClick=${() => decide(false)}>${t("decline")}</button>`}
        <button class="button main" disabled=${isWaiting} onClick=${() => decide(true)}>${t("accept")}</button>
      </div>
    </div>
  `;
}
