// Runs inside index.html. On a slow connection the app takes longer to load than a video takes to start, so this
// script starts the first video. The app then takes over: see feed/players.js and feed/videos.js.
{
  /** Everything that main.js imports. Named here, so that all of it loads at once. */
  const modules = `
    vendor/preact.mjs vendor/hooks.mjs vendor/htm.mjs main.js
    feed/feed.js feed/keys.js feed/players.js feed/slide.js feed/tabs.js feed/timeline.js
    feed/fullscreen.js feed/session.js feed/speed.js feed/downloads.js feed/videos.js feed/views.js
    lib/account.js lib/keys.js lib/reactions.js lib/records.js lib/route.js lib/server.js lib/site.js lib/store.js
    lib/changes.js lib/code.js lib/list.js lib/outage.js lib/texts.js lib/times.js lib/video.js
    playback/av1.js playback/link.js playback/policy.js playback/scheduler.js playback/stream.js
    ui/cover.js ui/html.js ui/icon.js ui/later.js ui/modal.js ui/navigation.js ui/notice.js ui/share.js
    lib/direction.js lib/links.js lib/visits.js ui/avatar.js ui/scroll.js ui/subpage.js ui/text.js ui/theme.js
    lib/access.js lib/plurals.js
  `
    .trim()
    .split(/\s+/);
  globalThis.firstModules = [...modules];
  /** The app loads after this time, even if no video has begun. */
  const TIMEOUT_MS = 3_000;
  /** If a request with a token takes this long, the node may be cut off. */
  const LATE_MS = 600;
  /** The same limit as in lib/server.js. */
  const STALENESS_MAX_MS = 3_000;

  const kept = (name) => {
    try {
      return JSON.parse(localStorage.getItem(`yin.${name}`));
    } catch {
      return null;
    }
  };
  /** Returns the first available language of the `preferred` tags, or English. lib/texts.js uses it too. */
  globalThis.matchLanguage = (preferred) => {
    const available = document.documentElement.dataset.languages.split(" ");
    const match = (tag) =>
      available.find((it) => it === tag) ?? available.find((it) => it.split("-")[0] === tag?.split("-")[0]);
    return preferred.map(match).find(Boolean) ?? "en";
  };
  // In an inline script, WebKit (GTK 2.50) resolves a relative import without the <base> of a share page.
  const folder = new URL("app/{version}/", document.baseURI);
  const importModule = (name) => import(folder + name);
  /** Whether the service worker has supplied this page, because the node has failed. */
  const isCopy = Boolean(document.querySelector("meta[name=yin-copy]"));
  const isMembersOnly = Boolean(document.querySelector("meta[name=yin-access][content=members]"));
  /** A failed import is final, so this caches `names` and reloads. Only once: the network may not be the cause. */
  const recover = async (names, tries = 100) => {
    if (!tries) return;
    const isReload = performance.getEntriesByType("navigation")[0]?.toJSON().type === "reload";
    await new Promise((resolve) => setTimeout(resolve, TIMEOUT_MS));
    const files = names.map((name) =>
      fetch(folder + name).then((it) => (it.status < 500 ? it.blob() : Promise.reject())),
    );
    await Promise.all(files).then(
      () => isReload || location.reload(),
      () => openElsewhere().catch(() => recover(names, tries - 1)),
    );
  };
  /** Deletes a copy that cannot start, and opens the app as soon as a node responds. */
  const leaveCopy = async (tries = 100) => {
    if (!tries) return;
    await caches.delete(folder.href.replace("/app/copy/", "/app/"));
    const health = await fetch("healthz", { signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => null);
    if (health?.ok) location.reload();
    else openElsewhere().catch(() => setTimeout(leaveCopy, TIMEOUT_MS, tries - 1));
  };
  /** Opens the app at another node that responds, because this one has failed before the app could start. */
  const openElsewhere = async () => {
    const nodes = document.querySelector("meta[name=yin-nodes]").getAttribute("content").split(" ").filter(Boolean);
    const probes = nodes.map((node) =>
      fetch(`${node}/healthz`, { signal: AbortSignal.timeout(TIMEOUT_MS) }).then((it) =>
        it.ok ? node : Promise.reject(),
      ),
    );
    location.href = `${await Promise.any(probes)}/${location.hash}`;
  };
  const isTooOld = !HTMLScriptElement.supports?.("importmap") || ![].toSorted;
  let scheduler;
  const startApp = () => {
    if (modules.length === 0) return;
    // Saves the app a round trip. The app repeats a failed request.
    const language = matchLanguage([kept("language"), ...navigator.languages]);
    const texts = fetch(`app/{version}/locales/${language}.json`).then((it) => it.ok && it.json());
    globalThis.firstTexts = { [language]: texts.catch(() => null) };
    const names = modules.splice(0);
    if (isTooOld)
      return texts.then((it) => Object.assign(document.body, { className: "failed", innerText: it.tooOld }));
    const loading = Promise.all(names.map(importModule));
    loading
      .then((loaded) => loaded.find((it) => it.textsLoaded).textsLoaded)
      .catch((error) => {
        console.error(error);
        return isCopy ? leaveCopy() : recover([...names, `locales/${language}.json`]);
      });
    scheduler?.shareLink(loading);
    if (isFeed && !isCopy && !globalThis.firstRequest) globalThis.firstRequest = requestFirst();
  };
  const load = async (path, token) => {
    const headers = token ? { Authorization: `Bearer ${token}` } : {};
    const response = await fetch(`v1/${path}`, { cache: "no-store", headers });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  };
  // After a failure, the app repeats the request with failover.
  const requestFirst = () => ({ path, body: load(path + query, kept("account")?.token).catch(() => null) });
  /** Returns the first response or, at a node that is cut off, that for a guest. */
  const loadFirst = async () => {
    globalThis.firstRequest = requestFirst();
    const { body } = globalThis.firstRequest;
    while (kept("account") && !isMembersOnly && modules.length > 0) {
      const loaded = await Promise.race([body, new Promise((resolve) => setTimeout(resolve, LATE_MS))]);
      if (loaded) break;
      const staleness = (await fetch("v1/site", { method: "HEAD", cache: "no-store" })).headers.get(
        "X-Yin-Staleness-Ms",
      );
      if (staleness === "unknown" || Number(staleness) > STALENESS_MAX_MS) return load(path + query);
      if (loaded === null) break;
    }
    return body;
  };

  const play = async (found) => {
    const loading = modules.filter((name) => name.startsWith("playback/")).map(importModule);
    const first = await found;
    if (first.labels?.includes("sensitive")) return startApp();
    // The scheduler begins with this request, but is a round trip away.
    const smallest = first.sources.findLast(({ kind, index_range }) => kind === "rendition" && index_range);
    if (smallest) {
      const headers = { Range: `bytes=${parseInt(smallest.init_range, 10)}-${smallest.index_range.split("-")[1]}` };
      const response = fetch(smallest.url, { headers, cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS) });
      globalThis.firstIndex = { url: smallest.url, response: response.catch(() => null) };
    }
    scheduler = (await Promise.all(loading)).find((module) => module.schedule);
    // The app is there already, and has players of its own.
    if (modules.length === 0) return;
    // Only the app can continue at another node.
    scheduler.configure({ quality: kept("quality"), onError: startApp });
    const element = Object.assign(document.createElement("video"), { muted: true, playsInline: true, loop: true });
    const stream = scheduler.streamOf(first);
    const source = stream ? null : scheduler.nativeSource(first, element);
    if (stream) stream.attach(element);
    else element.src = source.url;
    element.addEventListener("timeupdate", () => element.currentTime > 0 && startApp());
    element.classList.toggle("is-below-tabs", !video);
    document.getElementById("first").append(element);
    globalThis.firstVideo = { id: first.id, element, stream, source };
    element.play().catch(startApp);
    scheduler.schedule([stream]);
  };

  // Safari has this from 17.4. With `??=`, older browsers could not say that they are too old.
  const anySignal = (signals) => {
    const any = new AbortController();
    for (const signal of signals) {
      if (signal.aborted) any.abort(signal.reason);
      signal.addEventListener("abort", () => any.abort(signal.reason), { signal: any.signal });
    }
    return any.signal;
  };
  if (!AbortSignal.any) AbortSignal.any = anySignal;

  const theme = kept("theme");
  if (theme) document.documentElement.dataset.theme = theme;

  // A path, such as that of the share pages /v/ID and /@NAME, becomes a route of the app.
  const page = location.pathname.slice(new URL(".", document.baseURI).pathname.length).replace(/\/$/, "");
  const route = page
    .replace(/^v\//, "video/")
    .replace(/^@/, "name/")
    .replace(/^(terms|privacy)$/, "about/$1");
  if (page) history.replaceState(null, "", `./#/${route}${location.search}`);

  const [, video, search = ""] = location.hash.match(/^#\/video\/(\d+)(\?.*)?$/) ?? [];
  const key = new URLSearchParams(search).get("key");
  const isFeed =
    (video || /^(#\/?)?$/.test(location.hash)) && (!isMembersOnly || kept("account")) && !history.state?.isResumed;
  const isPlaying = kept("autoplay") ?? !matchMedia("(prefers-reduced-motion: reduce)").matches;
  const path = video ? `videos/${video}` : "feeds/for-you";
  const query = key ? `?${new URLSearchParams({ key })}` : video ? "" : "?limit=10";
  // The page names a video for guests. The server does not see the route.
  const isNamed = !kept("account") && Boolean(video) === Boolean(page);
  const named = isNamed && document.querySelector("meta[name=yin-first]")?.getAttribute("content");
  setTimeout(startApp, TIMEOUT_MS);
  // Behind a proxy that replaces `Host`, only the app corrects the URLs of videos.
  const alias = document.querySelector("meta[name=yin-url]").getAttribute("content");
  const isAliased = alias && new URL(alias).origin !== location.origin;
  if (!isFeed || !isPlaying || document.hidden || isAliased || isCopy || isTooOld) startApp();
  else if (named) play(JSON.parse(named)).catch(startApp);
  else play(loadFirst().then((body) => (video ? body : body.items[0]))).catch(startApp);
}
