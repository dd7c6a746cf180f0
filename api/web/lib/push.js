// This browser's Web Push subscription. It belongs to the session. worker.js shows the messages.
import { account, call, endedName, readPage } from "./account.js";
import { onChanges } from "./changes.js";
import { newKey } from "./keys.js";
import { site } from "./site.js";
import { persistentStore } from "./store.js";
import { locale } from "./texts.js";
import { WORKERS, register } from "./workers.js";

const isSupported = Boolean(navigator.serviceWorker && globalThis.PushManager && globalThis.Notification);

/** The endpoint that the cluster knows, or `null` if push is off. */
export const pushEndpoint = persistentStore("push", null);
/** The id of the user whose session ended with push on, if that happens daily (`provider_only`). Their login resumes it. */
const pausedFor = persistentStore("pushPaused", null);
/** The cluster may have dropped the subscription, for example in a restore, so each start sends it again. */
let isConfirmed = false;
let owner = account.value?.id;

/** Returns the name of the text that reports why push cannot be turned on, if it cannot. */
export function pushObstacle() {
  if (!isSupported) return isSecureContext ? "pushUnsupported" : "pushInsecure";
  return Notification.permission === "denied" ? "pushBlocked" : undefined;
}

/** Returns whether push is off, and a tap could turn it on. */
export function canOfferPush() {
  return Boolean(site.value?.push_public_key) && !pushObstacle() && !pushEndpoint.value;
}

/** Call this in a tap: the browser may request permission. */
export async function setPush(isOn) {
  if (isOn) return (await Notification.requestPermission()) === "granted" && subscribe();
  await call("DELETE", "me/push-subscriptions", { query: { endpoint: pushEndpoint.value } });
  await unsubscribe();
}

/** Closes the system notifications with these `tags`, or else all. Never fails. */
export async function closeNotifications(tags) {
  for (const shown of await shownNotifications()) {
    if (!tags || tags.includes(shown.tag)) shown.close();
  }
}

/**
 * Closes the notification of the conversation that a change names, or else of any, if it has no unread message. The
 * inbox cannot do this after a clearing or a removal, because it then lacks the conversation.
 */
async function closeObsolete({ group_id = undefined, user_id = undefined } = {}) {
  for (const shown of await shownNotifications()) {
    const peer = shown.tag.match(/^conversation-(\d+)$/)?.[1];
    const isConcerned = peer && (group_id ?? user_id ?? peer) === peer;
    if (isConcerned && account.value && !(await mayHaveUnread(peer))) shown.close();
  }
}

async function mayHaveUnread(peer) {
  try {
    const { items, read_up_to } = await readPage(`conversations/${peer}/messages`, undefined, { limit: 10 });
    return Number(items[0]?.id) > Number(read_up_to ?? 0);
  } catch (failure) {
    return !failure.isNotFound;
  }
}

async function shownNotifications() {
  if (!isSupported) return [];
  try {
    return (await (await ownRegistration())?.getNotifications()) ?? [];
  } catch (error) {
    console.warn(error);
    return [];
  }
}

async function subscribe() {
  const { pushManager } = await activeWorker();
  const options = { userVisibleOnly: true, applicationServerKey: site.value.push_public_key };
  const subscription = await pushManager.subscribe(options).catch(async (error) => {
    // A subscription for another key is in the way.
    if (!(await (await pushManager.getSubscription())?.unsubscribe())) throw error;
    return pushManager.subscribe(options);
  });
  const { endpoint, keys } = subscription.toJSON();
  if (isConfirmed && endpoint === pushEndpoint.value) return;
  await call("POST", "me/push-subscriptions", {
    body: { endpoint, keys: { p256dh: keys.p256dh, auth: keys.auth } },
    key: newKey(),
  });
  isConfirmed = true;
  pushEndpoint.value = endpoint;
  pausedFor.value = null;
}

async function unsubscribe() {
  pushEndpoint.value = null;
  await closeNotifications();
  // This also ends its subscription.
  await (await ownRegistration())?.unregister();
}

/** If push is off, `getRegistration` returns a worker with a wider scope. */
async function ownRegistration() {
  const registration = await navigator.serviceWorker.getRegistration(WORKERS);
  return registration?.scope === WORKERS ? registration : undefined;
}

/** `navigator.serviceWorker.ready` does not apply, because the page is outside this worker's scope. */
async function activeWorker() {
  const registration = await register(`worker.js?${new URLSearchParams({ locale: workerLocale() })}`, WORKERS);
  const worker = registration.active ?? registration.waiting ?? registration.installing;
  while (["parsed", "installing", "installed"].includes(worker.state)) {
    await new Promise((resolve) => worker.addEventListener("statechange", resolve, { once: true }));
  }
  return registration;
}

/** Returns the part of the locale that the worker needs, as JSON. */
function workerLocale() {
  const texts = Object.entries(locale.value.texts).filter(([name]) => name.startsWith("pushed."));
  return JSON.stringify({ ...locale.value, texts: Object.fromEntries(texts) });
}

/** Gives the worker the language, and replaces a subscription that has expired. The next start repeats a failure. */
function renew() {
  const resumes = site.value?.provider_only && pausedFor.value === account.value?.id;
  const isOn = (pushEndpoint.value || resumes) && account.value && Notification.permission === "granted";
  if (isOn && site.value?.push_public_key) subscribe().catch(() => {});
}

if (isSupported) {
  for (const store of [site, locale]) store.subscribe(renew);
  renew();
  onChanges(["conversation_changed", "reset", "resumed"], closeObsolete);
  closeObsolete();
  // The cluster has dropped the subscription together with the session, even if this fails.
  let token = account.value?.token;
  account.subscribe((own) => {
    // Only the name has changed.
    if (own && own.token === token) return;
    token = own?.token;
    const before = owner;
    owner = own?.id;
    if (!before) return renew();
    if (pushEndpoint.value) pausedFor.value = site.value?.provider_only && endedName.value ? before : null;
    unsubscribe().catch(() => {});
  });
  // The account may have left before this module was loaded.
  if (!account.value) unsubscribe().catch(() => {});
  navigator.serviceWorker.addEventListener("message", ({ data }) => {
    location.hash = data.route;
  });
  navigator.serviceWorker.startMessages();
}
