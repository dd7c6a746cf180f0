// A recorded decision, as moderators and the affected user see it.
import { useEffect } from "preact/hooks";

import { hasEnded, restrictionOf } from "./outcomes.js";
import { exclusion } from "../lib/access.js";
import { read } from "../lib/account.js";
import { onChanges } from "../lib/changes.js";
import { cacheUser, cacheVideo, knownUser, knownVideo, useRecords } from "../lib/records.js";
import { reasonOf, t, term } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { Cover } from "../ui/cover.js";
import { html } from "../ui/html.js";
import { UserLine, UserText } from "../ui/text.js";

/** The paths that are being loaded or were not found, so that a long log requests each only once. */
const requested = new Set();
onChanges(["left"], () => requested.clear());

/** `byline` precedes the time. `children` end the card. */
export function ActionCard({ action, title, byline, children }) {
  const { target, reason, labels, automated, created_at, expires_at, appeal } = action;
  const facts = [
    automated && t("automated"),
    action.barred && t("fileBarred"),
    hasEnded(action) ? t("notInForce") : expires_at && t("until", { time: moment(expires_at) }),
    ...(labels ?? []).map((label) => term("badge", label)),
  ].filter(Boolean);
  return html`
    <li class="card">
      <header><h2>${title}</h2><small><time datetime=${created_at}>${moment(created_at)}</time></small></header>
      ${byline}
      ${action.restriction && html`<p class="restriction">${restrictionOf(action)}</p>`}
      ${target.video_id && html`<${VideoLink} id=${target.video_id} isComment=${target.kind === "comment"} />`}
      ${reason && html`<p class="quoted"><small>${t("reason")}</small><${UserText} as="span" text=${reasonOf(action)} /></p>`}
      ${facts.length > 0 && html`<ul class="chips">${facts.map((fact) => html`<li>${fact}</li>`)}</ul>`}
      ${
        appeal &&
        html`
        <div class="appeal">
          <span class="status is-${appeal.status}">${term("appealStatus", appeal.status)}</span>
          ${appeal.text && html`<${UserText} as="blockquote" text=${appeal.text} />`}
        </div>
      `
      }
      ${children}
    </li>
  `;
}

export function VideoLink({ id, isComment }) {
  const video = useLoaded(`videos/${id}`, () => knownVideo(id), cacheVideo);
  // As high as the link, so that its arrival moves no button.
  if (!video || exclusion.value)
    return html`<p class="video-link"><i class="no-cover"></i><small>${t("videoNumber", { id })}</small></p>`;
  return html`
    <a class="video-link" href="#/video/${id}">
      <${Cover} video=${video} loading="lazy" />
      <span dir="auto">${isComment ? t("commentOn", video) : video.title}</span>
    </a>
  `;
}

/** A link to a user's page in the console. Decisions name users only by id. */
export function UserLink({ id }) {
  const user = useLoaded(`users/${id}`, () => knownUser(id), cacheUser);
  return html`<${UserLine} as="a" href="#/moderation/user/${id}" text=${user ? `@${user.name}` : t("userNumber", { id })} />`;
}

/** Returns `find()`, and loads the record if that is missing. It stays missing if it is deleted or hidden. */
function useLoaded(path, find, keep) {
  useRecords();
  useEffect(() => {
    if (find() || requested.has(path)) return;
    requested.add(path);
    read(path).then(keep, (failure) => failure.isNotFound || requested.delete(path));
  }, [path]);
  return find();
}
