// All entries of the outbox. Some have no other place: a first message, or a comment on a video that was deleted.
import { isGroup } from "../lib/groups.js";
import { t } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { FoldedText } from "../ui/folded.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty } from "../ui/lists.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";
import { SendStatus, useOutbox } from "../ui/unsent.js";

export function Unsent() {
  const entries = useOutbox();
  return html`
    <section class="conversation folder" aria-label=${t("outbox.title")}>
      <header class="bar">
        <${BackButton} parent="/messages" variant="plain back" />
        <h2>${t("outbox.title")}</h2>
      </header>
      <div class="scroll">
        ${entries.length === 0 && html`<${Empty} icon="check" title=${t("outbox.empty")} />`}
        <ul class="unsent">${entries.map((entry) => html`<${Row} key=${entry.key} entry=${entry} />`)}</ul>
      </div>
    </section>
  `;
}

/** @param {{ entry: OutboxEntry }} props */
function Row({ entry }) {
  const [collection, id] = entry.path.split("/");
  const isComment = collection === "videos";
  const time = new Date(entry.writtenAt).toISOString();
  const query = entry.linkKey ? `?key=${encodeURIComponent(entry.linkKey)}` : "";
  return html`
    <li>
      <a href="#/${isComment ? "video" : "messages"}/${id}${query}">
        <${Icon} name=${isComment ? "film" : isGroup(id) ? "people" : "person"} />
        <${UserLine} as="b" text=${entry.title || t(isComment ? "target.comment" : "target.message")} />
        <time datetime=${time}>${ago(time)}</time>
        <${Icon} name="forward" />
      </a>
      <${FoldedText} text=${entry.text} />
      <${SendStatus} entry=${entry} canCancel />
    </li>
  `;
}
