// The dialog that lists the keyboard shortcuts of feed/keys.js.
import { t } from "../lib/texts.js";
import { Dialog } from "../ui/dialog.js";
import { html } from "../ui/html.js";

export function Shortcuts() {
  const rows = [
    [t("previous"), "↑", "K"],
    [t("next"), "↓", "J"],
    [t("shortcuts.pause"), t("shortcuts.space")],
    [t("shortcuts.seek"), "←", "→"],
    [t("shortcuts.speed"), "<", ">"],
    [t("shortcuts.sound"), "M"],
    [t("fullscreen"), "F"],
    [t("like"), "L"],
    [t("comments"), "C"],
    [t("shortcuts"), "?"],
  ];
  return html`
    <${Dialog} title=${t("shortcuts")} isSheet>
      <ul class="shortcuts">
        ${rows.map(([text, ...keys]) => html`<li><span>${text}</span>${keys.map((key) => html`<kbd>${key}</kbd>`)}</li>`)}
      </ul>
    <//>
  `;
}
