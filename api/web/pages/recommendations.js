// The user's control over recommendations: their reasons, "not interested", personalization and the watch history.
import { Grid, Playlist } from "./grid.js";
import { REASONS } from "../feed/slide.js";
import { videosAt } from "../feed/videos.js";
import { forgetViews } from "../feed/views.js";
import { asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { go } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Empty } from "../ui/lists.js";
import { Options, attempt, confirmFirst } from "../ui/menu.js";
import { modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { Preferences } from "../ui/preferences.js";

/** @param {Props} props */
export function WhyThisVideo({ video, reason }) {
  const manage = { icon: "settings", text: t("recommendations"), run: () => go("/settings/history") };
  return html`
    <${Dialog} title=${t("whyThisVideo")} icon=${REASONS[reason.kind]} isSheet>
      <p class="hint">${t(reason.title ? "whyWatched" : `why.${reason.kind}`, { ...reason, name: video.author.name })}</p>
      <${Options} items=${[notInterestedItem(video), manage]} />
    <//>
  `;
}

/** The items that a recommended video adds to its menu. */
export function recommendationItems(video, reason) {
  const explain = () => {
    modal.value = html`<${WhyThisVideo} video=${video} reason=${reason} />`;
  };
  return [notInterestedItem(video), REASONS[reason.kind] && { icon: "info", text: t("whyThisVideo"), run: explain }];
}

function notInterestedItem(video) {
  const send = (method) =>
    asUser(() => call(method, `videos/${video.id}/not-interested`, { key: newKey() }), "logInTo.tuneFeed");
  const undo = () => attempt(() => send("DELETE"));
  const run = async () => {
    if (!(await send("PUT"))) return;
    showNotice(t("notInterestedDone"), undo);
  };
  return { icon: "eyeOff", text: t("notInterested"), run };
}

/** `start` is the video to play. */
export function WatchedVideos({ start }) {
  return html`<${Playlist} ...${watched()} start=${start} parent="/settings/history" />`;
}

export function History() {
  const { list, to } = watched();
  useStore(list.changes);
  const run = async () => {
    forgetViews();
    await call("DELETE", "me/history", { key: newKey() });
    showNotice(t("historyCleared"));
  };
  const confirmClear = () =>
    confirmFirst({ title: t("confirmClearHistory"), text: t("clearHistoryHint"), action: t("clear"), run });
  return html`
    <${Preferences} path="me/feed-preferences" names=${["personalized"]} />
    <div class="heading">
      <h2>${t("watchHistory")}</h2>
      ${list.items.length > 0 && html`<button class="button small" onClick=${confirmClear}>${t("clearHistory")}</button>`}
    </div>
    <${Grid} list=${list} to=${to}><${Empty} icon="clock" title=${t("noHistory")} hint=${t("noHistoryHint")} /><//>
  `;
}

function watched() {
  return { list: videosAt("me/history"), to: (id) => `/settings/history/${id}` };
}
