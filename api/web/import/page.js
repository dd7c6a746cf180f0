// The import page: the choice of files, what was found in them, and the progress.
import { useState } from "preact/hooks";

import { choose, edit, job, nextBatch, progress, reset, review, start } from "./job.js";
import { audienceOf, textsOf } from "./plan.js";
import { groupBy } from "./values.js";
import { account } from "../lib/account.js";
import { site } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, sizeOf, t } from "../lib/texts.js";
import { day } from "../lib/times.js";
import { AUDIENCES } from "../lib/video.js";
import { Limits } from "../pages/quota.js";
import { Suspension } from "../pages/suspension.js";
import { Select } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon, Spinner } from "../ui/icon.js";
import { Invitation } from "../ui/invitation.js";
import { Empty, ListEnd } from "../ui/lists.js";
import { Subpage } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

const SOURCES = ["Instagram", "YouTube", "TikTok", "PeerTube", "Loops", "Mastodon", "yin"];
/** Long lists are drawn in steps of so many rows. */
const ROWS = 100;
const STEPS = { choosing: Choosing, reading: Reading, reviewing: Reviewing, sending: Sending, done: Done };

export function Import() {
  const own = useStore(account);
  const current = useStore(job);
  const hasLimits = Boolean(useStore(site));
  if (!own) return html`<${Invitation} icon="plus" text=${t("logInToUpload")} />`;
  return html`
    <${Subpage} title=${t("import")} parent="/upload" key=${current.step}>
      <${Suspension} />
      <div class="stack import">
        ${current.failure && html`<p class="problem" role="alert">${explain(current.failure)}</p>`}
        ${hasLimits ? html`<${STEPS[current.step]} ...${current} />` : html`<${Spinner} />`}
      </div>
    <//>
  `;
}

function Choosing() {
  const [isOver, setOver] = useState(false);
  const take = ({ files }) => files.length > 0 && choose([...files]);
  const drag = (event) => {
    event.preventDefault();
    setOver(event.type === "dragover");
    if (event.type === "drop") take(event.dataTransfer);
  };
  const input = (more) =>
    html`<input type="file" class="off-screen" onChange=${({ target }) => take(target)} ...${more} />`;
  return html`
    <p class="hint">${t("import.hint")}</p>
    <label class="chooser ${isOver ? "is-over" : ""}" onDragOver=${drag} onDragLeave=${drag} onDrop=${drag}>
      ${input({ multiple: true })}
      <${Icon} name="archive" /><b>${t("import.choose")}</b><small>${t("import.chooseHint")}</small>
    </label>
    <label class="button">${input({ webkitdirectory: true })}${t("import.chooseFolder")}</label>
    <${Limits} />
    <p class="note"><${Icon} name="lock" />${t("import.local")}</p>
    <h2>${t("import.how")}</h2>
    <div class="folds">
      ${SOURCES.map(
        (name) => html`
        <${Fold} title=${name === "yin" ? t("import.otherSite") : name}>
          <p>${t(`import.from.${name}`)}</p>
          ${name === "TikTok" && html`<code>yt-dlp --write-info-json --write-subs https://www.tiktok.com/@NAME</code>`}
        <//>
      `,
      )}
    </div>
  `;
}

function Reading() {
  return html`
    <div class="empty">
      <${Spinner} /><p>${t("import.reading")}</p><button class="button" onClick=${reset}>${t("cancel")}</button>
    </div>
  `;
}

function Reviewing({ items, links, known, skipped, usage, choices }) {
  const open = items.filter((item) => !item.isDone);
  const done = known + items.length - open.length;
  const { fitting, exceeded } = nextBatch();
  const free = (name) => Math.max(0, site.value.quotas[name] - usage[name]);
  const isAll = open.every((item) => !item.isExcluded);
  const toggleAll = () => exclude(open, isAll);
  return html`
    <header>
      <h2 role="status">${open.length > 0 ? t("import.found", { count: open.length }) : t(links.length > 0 ? "import.notYet" : "import.nothing")}</h2>
      <button class="button small" onClick=${reset}>${t("import.otherFiles")}</button>
    </header>
    ${done > 0 && html`<p class="note"><${Icon} name="check" />${t("import.known", { count: done })}</p>`}
    ${exceeded.map((name) => html`<${Warning} text=${t(`import.over.${name}`, { count: free(name), size: sizeOf(free(name)) })} />`)}
    ${links.length > 0 && html`<${Links} links=${links} />`}
    <${Audiences} videos=${open.map((item) => item.video)} choices=${choices} />
    <${Skipped} skipped=${skipped} isOpen=${items.length + links.length + known === 0} />
    ${
      open.length > 0 &&
      html`
      <div>
        <label class="select-all">
          <input type="checkbox" checked=${isAll} onChange=${toggleAll} />${t("selectAll")}
          <small>${sizeOf(bytesOf(open.filter((item) => !item.isExcluded)))}</small>
        </label>
        <${Items} items=${open} isSelectable />
      </div>
      <div class="dock">
        <button class="button main" disabled=${fitting.length === 0} onClick=${start}>
          ${t("import.start", { count: fitting.length })}
        </button>
      </div>
    `
    }
  `;
}

function Audiences({ videos, choices }) {
  const offered = Object.keys(AUDIENCES);
  const choice = (name, count, audiences) =>
    count > 0 &&
    html`
    <${Select} label=${t(`import.${name}`, { count })} hint=${t(`import.${name}Hint`)} value=${choices[name] ?? "private"}
      options=${audiences.map((it) => [it, t(`audience.${it}`)])} onChange=${(it) => edit({ choices: { ...choices, [name]: it } })} />
  `;
  return html`
    ${videos.some((it) => it.may_be_uncut) && html`<${Warning} text=${t("import.uncut")} />`}
    ${videos.some((it) => it.is_own_part) && html`<${Warning} text=${t("import.ownParts")} />`}
    ${choice("unknown", videos.filter((it) => it.audience === "unknown").length, offered)}
    ${choice("followers", videos.filter((it) => it.was_for_followers).length, ["followers", "private"])}
  `;
}

function Links({ links }) {
  return html`
    <section class="card">
      <h2>${t("import.links", { count: links.length })}</h2>
      <p class="hint">${t("import.linksHint")}</p>
      <code>yt-dlp -a links.txt -o "%(webpage_url_basename)s.mp4"</code>
      <a class="button" download="links.txt" href="data:text/plain;charset=utf-8,${encodeURIComponent(`${links.join("\n")}\n`)}">
        <${Icon} name="download" />${t("import.saveLinks")}
      </a>
    </section>
  `;
}

function Skipped({ skipped, isOpen }) {
  const reason = ([name, entries]) => html`
    <p><b>${t(`import.skip.${name}`)}</b></p>
    <ul>
      ${entries.slice(0, ROWS).map(({ name }) => name && html`<li>${name}</li>`)}
      ${entries.length > ROWS && html`<li>${t("import.more", { count: entries.length - ROWS })}</li>`}
    </ul>
  `;
  return (
    skipped.length > 0 &&
    html`
    <div class="folds">
      <${Fold} title=${t("import.skipped", { count: skipped.length })} isOpen=${isOpen}>
        ${[...groupBy(skipped, (it) => it.reason)].sort((one, other) => one[1].length - other[1].length).map(reason)}
      <//>
    </div>
  `
  );
}

function Sending({ batch, current }) {
  return html`<${Progress} batch=${batch} at=${Math.max(0, batch.indexOf(current))} /><${Items} items=${batch} />`;
}

function Progress({ batch, at }) {
  const { sent = 0, isWaiting, waitsFor } = useStore(progress);
  const value = bytesOf(batch.slice(0, at)) + sent;
  const max = bytesOf(batch);
  return html`
    <section class="card">
      <header>
        <h2 role="status">${isWaiting ? t(`outbox.${waitsFor}`) : t("import.sending", { number: at + 1, count: batch.length })}</h2>
        <button class="button small" onClick=${() => review()}>${t("import.pause")}</button>
      </header>
      <progress value=${value} max=${max} aria-label=${t("import")}></progress>
      <small>${t("upload.part", { sent: sizeOf(value), size: sizeOf(max) })}</small>
      <p class="hint">${t("import.keepOpen")}</p>
    </section>
  `;
}

function Done({ items, batch }) {
  const count = items.filter((item) => item.isDone).length;
  const left = items.filter((item) => !item.isDone && !item.isExcluded).length;
  const hint = t(batch.some((item) => item.status === "held") ? "import.heldHint" : "import.doneHint");
  return html`
    <div role="status">
      <${Empty} icon=${count > 0 ? "check" : "warning"} title=${t("import.done", { count })} hint=${count > 0 && hint}>
        <div class="buttons">
          <a class="button main" href="#/videos" onClick=${() => left === 0 && reset()}>${t("own")}</a>
          <button class="button" onClick=${reset}>${t("import.again")}</button>
        </div>
      <//>
    </div>
    ${
      left > 0 &&
      html`
      <header>
        <h2>${t("import.left", { count: left })}</h2>
        <button class="button small" onClick=${() => review()}>${t("retry")}</button>
      </header>
    `
    }
    <${Items} items=${items.filter((item) => item.failure || item.warning || item.declaresAi)} />
  `;
}

function Items({ items, isSelectable }) {
  const [shown, setShown] = useState(ROWS);
  return html`
    <ul class="video-rows">
      ${items.slice(0, shown).map((item) => html`<${Item} key=${item.video.key} item=${item} isSelectable=${isSelectable} />`)}
    </ul>
    ${shown < items.length && html`<${ListEnd} more=${() => setShown(shown + ROWS)} />`}
  `;
}

function Item({ item, isSelectable }) {
  const { video, file, failure, warning, isDone, isExcluded } = item;
  const audience = item.audience ?? audienceOf(video, job.value.choices ?? {});
  const problem = failure
    ? failure.isUnreadable
      ? t("import.skip.damaged")
      : explain(failure)
    : warning && t(warning);
  let mark = html`<${Icon} name=${isDone ? "check" : failure ? "warning" : "clock"} />`;
  if (item === job.value.current) mark = html`<i class="spinner"></i>`;
  if (isSelectable)
    mark = html`<input type="checkbox" checked=${!isExcluded} onChange=${() => exclude([item], !isExcluded)} />`;
  return html`
    <li class=${isDone ? "is-done" : ""}>
      <${isSelectable ? "label" : "div"}>
        ${mark}
        <span>
          <${UserLine} as="b" text=${textsOf(video).title} />
          <small>
            <${Icon} name=${AUDIENCES[audience]} />
            ${[t(`audience.${audience}`), video.time && day(video.time), sizeOf(file.size)].filter(Boolean).join(" · ")}
          </small>
          ${item.declaresAi && html`<small>${t("upload.aiDeclared")}</small>`}
          ${problem && html`<small class="is-grave">${problem}</small>`}
        </span>
      <//>
    </li>
  `;
}

function Fold({ title, isOpen, children }) {
  return html`<details open=${isOpen}><summary>${title}<${Icon} name="down" /></summary><div>${children}</div></details>`;
}

function Warning({ text }) {
  return html`<div class="warning" role="alert"><${Icon} name="warning" /><p>${text}</p></div>`;
}

function exclude(items, isExcluded) {
  for (const item of items) item.isExcluded = isExcluded;
  edit();
}

function bytesOf(items) {
  return items.reduce((sum, item) => sum + item.file.size, 0);
}
