// The audit log, and one user's part of it.
import { ActionCard, UserLink } from "./action.js";
import { t, term } from "../lib/texts.js";
import { day } from "../lib/times.js";
import { html } from "../ui/html.js";
import { Empty, ListEnd, usePages } from "../ui/lists.js";

/** `user` limits it to the decisions about the user with this id. */
export function Log({ user }) {
  const actions = usePages("moderation/actions", undefined, { user_id: user });
  if (actions.isEmpty) return html`<${Empty} icon="list" title=${t("noDecisions")} />`;
  return html`
    <ul class="cards">
      ${actions.items.map((action) => html`
        <${ActionCard} key=${action.id} action=${action} title=${titleOf(action)} byline=${html`
          <p class="parties">
            <${UserLink} id=${action.target.user_id} />
            <span>${t("decidedBy")}</span>
            ${action.moderator_id
              ? html`<${UserLink} id=${action.moderator_id} />`
              : html`<span>${t(action.automated ? "aService" : "theOperator")}</span>`}
          </p>
        `} />
      `)}
    </ul>
    <${ListEnd} ...${actions} />
  `;
}

/** A short form of a user's log, to show within a case. */
export function History({ user }) {
  const actions = usePages("moderation/actions", undefined, { user_id: user });
  return html`
    <div class="history" role="region" aria-label=${t("history")} tabindex="0">
      ${actions.isEmpty && html`<p class="hint">${t("noDecisions")}</p>`}
      <ul>
        ${actions.items.map((action) => html`
          <li key=${action.id}>
            <b>${titleOf(action)}</b> <small>${day(action.created_at)}</small>
            <p>${action.reason}</p>
          </li>
        `)}
      </ul>
      ${!actions.isComplete && html`<${ListEnd} ...${actions} />`}
    </div>
  `;
}

function titleOf({ kind, role, target, action_id }) {
  if (kind === "set_role") return t("roleSet", { role: term("role", role) });
  if (kind === "dismiss" && action_id) return t("appealStatus.upheld");
  return kind === "take_down" && target.kind === "comment" ? t("commentRemoved") : term("done", kind);
}
