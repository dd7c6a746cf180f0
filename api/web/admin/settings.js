// The community settings and their history. The form is generated from the server's list. Each setting is saved on
// its own, so that an invalid value cannot block the others, and two admins do not overwrite each other.
import { useEffect, useState } from "preact/hooks";

import { SLOW, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { rename } from "../lib/route.js";
import { loadSite, siteIcon } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { language, locale, sizeOf, t, term } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { UserLink } from "../pages/action.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form, Select, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, usePages, useResource } from "../ui/lists.js";
import { attempt, attemptOnce, confirmFirst } from "../ui/menu.js";
import { closeModal, markPlace, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";
import { useUnsaved } from "../ui/unsaved.js";

const MEGABYTE = 1_000_000;
const SETTING_CHANGED = 3051;
/** A colour input cannot be empty. */
const DEFAULT_COLOR = "#d9263f";

const labelOf = ({ name }) => term("setting", name);
const hintOf = ({ name, purpose }) =>
  `settingHint.${name}` in locale.value.texts ? t(`settingHint.${name}`) : purpose;

/** `opened` is the name of a setting whose editor opens at once. With a `group`, only that one is shown. */
export function SiteSettings({ opened, group: only }) {
  const settings = useResource("admin/settings");
  const items = settings.value?.items.filter((it) => !only || it.group === only);
  const switches = useUnsaved("admin/settings");
  const toggle = (name, isOn) => switches.save({ [name]: isOn }, () => save(name, `${isOn}`).finally(settings.refresh));
  const edit = (setting) => {
    modal.value = html`<${Editor} setting=${setting} onChange=${settings.refresh} />`;
  };
  useEffect(() => {
    const setting = items?.find(({ name }) => name === opened);
    if (!setting) return;
    rename("/admin/settings");
    edit(setting);
  }, [Boolean(items)]);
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

function Editor({ setting, onChange }) {
  const { name, kind, unit, value, choices } = setting;
  const [choice, setChoice] = useState(value);
  const [revision, setRevision] = useState(setting.revision);
  const scale = unit === "bytes" ? MEGABYTE : 1;
  // A row of words above a new line would be taken for a table.
  const text = name === "api.words.list" ? value.replace(/[,，] */g, "\n") : value;
  const shown = kind === "number" ? `${Number((value / scale).toFixed(2))}` : text;
  const [stored, setStored] = useState(shown);
  const submit = async (entered) => {
    const isNumber = kind === "number" && entered !== "";
    try {
      if (entered === stored) return;
      const saved = await save(name, isNumber ? `${Math.round(entered * scale)}` : entered, revision);
      setRevision(saved.revision);
      setStored(entered);
    } catch (failure) {
      // The text stays, and saving it again replaces the other admin's.
      if (failure.code === SETTING_CHANGED) setRevision(undefined);
      throw failure;
    } finally {
      onChange();
    }
  };
  const restoreDefault = async () => {
    const isHere = markPlace();
    await submit("");
    if (isHere()) closeModal();
  };
  const label = scale > 1 ? `${labelOf(setting)} (MB)` : labelOf(setting);
  const field = { label, name: "value", hint: hintOf(setting), autofocus: true };
  const input = {
    number: { type: "number", min: 0, step: scale > 1 ? "any" : 1 },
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
      <//>
      ${
        value !== setting.default &&
        kind !== "lines" &&
        html`
        <button class="button cancel" onClick=${() => attemptOnce(name, restoreDefault)}>${t("useDefault")}</button>
      `
      }
    <//>
  `;
}

function IconEditor() {
  const [isWaiting, setWaiting] = useState(false);
  const send = (method, body) =>
    attempt(async () => {
      setWaiting(true);
      await call(method, "admin/icon", { body, ...SLOW }).finally(() => setWaiting(false));
      await loadSite({ isFresh: true });
      showNotice(t("saved"));
    });
  const choose = async ({ target }) => {
    if (target.files[0]) await send("PUT", target.files[0]);
    // The same file can then be chosen again.
    target.value = "";
  };
  const remove = () =>
    confirmFirst({ title: t("removeIcon"), text: "", action: t("remove"), run: () => send("DELETE") });
  return html`
    <li class="icon-editor" aria-busy=${isWaiting}>
      <span><b>${t("setting.site.icon")}</b><small>${t("iconHint")}</small></span>
      <i class="sign"><${Icon} name="logo" /></i>
      <label class="button small">
        <input type="file" accept="image/png,image/jpeg,image/webp,image/gif" class="off-screen" disabled=${isWaiting}
          onChange=${choose} />${t(isWaiting ? "loading" : "chooseIcon")}
      </label>
      ${useStore(siteIcon) && html`<button class="plain" aria-label=${t("removeIcon")} onClick=${remove}><${Icon} name="trash" /></button>`}
    </li>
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
    const undo = () =>
      attemptOnce(name, () => save(name, old_value, setting.revision).finally(settings.refresh)).then(changes.refresh);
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

/** @param {Props} setting */
function summary({ kind, unit }, value) {
  if (value === "") return t("notSet");
  if (kind === "choice" || kind === "switch") return term("value", value);
  if (kind !== "number") return value;
  if (value === "0") return t("noQuota");
  return unit === "bytes" ? sizeOf(Number(value)) : Number(value).toLocaleString(language());
}
