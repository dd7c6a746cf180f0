// Runs inside index.html. On a slow connection the app takes longer to load than a video takes to start, so this
// script starts the first video. The app then takes over: see feed/players.js and feed/videos.js.
{
  /** Everything that main.js imports. Named here, so that all of it loads at once. */
  const modules = `
    vendor/preact.mjs vendor/hooks.mjs vendor/htm.mjs main.js
    feed/feed.js feed/keys.js feed/players.js feed/slide.js feed/sources.js feed/tabs.js feed/timeline.js
    feed/videos.js feed/views.js
    lib/account.js lib/keys.js lib/reactions.js lib/records.js lib/route.js lib/server.js lib/site.js lib/store.js
    lib/texts.js lib/times.js lib/video.js
    ui/cover.js ui/html.js ui/icon.js ui/later.js ui/linked.js ui/modal.js ui/navigation.js ui/notice.js ui/share.js
    ui/theme.js
  `.trim().split(/\s+/);
  /** The app loads after this time, even if the video has not begun. */
  const TIMEOUT_MS = 1_000;
  /** And after this time, even if the node does not report which video is the first. */
  const HEDGE_MS = 3_000;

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
    const match = (tag) => available.find((it) => it === tag)
      ?? available.find((it) => it.split("-")[0] === tag?.split("-")[0]);
    return preferred.map(match).find(Boolean) ?? "en";
  };
  const startApp = () => {
    if (modules.length === 0) return;
    // Fills the browser's cache, which saves the app a round trip. The app repeats a failed request.
    const language = matchLanguage([kept("language"), ...navigator.languages]);
    fetch(`app/{version}/locales/${language}.json`).then((response) => response.blob()).catch(() => {});
    for (const module of modules.splice(0)) import(`./app/{version}/${module}`);
  };
  const load = async (path) => {
    const token = kept("account")?.token;
    const headers = token ? { Authorization: `Bearer ${token}` } : {};
    const response = await fetch(`v1/${path}`, { cache: "no-store", headers });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  };
  const play = ({ play_url, labels }) => {
    if (labels?.includes("sensitive")) return startApp();
    // The app is there already, and has players of its own.
    if (modules.length === 0) return;
    const video = document.createElement("video");
    Object.assign(video, { muted: true, playsInline: true, loop: true, autoplay: true, src: play_url });
    for (const event of ["loadeddata", "error"]) video.addEventListener(event, startApp);
    setTimeout(startApp, TIMEOUT_MS);
    video.classList.toggle("is-below-tabs", path.startsWith("feeds"));
    document.getElementById("first").append(video);
    globalThis.firstVideo = video;
  };

  const theme = kept("theme");
  if (theme) document.documentElement.dataset.theme = theme;

  // The share pages /v/ID and /@NAME become routes of the app.
  const [, sharedVideo, sharedName] = location.pathname.match(/\/(?:v\/([^/]+)|@([^/]+))$/) ?? [];
  if (sharedVideo) history.replaceState(null, "", `./#/video/${sharedVideo}${location.search}`);
  if (sharedName) history.replaceState(null, "", `./#/name/${sharedName}`);

  const [, video, search = ""] = location.hash.match(/^#\/video\/(\d+)(\?.*)?$/) ?? [];
  const key = new URLSearchParams(search).get("key");
  const isFeed = video || /^(#\/?)?$/.test(location.hash);
  const isPlaying = kept("autoplay") ?? !matchMedia("(prefers-reduced-motion: reduce)").matches;
  const path = video ? `videos/${video}` : "feeds/for-you";
  const query = key ? `?${new URLSearchParams({ key })}` : video ? "" : "?limit=10";
  // After a failure, the app repeats the request with failover.
  if (isFeed) globalThis.firstRequest = { path, body: load(path + query).catch(() => null) };
  setTimeout(startApp, HEDGE_MS);
  if (isFeed && isPlaying) firstRequest.body.then((body) => play(video ? body : body.items[0])).catch(startApp);
  else startApp();
}
