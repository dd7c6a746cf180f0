// The menu of a comment, and the dialog that edits it.
import { useLayoutEffect, useState } from "preact/hooks";

import { blockItem } from "./relations.js";
import { showReport } from "./report.js";
import { account, asUser, call, read } from "../lib/account.js";
import { checkUnchanged } from "../lib/edits.js";
import { newKey } from "../lib/keys.js";
import { change } from "../lib/records.js";
import { keep, readStored } from "../lib/store.js";
import { t } from "../lib/texts.js";
import { isOwn } from "../lib/video.js";
import { CompletingArea } from "../ui/completion.js";
import { CHARACTERS_MAX } from "../ui/composer.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { showDialog } from "../ui/later.js";
import { Menu, confirmFirst } from "../ui/menu.js";
import { closeModal, modal } from "../ui/modal.js";
import { isModerator } from "../ui/navigation.js";
import { showNotice } from "../ui/notice.js";

/** @param {Props} props */
export function CommentMenu({ comment, video }) {
  return html`<${Menu} title=${comment.text} items=${itemsOf({ comment, video })} />`;
}

/** @param {Props} props */
function itemsOf({ comment, video }) {
  const { id, author } = comment;
  const own = account.value?.id;
  const target = { video_id: video.id, comment_id: id };
  const run = async () => {
    try {
      if (!(await asUser(() => call("DELETE", `videos/${video.id}/comments/${id}`)))) return;
    } catch (failure) {
      if (!failure.isNotFound) throw failure;
    }
    showNotice(t("deleted"));
  };
  const title = t(comment.reply_count > 0 ? "confirmDeleteThread" : "confirmDelete");
  const confirmDelete = () => confirmFirst({ title, text: t("cannotUndo"), action: t("delete"), run });
  const moderate = () => showDialog("moderation/decision#Decision", { target, user: author, kinds: ["take_down"] });
  const method = comment.pinned ? "DELETE" : "PUT";
  const pin = () => asUser(() => call(method, `videos/${video.id}/comments/${id}/pin`, { key: newKey() }));
  const isOthers = own !== author.id;
  const edit = () => {
    modal.value = html`<${EditComment} comment=${comment} video=${video} />`;
  };
  return [
    !comment.reply_to &&
      isOwn(video) && { icon: "pin", text: t(comment.pinned ? "unpinComment" : "pinComment"), run: pin },
    !isOthers && video.comments_enabled && { icon: "pencil", text: t("editComment"), run: edit },
    (!isOthers || own === video.author.id) && {
      icon: "trash",
      text: t("deleteComment"),
      run: confirmDelete,
      isGrave: true,
    },
    isOthers && blockItem(author),
    isOthers && { icon: "flag", text: t("report.comment"), run: () => showReport("comment", target), isGrave: true },
    isOthers && isModerator.value && { icon: "shield", text: t("moderate"), run: moderate },
  ];
}

/** @param {Props} props */
function EditComment({ comment, video }) {
  // The edit survives a reload, until the dialog is closed.
  const draft = `draft.edit.${comment.id}`;
  const [initial] = useState(() => readStored(draft) ?? comment.text);
  const [seen] = useState(() => ({ text: readStored(`${draft}.seen`) ?? comment.text }));
  const onInput = ({ target }) => {
    keep(draft, target.value);
    keep(`${draft}.seen`, seen.text);
  };
  useLayoutEffect(() => {
    document.querySelector("dialog").querySelector("textarea")?.setSelectionRange(initial.length, initial.length);
    return () => {
      keep(draft, null);
      keep(`${draft}.seen`, null);
    };
  }, []);
  const save = async ({ text }) => {
    const path = /** @type {const} */ (`videos/${video.id}/comments/${comment.id}`);
    const body = { text: text.trim() };
    const send = async () => {
      checkUnchanged(body, seen, await read(path));
      return call("PATCH", path, { body, key: newKey() });
    };
    const edited = body.text !== comment.text && (await asUser(send));
    if (!edited) return;
    seen.text = edited.text;
    change(comment, { text: edited.text, mentions: edited.mentions, edited_at: edited.edited_at });
  };
  return html`
    <${Dialog} title=${t("editComment")} isSticky>
      <${Form} action=${t("save")} onSubmit=${save} onDone=${closeModal} isEditor>
        <${Field} label=${t("target.comment")} name="text" as=${CompletingArea} rows="4" maxlength=${CHARACTERS_MAX} required autofocus
          defaultValue=${initial} onInput=${onInput}
          hint=${comment.pinned && !isOwn(video) ? t("editUnpins") : undefined} />
      <//>
    <//>
  `;
}
