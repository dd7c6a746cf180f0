// Menus of actions, confirmations, and rows that lead to other pages.
import { Dialog } from "./dialog.js";
import { Form } from "./form.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { closeModal, modal, replaceModal } from "./modal.js";
import { showNotice } from "./notice.js";
import { UserLine } from "./text.js";
import { explain, t } from "../lib/texts.js";

/** The names of the unfinished calls of `attemptOnce`. */
const running = new Set();

export function Menu({ title, items, children }) {
  const heading = html`<${UserLine} as="span" dir=${null} text=${title} />`;
  return html`<${Dialog} title=${title} heading=${heading} isSheet>${children}<${Options} items=${items} /><//>`;
}

/** Each of the `items` is `{ icon, text, run, isGrave }`; falsy ones are skipped. A failure of `run` becomes a notice. */
export function Options({ items }) {
  const choose = async (run) => {
    closeModal();
    await attempt(run);
  };
  return html`
    <ul class="menu options">
      ${items.filter(Boolean).map(
        ({ icon, text, run, isGrave }) => html`
        <li key=${text}>
          <button class=${isGrave ? "is-grave" : ""} onClick=${() => choose(run)}>
            <${Icon} name=${icon} /><b>${text}</b>
          </button>
        </li>
      `,
      )}
    </ul>
  `;
}

export function showMenu(title, items) {
  modal.value = html`<${Menu} title=${title} items=${items} />`;
}

/** Calls `run`, and shows its failure as a notice. */
export async function attempt(run) {
  try {
    await run();
  } catch (failure) {
    showNotice(explain(failure));
  }
}

/** Like `attempt`, but does nothing while another call with this `name` is running, as after a double tap. */
export async function attemptOnce(name, run) {
  if (running.has(name)) return;
  running.add(name);
  await attempt(run);
  running.delete(name);
}

/**
 * Asks before calling `run`. `action` is the text of its button, and `children` follow `text`. If `run` fails, the dialog
 * stays and reports why.
 */
export function confirmFirst(question) {
  replaceModal(html`<${Confirmation} key="question" ...${question} />`);
}

export function Confirmation({ title, text, action, run, children = null }) {
  return html`
    <${Dialog} title=${title}>
      <${Form} action=${action} onSubmit=${() => run()} onDone=${closeModal}>
        ${text && html`<p class="hint">${text}</p>`}
        ${children}
      <//>
      <button class="button cancel" autofocus onClick=${closeModal}>${t("cancel")}</button>
    <//>
  `;
}

/** A row of a `.menu` list that leads to the route `to`. `count` is shown as a badge. */
export function LinkRow({ to, icon, text, value, count, isCurrent, isOnlyOnPhone }) {
  return html`
    <li class=${isOnlyOnPhone ? "on-phone" : undefined}>
      <a href="#/${to}" aria-current=${isCurrent ? "page" : undefined}>
        <${Icon} name=${icon} /><b>${text}</b><small>${value}</small>
        ${count > 0 && html`<em>${count > 99 ? "99+" : count}</em>`}
        <${Icon} name="forward" />
      </a>
    </li>
  `;
}
