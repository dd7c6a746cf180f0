// A conversation. Older messages load when the user scrolls up; new ones load when an event announces them.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { block, blockItem, userItems } from "./relations.js";
import { showReport } from "./report.js";
import { asUser, call, read } from "../lib/account.js";
import { REQUESTS, messagesWith } from "../lib/inbox.js";
import { newKey } from "../lib/keys.js";
import { cacheUser, cacheVideo, knownUser, nameOf, useRecords } from "../lib/records.js";
import { goBack, route } from "../lib/route.js";
import { useFeature } from "../lib/site.js";
import { explain, t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { isVeiled } from "../lib/video.js";
import { Avatar } from "../ui/avatar.js";
import { Composer } from "../ui/composer.js";
import { AiLabel } from "../ui/ai_label.js";
import { Cover } from "../ui/cover.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { ListEnd, useKeptList } from "../ui/lists.js";
import { attempt, confirmFirst, showMenu } from "../ui/menu.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine, UserText } from "../ui/text.js";

const RETRY_MS = 2_000;
/** After a longer gap, the time is shown. */
const GAP_MS = 15 * 60_000;
/** A new message scrolls into view only if the user is at most this far from the end. */
const NEAR_END_PX = 160;

export function Conversation({ peer, own }) {
  const path = /** @type {const} */ (`conversations/${peer}/messages`);
  const list = useKeptList(path, () => messagesWith(peer));
  const { firstPage: loaded, failure } = list;
  const [folder, readUpTo] = [loaded?.folder, Number(loaded?.peer_read_up_to ?? 0)];
  const messages = list.items.toReversed();
  const [sentCount, setSentCount] = useState(0);
  const log = useScrolling(messages, sentCount);
  useReadMark(list, peer);
  const user = knownUser(peer);
  // Touch screens have no hover, so the menu reveals the messages' buttons: those to "report" or to "delete".
  const [picking, setPicking] = useState(null);
  const canDelete = useFeature("everyday");
  useRecords();
  // If the user does not exist, loading the messages reports it. One who blocks the viewer is known from the inbox.
  // After an outage, the request is repeated when the messages arrive.
  useEffect(() => {
    if (!loaded || !user) read(`users/${peer}`).then(cacheUser, () => {});
  }, [Boolean(loaded)]);

  const send = async (text, key) => {
    const message = await asUser(() => call("POST", path, { body: { text }, key }));
    if (!message) return false;
    setSentCount((count) => count + 1);
    return true;
  };
  const name = user ? nameOf(user) : "";
  const report = ({ id }) => {
    setPicking(null);
    showReport("message", { user_id: peer, message_id: id });
  };
  const confirmDelete = ({ id }) => {
    setPicking(null);
    const run = () => asUser(() => call("DELETE", `${path}/${id}`, { key: newKey() }));
    confirmFirst({ title: t("confirmDeleteMessage"), text: t("deleteMessageHint"), action: t("delete"), run });
  };
  const lastRead = messages.findLast((message) => message.sender_id === own && Number(message.id) <= readUpTo);
  // A response implies that the messages before it were read.
  const hasResponse = messages.at(-1)?.sender_id === peer;
  const receiptOf = (message) =>
    !hasResponse && (message === lastRead ? "seen" : message === messages.at(-1) && "sent");
  // A deleted message can still be reported.
  const pickItem = (sender, kind, icon, text) =>
    messages.some((it) => it.sender_id === sender && (kind === "report" || !it.deleted)) && {
      icon,
      text,
      run: () => setPicking(kind),
      isGrave: true,
    };
  const items = [
    pickItem(peer, "report", "flag", t("reportAMessage")),
    canDelete && pickItem(own, "delete", "trash", t("deleteAMessage")),
  ];
  const isRequest = REQUESTS.has(folder);
  return html`
    <section class="conversation ${picking ? `is-picking-${picking}` : ""}" aria-label=${t("conversation", { name })}>
      <${Head} user=${user} items=${items} />
      <div class="scroll" role="log" tabindex="0" aria-label=${t("messages")} ref=${log}>
        ${!loaded && !failure && html`<${Spinner} />`}
        ${loaded && messages.length === 0 && html`<p class="hello">${t("sayHello", { name })}</p>`}
        ${loaded && !list.isComplete && html`<${ListEnd} ...${list} />`}
        ${messages.map(
          (message, at) => html`
          <${Message} key=${message.id} ...${message} isOwn=${message.sender_id === own} previous=${messages[at - 1]}
            receipt=${receiptOf(message)} onReport=${() => report(message)}
            onDelete=${canDelete && (() => confirmDelete(message))} />
        `,
        )}
      </div>
      ${
        picking &&
        html`
        <p class="footnote" role="status">
          ${t(picking === "report" ? "pickMessage" : "pickOwnMessage")}
          <button class="link" onClick=${() => setPicking(null)}>${t("cancel")}</button>
        </p>
      `
      }
      ${
        user?.blocked &&
        html`
        <p class="footnote">
          ${t("youBlocked", user)}
          <button class="link" onClick=${() => attempt(() => block(user, false))}>${t("unblock")}</button>
        </p>
      `
      }
      ${
        !picking &&
        !user?.blocked &&
        isRequest &&
        html`
        <${Request} peer=${peer} user=${user} isDeclined=${folder === "declined"} onAccepted=${list.refresh} />
      `
      }
      ${
        !picking &&
        !user?.blocked &&
        !isRequest &&
        html`
        <${Composer} name="message.${peer}" label=${t("writeMessage")} send=${send} quota="conversations">
          ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
        <//>
      `
      }
    </section>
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

/**
 * `items` are added to the menu.
 * @param {Props} props
 */
function Head({ user, items }) {
  const openMenu = () => showMenu(nameOf(user), [...userItems(user), ...items]);
  return html`
    <header class="bar">
      <${BackButton} parent="/messages" variant="plain back" />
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

/**
 * `receipt` is the text below it, if any.
 * @param {Props} props
 */
function Message({ text, video, video_id, created_at, isOwn, previous, receipt, onReport, onDelete }) {
  const isGone = !text && !video_id;
  const isAfterGap = !previous || Date.parse(created_at) - Date.parse(previous.created_at) > GAP_MS;
  return html`
    ${isAfterGap && html`<time datetime=${created_at}>${moment(created_at)}</time>`}
    <div class="line" tabindex="-1">
      ${
        isOwn &&
        !isGone &&
        onDelete &&
        html`
        <button class="plain delete" aria-label=${t("deleteMessage")} onClick=${onDelete}><${Icon} name="trash" /></button>
      `
      }
      <div class="parts ${isOwn ? "is-own" : ""}" title=${moment(created_at)}>
        ${video_id && html`<${SharedVideo} loaded=${video} />`}
        ${text && html`<${UserText} class="bubble ${isOwn ? "is-own" : ""}" text=${text} />`}
        ${isGone && html`<p class="bubble is-gone">${t("messageRemoved")}</p>`}
      </div>
      ${
        !isOwn &&
        html`
        <button class="plain report" aria-label=${t("report.message")} onClick=${onReport}><${Icon} name="flag" /></button>
      `
      }
    </div>
    ${receipt && !isGone && html`<small class="receipt">${t(receipt)}</small>`}
  `;
}

/** `loaded` is missing if the viewer may not see the video. */
function SharedVideo({ loaded }) {
  const video = useMemo(() => loaded && cacheVideo(loaded), [loaded]);
  if (!video) return html`<p class="shared is-gone"><${Icon} name="eyeOff" />${t("videoGone")}</p>`;
  return html`
    <a class="shared ${isVeiled(video) ? "is-veiled" : ""}" href="#/video/${video.id}">
      <${Cover} video=${video} loading="lazy" />
      <${AiLabel} video=${video} />
      <${Icon} name="play" />
      <span><${UserLine} as="b" text=${video.title} /><${UserLine} text=${nameOf(video.author)} /></span>
    </a>
  `;
}

/** Marks the peer's messages as read while the page is visible. A stranger gets no read receipt. */
function useReadMark({ items, firstPage }, peer) {
  const isRead = firstPage && !REQUESTS.has(firstPage.folder) && !document.hidden;
  const message_id = isRead && items.find((message) => message.sender_id === peer)?.id;
  const [failures, setFailures] = useState(0);
  useEffect(() => {
    if (!message_id) return;
    const retry = (failure) => failure.isNotFound || setTimeout(setFailures, RETRY_MS, failures + 1);
    call("PUT", `conversations/${peer}/read`, { body: { message_id } }).catch(retry);
  }, [message_id, failures]);
}

/** Returns a reference for the log, and keeps the log at its end, or at the messages that the user is reading. */
function useScrolling(messages, sentCount) {
  const ref = useRef(null);
  const log = ref.current;
  // Measured before this render changes the log.
  const fromEnd = log ? log.scrollHeight - log.scrollTop - log.clientHeight : 0;
  const scrollTo = (distance) => {
    ref.current.scrollTop = ref.current.scrollHeight - ref.current.clientHeight - distance;
  };
  useLayoutEffect(() => scrollTo(fromEnd), [messages[0]?.id]);
  useLayoutEffect(() => {
    if (fromEnd <= NEAR_END_PX) scrollTo(0);
  }, [messages.length]);
  useLayoutEffect(() => scrollTo(0), [sentCount]);
  return ref;
}
