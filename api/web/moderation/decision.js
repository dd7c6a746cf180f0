// A moderator's decision: the request, and the dialog for decisions that need more than one tap.
import { useMemo, useState } from "preact/hooks";

import { call, readPage } from "../lib/account.js";
import { announce } from "../lib/changes.js";
import { newKey } from "../lib/keys.js";
import { nameOf } from "../lib/records.js";
import { Failure } from "../lib/server.js";
import { explain, t, term } from "../lib/texts.js";
import { reloadVideo } from "../lib/video.js";
import { outcomeOf, restrictionOf } from "../pages/outcomes.js";
import { CATEGORIES, TEXT_MAX } from "../pages/report.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form, Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { closeModal, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

export const SUBJECT_CHANGED = 3048;
export const DAY_MS = 24 * 3_600_000;
/** The decisions that find no violation or lift a measure. Their suggested reason does not depend on a category. */
const LENIENT = ["dismiss", "restore", "approve", "unsuspend", "release_hold", "lift_bar"];
const IRREVERSIBLE = ["remove_comments", "reset_avatar", "reset_bio", "reset_display_name", "reset_name"];
/** In these categories, the file may belong to somebody who has done nothing wrong. */
export const POST_CATEGORIES = ["spam", "copyright"];
/** The API accepts these whatever the case's `version`, so that an author cannot evade them by editing. */
const UNCONDITIONAL = ["take_down", "hold", "suspend"];
const SUSPENSION_DAYS = [1, 7, 30];

/** Returns the kinds of decisions that apply to a video in its current status. */
export function videoKinds({ status }) {
  if (status === "taken_down") return ["restore"];
  return status === "held" ? ["approve", "take_down", "label"] : ["take_down", "label", "hold"];
}

/** Returns the kinds of decisions that apply to an account, except those about legal holds. */
export function accountKinds({ name, suspended, remote_url }) {
  const applies = (kind) => kind !== "reset_name" || !remote_url;
  // A deleted account has no name.
  return name ? [suspended ? "unsuspend" : "suspend", ...IRREVERSIBLE.filter(applies)] : [];
}

/** Returns the suggested reason, which the affected user will read. */
export function suggestReason(kind, category = "other") {
  const hasOwn = [...LENIENT, "label", "hold", "legal_hold"].includes(kind);
  return hasOwn ? t(`reasonFor.${kind}`) : term("reason", category);
}

/**
 * Returns whether only staff read the reason of a decision. Such a reason must not pass to one that the user reads.
 * @param {string} kind
 */
function isForStaff(kind) {
  return kind.endsWith("_hold") || kind === "lift_bar";
}

/** Returns the name of the text for a `take_down` in a case that has this `group`. `{name}Hint` explains it. */
export function removalIn(group) {
  return group.is_name ? "case.resetName" : "case.deleteMessage";
}

/**
 * Returns whether the API would accept a decision of this `kind`, although somebody has closed its case.
 * @param {string} kind
 * @param {{ id: string, user_id: string, queue: string }} listed The case, and where it was listed.
 * @returns {Promise<boolean>}
 */
export async function isTooLate(kind, { id, ...query }) {
  if (!UNCONDITIONAL.includes(kind)) return false;
  const { items, next_cursor } = await readPage("moderation/reports", undefined, query);
  const isClosed = !next_cursor && items.every((item) => item.id !== id);
  if (isClosed) announce({ kind: "case_changed" });
  return isClosed;
}

/** Records a decision. `body` is that of POST /v1/moderation/actions; `video` is the loaded target, if any. */
export async function decide(body, key, video) {
  const action = await call("POST", "moderation/actions", { body, key }).catch((failure) => {
    if (failure.code === SUBJECT_CHANGED) announce({ kind: "case_changed" });
    throw failure;
  });
  if (body.kind === "take_down" && body.comment_id) {
    announce({ kind: `DELETE videos/${body.video_id}/comments/${body.comment_id}`, isOwn: true });
  }
  if (body.kind === "suspend") announce({ kind: `users_suspended ${action.target.user_id}`, isOwn: true });
  if (video && !body.comment_id) {
    if (["take_down", "hold"].includes(body.kind)) announce({ kind: `video_withdrawn ${video.id}`, isOwn: true });
    reloadVideo(video);
  }
  const restriction = restrictionOf(action);
  showNotice(restriction ? t("outcomeBut", { outcome: outcomeOf(action), restriction }) : outcomeOf(action));
}

/**
 * Opens the dialog. `target` has the ids for the API, and `kinds` are the choices. Without the affected `user`, the
 * title names the video. Optional: the `video`, and of a case its `group`, its `category`, how it is `listed`, the
 * `reason` that was typed on its card, and `onReason`, which returns the reason there if the case has changed.
 * `isLate`: the case is known to be closed. `bars`: the initial state of that switch.
 */
export function showDecision(properties) {
  modal.value = html`<${Decision} ...${properties} />`;
}

/** @param {Props} props */
export function Decision({ target, user, video, group, kinds = videoKinds(video), listed, onReason, ...initial }) {
  const [form, setForm] = useState(
    /** @type {Props} */ ({ kind: kinds[0], days: "7", labels: video?.labels ?? [], ...initial }),
  );
  const [isLate, setLate] = useState(Boolean(initial.isLate));
  const [insists, setInsists] = useState(false);
  const set = (changes) => setForm({ ...form, ...changes });
  const { kind, category = "other", days, labels, reason = suggestReason(kind, category) } = form;
  const hasScope = kind === "take_down" && !target.comment_id && !group;
  const labelOf = (kind) => t(kind === "take_down" && group ? removalIn(group) : `kind.${kind}`);
  const { bars = !POST_CATEGORIES.includes(category) } = form;
  const key = useMemo(newKey, [form]);
  const send = async () => {
    if (listed && !insists && (await isTooLate(kind, listed))) {
      setLate(true);
      throw Object.assign(new Failure({}), { text: "notApplied" });
    }
    const duration_ms = kind === "suspend" && days ? Number(days) * DAY_MS : undefined;
    const body = { ...target, kind, reason: reason.trim(), duration_ms, labels: kind === "label" ? labels : undefined };
    await decide({ ...body, scope: hasScope && !bars ? "post" : undefined }, key, video).catch((failure) => {
      // The dialog closes, so that the moderator sees the changed case.
      if (failure.code !== SUBJECT_CHANGED) throw failure;
      if (form.reason && !isForStaff(kind)) onReason?.(form.reason);
      showNotice(explain(failure));
    });
  };
  const durations = [...SUSPENSION_DAYS.map((count) => [`${count}`, t("days", { count })]), ["", t("indefinitely")]];
  const label = (name) => html`
    <${Switch} label=${t(`badge.${name}`)} isOn=${labels.includes(name)}
      onChange=${(isOn) => set({ labels: isOn ? [...labels, name] : labels.filter((other) => other !== name) })} />
  `;
  const isFinal = IRREVERSIBLE.includes(kind) || (kind === "take_down" && !hasScope);
  const name = user ? nameOf(user) || t("userNumber", user) : t("videoNumber", { id: target.video_id });
  return html`
    <${Dialog} title=${t("decisionAbout", { name })} isSheet isSticky>
      <${Form} action=${labelOf(kind)} onSubmit=${send} onDone=${closeModal}>
        ${
          kinds.length > 1 &&
          html`
          <${Select} label=${t("decision")} value=${kind} options=${kinds.map((kind) => [kind, labelOf(kind)])}
            onChange=${(kind) => set({ kind, reason: isForStaff(kind) === isForStaff(form.kind) ? form.reason : undefined })} />
        `
        }
        ${
          kind === "suspend" &&
          html`
          <${Select} label=${t("duration")} value=${days} options=${durations} onChange=${(days) => set({ days })} />
        `
        }
        ${kind === "label" && html`<div class="switches">${["sensitive", "ai_generated"].map(label)}</div>`}
        ${
          ["take_down", "warn", "suspend", ...IRREVERSIBLE].includes(kind) &&
          html`
          <${Select} label=${t("violation")} value=${category}
            options=${CATEGORIES.map((name) => [name, t(`category.${name}`)])}
            onChange=${(category) => set({ category })} />
        `
        }
        ${
          hasScope &&
          html`
          <div class="switches">
            <${Switch} label=${t("barFile")} hint=${t("barFileHint")} isOn=${bars} onChange=${(bars) => set({ bars })} />
          </div>
        `
        }
        ${kind === "take_down" && group && html`<p class="hint">${t(`${removalIn(group)}Hint`)}</p>`}
        ${kind === "lift_bar" && html`<p class="hint">${t("liftBarHint")}</p>`}
        ${kind === "reset_name" && html`<p class="hint">${t("resetNameHint")}</p>`}
        <${Field} label=${t("reason")} name="reason" rows="3" maxlength=${TEXT_MAX} required value=${reason}
          hint=${t(kind.endsWith("_hold") ? "legalHoldHint" : kind === "lift_bar" ? "logOnlyHint" : "reasonHint")}
          onInput=${(event) => set({ reason: event.target.value })} />
        ${isFinal && html`<div class="warning"><${Icon} name="warning" /><p>${t("cannotUndo")}</p></div>`}
        ${
          isLate &&
          html`<div class="switches"><${Switch} label=${t("decideAnyway")} hint=${t("caseClosed")}
          isOn=${insists} onChange=${setInsists} /></div>`
        }
      <//>
    <//>
  `;
}
