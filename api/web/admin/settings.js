// The community settings and their history. The form is generated from the server's list. Each setting is saved on
// its own, so that an invalid value cannot block the others, and two admins do not overwrite each other.
import { useEffect, useState } from "preact/hooks";

import { AccessEditor, changeAccess } from "./access.js";
import { IconEditor } from "./icon.js";
import { opens, scaleOf, summary, parseEntry } from "./values.js";
import { isMembersOnly } from "../lib/access.js";
import { call, read } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { ACCESS } from "../lib/new_site.js";
import { rename } from "../lib/route.js";
import { loadSite, useFeature } from "../lib/site.js";
import { locale, t, term } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { UserLink } from "../pages/action.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form, Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, usePages, useResource } from "../ui/lists.js";
import { attemptOnce, confirmFirst } from "../ui/menu.js";
import { closeModal, markPlace, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { useUnsaved } from "../ui/unsaved.js";

const EXCERPT_MAX = 100;
const SETTING_CHANGED = 3051;
/** A colour input cannot be empty. */
const DEFAULT_COLOR = "#d9263f";

const labelOf = ({ name }) => term("setting", name);
const concernsOtherSites = ({ name, group }) => name === "site.reach" || group === "federation";
const hintOf = ({ name, purpose }) =>
  `settingHint.${name}` in locale.value.texts ? t(`settingHint.${name}`) : purpose;

/** `opened` is the name of a setting whose editor opens at once. With a `group`, only that one is shown. */
export function SiteSettings({ opened, group: only }) {
  const settings = useResource("admin/settings");
  const canClose = useFeature("members_only");
  const isOffered = (it) => (it.name === ACCESS ? canClose : !(isMembersOnly.value && concernsOtherSites(it)));
  const items = settings.value?.items.filter((it) => (only ? it.group === only : isOffered(it)));
  const switches = useUnsaved("admin/settings");
  const toggle = (name, isOn) => switches.save({ [name]: isOn }, () => save(name, `${isOn}`).finally(settings.refresh));
  const edit = (setting) => {
    modal.value = html`<${setting.name === ACCESS ? AccessEditor : Editor} setting=${setting} onChange=${settings.refresh} />`;
  };
  useEffect(() => {
    const setting = items?.find(({ name }) => name === opened);
    if (!setting) return;
    rename("/admin/settings");
    edit(setting);
  }, [items?.some(({ name }) => name === opened)]);
  if (!items) return html`<${ListEnd} ...${settings} />`;
  const row = (setting) =>
    setting.kind === "switch"
      ? html`
    <${Switch} label=${labelOf(setting)} hint=${hintOf(setting)} isOn=${switches.unsaved[setting.name] ?? setting.value === "true"}
      onChange=${(isOn) => toggle(setting.name, isOn)} />
  `
      : html`
    <button onClick=${() => edit(setting)}>
      <span><b>${labelOf(setting)}</b><small>${summary(setting, setting.value)}</small></span>
      ${setting.kind === "color" && html`<i class="swatch" style=${{ background: setting.value || DEFAULT_COLOR }}></i>`}
      <${Icon} name="forward" />
    </button>
  `;
  return [...new Set(items.map(({ group }) => group))].map(
    (group) => html`
    <section class="group">
      ${only ? html`<p class="hint">${term("settingGroupHint", group)}</p>` : html`<h2>${term("settingGroup", group)}</h2>`}
      <ul class="sheet menu">
        ${items.filter((it) => it.group === group).map((setting) => html`<li key=${setting.name}>${row(setting)}</li>`)}
        ${group === "identity" && html`<${IconEditor} />`}
      </ul>
    </section>
  `,
  );
}

function Editor({ setting: opened, onChange }) {
  const { name, kind, value, choices } = opened;
  const [choice, setChoice] = useState(value);
  // The stored setting, as far as this dialog has shown it.
  const [setting, setSetting] = useState(opened);
  const [hasConflict, setConflict] = useState(false);
  const scale = scaleOf(setting);
  // A row of words above a new line would be taken for a table.
  const text = name === "api.words.list" ? value.replace(/[,，] */g, "\n") : value;
  const shown = kind === "number" ? `${Number((value / scale).toFixed(2)) || value / scale}` : text;
  const [stored, setStored] = useState(shown);
  const submit = async (entered) => {
    if (entered === stored && !hasConflict) return;
    try {
      setSetting(await save(name, parseEntry(setting, entered), setting.revision));
      setStored(entered);
      setConflict(false);
    } catch (failure) {
      if (failure.code !== SETTING_CHANGED) throw failure;
      // The text stays. Saving it again replaces only the value that is now shown beside it.
      setSetting((await read("admin/settings")).items.find((it) => it.name === name));
      setConflict(true);
      throw failure;
    } finally {
      onChange();
    }
  };
  const restoreDefault = () => restore(setting, { value: "", action: t("useDefault"), onChange });
  const label = scale > 1 ? `${labelOf(setting)} (MB)` : labelOf(setting);
  const field = { label, name: "value", hint: hintOf(setting), autofocus: true };
  const input = {
    number: { type: "number", step: scale > 1 ? "any" : 1 },
    color: { type: "color", defaultValue: value || DEFAULT_COLOR },
    lines: { rows: 9 },
    list: { rows: 5, autocapitalize: "none", spellcheck: false },
  }[kind];
  return html`
    <${Dialog} title=${term("settingGroup", setting.group)} isSheet isSticky>
      <${Form} action=${t("save")} onSubmit=${({ value }) => submit(value)} onDone=${closeModal} isEditor>
        ${
          kind === "choice"
            ? html`<${Select} ...${field} value=${choice} onChange=${setChoice} options=${choices.map((it) => [it, term("value", it)])} />`
            : html`<${Field} ...${field} defaultValue=${shown} ...${input} />`
        }
        ${hasConflict && html`<p class="quoted"><small>${t("theirValue")}</small>${summary(setting, setting.value)}</p>`}
      <//>
      ${
        setting.value !== setting.default &&
        kind !== "lines" &&
        html`
        <button class="button cancel default" onClick=${restoreDefault}>
          ${t("useDefault")}${" "}<small>${excerpt(setting, setting.default)}</small>
        </button>
      `
      }
    <//>
  `;
}

export function SettingHistory() {
  const settings = useResource("admin/settings");
  const changes = usePages("admin/setting-changes", { staleAfter: ["PUT admin/settings/*"] });
  if (!settings.value) return html`<${ListEnd} ...${settings} />`;
  if (changes.isEmpty) return html`<${Empty} icon="clock" title=${t("noSettingChanges")} />`;
  const card = ({ id, name, old_value, value, admin_id, created_at }) => {
    // During an upgrade, another node may know more settings.
    const setting = settings.value.items.find((it) => it.name === name) ?? { name, default: "", revision: 0 };
    const onChange = () => Promise.all([settings.refresh(), changes.refresh()]);
    const undo = () => restore(setting, { value: old_value, action: t("undo"), onChange });
    return html`
      <li class="card change" key=${id}>
        <header><h2>${labelOf(setting)}</h2><small><time datetime=${created_at}>${moment(created_at)}</time></small></header>
        <p class="parties">
          <span>${t("changedBy")}</span>${admin_id ? html`<${UserLink} id=${admin_id} />` : html`<span>${t("theOperator")}</span>`}
        </p>
        <p class="quoted"><small>${t("valueBefore")}</small>${summary(setting, old_value || setting.default)}</p>
        <p class="quoted"><small>${t("valueAfter")}</small>${summary(setting, value || setting.default)}</p>
        ${`${setting.revision}` === id && html`<div class="buttons"><button class="button small" onClick=${undo}>${t("undo")}</button></div>`}
      </li>
    `;
  };
  return html`<ul class="cards">${changes.items.map(card)}</ul><${ListEnd} ...${changes} />`;
}

/** @param {string} name */
async function save(name, value, revision) {
  const saved = await call("PUT", `admin/settings/${name}`, { body: { value, revision }, key: newKey() });
  await loadSite({ isFresh: true });
  showNotice(t("saved"));
  return saved;
}

/**
 * Returns to an earlier `value`, unless the setting has changed since it was shown. Asks first if that opens the site.
 * @param {import("./values.js").Setting} setting
 * @param {{ value: string, action: string, onChange: () => void }} change An empty `value` is the default.
 */
function restore(setting, { value, action, onChange }) {
  const restored = value || setting.default;
  if (setting.name === ACCESS) return attemptOnce(ACCESS, () => changeAccess(setting, restored, onChange));
  const run = () =>
    save(setting.name, value, setting.revision)
      .catch((failure) => {
        if (failure.code === SETTING_CHANGED) failure.text = "error3048";
        throw failure;
      })
      .finally(onChange);
  if (opens(setting, restored)) {
    const text = t("settingOpens", { old: excerpt(setting, setting.value), value: excerpt(setting, restored) });
    return confirmFirst({ title: labelOf(setting), text, action, run });
  }
  const isHere = markPlace();
  return attemptOnce(setting.name, () => run().then(() => isHere() && closeModal()));
}

/** @param {import("./values.js").Setting} setting */
function excerpt(setting, value) {
  const characters = [...summary(setting, value)];
  return characters.length > EXCERPT_MAX ? `${characters.slice(0, EXCERPT_MAX).join("")}…` : characters.join("");
}
