// The site's own texts: its rules, privacy policy and contact. Operators write them as plain text.
import { useEffect } from "preact/hooks";

import { exclusion } from "../lib/access.js";
import { loadSite, site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { ListEnd } from "../ui/lists.js";
import { Subpage } from "../ui/subpage.js";
import { NO_NAMES, UserLine, UserText } from "../ui/text.js";

const SECTIONS = ["rules", "privacy", "contact"];

/** `id` limits it to one text: `terms` or `privacy`. */
export function About({ id }) {
  const loaded = useStore(site);
  useEffect(() => {
    loadSite();
  }, []);
  const only = { terms: "rules", privacy: "privacy" }[id];
  const sections = (only ? [only, "contact"] : SECTIONS).filter((name) => loaded?.[name]);
  return html`
    <${Subpage} title=${t("about")} parent=${only ? "/about" : exclusion.value ? "/" : "/settings"}>
      ${!loaded && html`<${ListEnd} failure=${{}} more=${loadSite} />`}
      ${
        loaded &&
        html`
        <div class="stack site">
          <span class="sign"><${Icon} name="logo" /></span>
          <${UserLine} as="h2" text=${loaded.name} />
          ${loaded.description && html`<${UserText} text=${loaded.description} ...${NO_NAMES} />`}
          ${(only ? !loaded[only] : sections.length === 0) && html`<p class="hint">${t("noSiteTexts")}</p>`}
        </div>
      `
      }
      ${sections.map(
        (name) => html`
        <section class="sheet stack"><h2>${t(`site.${name}`)}</h2><${Prose} text=${loaded[name]} /></section>
      `,
      )}
    <//>
  `;
}

/** The same texts, folded, for the sign-up form. */
export function SiteTexts() {
  const loaded = useStore(site);
  const sections = SECTIONS.filter((name) => loaded?.[name]);
  return (
    sections.length > 0 &&
    html`
    <div class="folds">
      ${sections.map(
        (name) => html`
        <details>
          <summary>${t(`site.${name}`)}<${Icon} name="down" /></summary>
          <${Prose} text=${loaded[name]} />
        </details>
      `,
      )}
    </div>
  `
  );
}

function Prose({ text }) {
  return html`<${UserText} class="prose" text=${text} hasEmail ...${NO_NAMES} />`;
}
