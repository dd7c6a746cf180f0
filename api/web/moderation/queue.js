// A queue of cases: urgent ones first, then the oldest. Each shows the content in place, and takes one tap to decide.
import { useEffect, useMemo, useState } from "preact/hooks";

import {
  DAY_MS,
  POST_CATEGORIES,
  accountKinds,
  decide,
  outcomeOf,
  removalIn,
  showDecision,
  suggestReason,
  videoKinds,
} from "./decision.js";
import { History } from "./log.js";
import { Captions } from "../feed/captions.js";
import { showMetadata } from "../feed/session.js";
import { Badges } from "../feed/slide.js";
import { announce } from "../lib/changes.js";
import { newKey } from "../lib/keys.js";
import { cacheUser, cacheVideo, useRecords } from "../lib/records.js";
import { reachable } from "../lib/server.js";
import { explain, reasonOf, t, term } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { reloadVideo } from "../lib/video.js";
import { useKeptState } from "../lib/visits.js";
import { VideoLink } from "../pages/action.js";
import { Transcript } from "../pages/details.js";
import { CATEGORIES, TEXT_MAX } from "../pages/report.js";
import { Cover } from "../ui/cover.js";
import { excessOf } from "../ui/excess.js";
import { Field, Select } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, usePages, useResource } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { PersonRow } from "../ui/person.js";
import { UserLine, UserText } from "../ui/text.js";

const SUBJECT_CHANGED = 3048;
const SUSPENSION = { kind: "suspend", duration_ms: 7 * DAY_MS, text: "suspendForWeek" };

/** `queue` is reports, review or appeals. `user` limits it to one user. */
export function Queue({ queue, user }) {
  const [category, setCategory] = useKeptState("category", "");
  const hasFilter = queue === "reports" && !user;
  const query = { queue, ...(user && { user_id: user }), ...(hasFilter && category && { category }) };
  const options = [["", t("allCategories")], ...CATEGORIES.map((name) => [name, t(`category.${name}`)])];
  return html`
    ${
      hasFilter &&
      html`
      <div class="filter"><${Select} label=${t("category")} value=${category} options=${options} onChange=${setCategory} /></div>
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
      staleAfter: ["POST moderation/*", "case_changed"],
    },
    query,
  );
  useRecords();
  if (cases.isEmpty && (query.user_id || query.category)) return html`<p class="hint">${t("noCases")}</p>`;
  if (cases.isEmpty) return html`<${Empty} icon="check" title=${t("queueEmpty")} hint=${t(`queueEmpty.${queue}`)} />`;
  return html`
    <ul class="cards">
      ${cases.items.map(
        (item) => html`
        <${Case} key=${item.id} item=${item} queue=${queue} />
      `,
      )}
    </ul>
    <${ListEnd} ...${cases} />
  `;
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
  const title = subject ? t(`case.${subject}`) : term("target", target.kind);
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
        ${target.kind === "video" && !video && html`<p class="hint">${t("videoDeleted")}</p>`}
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
        ${appeal && html`<${Appeal} appeal=${appeal} />`}
        <${Choices} item=${item} ...${choices} />
      </div>
    </li>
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
  return value && html`<img src=${value.url} width="128" height="128" alt=${t("reportedAvatar")} />`;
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

/** Returns pairs of a category and its reports, the most frequent first. */
function byCategory(reports) {
  const categories = [...new Set(reports.map(({ category }) => category))];
  const groups = categories.map((name) => [name, reports.filter(({ category }) => category === name)]);
  return groups.sort(([, one], [, other]) => other.length - one.length);
}

function Appeal({ appeal: { action, text } }) {
  return html`
    <p class="quoted"><small>${outcomeOf(action)} · ${ago(action.created_at)}</small><${UserText} as="span" text=${reasonOf(action)} /></p>
    <blockquote class="evidence"><small>${t("appealOf")}</small><${UserText} as="span" text=${text} /></blockquote>
  `;
}

/** Returns the decisions that get a button, the main one first: fields of the request, and the button's `text`. */
function choicesOf({ target, user, video, group, appeal, reports }, queue) {
  if (appeal) {
    // For an appeal, `restore` reverses any kind of decision.
    const text = video?.status === "taken_down" ? "kind.restore" : "overturn";
    return [
      { kind: "restore", text, isMain: true },
      { kind: "dismiss", text: "uphold" },
    ];
  }
  const takeDown = { kind: "take_down", text: "takeDownAndBar" };
  if (queue === "review") return [{ kind: "approve", isMain: true }, takeDown];
  const dismiss = { kind: "dismiss" };
  if (target.kind === "comment") return [{ kind: "take_down", text: "removeComment", isMain: true }, dismiss];
  const warn = { kind: "warn", isMain: true };
  const sanction = user.name && !user.suspended ? SUSPENSION : { kind: "warn" };
  if (group) return [{ kind: "take_down", text: removalIn(group), isMain: true, isFinal: true }, sanction, dismiss];
  if (target.kind !== "video") return [{ ...sanction, isMain: true }, dismiss];
  if (!video || video.status === "taken_down") return [warn, dismiss];
  const label = { kind: "label", labels: [...video.labels, "sensitive"], text: "markSensitive" };
  const mayBeStolen = reports.every(({ category }) => POST_CATEGORIES.includes(category));
  const post = mayBeStolen && { kind: "take_down", scope: "post", text: "removePost", isMain: true };
  return [post, { ...takeDown, isMain: !post }, dismiss, !video.labels.includes("sensitive") && label];
}

function Choices({ item, queue }) {
  const {
    target: { user_id, video_id, comment_id, message_id },
    user,
    video,
    group,
    appeal,
  } = item;
  const target = { user_id, video_id, comment_id, message_id, version: item.version };
  const choices = choicesOf(item, queue).filter(Boolean);
  const category = byCategory(item.reports)[0]?.[0];
  const suggest = (kind) => {
    return appeal
      ? t(kind === "dismiss" ? "reasonFor.appealUpheld" : "reasonFor.appealGranted")
      : suggestReason(kind, category);
  };
  // Until the moderator edits the reason, each button sends the one that suits it.
  const [edited, setEdited] = useState(null);
  const [{ isWaiting, failure }, setState] = useState(/** @type {Props} */ ({}));
  const key = useMemo(newKey, [edited, item.version]);
  const send = async ({ kind, labels = undefined, duration_ms = undefined, scope = undefined }) => {
    const ids = appeal ? { action_id: appeal.action.id, version: item.version } : target;
    const reason = edited?.trim() || suggest(kind);
    setState({ isWaiting: true });
    try {
      await decide({ ...ids, kind, labels, duration_ms, scope, reason }, `${key}-${scope ?? kind}`, video);
      announce({ kind: `case_closed ${encodeURIComponent(item.id)}` });
    } catch (failure) {
      if (failure.code !== SUBJECT_CHANGED) return setState({ failure });
      showNotice(explain(failure));
      setState({});
      announce({ kind: "case_changed" });
    }
  };
  const choose = (choice) => {
    if (!choice.isFinal) return send(choice);
    const action = t(choice.text);
    confirmFirst({
      title: action,
      text: `${t(`${choice.text}Hint`)} ${t("cannotUndo")}`,
      action,
      run: () => send(choice),
    });
  };
  const kinds = [...accountKinds(user), ...(video ? videoKinds(video) : []), "legal_hold"];
  if (group) kinds.push("take_down");
  if (queue === "reports") kinds.push("warn");
  const more = () => showDecision({ target, user, video, group, kinds, category });
  return html`
    <${Field} label=${t("reasonShown")} rows="2" maxlength=${TEXT_MAX} value=${edited ?? suggest(choices[0].kind)}
      onInput=${(event) => setEdited(event.target.value)} />
    ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
    <div class="buttons choices">
      ${choices.map(
        (choice) => html`
        <button class="button ${choice.isMain ? "main" : ""}" disabled=${isWaiting || excessOf(edited ?? "", TEXT_MAX) > 0}
          onClick=${(event) => isSingle(event) && choose(choice)}>${t(choice.text ?? `kind.${choice.kind}`)}</button>
      `,
      )}
      ${!appeal && html`<button class="button" disabled=${isWaiting} onClick=${more}>${t("otherDecision")}</button>`}
    </div>
  `;
}

/** The second click of a double click could hit the next case, which has moved into the place of the decided one. */
function isSingle({ detail }) {
  return detail <= 1;
}
