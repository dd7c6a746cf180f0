// The field for a new user name.
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { NameField } from "./form.js";
import { html } from "./html.js";
import { mentionableName } from "../lib/names.js";
import { t } from "../lib/texts.js";

/**
 * A `NameField` that replaces a name that cannot be mentioned, when the user leaves it, unless they type it a
 * second time. With `keepsTyped`, the form has the replaced one as `display_name`.
 * While `isNew` is false, the field names an existing account, as typed.
 * @param {Props} props
 */
export function NewNameField({ isNew = true, keepsTyped = false, hint, ...input }) {
  const [replaced, setReplaced] = useState("");
  const [isKept, setKept] = useState(false);
  const displayName = useRef(null);
  const field = () => displayName.current.form.elements.namedItem("name");
  const setName = (name, typed) => {
    field().value = name;
    // Enter submits the form before the next render.
    displayName.current.value = keepsTyped ? typed : "";
    field().dispatchEvent(new Event("input", { bubbles: true }));
    setReplaced(typed);
  };
  const propose = () => {
    const typed = field().value.trim();
    const proposal = mentionableName(typed);
    const isRepeated = typed !== "" && typed === replaced;
    setKept(isRepeated);
    if (proposal === typed || isRepeated) return false;
    setName(proposal, typed);
    return true;
  };
  // The user must see the proposal before it is submitted.
  const onKeyDown = (event) => {
    if (event.key === "Enter" && !event.isComposing && propose()) event.preventDefault();
  };
  useLayoutEffect(() => {
    if (isNew) propose();
    else if (replaced) setName(replaced, "");
  }, [isNew]);
  const proposed = keepsTyped ? "nameProposedKept" : "nameProposed";
  const explanation = replaced && t(isKept ? "nameUnmentionable" : proposed, { name: replaced });
  return html`
    <${NameField} hint=${explanation || hint} ...${input} ...${isNew && { onChange: propose, onKeyDown }} />
    <input type="hidden" name="display_name" ref=${displayName} />
  `;
}
