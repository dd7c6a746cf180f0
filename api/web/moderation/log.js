// The audit log, and one user's part of it.
import { useState } from "preact/hooks";

import { showDecision } from "./decision.js";
import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { useMe } from "../lib/me.js";
import { knownVideo, useRecords } from "../lib/records.js";
import { reasonOf, t, term } from "../lib/texts.js";
import { day } from "../lib/times.js";
import { useKeptState } from "../lib/visits.js";
import { ActionCard, UserLink } from "../pages/action.js";
import { outcomeOf } from "../pages/outcomes.js";
import { Field } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { UserText } from "../ui/text.js";

/**
 * `user` limits it to the decisions about the user with this id.
 * @param {Props} props
 */
export function Log({ user }) {
  const [typed, setTyped] = useKeptState("typed", "");
  const video = typed.match(/[1-9]\d*/)?.[0];
  return html`
    ${
      !user &&
      html`
      <div class="filter">
        <${Field} label=${t("findByVideo")} inputmode="numeric" maxlength="18" value=${typed}
          onInput=${(event) => setTyped(event.target.value)} />
      </div>
    `
    }
    <${Entries} query=${{ user_id: user, video_id: video }} />
  `;
}

function Entries({ query }) {
  const actions = usePages(
    "moderation/actions",
    { staleAfter: ["PUT users/*/role", "POST admin/users/*/reset-link"] },
    query,
  );
  const isAdmin = useMe().me?.role === "admin";
  if (actions.isEmpty) return html`<${Empty} icon="list" title=${t("noDecisions")} />`;
  return html`
    <ul class="cards">
      ${actions.items.map(
        (action) => html`
        <${ActionCard} key=${action.id} action=${withoutSetting(action)} title=${outcomeOf(action)} byline=${html`
          <p class="parties">
            ${
              action.kind === "change_setting"
                ? html`<span>${term("setting", action.reason)}</span>`
                : html`<${UserLink} id=${action.target.user_id} />`
            }
            <span>${t("decidedBy")}</span>
            ${
              action.moderator_id
                ? html`<${UserLink} id=${action.moderator_id} />`
                : html`<span>${t(action.automated ? "aService" : "theOperator")}</span>`
            }
          </p>
        `}>
          ${
            action.kind === "take_down" &&
            action.target.kind === "video" &&
            html`
            <${TakedownButtons} id=${action.target.video_id} isBarred=${action.barred} isAdmin=${isAdmin} />
          `
          }
        <//>
      `,
      )}
    </ul>
    <${ListEnd} ...${actions} />
  `;
}

/** A takedown keeps the files, in case of an appeal. Its bar outlives them. */
function TakedownButtons({ id, isBarred, isAdmin }) {
  const [isDeleted, setDeleted] = useState(false);
  useRecords();
  const hasFiles = !isDeleted && knownVideo(id)?.status === "taken_down";
  const open = (kind) => () => showDecision({ target: { video_id: id }, kinds: [kind] });
  const run = async () => {
    await call("DELETE", `videos/${id}`, { key: newKey() });
    setDeleted(true);
    showNotice(t("videoDeleted"));
  };
  const confirm = () =>
    confirmFirst({ title: t("confirmDeleteVideo"), text: t("deleteTakenDownHint"), action: t("delete"), run });
  return (
    (isBarred || hasFiles) &&
    html`
    <div class="buttons">
      ${isBarred && html`<button class="button small" onClick=${open("lift_bar")}>${t("kind.lift_bar")}</button>`}
      ${!isBarred && html`<button class="button small" onClick=${open("take_down")}>${t("barFile")}</button>`}
      ${isAdmin && hasFiles && html`<button class="button small" onClick=${confirm}>${t("deleteVideo")}</button>`}
    </div>
  `
  );
}

/**
 * A short form of a user's log, to show within a case.
 * @param {Props} props
 */
export function History({ user }) {
  const actions = usePages("moderation/actions", undefined, { user_id: user });
  return html`
    <div class="history" role="region" aria-label=${t("history")} tabindex="0">
      ${actions.isEmpty && html`<p class="hint">${t("noDecisions")}</p>`}
      <ul>
        ${actions.items.map(
          (action) => html`
          <li key=${action.id}>
            <b>${outcomeOf(action)}</b> <small>${day(action.created_at)}</small>
            <${UserText} text=${reasonOf(action)} />
          </li>
        `,
        )}
      </ul>
      ${!actions.isComplete && html`<${ListEnd} ...${actions} />`}
    </div>
  `;
}

/** The reason of a changed setting is its name, which the byline shows. */
function withoutSetting(action) {
  return action.kind === "change_setting" ? { ...action, reason: "" } : action;
}
