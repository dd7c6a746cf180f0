// The buttons that decide a case, and its reason.
import { useMemo, useState } from "preact/hooks";

import {
  DAY_MS,
  POST_CATEGORIES,
  SUBJECT_CHANGED,
  accountKinds,
  decide,
  isTooLate,
  removalIn,
  showDecision,
  suggestReason,
  videoKinds,
} from "./decision.js";
import { announce } from "../lib/changes.js";
import { newKey } from "../lib/keys.js";
import { useMe } from "../lib/me.js";
import { explain, t } from "../lib/texts.js";
import { TEXT_MAX } from "../pages/report.js";
import { excessOf } from "../ui/excess.js";
import { Field } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";

const SUSPENSION = { kind: "suspend", duration_ms: 7 * DAY_MS, text: "suspendForWeek" };

/**
 * Returns whether the appealed action is the takedown that keeps the video down.
 * @param {Pick<Schemas["Case"], "video" | "appeal">} item
 */
export function canRestore({ video, appeal: { action } }) {
  return action.kind === "take_down" && action.in_force && video?.status === "taken_down";
}

/** Returns the decisions that get a button, the main one first: fields of the request, and the button's `text`. */
function choicesOf({ target, user, video, group, appeal, reports }, queue) {
  if (appeal) {
    // For an appeal, `restore` reverses any kind of decision, but only that one. For a video, it ends all takedowns.
    const uphold = { kind: "dismiss", text: "uphold" };
    if (!canRestore({ video, appeal })) return [{ kind: "restore", text: "overturn", isMain: true }, uphold];
    const restore = { kind: "restore", isMain: true, isDirect: appeal.leaves_another };
    return [restore, appeal.leaves_another && { kind: "restore", text: "overturnOnly" }, uphold];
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

/**
 * Shows the buttons, or who can decide instead. `category` is the case's main one.
 * @param {Props} props
 */
export function Choices({ item, ...others }) {
  const isAdmin = useMe().me?.role === "admin";
  const note = (content) => html`<div class="note"><${Icon} name="info" /><div>${content}</div></div>`;
  if (item.decider === "operator")
    return note(html`${t("forOperator")} <code>yin user cases ${item.user.name} --data DIR</code>`);
  return item.decider === "admin" && !isAdmin ? note(t("forAdmins")) : html`<${Buttons} item=${item} ...${others} />`;
}

function Buttons({ item, version, isClosed, queue, category }) {
  const {
    target: { user_id, video_id, comment_id, message_id },
    user,
    video,
    group,
    appeal,
  } = item;
  const target = { user_id, video_id, comment_id, message_id, version };
  const listed = { id: item.id, user_id: user.id, queue };
  const choices = choicesOf(item, queue).filter(Boolean);
  const suggest = (kind) => {
    return appeal
      ? t(kind === "dismiss" ? "reasonFor.appealUpheld" : "reasonFor.appealGranted")
      : suggestReason(kind, category);
  };
  // Until the moderator edits the reason, each button sends the one that suits it.
  const [edited, setEdited] = useState(null);
  const [{ isWaiting, failure }, setState] = useState(/** @type {Props} */ ({}));
  const key = useMemo(newKey, [edited, version]);
  const openDialog = (form) =>
    showDecision({ target, user, video, group, category, listed, onReason: setEdited, ...form });
  const send = async ({ kind, labels = undefined, duration_ms = undefined, scope = undefined, isDirect = false }) => {
    const ids = appeal && !isDirect ? { action_id: appeal.action.id, version } : target;
    const reason = edited?.trim() || suggest(kind);
    setState({ isWaiting: true });
    try {
      if (await isTooLate(kind, listed)) {
        openDialog({ kinds: [kind], reason, bars: scope !== "post", isLate: true });
        return setState({});
      }
      await decide(
        { ...ids, kind, labels, duration_ms, scope, reason },
        `${key}-${isDirect ? "direct" : (scope ?? kind)}`,
        video,
      );
      announce({ kind: `case_closed ${encodeURIComponent(item.id)}` });
    } catch (failure) {
      if (failure.code !== SUBJECT_CHANGED) return setState({ failure });
      showNotice(explain(failure));
      setState({});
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
  const more = () => openDialog({ kinds, reason: edited ?? undefined });
  return html`
    <${Field} label=${t("reasonShown")} rows="2" maxlength=${TEXT_MAX} value=${edited ?? suggest(choices[0].kind)}
      data-unsaved=${edited && !isClosed ? "" : undefined} onInput=${(event) => setEdited(event.target.value)} />
    ${failure && html`<p class="problem" role="alert">${explain(failure)}</p>`}
    <div class="buttons choices ${isClosed ? "is-closed" : ""}">
      ${isClosed && html`<p role="status">${t("caseClosed")}</p>`}
      ${choices.map(
        (choice) => html`
        <button class="button ${choice.isMain ? "main" : ""}" disabled=${isWaiting || excessOf(edited ?? "", TEXT_MAX) > 0}
          onClick=${() => choose(choice)}>${t(choice.text ?? `kind.${choice.kind}`)}</button>
      `,
      )}
      ${!appeal && html`<button class="button" disabled=${isWaiting} onClick=${more}>${t("otherDecision")}</button>`}
    </div>
  `;
}
