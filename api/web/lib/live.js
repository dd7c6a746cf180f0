// The account's live events. One tab holds a Web Lock, reads the stream, and broadcasts it to the others: over
// HTTP/1.1, six streams would block all other requests. Over plain HTTP there are no locks, so each tab reads the
// stream while it is visible.
//
// After `reset`, events may have been missed, so listeners reload what they show. After `resumed`, this applies only
// to the kinds that the server does not send again, such as `message_deleted`.
import { exclusion } from "./access.js";
import { account, expectChanges } from "./account.js";
import { announce, onAnyChange } from "./changes.js";
import { cutOffNodes, isCutOff } from "./outage.js";
import { currentNode } from "./server.js";
import { followStream } from "./stream.js";

/** The writes of the outbox. Every tab shows their entries, and needs the result to replace one. */
const OF_OUTBOX = /^POST (conversations\/\d+\/messages|videos\/\d+\/comments)$/;
/** How long a tab that has lost the lock waits before it asks again. */
const PAUSE_MS = 1_000;

const channel = new BroadcastChannel("yin.events");
/** The id of the last event. */
let position;
/** Ends this tab's stream, or its wait for the lock. */
let attempt = new AbortController();
let isReading = false;
let hasLocks = Boolean(navigator.locks);
let retryTimer;

function receive({ user, event, id }) {
  if (user !== account.value?.id) return;
  position = id ?? position;
  // Tabs share their token, so they read each other's writes anyway.
  if (!/^(ping|resumed|[A-Z]+ .*)$/.test(event.kind)) expectChanges();
  announce(event);
}

async function read(user, signal) {
  const publish = (event, id) => {
    if (hasLocks) channel.postMessage({ user, event, id });
    receive({ user, event, id });
  };
  const onEvent = (event, id) => {
    // Without a position, the stream begins now, which is after the pages were loaded.
    if (!position) publish({ kind: "reset" });
    publish(event, id);
  };
  if (signal.aborted) return;
  isReading = true;
  await followStream(() => position, onEvent, signal);
}

function disconnect() {
  clearTimeout(retryTimer);
  attempt.abort();
  attempt = new AbortController();
  isReading = false;
}

/** `steal` takes the lock from another tab, which the browser may have frozen. */
function connect({ steal }) {
  disconnect();
  const { signal } = attempt;
  const user = account.value?.id;
  if (!user || exclusion.value) return;
  if (!hasLocks) return document.hidden || read(user, signal);
  navigator.locks
    .request("yin.events", steal ? { steal } : { signal }, () => read(user, signal))
    .catch((error) => signal.aborted || onLockRejected(error));
}

/**
 * An `AbortError` means that another tab has taken the lock, or in WebKit that this page is being left. Such a page
 * has all further requests rejected, but runs no timers. After any other error, the tab reads without a lock.
 * @param {Error} error
 */
function onLockRejected(error) {
  disconnect();
  hasLocks = error.name === "AbortError";
  retryTimer = setTimeout(() => connect({ steal: false }), PAUSE_MS);
}

function reconnect() {
  connect({ steal: !document.hidden });
}

channel.addEventListener("message", ({ data }) => receive(data));
// The other tabs learn of this one's writes, without their results, which may be secret, except for `OF_OUTBOX`.
onAnyChange(({ kind, isOwn, isUncertain, result }) => {
  const event = { kind, isUncertain, result: OF_OUTBOX.test(kind) ? result : undefined };
  if (isOwn && account.value) channel.postMessage({ user: account.value.id, event });
});
isCutOff.subscribe((isOn) => isOn || reconnect());
currentNode.subscribe(() => isReading && cutOffNodes.size > 0 && reconnect());
exclusion.subscribe(() => {
  position = undefined;
  reconnect();
});
account.subscribe(() => {
  position = undefined;
  reconnect();
});
document.addEventListener("visibilitychange", () => {
  if (document.hidden ? !hasLocks : !isReading) reconnect();
  if (!document.hidden && account.value) announce({ kind: "reset" });
});
addEventListener("online", reconnect);
reconnect();
