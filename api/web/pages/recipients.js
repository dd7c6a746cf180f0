// Chooses the recipient of a message.
import { useState } from "preact/hooks";

import { isMembersOnly } from "../lib/access.js";
import { account, readPage } from "../lib/account.js";
import { ownGroups } from "../lib/groups.js";
import { idOf } from "../lib/inbox.js";
import { routeOfUrl } from "../lib/links.js";
import { List } from "../lib/list.js";
import { cacheUser } from "../lib/records.js";
import { decoded } from "../lib/route.js";
import { t } from "../lib/texts.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { showDialog } from "../ui/later.js";
import { ListEnd, useList } from "../ui/lists.js";
import { closeModal } from "../ui/modal.js";
import { PeerAvatar, PeerName } from "../ui/peer.js";
import { SearchField } from "../ui/search_field.js";

const PEOPLE = { limit: 20 };
/** On a members-only site. A search finds the others. */
const MEMBERS = { limit: 50 };

export function NewMessage() {
  const row = (peer) => html`
    <li>
      <a href="#/messages/${idOf(peer)}" onClick=${closeModal}><${PeerAvatar} ...${peer} /><${PeerName} ...${peer} /></a>
    </li>
  `;
  const newGroup = html`
    <button class="button" onClick=${() => showDialog("pages/group#NewGroup")}><${Icon} name="people" />${t("group.new")}</button>
  `;
  return html`
    <${Dialog} title=${t("newMessage")} isSheet>${newGroup}<${Recipients} row=${row} /><//>
  `;
}

/** A search field, which also takes the link to a profile, and its results. `row(peer)` returns an `<li>`. */
export function Recipients({ row }) {
  const [text, setText] = useState("");
  const linked = routeOfUrl(text)?.match(/^\/name\/(.+)/)?.[1];
  const q = linked ? decoded(linked) : text;
  return html`
    <${SearchField} label=${t("find.users")} value=${text} onSearch=${setText} />
    <div class="recipients"><${People} q=${q} row=${row} key=${q} /></div>
  `;
}

/** @param {Props} props */
function People({ q, row }) {
  const people = useList(() => new List(async () => ({ items: await (q ? search(q) : suggest()) }), { key: idOf }));
  if (!people.isComplete) return html`<${ListEnd} ...${people} />`;
  if (people.isEmpty) return html`<p class="hint">${q ? t("noResults", { q }) : t("noRecipients")}</p>`;
  return html`<ul class="rows">${people.items.map(row)}</ul>`;
}

/** Returns recent conversations, the user's other groups, the people that the user follows, and other members. */
async function suggest() {
  const [recent, groups, followed, members] = await Promise.all([
    load("conversations", { ...PEOPLE, folder: "accepted", groups: true }),
    ownGroups(),
    load(`users/${account.value?.id}/following`, PEOPLE),
    isMembersOnly.value ? load("search/users", MEMBERS) : [],
  ]);
  const ids = new Set(recent.map(idOf));
  return recipientsOf([
    ...recent,
    ...peersOf(groups, [...followed, ...members]).filter((peer) => !ids.has(idOf(peer))),
  ]);
}

async function search(q) {
  const [groups, found] = await Promise.all([ownGroups(), load("search/users", { ...PEOPLE, q })]);
  const matching = groups.filter(({ name }) => name.toLowerCase().includes(q.toLowerCase()));
  return recipientsOf(peersOf(matching, found));
}

function peersOf(groups, users) {
  return [...groups.map((group) => ({ group })), ...users.map((user) => ({ user }))];
}

async function load(path, query) {
  return (await readPage(path, undefined, query)).items;
}

function recipientsOf(rows) {
  const peers = rows.map(({ user, group }) => (user ? { user: cacheUser(user) } : { group }));
  const isReachable = (user) => user.id !== account.value?.id && user.name && !user.blocked && !user.remote_url;
  return peers.filter(({ user }) => !user || isReachable(user));
}
