// The service worker for push: shows messages, and opens the app when one is clicked. It handles no requests, and
// cannot import the app's modules, so lib/push.js puts the texts into its URL.
const HOME = new URL("../../", location.href);
/** A browser may update the script at the URL of release 0.9.0, which has no texts, before the app runs again. */
const { tag: LANGUAGE = "en", texts: TEXTS = {} } =
  JSON.parse(new URLSearchParams(location.search).get("locale")) ?? {};
const worker = /** @type {ServiceWorkerGlobalScope} */ (/** @type {unknown} */ (self));

function t(name, values = {}) {
  let text = TEXTS[`pushed.${name}`] ?? TEXTS["pushed.unknown"] ?? "{name}";
  if (typeof text !== "string") text = text[new Intl.PluralRules(LANGUAGE).select(values.count)] ?? text.other;
  return text.replace(/\{(\w+)\}/g, (_, value) => values[value] ?? HOME.host);
}

/** Keeps the direction of a name from affecting its sentence. */
function isolated(name) {
  return /^[ -~]*$/.test(name) ? name : `\u2068${name.replace(/[\u202a-\u202e\u2066-\u2069]/g, "")}\u2069`;
}

function show({ kind, role, action_kind, remix_kind, actor_name, actor_count = 1, group_name, text, url, tag }) {
  const actor = isolated(actor_name ?? t("someone"));
  const variants = [`role.${role}`, `decision.${action_kind}`, `remix.${remix_kind}`];
  const precise = variants.find((name) => `pushed.${name}` in TEXTS);
  const sentence = t(precise ?? kind, {
    name: actor_count > 1 ? t("group", { name: actor, count: actor_count - 1 }) : actor,
  });
  // Not a text of the locale: the worker's URL may still have those of a release without groups.
  const title = group_name ? `${sentence} · ${isolated(group_name)}` : sentence;
  const body = text || (kind === "message" ? t("video") : "");
  const route = new URL(url, HOME).hash;
  // Otherwise only the first message of a conversation would alert.
  const renotify = kind === "message";
  const options = { body, tag, renotify, icon: `${HOME}static/site/icon-96.png`, data: { route } };
  return worker.registration.showNotification(title, options);
}

async function open(route) {
  const windows = await worker.clients.matchAll({ type: "window", includeUncontrolled: true });
  const app = windows.find((window) => new URL(window.url).pathname === HOME.pathname);
  if (!app) return worker.clients.openWindow(HOME + route);
  app.postMessage({ route });
  return app.focus();
}

worker.addEventListener("install", () => worker.skipWaiting());
worker.addEventListener("push", (event) => event.waitUntil(show(event.data.json())));
worker.addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(open(event.notification.data.route));
});
