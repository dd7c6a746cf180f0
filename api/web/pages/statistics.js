// The statistics of a video, for its author.
import { account } from "../lib/account.js";
import { cacheVideo } from "../lib/records.js";
import { useStore } from "../lib/store.js";
import { language, short, t } from "../lib/texts.js";
import { day } from "../lib/times.js";
import { viewsOf } from "../lib/video.js";
import { Cover } from "../ui/cover.js";
import { html } from "../ui/html.js";
import { Invitation } from "../ui/invitation.js";
import { Empty, ListEnd, useResource } from "../ui/lists.js";
import { Subpage } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

const DAY_MS = 86_400_000;
/** The chart of a new video begins before it was posted, so that its bars are not too wide. */
const DAYS_MIN = 7;

export function Statistics({ id }) {
  const own = useStore(account);
  if (!own) return html`<${Invitation} icon="chart" text=${t("logInToManage")} />`;
  return html`<${Subpage} title=${t("statistics")} parent="/video/${id}"><${Content} id=${id} key=${own.id} /><//>`;
}

function Content({ id }) {
  const loadedVideo = useResource(`videos/${id}`, { keep: cacheVideo });
  const loadedStats = useResource(`videos/${id}/stats`);
  const missing = [loadedStats, loadedVideo].find(({ value }) => !value);
  if (missing?.failure?.isNotFound || missing?.failure?.status === 403) {
    return html`<${Empty} icon="chart" title=${t("stats.unavailable")} hint=${t("stats.unavailableHint")} />`;
  }
  if (missing) return html`<${ListEnd} failure=${missing.failure} more=${missing.more} />`;
  const video = loadedVideo.value;
  const stats = loadedStats.value;
  const tiles = [
    [t("stats.views"), short(viewsOf(stats))],
    [t("stats.average"), stats.average_watched_ms === undefined ? "–" : seconds(stats.average_watched_ms)],
    [t("stats.likes"), short(stats.like_count)],
    [t("comments"), short(stats.comment_count)],
  ];
  return html`
    <div class="statistics">
      <a class="video-link" href="#/video/${id}"><${Cover} video=${video} /><${UserLine} as="span" text=${video.title} /></a>
      <ul class="tiles">${tiles.map(([name, value]) => html`<li><b>${value}</b> ${name}</li>`)}</ul>
      <section class="card"><h2>${t("stats.byDay")}</h2><${Days} days=${stats.days} /></section>
      <section class="card">
        <h2>${t("stats.retention")}</h2>
        <${Retention} plays=${stats.retention} durationMs=${video.duration_ms} />
      </section>
    </div>
  `;
}

function Days({ days }) {
  const peak = Math.max(0, ...days.map(({ views, guest_plays }) => views + guest_plays));
  if (peak === 0) return html`<${Empty} icon="chart" title=${t("stats.noViews")} hint=${t("stats.noViewsHint")} />`;
  const count = Math.max(DAYS_MIN, days.length);
  const skipped = count - days.length;
  // Without a zone, the date is the same in the viewer's.
  const dateAt = (at) => day(new Date(Date.parse(days[0].date) + (at - skipped) * DAY_MS).toISOString().slice(0, -1));
  const rows = days.map(({ views, guest_plays }, at) => [dateAt(skipped + at), views, guest_plays]);
  const [users, guests] = ["views", "guest_plays"].map((field) => days.reduce((sum, one) => sum + one[field], 0));
  // Half of the scale is a whole number with at most two significant digits.
  const unit = Math.max(2, 10 ** Math.floor(Math.log10(peak)));
  const top = Math.ceil(peak / unit) * unit;
  const bar = (name, at, from, size) => html`
    <rect class=${name} x=${((skipped + at + 0.15) * 100) / count} width=${70 / count}
      y=${100 - ((from + size) * 100) / top} height=${(size * 100) / top} />
  `;
  return html`
    <ul class="legend">
      <li class="by-users">${t("stats.users")} <b>${short(users)}</b></li>
      <li class="by-guests">${t("stats.guests")} <b>${short(guests)}</b></li>
    </ul>
    <${Chart} label=${t("stats.daySummary", { date: t("stats.since", { date: rows[0][0] }), users, guests })}
      x=${[dateAt(0), dateAt(count - 1)]} y=${[0, top / 2, top].map(short)}
      head=${[t("stats.day"), t("stats.users"), t("stats.guests")]} rows=${rows.toReversed()}>
      ${rows.map(
        ([date, users, guests], at) => html`
        <g>
          <title>${t("stats.daySummary", { date, users, guests })}</title>
          ${bar("by-users", at, 0, users)}${bar("by-guests", at, users, guests)}
        </g>
      `,
      )}
    <//>
    <small>${t("stats.byDayHint")}</small>
  `;
}

/** `plays[k]` lasted at least `k` tenths of the video. */
function Retention({ plays, durationMs }) {
  const [count] = plays;
  if (!count) return html`<${Empty} icon="clock" title=${t("stats.noPlays")} hint=${t("stats.noPlaysHint")} />`;
  const position = (tenths) => (durationMs ? seconds((durationMs * tenths) / 10) : percent(tenths / 10));
  const points = plays.map((lasted, tenths) => `${tenths * 10},${100 - (lasted * 100) / count}`).join(" ");
  const summary = t("stats.retentionSummary", { half: percent(plays[5] / count), all: percent(plays[10] / count) });
  return html`
    <p class="hint">${summary}</p>
    <${Chart} label=${summary} x=${[0, 5, 10].map(position)} y=${[0, 0.5, 1].map(percent)}
      head=${[t("position"), t("stats.watching")]} rows=${plays.map((lasted, at) => [position(at), percent(lasted / count)])}>
      <path class="area" d="M0,100 ${points} 100,100z" />
      <path class="curve" d="M${points}" />
    <//>
    <small>${t("stats.retentionHint", { count, short: short(count) })}</small>
  `;
}

/** `children` draw in a square of 100 by 100. `x` and `y` label the axes. `head` and `rows` are the data as a table. */
function Chart({ label, x, y, head, rows, children }) {
  const axis = (name, labels) =>
    html`<div class=${name} aria-hidden="true">${labels.map((text) => html`<span>${text}</span>`)}</div>`;
  return html`
    <div class="chart">
      ${axis("y", y)}
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label=${label}>
        <path d="M0 0h100M0 50h100M0 100h100" />
        ${children}
      </svg>
      ${axis("x", x)}
    </div>
    <details>
      <summary>${t("stats.table")}</summary>
      <table>
        <thead><tr>${head.map((text) => html`<th scope="col">${text}</th>`)}</tr></thead>
        <tbody>${rows.map((row) => html`<tr>${row.map((value) => html`<td>${value}</td>`)}</tr>`)}</tbody>
      </table>
    </details>
  `;
}

function percent(part) {
  return part.toLocaleString(language(), { style: "percent" });
}

function seconds(ms) {
  return (ms / 1_000).toLocaleString(language(), {
    style: "unit",
    unit: "second",
    unitDisplay: "narrow",
    maximumFractionDigits: 1,
  });
}
