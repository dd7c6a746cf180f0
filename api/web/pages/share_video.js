// Shares a video: in a message, or as a link.
import { useEffect, useMemo, useState } from "preact/hooks";

import { account, call, linkKeys, readPage } from "../lib/account.js";
import { folderQuery } from "../lib/inbox.js";
import { newKey } from "../lib/keys.js";
import { repost } from "../lib/reactions.js";
import { cacheUser, nameOf } from "../lib/records.js";
import { hasFeature } from "../lib/site.js";
import { explain, t } from "../lib/texts.js";
import { isOwn, isPublic } from "../lib/video.js";
import { Avatar } from "../ui/avatar.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";
import { Spinner } from "../ui/icon.js";
import { joined } from "../ui/lists.js";
import { Options } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { SearchField } from "../ui/search_field.js";
import { hasShareSheet, share } from "../ui/share.js";
import { UserLine } from "../ui/text.js";

const PEOPLE = { limit: 20 };

/** @param {Props} props */
export function ShareVideo({ video }) {
  const [q, setQuery] = useState("");
  const link = { icon: "link", text: t(hasShareSheet() ? "shareLink" : "copyLink") };
  return html`
    <${Dialog} title=${t("sendTo")} isSheet>
      ${!isPublic(video) && video.audience !== "unlisted" && html`<p class="hint">${t("sharedRestricted")}</p>`}
      <${SearchField} label=${t("find.users")} value=${q} onSearch=${setQuery} />
      <div class="recipients"><${Recipients} video=${video} q=${q} key=${q} /></div>
      <${Options} items=${[repostItem(video), { ...link, run: () => share(video.title, video.share_url) }]} />
    <//>
  `;
}

function repostItem(video) {
  const isOn = !video.reposted;
  const run = async () => {
    await repost(video, isOn);
    if (video.reposted === isOn) showNotice(t(isOn ? "reposted" : "repostRemoved"));
  };
  const isOffered = hasFeature("everyday") && (video.reposted || (isPublic(video) && !isOwn(video)));
  return isOffered && { icon: "repost", text: t(isOn ? "repost" : "removeRepost"), run };
}

/** @param {Props} props */
function Recipients({ video, q }) {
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
  return html`<ul class="rows">${people.map((user) => html`<${Recipient} user=${user} video=${video} />`)}</ul>`;
}

/** Without a query: recent conversations, then the people that the user follows. */
async function findPeople(q) {
  const own = account.value?.id;
  const load = async (path, query) => (await readPage(path, undefined, { ...PEOPLE, ...query })).items;
  const [recent, others] = await Promise.all(
    q
      ? [[], load("search/users", { q })]
      : [load("conversations", folderQuery("accepted")), load(`users/${own}/following`)],
  );
  const people = joined(
    recent.map((item) => item.user),
    others,
  ).map(cacheUser);
  return people.filter((user) => user.id !== own && user.name && !user.blocked);
}

/** @param {Props} props */
function Recipient({ user, video }) {
  const [{ step = "send", failure }, setState] = useState(/** @type {Props} */ ({}));
  const key = useMemo(newKey, []);
  const send = async () => {
    if (step !== "send") return;
    setState({ step: "sending" });
    const body = { video_id: video.id, key: linkKeys.get(video.id) };
    const request = call("POST", `conversations/${user.id}/messages`, { body, key });
    setState(
      await request.then(
        () => ({ step: "sent" }),
        (failure) => ({ failure }),
      ),
    );
  };
  const label = t(step === "sent" ? "sent" : "send");
  return html`
    <li>
      <${Avatar} user=${user} />
      <span>
        <${UserLine} as="b" text=${nameOf(user)} />
        ${failure ? html`<small role="alert">${explain(failure, "conversations")}</small>` : html`<${UserLine} as="small" text="@${user.name}" />`}
      </span>
      <button class="button small ${step === "send" ? "main" : ""}" aria-label="${label} @${user.name}"
        aria-disabled=${step !== "send"} aria-live="polite" onClick=${send}>${label}</button>
    </li>
  `;
}
