// The words and hashtags that hide a video from the user's feeds.
import { useState } from "preact/hooks";

import { call, inOrder } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { explain, t } from "../lib/texts.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, useResource } from "../ui/lists.js";
import { attempt } from "../ui/menu.js";

const CHARACTERS_MAX = 50;

export function MutedWords() {
  const loaded = useResource("me/feed-preferences");
  // Each has a `word`, and a `failure` once its request has failed.
  const [unsaved, setUnsaved] = useState([]);
  if (!loaded.value) return html`<${ListEnd} ...${loaded} />`;
  const words = loaded.value.muted_words ?? [];
  const save = (edit) => {
    const send = async () => {
      // Another device may have changed the list.
      const { muted_words = [] } = await call("GET", "me/feed-preferences");
      await call("PATCH", "me/feed-preferences", { body: { muted_words: edit(muted_words) }, key: newKey() });
    };
    return inOrder("me/feed-preferences", send);
  };
  // It does not wait, so that the next word can be typed and submitted while this one is saved.
  const add = ({ muted_words: typed }, form) => {
    const word = typed.trim();
    const others = (entries) => entries.filter((entry) => entry.word !== word);
    form.reset();
    setUnsaved((entries) => [...others(entries), { word }]);
    save((words) => [...new Set([...words, word])]).then(
      () => setUnsaved(others),
      (failure) => setUnsaved((entries) => [...others(entries), { word, failure }]),
    );
  };
  const pending = unsaved.filter(({ word, failure }) => !failure && !words.includes(word));
  const problem = ({ word, failure }) =>
    failure && html`<p class="problem" role="alert">${t("mutedWords.failed", { word, reason: explain(failure) })}</p>`;
  const remove = (word) => attempt(() => save((words) => words.filter((other) => other !== word)));
  return html`
    <${Form} action=${t("mutedWords.add")} onSubmit=${add}>
      <p class="hint">${t("mutedWords.hint")}</p>
      <${Field} label=${t("mutedWords.field")} hint=${t("mutedWords.example")} name="muted_words" required
        maxlength=${CHARACTERS_MAX} autocomplete="off" autocapitalize="none" />
      ${unsaved.map(problem)}
    <//>
    ${words.length + pending.length === 0 && html`<${Empty} icon="hash" title=${t("mutedWords.none")} />`}
    <ul class="chips words">
      ${words.map(
        (word) => html`
        <li key=${word}>
          ${word}
          <button class="plain" aria-label="${t("unmute")} ${word}" onClick=${() => remove(word)}><${Icon} name="close" /></button>
        </li>
      `,
      )}
      ${pending.map(({ word }) => html`<li key=${word} aria-busy="true">${word}</li>`)}
    </ul>
  `;
}
