// The position in a conversation, and how far its messages have been in view.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

import { account } from "../lib/account.js";
import { isKnown } from "../lib/chat.js";
import { REQUESTS, readMarker } from "../lib/inbox.js";
import { closeNotifications } from "../lib/push.js";
import { useStore } from "../lib/store.js";
import { useKept } from "../lib/visits.js";
import { modal } from "../ui/modal.js";

/** Within this distance from the end, the log follows new messages. */
const NEAR_END_PX = 32;
/** The space above the first unread message, for the divider and the time. */
const HEADROOM_PX = 88;
/** A message has been seen when its last line has been. This much of its padding may be hidden. */
const PADDING_PX = 8;
/** At most so many messages are loaded to find the first unread one. */
const SEARCHED_MAX = 3_000;

/**
 * Scrolls the log of `list`, and marks the conversation with `peer` as read up to the last one that has been in view.
 *
 * The log needs the returned `ref` and one child, in which each message has `data-id`. It must show `messages`, which
 * are oldest first, and empty while it `isOpening`. `dividerId` is the message with which the unread ones began.
 */
export function useReading(list, peer) {
  const ref = useRef(null);
  const position = useKept(`position ${peer}`, () => new Position());
  const isOpening = useFirstUnread(list, position);
  const messages = isOpening ? [] : list.items.filter(isKnown).reverse();
  const received = messages.filter((message) => message.sender_id !== account.value?.id && !message.kind);
  const unseen = received.filter((message) => Number(message.id) > position.seenId);
  const isCovered = useStore(modal) !== null;
  const [, draw] = useState({});
  // The user may have scrolled since the last event, and this render can move the messages.
  position.noteScrolling();
  if (!position.isOpen) position.dividerId = unseen[0]?.id;
  position.isOpen = !isOpening;

  const update = useRef(null);
  update.current = () => {
    if (isOpening || !ref.current) return;
    const before = [position.seenId, position.unseenCount].join();
    position.restore(unseen);
    // A message that was just sent is shown before the list has those that precede it.
    if (!document.hidden && !isCovered) position.noteSeen(messages.filter(({ id }) => list.entries.has(id)));
    position.noteUnseen(unseen);
    if (before !== [position.seenId, position.unseenCount].join()) draw({});
  };
  useLayoutEffect(() => position.attach(ref.current, () => update.current()), [position]);
  useLayoutEffect(() => update.current());
  useReadMark(list, peer, received.at(-unseen.length - 1)?.id);
  useEffect(() => {
    if (!isOpening && unseen.length === 0 && !document.hidden) closeNotifications([`conversation-${peer}`]);
  }, [isOpening, unseen.length, list.firstPage]);

  const { dividerId, unseenCount, showEnd, showUnseen, showMessage } = position;
  const moves = { showEnd, showUnseen, showMessage };
  return { ref, isOpening, messages, dividerId, unseenCount: isCovered ? 0 : unseenCount, ...moves };
}

/** Loads pages until the list has the first unread message. Returns whether it still lacks that. */
function useFirstUnread(list, position) {
  const { firstPage, items } = list;
  position.seenId = Math.max(position.seenId, Number(firstPage?.read_up_to ?? 0));
  const isMissing = !list.isComplete && items.length < SEARCHED_MAX && Number(items.at(-1)?.id) > position.seenId;
  useEffect(() => {
    if (firstPage && isMissing && !list.failure) list.more();
  }, [isMissing, items]);
  return !firstPage || isMissing;
}

/** A stranger gets no read receipt. A mark that has failed is repeated when the list has loaded again. */
function useReadMark({ firstPage }, peer, id) {
  const mark = useMemo(() => readMarker(peer), [peer]);
  useLayoutEffect(() => {
    if (id && !REQUESTS.has(firstPage.folder) && Number(id) > Number(firstPage.read_up_to ?? 0)) mark(id);
  }, [id, firstPage]);
}

/** Where a log is scrolled to. It outlives the log's element, so Back continues at the same message. */
class Position {
  /** The messages up to this id have been seen, here or on another device. */
  seenId = 0;
  unseenCount = 0;
  dividerId = undefined;
  isOpen = false;
  /** The `id` of a message and its `offset` from the top of the log, in pixels. `null` at the end of the log. */
  #anchor = null;
  #log = null;
  /** The `scrollTop` to which the anchor applies. */
  #scrollTop = 0;
  /** The highest possible `scrollTop` at the last `restore`. */
  #end = undefined;
  /** The peer's messages that were unseen at the last `restore`. */
  #unseen = [];
  /** The ids of those that the user has skipped by going to the end. */
  #passed = new Set();

  /** Calls `onChange` whenever other messages may be in view, until the returned function is called. */
  attach(log, onChange) {
    this.#log = log;
    this.#end = undefined;
    this.#scrollTop = log.scrollTop;
    const handle = () => {
      this.noteScrolling();
      onChange();
    };
    const observer = new ResizeObserver(handle);
    observer.observe(log);
    observer.observe(log.firstElementChild);
    log.addEventListener("scroll", handle);
    document.addEventListener("visibilitychange", handle);
    return () => {
      observer.disconnect();
      log.removeEventListener("scroll", handle);
      document.removeEventListener("visibilitychange", handle);
      this.#log = null;
    };
  }

  /** Takes over the position to which the user has scrolled. */
  noteScrolling() {
    if (!this.#log || !this.isOpen || this.#log.scrollTop === this.#scrollTop) return;
    this.#measure();
    if (!this.#anchor) this.#passed = new Set(this.#unseen.map(({ id }) => id));
  }

  /** Returns to the anchor. Without one, goes to the end, but not beyond the first of the `unseen` messages. */
  restore(unseen) {
    this.#unseen = unseen;
    const firstUnseen = unseen.find(({ id }) => !this.#passed.has(id))?.id;
    const log = this.#log;
    const end = log.scrollHeight - log.clientHeight;
    const anchored = this.#anchor && this.#topOf(this.#anchor.id, this.#anchor.offset);
    const wanted = anchored ?? Math.min(end, this.#topOf(firstUnseen, HEADROOM_PX) ?? end);
    const isUserNearEnd = wanted === end && end === this.#end && end - log.scrollTop <= NEAR_END_PX;
    // Setting the position would interrupt the user's scrolling.
    if (!isUserNearEnd && Math.abs(wanted - log.scrollTop) >= 1) log.scrollTop = wanted;
    this.#end = end;
    this.#measure();
  }

  noteSeen(messages) {
    const limit = this.#log.getBoundingClientRect().bottom + PADDING_PX;
    for (const { id } of messages.filter((message) => Number(message.id) > this.seenId)) {
      if (this.#boxOf(id).bottom > limit) return;
      this.seenId = Number(id);
    }
  }

  /** Counts those of the peer's `messages` that are still unseen. The first to arrive out of view gets the divider. */
  noteUnseen(messages) {
    const unseen = messages.filter((message) => Number(message.id) > this.seenId);
    if (this.unseenCount === 0 && unseen.length > 0) this.dividerId = messages[0].id;
    this.unseenCount = unseen.length;
  }

  showEnd = () => {
    this.dividerId = undefined;
    this.#log.scrollTop = this.#log.scrollHeight;
  };

  /** Scrolls down to the divider or, from there on, to the end. */
  showUnseen = () => {
    const log = this.#log;
    const divider = this.#topOf(this.dividerId, HEADROOM_PX);
    log.scrollTop = divider > log.scrollTop + 1 ? divider : log.scrollHeight;
  };

  /** Scrolls to a message unless it is in view, and focuses it. */
  showMessage = (id) => {
    const log = this.#log;
    const line = log.querySelector(`[data-id="${id}"]`);
    if (!line) return;
    const top = this.#topOf(id, HEADROOM_PX);
    if (top < log.scrollTop) log.scrollTop = top;
    line.focus({ preventScroll: true });
  };

  #measure() {
    const log = this.#log;
    this.#scrollTop = log.scrollTop;
    this.#anchor = null;
    if (log.scrollHeight - log.clientHeight - log.scrollTop <= NEAR_END_PX) return;
    const { top } = log.getBoundingClientRect();
    const lines = [...log.querySelectorAll("[data-id]")];
    const line = lines.find((it) => it.getBoundingClientRect().bottom > top) ?? lines.at(-1);
    if (line) this.#anchor = { id: line.dataset.id, offset: line.getBoundingClientRect().top - top };
  }

  /** Returns the `scrollTop` that puts a message at `offset`, or `undefined` if the log lacks it. */
  #topOf(id, offset) {
    const box = this.#boxOf(id);
    return box && this.#log.scrollTop + box.top - this.#log.getBoundingClientRect().top - offset;
  }

  #boxOf(id) {
    return this.#log.querySelector(`[data-id="${id}"]`)?.getBoundingClientRect();
  }
}
