// The words and hashtags that hide a video from the user's feeds.
import { call, inOrder } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { t } from "../lib/texts.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, useResource } from "../ui/lists.js";
import { attempt } from "../ui/menu.js";

const CHARACTERS_MAX = 50;

export function MutedWords() {
  const loaded = useResource("me/feed-preferences");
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
  const add = async ({ muted_words: word }, form) => {
    // The user may type the next word while this one is saved.
    form.reset();
    await save((words) => [...new Set([...words, word.trim()])]).catch((failure) => {
      form.elements.muted_words.value ||= word;
      throw failure;
    });
  };
  const remove = (word) => attempt(() => save((words) => words.filter((other) => other !== word)));
  return html`
    <${Form} action=${t("mutedWords.add")} onSubmit=${add}>
      <p class="hint">${t("mutedWords.hint")}</p>
      <${Field} label=${t("mutedWords.field")} hint=${t("mutedWords.example")} name="muted_words" required
        maxlength=${CHARACTERS_MAX} autocomplete="off" autocapitalize="none" />
    <//>
    ${words.length === 0 && html`<${Empty} icon="hash" title=${t("mutedWords.none")} />`}
    <ul class="chips words">
      ${words.map(
        (word) => html`
        <li key=${word}>
          ${word}
          <button class="plain" aria-label="${t("unmute")} ${word}" onClick=${() => remove(word)}><${Icon} name="close" /></button>
        </li>
      `,
      )}
    </ul>
  `;
}
