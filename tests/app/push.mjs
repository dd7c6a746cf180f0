// Push in Chromium, from the subscription to the notification. A browser cannot be given another push service, so a
// script supplies the subscription, and the developer tools deliver what the node has sent.
import { strict as assert } from "node:assert";

import { startPushService } from "./push_service.mjs";
import { until } from "./sample.mjs";

/** `person`, whose API client is `client`, turns push on in the open settings, and gets a message from `sender`. */
export async function receivePush(person, origin, client, sender) {
  const { page } = person;
  const { keys, messages } = await startPushService(process.env.YIN_APP_PUSH_ORIGIN);
  await page.addInitScript(replaceSubscribe, { origin: process.env.YIN_APP_PUSH_ORIGIN, keys });
  const deliver = await turnPushOn(person, origin);
  const shown = () => page.evaluate(listNotifications);

  const text = "Lanterns again on Friday? 🏮";
  await sender.call("POST", `conversations/${client.id}/messages`, { text });
  await deliver(await until(() => messages.find((it) => JSON.parse(it).text === text), Boolean));
  const message = [sender.name, text, `#/messages/${sender.id}`];
  assert.deepEqual(await until(shown, (all) => all.length > 0), [message]);
  assert.ok(await page.getByLabel("Push notifications").isChecked());

  // Reading a conversation closes its notification, and no other.
  await deliver(JSON.stringify({ kind: "like", actor_name: "noa", actor_count: 3, url: "/#/inbox", tag: "like" }));
  await until(shown, (all) => all.length === 2);
  await page.goto(`${origin}/#/messages/${sender.id}`);
  assert.deepEqual(await until(shown, (all) => all.length < 2), [["noa and 2 others liked your video", "", "#/inbox"]]);
  await page.goBack();
  await page.getByLabel("Push notifications").waitFor();
}

/** Returns a function that gives a message to the service worker, and waits until that has shown it. */
async function turnPushOn({ page, context }, origin) {
  await context.grantPermissions(["notifications"]);
  await page.reload();
  const devtools = await context.newCDPSession(page);
  const registered = new Promise((resolve) => {
    devtools.on("ServiceWorker.workerRegistrationUpdated", ({ registrations }) => {
      const own = registrations.find(({ scopeURL }) => scopeURL === `${origin}/app/current/`);
      if (own) resolve(own);
    });
  });
  await devtools.send("ServiceWorker.enable");
  const started = context.waitForEvent("serviceworker", {
    predicate: (worker) => worker.url().includes("/worker.js"),
    timeout: 90_000,
  });
  const subscribed = page.waitForResponse(/push-subscriptions/);
  await page.getByLabel("Push notifications").click();
  assert.equal((await subscribed).status(), 201);
  const { registrationId } = await registered;
  // Chromium 156 may never list a notification if `getNotifications` is called before `showNotification` resolves.
  const worker = await started;
  await worker.evaluate(countShown);
  let delivered = 0;
  return async (data) => {
    delivered += 1;
    await devtools.send("ServiceWorker.deliverPushMessage", { origin, registrationId, data });
    await until(
      () => worker.evaluate(() => shownCount),
      (count) => count === delivered,
    );
  };
}

/** Runs in the page. */
function replaceSubscribe({ origin, keys }) {
  PushManager.prototype.subscribe = async ({ applicationServerKey }) => ({
    toJSON: () => ({ endpoint: `${origin}/${applicationServerKey}`, keys }),
  });
}

/** Runs in the page. */
async function listNotifications() {
  const registration = await navigator.serviceWorker.getRegistration("app/current/");
  return (await registration.getNotifications()).map(({ title, body, data }) => [title, body, data.route]);
}

/** Runs in the service worker. */
function countShown() {
  const show = registration.showNotification.bind(registration);
  globalThis.shownCount = 0;
  registration.showNotification = async (...all) => {
    await show(...all);
    shownCount += 1;
  };
}
