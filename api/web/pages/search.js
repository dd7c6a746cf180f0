// Search for videos, people and hashtags, and the page of a hashtag. Without a query, each tab shows suggestions.
import { Grid, Playlist } from "./grid.js";
import { feedItem } from "./reach.js";
import { FoundPerson, SUGGESTED, SuggestedPeople, Suggestions } from "./suggestions.js";
import { videosAt } from "../feed/videos.js";
import { readPage } from "../lib/account.js";
import { routeOfUrl } from "../lib/links.js";
import { List } from "../lib/list.js";
import { cacheUser, useRecords } from "../lib/records.js";
import { decoded, go, query } from "../lib/route.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { short, t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Empty, ListEnd, useList, usePages } from "../ui/lists.js";
import { attempt } from "../ui/menu.js";
import { SearchField } from "../ui/search_field.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

const KINDS = { videos: Videos, users: Users, tags: Tags };

/** `id` is the kind of results, and `tab` the video to play. */
export function Search({ id, tab: start }) {
  const kind = Object.hasOwn(KINDS, id) ? id : "videos";
  const q = new URLSearchParams(useStore(query)).get("q") ?? "";
  if (start) return html`<${Playlist} ...${videosFor(q)} start=${start} parent=${routeOf(kind, q)} />`;
  const show = (kind, q) => go(routeOf(kind, q), { isReplacing: true });
  const search = (text) => {
    const linked = routeOfUrl(text);
    if (linked) go(linked);
    else show(kind, text);
  };
  const onTab = (kind) => (event) => {
    event.preventDefault();
    show(kind, q);
  };
  return html`
    <div class="page search">
      <h1 class="off-screen">${t("search")}</h1>
      <${SearchField} label=${t("searchHint")} value=${q} onSearch=${search} />
      <div class="tabs">
        ${Object.keys(KINDS).map(
          (name) => html`
          <a href="#${routeOf(name, q)}" aria-current=${name === kind ? "page" : undefined} onClick=${onTab(name)}>
            ${t(`search.${name}`)}
          </a>
        `,
        )}
      </div>
      <${KINDS[kind]} q=${q} key=${q} />
    </div>
  `;
}

function routeOf(path, q) {
  return `/search/${path}${q && `?${new URLSearchParams({ q })}`}`;
}

function videosFor(q) {
  const list = q ? videosAt("search/videos", { q }) : videosAt("feeds/trending");
  return { list, to: (id) => routeOf(`videos/${id}`, q) };
}

function Videos({ q }) {
  return html`
    ${!q && html`<h2 class="heading"><${Icon} name="trend" />${t("trendingNow")}</h2>`}
    <${Grid} ...${videosFor(q)} hasTitles>
      ${q ? html`<${NoResults} q=${q} kind="videos" />` : html`<${Empty} icon="film" title=${t("noTrending")} />`}
    <//>
  `;
}

function Users({ q }) {
  if (q) return html`<${FoundUsers} q=${q} />`;
  return html`<${SuggestedPeople}><${Empty} icon="people" title=${t("find.users")} hint=${t("findHint.users")} /><//>`;
}

function FoundUsers({ q }) {
  const people = usePages("search/users", { keep: cacheUser, staleAfter: ["* users/*/block"] }, { q });
  useRecords();
  return html`<${Results} q=${q} kind="users" list=${people} row=${(user) => html`<${FoundPerson} key=${user.id} user=${user} />`} />`;
}

function Tags({ q }) {
  const tags = usePages("search/tags", { key: (tag) => tag.name }, q ? { q } : SUGGESTED);
  const row = ({ name, video_count: count }) => html`
    <li key=${name}>
      <a href="#/tag/${encodeURIComponent(name)}">
        <i class="avatar symbol"><${Icon} name="hash" /></i>
        <span><${UserLine} as="b" text=${name} /><small>${t("videoCount", { count, short: short(count) })}</small></span>
      </a>
    </li>
  `;
  if (q) return html`<${Results} q=${q} kind="tags" list=${tags} row=${row} />`;
  return html`
    <${Suggestions} title=${t("suggested.tags")} list=${tags} row=${row}>
      <${Empty} icon="hash" title=${t("find.tags")} hint=${t("findHint.tags")} />
    <//>
  `;
}

function Results({ q, kind, list, row }) {
  if (list.isEmpty) return html`<${NoResults} q=${q} kind=${kind} />`;
  return html`<ul class="rows flush">${list.items.map(row)}</ul><${ListEnd} ...${list} />`;
}

/** Leads to the other tabs if they have results, and shows the first people at once. */
function NoResults({ q, kind }) {
  const others = Object.keys(KINDS).filter((name) => name !== kind);
  const found = useList(() => firstResults(others, q), [kind, q]);
  useRecords();
  if (!found.isComplete && !found.failure) return html`<div class="list-end"><${Spinner} /></div>`;
  if (found.isEmpty) return html`<${Empty} icon="search" title=${t("noResults", { q })} hint=${t("noResultsHint")} />`;
  const tabs = found.failure ? others : found.items.map(({ id }) => id);
  const people = found.items.find(({ id }) => id === "users")?.results ?? [];
  const button = (name) => html`
    <button class="button" onClick=${() => go(routeOf(name, q), { isReplacing: true })}>${t(`search.show.${name}`)}</button>
  `;
  return html`
    <ul class="rows flush">${people.map((user) => html`<${FoundPerson} key=${user.id} user=${user} />`)}</ul>
    <${Empty} title=${t(`search.none.${kind}`, { q })}><div class="buttons">${tabs.map(button)}</div><//>
  `;
}

/** Returns a list with `{ id, results }` for each of these kinds that has any. */
function firstResults(kinds, q) {
  const search = async (id) => {
    const { items } = await readPage(/** @type {any} */ (`search/${id}`), undefined, { q, limit: 3 });
    return { id, results: id === "users" ? items.map(cacheUser) : items };
  };
  const fetchPage = async () => ({
    items: (await Promise.all(kinds.map(search))).filter((it) => it.results.length > 0),
  });
  return new List(fetchPage, { staleAfter: ["* users/*/block"] });
}

/** `id` is the URL-encoded hashtag, and `tab` the video to play. */
export function Tag({ id = "", tab: start }) {
  const name = decoded(id);
  const videos = { list: videosAt(`tags/${encodeURIComponent(name)}/videos`), to: (video) => `/tag/${id}/${video}` };
  useStore(site);
  const feed = feedItem(`tags/${encodeURIComponent(name)}`);
  if (start) return html`<${Playlist} ...${videos} start=${start} parent="/tag/${id}" />`;
  return html`
    <div class="page hashtag">
      <header class="bar">
        <${BackButton} parent="/search" />
        <${UserLine} as="h1" text="#${name}" />
        ${
          feed &&
          html`
          <button class="plain last" aria-label=${feed.text} onClick=${() => attempt(feed.run)}><${Icon} name="rss" /></button>
        `
        }
      </header>
      <${Grid} ...${videos} hasTitles><${Empty} icon="hash" title=${t("noTagged")} /><//>
    </div>
  `;
}
