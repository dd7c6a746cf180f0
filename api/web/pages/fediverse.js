// Being followed from other servers: the opt-in, and how to follow a profile.
import { useEffect, useState } from "preact/hooks";

import { call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { loadMe } from "../lib/me.js";
import { hasFeature, loadSite, site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { CopyDialog } from "../ui/copy_dialog.js";
import { Field, Form, Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Empty } from "../ui/lists.js";
import { attempt, confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";
import { copy } from "../ui/share.js";
import { useUnsaved } from "../ui/unsaved.js";

const HANDLE_MAX = 30;
/** The icon of each consequence of the opt-in. */
const FACTS = { shared: "film", returned: "heart", kept: "lock" };

/** @param {Props} props */
export function Fediverse({ me }) {
  const loaded = useStore(site);
  useEffect(() => {
    loadSite();
  }, []);
  if (!loaded) return html`<div class="empty"><${Spinner} /></div>`;
  if (me.federation_enabled) return html`<${Sharing} me=${me} />`;
  if (!loaded.federation_domain) return html`<${Empty} icon="globe" title=${t("fediverse.paused.site")} />`;
  return html`<${OptIn} me=${me} domain=${loaded.federation_domain} />`;
}

export function HowToFollow({ address }) {
  return html`<${CopyDialog} title=${t("fediverse.follow")} icon="globe" hint=${t("fediverse.followHint")} text=${address} />`;
}

/** @param {Props} props */
function OptIn({ me, domain }) {
  const suggested = me.name.normalize("NFKD").replace(/\W/g, "").slice(0, HANDLE_MAX);
  const [entered, setEntered] = useState(suggested);
  const [isSearchable, setSearchable] = useState(false);
  const handle = me.federation_handle ?? entered.toLowerCase();
  const address = `@${handle || "…"}@${domain}`;
  const run = async () => {
    await call("PUT", "me/federation", { body: { handle }, key: newKey() });
    if (isSearchable) await attempt(() => saveSearchable(true));
    await loadMe();
  };
  const confirm = () =>
    confirmFirst({
      title: t("fediverse.confirm"),
      text: t("fediverse.confirmHint", { address }),
      action: t("turnOn"),
      run,
    });
  return html`
    <${Form} action=${t("fediverse.turnOn")} onSubmit=${me.federation_handle ? run : confirm}>
      <p>${t("fediverse.intro")}</p>
      <${Obstacle} me=${me} />
      <${Facts} />
      ${
        !me.federation_handle &&
        html`
        <${Field} label=${t("fediverse.handle")} hint=${t("fediverse.handleHint")} name="handle" required
          maxlength=${HANDLE_MAX} pattern="[A-Za-z0-9_]+" title=${t("fediverse.handleHint")} autocomplete="off"
          autocapitalize="none" spellcheck=${false} value=${entered} onInput=${(event) => setEntered(event.target.value)} />
      `
      }
      <p class="codes"><code>${address}</code></p>
      <${Searchable} isOn=${isSearchable} onChange=${setSearchable} />
    <//>
  `;
}

/** @param {Props} props */
function Sharing({ me }) {
  const address = me.fediverse_address;
  const { unsaved, save } = useUnsaved("me/federation");
  const setSearchable = (isOn) => save({ isOn }, () => saveSearchable(isOn).then(loadMe));
  const run = async () => {
    await call("DELETE", "me/federation", { key: newKey() });
    await loadMe();
  };
  const stop = () =>
    confirmFirst({
      title: t("fediverse.confirmStop"),
      text: t("fediverse.stopHint"),
      action: t("fediverse.stop"),
      run,
    });
  const copyAddress = async () => showNotice(t((await copy(address)) ? "codesCopied" : "notCopied"));
  return html`
    <div class="stack">
      <${Obstacle} me=${me} />
      ${
        address &&
        html`
        <p class="healthy" role="status"><${Icon} name="check" />${t("fediverse.isOn")}</p>
        <p class="codes"><code>${address}</code></p>
        <button class="button main" onClick=${copyAddress}><${Icon} name="copy" />${t("fediverse.copy")}</button>
      `
      }
      <${Searchable} isOn=${unsaved.isOn ?? me.federation_searchable} onChange=${setSearchable} />
      <${Facts} />
      <button class="button" onClick=${stop}>${t("fediverse.stop")}</button>
    </div>
  `;
}

function Searchable({ isOn, onChange }) {
  return html`
    <${Switch} label=${t("fediverse.searchable")} hint=${t("fediverse.searchableHint")} isOn=${isOn} onChange=${onChange} />
  `;
}

function saveSearchable(isOn) {
  return call(isOn ? "PUT" : "DELETE", "me/federation/searchable", { key: newKey() });
}

function Facts() {
  return html`
    <ul class="consequences">
      ${Object.entries(FACTS).map(([name, icon]) => html`<li><${Icon} name=${icon} />${t(`fediverse.${name}`)}</li>`)}
    </ul>
    <div class="warning"><${Icon} name="warning" /><p><b>${t("fediverse.copies")}</b>${t("fediverse.copiesHint")}</p></div>
  `;
}

/**
 * Names what keeps the opt-in from having an effect.
 * @param {Props} props
 */
function Obstacle({ me }) {
  const isOffered = hasFeature("federation") && hasFeature("reach");
  const causes = { site: !isOffered, suspended: me.suspended, private: me.private, reach: me.reach_limited };
  const cause = Object.keys(causes).find((name) => causes[name]);
  if (!cause) return null;
  const link = isOffered && !me.suspended && html`<a href="#/settings/privacy">${t("privacy")}</a>`;
  return html`<p class="note"><${Icon} name="info" /><span>${t(`fediverse.paused.${cause}`)} ${link}</span></p>`;
}
