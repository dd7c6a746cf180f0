// A conversation. Older messages load when the user scrolls up; new ones load when an event announces them.
import { useEffect, useState } from "preact/hooks";

import { Message, UnsentMessage } from "./message.js";
import { useReading } from "./reading.js";
import { block, blockItem, userItems } from "./relations.js";
import { asUser, call, read } from "../lib/account.js";
import { REQUESTS, messageBody, messagesWith } from "../lib/inbox.js";
import { newKey } from "../lib/keys.js";
import { enqueue, isListed, newestId } from "../lib/outbox.js";
import { cacheUser, knownUser, nameOf, useRecords } from "../lib/records.js";
import { goBack, route } from "../lib/route.js";
import { explain, t } from "../lib/texts.js";
import { Avatar } from "../ui/avatar.js";
import { Composer } from "../ui/composer.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { ListEnd, useKeptList } from "../ui/lists.js";
import { attempt, showMenu } from "../ui/menu.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";
import { useOutbox } from "../ui/unsent.js";

/** `peer` is the id of the other user. */
export function Conversation({ peer }) {
  const path = `conversations/${peer}/messages`;
  const list = useKeptList(path, () => messagesWith(peer));
  const { firstPage: loaded, failure } = list;
  const { ref, isOpening, messages, dividerId, unseenCount, showEnd, showUnseen } = useReading(list, peer);
  const unsent = useOutbox(path).filter((entry) => !isListed(entry, messages));
  const user = knownUser(peer);
  useRecords();
  // If the user does not exist, loading the messages reports it. One who blocks the viewer is known from the inbox.
  // After an outage, the request is repeated when the messages arrive.
  useEffect(() => {
    if (!loaded || !user) read(`users/${peer}`).then(cacheUser, () => {});
  }, [Boolean(loaded)]);

  // After a reload without a network, only the outbox has the name.
  const name = user ? nameOf(user) : (unsent[0]?.title ?? "");
  const send = (text) => {
    enqueue({ path, title: name, text, body: messageBody(text), after: loaded ? newestId(list.items) : undefined });
    showEnd();
  };
  const receipts = receiptsOf(messages, peer, loaded?.peer_read_up_to);
  // A pending message already says that the connection is missing.
  const showsFailure = failure && (failure.isRejection || !unsent.some((entry) => entry.state === "pending"));
  return html`
    <section class="conversation chat" aria-label=${t("conversation", { name })}>
      <${Head} user=${user} name=${name} />
      <div class="scroll" role="log" tabindex="0" aria-label=${t("messages")} ref=${ref}>
        <div class="lines">
          ${isOpening && !failure && html`<${Spinner} />`}
          ${list.isEmpty && unsent.length === 0 && html`<p class="hello">${t("sayHello", { name })}</p>`}
          ${!isOpening && !list.isComplete && !failure && html`<${ListEnd} ...${list} />`}
          ${messages.map(
            (message, at) => html`
            <${Message} key=${message.id} message=${message} previous=${messages[at - 1]} peer=${peer}
              receipt=${receipts.get(message)} hasDivider=${message.id === dividerId && !REQUESTS.has(loaded.folder)} />
          `,
          )}
          ${unsent.map((entry, at) => html`<${UnsentMessage} key=${entry.key} entry=${entry} next=${unsent[at + 1]} />`)}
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
      ${showsFailure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
      <${Foot} key="foot" peer=${peer} user=${user} folder=${loaded?.folder} send=${send} onAccepted=${list.refresh} />
    </section>
  `;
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
function Foot({ peer, user, folder, send, onAccepted }) {
  if (user?.blocked) {
    return html`
      <p class="footnote">
        ${t("youBlocked", user)}
        <button class="link" onClick=${() => attempt(() => block(user, false))}>${t("unblock")}</button>
      </p>
    `;
  }
  if (REQUESTS.has(folder)) {
    return html`<${Request} peer=${peer} user=${user} isDeclined=${folder === "declined"} onAccepted=${onAccepted} />`;
  }
  return html`<${Composer} name="message.${peer}" label=${t("writeMessage")} send=${send} />`;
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

/** @param {Props} props */
function Head({ user, name }) {
  const openMenu = () => showMenu(nameOf(user), userItems(user));
  return html`
    <header class="bar">
      <${BackButton} parent="/messages" variant="plain back" />
      ${!user && html`<${UserLine} as="b" text=${name} />`}
      ${
        user &&
        html`
        <a href="#/user/${user.id}">
          <${Avatar} user=${user} />
          <span><${UserLine} as="b" text=${nameOf(user)} /><${UserLine} as="small" text="@${user.name}" /></span>
        </a>
        <button class="plain last" aria-label=${t("moreActions")} onClick=${openMenu}><${Icon} name="dots" /></button>
      `
      }
    </header>
  `;
}
