// A queue of cases: urgent ones first, then the oldest. Each shows the content in place, and takes one tap to decide.
import { useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";

import { Choices, canRestore } from "./choices.js";
import { History } from "./log.js";
import { arrange } from "../lib/rows.js";
import { Captions } from "../feed/captions.js";
import { showMetadata } from "../feed/session.js";
import { Badges } from "../feed/slide.js";
import { onChanges } from "../lib/changes.js";
import { cacheUser, cacheVideo, useRecords } from "../lib/records.js";
import { leaveSafely } from "../lib/route.js";
import { reachable } from "../lib/server.js";
import { reasonOf, t, term } from "../lib/texts.js";
import { ago, moment } from "../lib/times.js";
import { reloadVideo } from "../lib/video.js";
import { useKeptState } from "../lib/visits.js";
import { UserLink, VideoLink } from "../pages/action.js";
import { Transcript } from "../pages/details.js";
import { hasEnded, outcomeOf } from "../pages/outcomes.js";
import { CATEGORIES } from "../pages/report.js";
import { Cover } from "../ui/cover.js";
import { Select } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, usePages, useResource } from "../ui/lists.js";
import { PersonRow } from "../ui/person.js";
import { UserLine, UserText } from "../ui/text.js";

/** The moderator's own actions, after which the cards move into the order of the queue. */
const OWN_CHANGES = ["POST moderation/*", "case_changed"];
/** The kinds of appealed decisions that have a title of their own. */
const APPEALED = ["take_down", "hold", "label", "suspend", "warn"];
const URGENT = ["child_safety", "intimate_image", "self_harm"];

/** `queue` is reports, review or appeals. `user` limits it to one user. */
export function Queue({ queue, user }) {
  const [category, setCategory] = useKeptState("category", "");
  const filter = (name) => leaveSafely(document, () => setCategory(name));
  const hasFilter = queue === "reports" && !user;
  const query = { queue, ...(user && { user_id: user }), ...(hasFilter && category && { category }) };
  const options = [["", t("allCategories")], ...CATEGORIES.map((name) => [name, t(`category.${name}`)])];
  return html`
    ${
      hasFilter &&
      html`
      <div class="filter"><${Select} label=${t("category")} value=${category} options=${options} onChange=${filter} /></div>
    `
    }
    <${Cases} queue=${queue} query=${query} />
  `;
}

function Cases({ queue, query }) {
  const cases = usePages(
    "moderation/reports",
    {
      keep: keepCase,
      removes: { "case_closed *": (item, id) => encodeURIComponent(item.id) === id },
      staleAfter: [...OWN_CHANGES, "queues", "notification"],
    },
    query,
  );
  const { rows, sort } = useRows(cases);
  useRecords();
  if (cases.isEmpty && (query.user_id || query.category)) return html`<p class="hint">${t("noCases")}</p>`;
  if (cases.isEmpty) return html`<${Empty} icon="check" title=${t("queueEmpty")} hint=${t(`queueEmpty.${queue}`)} />`;
  const count = rows.filter((row) => row.isLate && !row.isClosed).length;
  const showUrgent = ({ currentTarget }) => {
    currentTarget.closest(".page").scrollTo(0, 0);
    sort();
  };
  return html`
    <div class="late" role="status">
      ${count > 0 && html`<button class="button" onClick=${showUrgent}><${Icon} name="warning" />${t("showUrgent", { count })}</button>`}
    </div>
    <ul class="cards">
      ${rows.map(
        ({ item, version, isClosed }) => html`
        <${Case} key=${item.id} item=${item} version=${version} isClosed=${isClosed} queue=${queue} />
      `,
      )}
    </ul>
    <${ListEnd} ...${cases} />
  `;
}

/** Returns the rows of a list, and a function that sorts them. Only the moderator's own actions move a card. */
function useRows(cases) {
  const state = useMemo(() => ({ rows: [], isSorting: true }), [cases]);
  const [, render] = useState(null);
  const sort = () => {
    state.isSorting = true;
    render({});
  };
  useLayoutEffect(() => {
    // After Back, the list is being reloaded.
    sort();
    return onChanges([...OWN_CHANGES, "case_closed *"], sort);
  }, [state]);
  state.rows = arrange(state.isSorting ? [] : state.rows, cases.items, cases.isComplete);
  state.isSorting &&= cases.isLoading;
  return { rows: state.rows, sort };
}

function keepCase(item) {
  return { ...item, user: cacheUser(item.user), video: item.video && cacheVideo(item.video) };
}

function Case({ item, ...choices }) {
  const { target, user, video, copied_text, report_count: count, appeal, created_at } = item;
  const { evidence = [], current_text, group } = item;
  const texts = [...new Set([copied_text, ...evidence.map(({ text }) => text)])].filter(
    (it) => it && it !== video?.title,
  );
  const isEdited = Boolean(current_text) && texts.some((text) => text !== current_text);
  const subject = group && (group.is_name ? "name" : "message");
  const kind = subject ? t(`case.${subject}`) : term("target", target.kind);
  const title = appeal
    ? t(APPEALED.includes(appeal.action.kind) ? `appealAgainst.${appeal.action.kind}` : "appeal")
    : kind;
  const caption = subject ? t(`case.${subject}Quoted`) : isEdited && t("asReported");
  const [hasHistory, setHistory] = useState(false);
  return html`
    <li class="card case ${video ? "has-player" : ""}">
      <header>
        <h2>${title}${count > 0 && ` · ${t("reportCount", { count })}`}</h2>
        ${item.urgent && html`<span class="status is-upheld">${t("urgent")}</span>`}
        <small><time datetime=${created_at}>${ago(created_at)}</time></small>
      </header>
      ${video && html`<${Player} video=${video} />`}
      <div class="stack">
        ${video && html`<div><p class="quoted"><${UserLine} as="b" text=${video.title} /></p><${Badges} video=${video} /></div>`}
        ${video?.remix && html`<${Source} remix=${video.remix} />`}
        ${video?.description && html`<${UserText} as="blockquote" class="evidence" text=${video.description} />`}
        ${video?.captions.map((track) => html`<${Transcript} key=${track.url} track=${track} />`)}
        ${group?.name && !group.is_name && html`<${GroupName} label=${t("case.inGroup")} name=${group.name} />`}
        ${texts.map(
          (text) => html`
          <blockquote class="evidence">${caption && html`<small>${caption}</small>`}<${UserText} as="span" text=${text} /></blockquote>
        `,
        )}
        ${isEdited && html`<blockquote class="evidence"><small>${t("asEdited")}</small><${UserText} as="span" text=${current_text} /></blockquote>`}
        ${group?.name && group.is_name && html`<${GroupName} label=${t("case.currentName")} name=${group.name} />`}
        ${evidence.map(({ avatar }) => avatar && !appeal && html`<${ReportedAvatar} user=${user.id} avatar=${avatar} />`)}
        ${target.kind === "video" && !video && html`<p class="hint">${t(item.video_deleted ? "videoDeleted" : "videoRestricted")}</p>`}
        ${target.kind === "comment" && html`<${VideoLink} id=${target.video_id} isComment />`}
        <ul class="rows flush">
          <${PersonRow} user=${user} to="moderation/user/${user.id}" detail=${user.suspended && t("suspendedTag")}>
            <button class="button small" aria-expanded=${hasHistory} onClick=${() => setHistory(!hasHistory)}>
              ${t("history")}
            </button>
          <//>
        </ul>
        ${hasHistory && html`<${History} user=${user.id} />`}
        <${Reports} ...${item} />
        ${appeal && html`<${Appeal} appeal=${appeal} user=${user} video=${video} />`}
        <${Choices} item=${item} category=${mainCategory(item)} ...${choices} />
      </div>
    </li>
  `;
}

/**
 * A part of a remix is somebody else's.
 * @param {{ remix: Schemas["Remix"] }} props
 */
function Source({ remix: { kind, source_id, source_author } }) {
  return html`
    <div class="source">
      <p>
        <b>${term("caseRemix", kind)}</b>${" "}
        ${source_author ? html`<${UserLink} id=${source_author.id} />` : t("remix.unavailable")}
      </p>
      ${source_id && html`<${VideoLink} id=${source_id} />`}
    </div>
  `;
}

/** The reporter may have chosen this name, so it is never part of a sentence or of a quote. */
function GroupName({ label, name }) {
  return html`<p class="quoted group-name"><small>${label}</small><${UserLine} as="span" text=${name} /></p>`;
}

/**
 * The video loads only after a tap, because phones limit the number of `<video>` elements.
 * @param {Props} props
 */
function Player({ video }) {
  const [isStarted, setStarted] = useState(false);
  const [element, setElement] = useState(null);
  useEffect(() => (element ? showMetadata(video, element) : undefined), [video, element]);
  if (!isStarted) {
    return html`
      <button class="poster" aria-label=${t("play")} onClick=${() => setStarted(true)}>
        <${Cover} video=${video} loading="lazy" /><span class="play"><${Icon} name="play" /></span>
      </button>
    `;
  }
  const pauseOthers = ({ target }) => {
    for (const other of document.querySelectorAll("video")) if (other !== target) other.pause();
  };
  // After an error, the signed URL may have expired.
  return html`
    <div class="cue-preview">
      <video src=${reachable(video.play_url)} poster=${reachable(video.cover_url)} aria-label=${video.title} ref=${setElement}
        controls playsinline loop autoplay onPlay=${pauseOthers} onError=${() => reloadVideo(video)}></video>
      <${Captions} video=${video} element=${element} />
    </div>
  `;
}

function ReportedAvatar({ user, avatar }) {
  const { value } = useResource(`moderation/users/${user}/avatar`, undefined, { avatar });
  // The page's policy allows no `data:` images.
  const url = useMemo(() => {
    const bytes = value && Uint8Array.from(atob(value.url.split(",")[1]), (it) => it.charCodeAt(0));
    return bytes && URL.createObjectURL(new Blob([bytes], { type: "image/jpeg" }));
  }, [value?.url]);
  useEffect(() => () => url && URL.revokeObjectURL(url), [url]);
  return url && html`<img src=${url} width="128" height="128" alt=${t("reportedAvatar")} />`;
}

function Reports({ reports, categories = [] }) {
  const count = (name, group) => categories.find(({ category }) => category === name)?.count ?? group.length;
  return (
    reports.length > 0 &&
    html`
    <ul class="complaints">
      ${[...byCategory(reports)].map(
        ([category, group]) => html`
        <li>
          <b><${Icon} name="flag" />${term("category", category)}${group.length > 1 && ` × ${count(category, group)}`}</b>
          ${group.map(({ text }) => text && html`<${UserText} text=${text} />`)}
        </li>
      `,
      )}
    </ul>
  `
  );
}

/**
 * Returns the category whose reason is proposed: an urgent one, or else that of most reports.
 * @param {Pick<Schemas["Case"], "categories" | "reports">} item
 */
function mainCategory({ categories = [], reports }) {
  return categories.find(({ category }) => URGENT.includes(category))?.category ?? byCategory(reports)[0]?.[0];
}

/** Returns pairs of a category and its reports, the most frequent first. */
function byCategory(reports) {
  const categories = [...new Set(reports.map(({ category }) => category))];
  const groups = categories.map((name) => [name, reports.filter(({ category }) => category === name)]);
  return groups.sort(([, one], [, other]) => other.length - one.length);
}

function Appeal({ appeal, user, video }) {
  const { action, text, leaves_another } = appeal;
  const other = canRestore({ video, appeal }) ? "earlierTakedown" : "leavesAnother";
  const remark = leaves_another ? other : hasEnded(action) && "appealedHasEnded";
  const staysHidden = user.suspended && action.kind !== "suspend";
  const until = action.expires_at && t("until", { time: moment(action.expires_at) });
  const facts = [
    outcomeOf(action),
    ...(action.labels ?? []).map((it) => term("badge", it)),
    until,
    ago(action.created_at),
  ];
  return html`
    <p class="quoted"><small>${facts.filter(Boolean).join(" · ")}</small><${UserText} as="span" text=${reasonOf(action)} /></p>
    <blockquote class="evidence"><small>${t("appealOf")}</small><${UserText} as="span" text=${text} /></blockquote>
    ${remark && html`<p class="note"><${Icon} name="info" />${t(remark)}</p>`}
    ${staysHidden && html`<p class="note"><${Icon} name="info" />${t("restriction.suspended")}</p>`}
  `;
}
