// Chooses the recipient of a message.
import { useEffect, useState } from "preact/hooks";

import { account, readPage } from "../lib/account.js";
import { routeOfUrl } from "../lib/links.js";
import { cacheUser, nameOf } from "../lib/records.js";
import { decoded } from "../lib/route.js";
import { explain, t } from "../lib/texts.js";
import { Avatar } from "../ui/avatar.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Spinner } from "../ui/icon.js";
import { joined } from "../ui/lists.js";
import { closeModal } from "../ui/modal.js";
import { SearchField } from "../ui/search_field.js";
import { UserLine } from "../ui/text.js";

const PEOPLE = { limit: 20 };

export function NewMessage() {
  const row = (user) => html`
    <li>
      <a href="#/messages/${user.id}" onClick=${closeModal}>
        <${Avatar} user=${user} />
        <span><${UserLine} as="b" text=${nameOf(user)} /><${UserLine} as="small" text="@${user.name}" /></span>
      </a>
    </li>
  `;
  return html`<${Dialog} title=${t("newMessage")} isSheet><${Recipients} row=${row} /><//>`;
}

/** A search field, which also takes the link to a profile, and its results. `row(user)` returns an `<li>`. */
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
  const [{ people, failure }, setResult] = useState(/** @type {Props} */ ({}));
  useEffect(() => {
    findPeople(q).then(
      (people) => setResult({ people }),
      (failure) => setResult({ failure }),
    );
  }, []);
  if (failure) return html`<p class="hint" role="alert">${explain(failure)}</p>`;
  if (!people) return html`<${Spinner} />`;
  if (people.length === 0) return html`<p class="hint">${q ? t("noResults", { q }) : t("noRecipients")}</p>`;
  return html`<ul class="rows">${people.map(row)}</ul>`;
}

/** Without a query: recent conversations, then the people that the user follows. */
async function findPeople(q) {
  const own = account.value?.id;
  const load = async (path, query) => (await readPage(path, undefined, { ...PEOPLE, ...query })).items;
  const [recent, others] = await Promise.all(
    q
      ? [[], load("search/users", { q })]
      : [load("conversations", { folder: "accepted" }), load(`users/${own}/following`)],
  );
  const people = joined(
    recent.map((item) => item.user),
    others,
  ).map(cacheUser);
  return people.filter((user) => user.id !== own && user.name && !user.blocked && !user.remote_url);
}
