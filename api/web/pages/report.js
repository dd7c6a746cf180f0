// Reporting a video, comment, message, group or user, and the list of one's reports with their outcomes.
import { useMemo, useState } from "preact/hooks";

import { account, call, linkKeys, read } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { List } from "../lib/list.js";
import { MESSAGE_NOT_FOUND } from "../lib/outbox.js";
import { keep, readStored, useStore } from "../lib/store.js";
import { t, term } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, useList, usePages } from "../ui/lists.js";
import { closeModal, modal } from "../ui/modal.js";
import { UserText } from "../ui/text.js";

export const CATEGORIES = [
  "spam",
  "harassment",
  "hate",
  "violence",
  "sexual",
  "child_safety",
  "intimate_image",
  "self_harm",
  "copyright",
  "illegal",
  "other",
];
export const TEXT_MAX = 1_000;
/** A guest's receipts are kept in the browser, up to this number. */
const RECEIPTS_MAX = 20;
const HINTS = { message: "reportMessageHint", group: "reportGroupHint" };

/** `kind` is video, comment, message, group or user. `target` has the ids that the API needs for it. */
export function showReport(kind, target) {
  modal.value = html`<${Report} kind=${kind} target=${target} />`;
}

function Report({ kind, target }) {
  const [category, setCategory] = useState(null);
  const [text, setText] = useState("");
  const [isSent, setSent] = useState(false);
  const requestKey = useMemo(newKey, [category, text]);
  const send = async () => {
    const body = { ...target, key: linkKeys.get(target.video_id), category, text: text.trim() || undefined };
    const { id, receipt } = await call("POST", "reports", { body, key: requestKey }).catch((failure) => {
      if (kind === "group" && failure.code === MESSAGE_NOT_FOUND) failure.text = "group.notReportable";
      throw failure;
    });
    if (!account.value) {
      const others = (readStored("receipts") ?? []).filter((other) => other.id !== id);
      keep("receipts", [{ id, receipt }, ...others].slice(0, RECEIPTS_MAX));
    }
    setSent(true);
  };
  if (isSent) {
    return html`
      <${Dialog} title=${t("reportThanks")} icon="check" isSheet key="sent">
        <p class="hint">${t(account.value ? "reportSent" : "reportSentAsGuest")}</p>
        <button class="button main" autofocus onClick=${closeModal}>${t("done")}</button>
        <p class="other"><a class="link" href="#/settings/reports">${t("yourReports")}</a></p>
      <//>
    `;
  }
  // The text outlasts its form when the category is changed.
  const mark = text && html`<span hidden data-unsaved></span>`;
  if (category) {
    return html`
      <${Dialog} title=${t(`report.${kind}`)} isSheet key="details">
        ${mark}
        <${Form} action=${t("sendReport")} onSubmit=${send}>
          <p class="chosen">
            <b>${t(`category.${category}`)}</b>
            <button type="button" class="link" onClick=${() => setCategory(null)}>${t("change")}</button>
          </p>
          ${
            ["child_safety", "self_harm", "violence"].includes(category) &&
            html`
            <p class="note"><${Icon} name="info" />${t("emergency")}</p>
          `
          }
          <${Field} label=${t("reportDetails")} name="text" rows="3" maxlength=${TEXT_MAX} value=${text}
            hint=${t(HINTS[kind] ?? "reportHint")}
            onInput=${(event) => setText(event.target.value)} />
        <//>
      <//>
    `;
  }
  return html`
    <${Dialog} title=${t(`report.${kind}`)} isSheet key="categories">
      ${mark}
      <p class="hint">${t("whyReport")}</p>
      <ul class="menu options categories">
        ${CATEGORIES.map(
          (name) => html`
          <li>
            <button onClick=${() => setCategory(name)}>
              <span>${t(`category.${name}`)}</span><${Icon} name="forward" />
            </button>
          </li>
        `,
        )}
      </ul>
    <//>
  `;
}

export function Reports() {
  const own = useStore(account);
  return own ? html`<${AccountReports} key=${own.id} />` : html`<${GuestReports} />`;
}

function AccountReports() {
  return html`<${ReportList} reports=${usePages("me/reports")} />`;
}

function GuestReports() {
  // A report that has expired is omitted.
  const load = ({ id, receipt }) =>
    read(`reports/${id}`, { receipt }).catch((failure) => {
      if (!failure.isNotFound) throw failure;
    });
  const fetchPage = async () => ({
    items: (await Promise.all((readStored("receipts") ?? []).map(load))).filter(Boolean),
  });
  return html`<${ReportList} reports=${useList(() => new List(fetchPage))} />`;
}

function ReportList({ reports }) {
  if (reports.isEmpty) return html`<${Empty} icon="flag" title=${t("noReports")} hint=${t("noReportsHint")} />`;
  return html`
    <ul class="cards">
      ${reports.items.map(
        ({ id, target, category, text, status, created_at }) => html`
        <li class="card" key=${id}>
          <header>
            <h2>${term("category", category)}</h2>
            <span class="status is-${status}">${term("reportStatus", status)}</span>
          </header>
          <small>${term("target", target.kind)} · <time datetime=${created_at}>${ago(created_at)}</time></small>
          ${text && html`<${UserText} as="blockquote" text=${text} />`}
          <p>${term("reportOutcome", status)}</p>
        </li>
      `,
      )}
    </ul>
    <${ListEnd} ...${reports} />
  `;
}
