// The list of one's own videos, in which many can get another audience, or be deleted, in one step.
import { useEffect, useMemo, useState } from "preact/hooks";

import { AudienceSelect } from "./access.js";
import { HiddenRemixes } from "./hidden_remixes.js";
import { account, call } from "../lib/account.js";
import { announce } from "../lib/changes.js";
import { newKey } from "../lib/keys.js";
import { me, useMe } from "../lib/me.js";
import { cacheVideo, useRecords } from "../lib/records.js";
import { useSchedules } from "../lib/schedules.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";
import { day, moment } from "../lib/times.js";
import { AUDIENCES, STATUSES } from "../lib/video.js";
import { useKeptState } from "../lib/visits.js";
import { Cover } from "../ui/cover.js";
import { Dialog } from "../ui/dialog.js";
import { Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { showDialog } from "../ui/later.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";
import { attempt } from "../ui/menu.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { Subpage } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

const REQUESTS_AT_ONCE = 3;
const RULES = {
  keep: cacheVideo,
  removes: { "DELETE videos/*": (video, id) => video.id === id },
  staleAfter: ["POST videos", "video"],
};
const FILTERS = {
  all: () => true,
  stopped: (video) => me.value?.recovery?.video_ids.includes(video.id),
  public: (video) => video.audience === "public",
  private: (video) => video.audience === "private" && !video.publish_at,
  scheduled: (video) => video.publish_at,
  imported: (video) => video.imported_at,
};

/** `id` may name the first filter. */
export function OwnVideos({ id }) {
  const own = useStore(account);
  if (!own) return html`<${Invitation} icon="lock" text=${t("logInToManage")} />`;
  return html`<${Subpage} title=${t("own")} parent="/me"><${Videos} id=${own.id} firstFilter=${Object.hasOwn(FILTERS, id) ? id : "all"} /><//>`;
}

/** @param {{ id: string, firstFilter: string }} props */
function Videos({ id, firstFilter }) {
  const list = usePages(`users/${id}/videos`, RULES, { limit: 100 });
  const [filter, setFilter] = useKeptState("filter", firstFilter);
  const hasStopped = useMe().me?.recovery?.video_count > 0;
  const filters = Object.keys(FILTERS).filter((name) => name !== "stopped" || hasStopped);
  const [ids, setIds] = useState(new Set());
  useRecords();
  useSchedules(list.items);
  const shown = list.items.filter(FILTERS[filter]);
  const selected = shown.filter((video) => ids.has(video.id));
  const select = (videos) => setIds(new Set(videos.map((video) => video.id)));
  const isAll = list.isComplete && selected.length === shown.length;
  const selectAll = async () => {
    do await list.more();
    while (!list.isComplete && !list.failure && account.value?.id === id);
    if (list.failure) throw list.failure;
    select(list.items.filter(FILTERS[filter]));
  };
  const toggle = (video) => select(ids.has(video.id) ? selected.filter((it) => it !== video) : [...selected, video]);
  const open = (isDeletion) => () => {
    modal.value = html`<${Change} videos=${selected} isDeletion=${isDeletion} onEnd=${select} />`;
  };
  if (list.isEmpty) {
    const action = html`<a class="button main" href="#/import">${t("import")}</a>`;
    return html`<${Empty} icon="film" title=${t("noUploads")}>${action}<//>`;
  }
  return html`
    <div class="own-videos">
      <div class="filters">
        ${filters.map(
          (name) =>
            html`<button class="button small" aria-pressed=${name === filter} onClick=${() => setFilter(name)}>${t(`own.${name}`)}</button>`,
        )}
      </div>
      <label class="select-all" hidden=${shown.length === 0}>
        <input type="checkbox" checked=${isAll} onChange=${() => (isAll ? select([]) : attempt(selectAll))} />${t("selectAll")}
        <small role="status">${selected.length > 0 && t("own.selected", { count: selected.length })}</small>
      </label>
      <ul class="video-rows">
        ${shown.map((video) => html`<${Row} key=${video.id} video=${video} isSelected=${ids.has(video.id)} onToggle=${() => toggle(video)} />`)}
      </ul>
      ${list.isComplete && shown.length === 0 && html`<${Empty} title=${t("own.none")} />`}
      <${ListEnd} ...${list} />
      <div class="dock" hidden=${selected.length === 0}>
        <button class="button" onClick=${open(true)}><${Icon} name="trash" />${t("delete")}</button>
        <button class="button main" onClick=${open(false)}>${t("own.changeAudience")}</button>
      </div>
    </div>
  `;
}

/** @param {Props} props */
function Row({ video, isSelected, onToggle }) {
  const audience = video.publish_at ? video.publish_audience : video.audience;
  const time = video.publish_at ? t("schedule.at", { time: moment(video.publish_at) }) : day(video.created_at);
  return html`
    <li>
      <label>
        <input type="checkbox" aria-label=${video.title} checked=${isSelected} onChange=${onToggle} />
        <a href="#/user/${video.author.id}/video/${video.id}"><${Cover} video=${video} alt=${video.title} loading="lazy" /></a>
        <span>
          <${UserLine} as="b" text=${video.title} />
          <small><${Icon} name=${video.publish_at ? "clock" : AUDIENCES[audience]} />${t(`audience.${audience}`)} · ${time}</small>
          ${video.labels.includes("ai_generated") && html`<small><${Icon} name="sparkle" />${t("badge.ai_generated")}</small>`}
          ${STATUSES[video.status] && html`<small class="is-grave">${t(STATUSES[video.status][1])}</small>`}
        </span>
      </label>
      <button class="plain" aria-label="${t("editVideo")}: ${video.title}" onClick=${() => showDialog("pages/edit_video#EditVideo", { video })}>
        <${Icon} name="pencil" />
      </button>
    </li>
  `;
}

/** Changes or deletes `videos`. Closing the dialog stops that. `onEnd` gets those that remain unchanged. */
function Change({ videos, isDeletion, onEnd }) {
  const [audience, setAudience] = useState("private");
  const [left, setLeft] = useState(videos);
  const [finished, setFinished] = useState(null);
  const [failure, setFailure] = useState(null);
  const closed = useMemo(() => new AbortController(), []);
  useEffect(() => () => closed.abort(), []);
  const submit = async () => {
    setFinished(0);
    const send = (video) =>
      (isDeletion ? remove(video) : share(video, audience)).then(() => setFinished((it) => it + 1));
    const { rest, failure } = await forEach(left, send, closed.signal);
    onEnd(rest);
    if (closed.signal.aborted) return;
    setLeft(rest);
    setFailure(failure);
    setFinished(null);
    if (failure) return;
    closeModal();
    showNotice(t(isDeletion ? "own.deleted" : "own.changed", { count: videos.length }));
  };
  const count = left.length;
  return html`
    <${Dialog} title=${t(isDeletion ? "own.confirmDelete" : "own.change", { count })} isSticky>
      <${Form} action=${t(isDeletion ? "delete" : "save")} onSubmit=${submit}>
        ${
          isDeletion
            ? html`<p class="hint">${t("own.deleteHint")}</p>`
            : html`<${AudienceSelect} label=${t("whoCanWatch")} hint="" value=${audience} disabled=${finished !== null} onChange=${setAudience} />`
        }
        ${!isDeletion && left.some((it) => it.publish_at) && html`<p class="warning">${t("own.endsSchedule")}</p>`}
        ${(isDeletion || audience !== "public") && html`<${HiddenRemixes} videos=${left} isDeletion=${isDeletion} />`}
        ${finished !== null && html`<progress value=${finished} max=${count} aria-label=${t("loading")}></progress>`}
        ${failure && html`<p class="problem" role="alert">${t("own.failed", { count })} ${explain(failure)}</p>`}
      <//>
      <button class="button cancel" autofocus onClick=${closeModal}>${t("cancel")}</button>
    <//>
  `;
}

/** Continues after a video is rejected, but not when the site fails or limits the rate. Returns the unchanged `rest`. */
async function forEach(videos, send, signal) {
  const waiting = [...videos];
  const failed = [];
  let failure = null;
  const work = async () => {
    while (waiting.length > 0 && !signal.aborted) {
      const video = waiting.shift();
      await send(video).catch((error) => {
        // It is already deleted.
        if (error.status === 404 && error.isRejection) return;
        failure = error;
        failed.push(video, ...(error.isRejection && error.status !== 429 ? [] : waiting.splice(0)));
      });
    }
  };
  await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, work));
  return { rest: [...failed, ...waiting], failure };
}

/** @param {Schemas["Video"]} video */
function remove(video) {
  return call("DELETE", `videos/${video.id}`, { key: newKey() });
}

/** @param {Schemas["Video"]} video */
async function share(video, audience) {
  cacheVideo(await call("PATCH", `videos/${video.id}`, { body: { audience }, key: newKey() }));
  if (audience !== "public") announce({ kind: `video_withdrawn ${video.id}`, isOwn: true });
}
