// The comments of a video, beside it or, on a phone, over its lower part. Each comment has one level of replies.
import { useEffect, useRef, useState } from "preact/hooks";

import { blockItem } from "./relations.js";
import { showReport } from "./report.js";
import { account, asUser, call } from "../lib/account.js";
import { newKey } from "../lib/keys.js";
import { likeComment } from "../lib/reactions.js";
import { cacheUser, change, nameOf, useRecords } from "../lib/records.js";
import { closePanel } from "../lib/route.js";
import { reachable } from "../lib/server.js";
import { hasFeature, useFeature } from "../lib/site.js";
import { explain, short, t } from "../lib/texts.js";
import { ago, moment } from "../lib/times.js";
import { isOwn, reloadVideo } from "../lib/video.js";
import { showDecision } from "../moderation/decision.js";
import { CHARACTERS_MAX, Composer } from "../ui/composer.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Linked } from "../ui/linked.js";
import { Empty, ListEnd, joined, usePages } from "../ui/lists.js";
import { confirmFirst, showMenu } from "../ui/menu.js";
import { closeModal, modal } from "../ui/modal.js";
import { isModerator } from "../ui/navigation.js";
import { showNotice } from "../ui/notice.js";

/** @param {Props} props */
export function Comments({ video }) {
  const panel = useRef(null);
  useRecords();
  const path = `videos/${video.id}/comments`;
  const comments = usePages(path, keepComment);
  // While a reply is written: the `comment` that it replies to, and the `add` function of its thread.
  const [target, setTarget] = useState(null);
  const recount = () => reloadVideo(video);
  useEffect(() => {
    recount();
    const before = /** @type {HTMLElement} */ (document.activeElement);
    panel.current.focus();
    return () => before?.focus?.({ preventScroll: true });
  }, []);

  const send = async (text, key) => {
    const posted = await asUser(() => call("POST", path, { body: { text, reply_to: target?.comment.id }, key }));
    if (!posted) return false;
    const comment = keepComment(posted);
    if (target) target.add(comment);
    else comments.setItems((items) => joined([comment], items));
    setTarget(null);
    recount();
    return true;
  };
  const onGone = (comment) => {
    comments.remove(comment);
    setTarget(null);
    recount();
  };
  const reply = (target) => setTarget(target);
  const pin = async (comment, isOn) => {
    const before = comments.items.find(({ pinned }) => pinned);
    const show = (chosen) => [before, comment].forEach((it) => it && change(it, { pinned: it === chosen }));
    show(isOn && comment);
    if (isOn) panel.current?.querySelector(".scroll").scrollTo(0, 0);
    let response;
    try {
      response = await asUser(() => call(isOn ? "PUT" : "DELETE", `${path}/${comment.id}/pin`, { key: newKey() }));
    } finally {
      if (!response) show(before);
    }
  };

  return html`
    <div class="shade" onClick=${closePanel}></div>
    <aside class="panel" aria-label=${t("comments")} tabindex="-1" ref=${panel}>
      <header>
        <h2>${t("comments")} <small>${short(video.comment_count)}</small></h2>
        <button class="plain" aria-label=${t("close")} onClick=${closePanel}><${Icon} name="close" /></button>
      </header>
      <div class="scroll" tabindex="0" role="region" aria-label=${t("comments")}>
        ${comments.isEmpty && html`
          <${Empty} title=${t("noComments")} hint=${video.comments_enabled && t("noCommentsHint")} />
        `}
        <ul class="comments">
          ${comments.items.filter(isShown).sort((one, other) => other.pinned - one.pinned).map((comment) => html`
            <${Thread} key=${comment.id} comment=${comment} video=${video} onReply=${reply} onGone=${onGone} onPin=${pin} />
          `)}
        </ul>
        <${ListEnd} ...${comments} />
      </div>
      <${Writing} video=${video} target=${target} send=${send} onCancel=${() => setTarget(null)} />
    </aside>
  `;
}

/** @param {Props} props */
function Writing({ video, target, send, onCancel }) {
  if (!video.comments_enabled) return html`<p class="footnote">${t("commentsOff")}</p>`;
  const draft = `comment.${video.id}${target ? `.${target.comment.id}` : ""}`;
  return html`
    <${Composer} key=${draft} name=${draft} label=${t(target ? "writeReply" : "writeComment")} send=${send}
      quota="comments" isFocused=${target}>
      ${target && html`
        <p class="replying">
          <span>${t("replyingTo", { name: nameOf(target.comment.author) })}</span>
          <button type="button" class="link" onClick=${onCancel}>${t("cancel")}</button>
        </p>
      `}
    <//>
  `;
}

/** @param {Props} props */
function Thread({ comment, video, onReply, onGone, onPin }) {
  const replies = usePages(`videos/${video.id}/comments/${comment.id}/replies`, keepComment);
  // Replies written here follow the loaded ones until their page is loaded.
  const [written, setWritten] = useState([]);
  const [count, setCount] = useState(comment.reply_count);
  const [isLoading, setLoading] = useState(false);
  const shown = joined(replies.items, written);
  const hidden = replies.isComplete ? 0 : count - shown.length;

  const add = (reply) => {
    setWritten((written) => joined(written, [reply]));
    setCount((count) => count + 1);
  };
  const remove = (reply) => {
    onGone(reply);
    for (const set of [replies.setItems, setWritten]) set((items) => items.filter((item) => item.id !== reply.id));
    setCount((count) => count - 1);
  };
  const more = async () => {
    setLoading(true);
    await replies.more();
    setLoading(false);
  };
  return html`
    <li>
      <${Comment} comment=${comment} video=${video} hasReplies=${count > 0} onPin=${onPin}
        onReply=${() => onReply({ comment, add })} onGone=${() => onGone(comment)} />
      <div class="replies">
        ${shown.filter(isShown).map((reply) => html`
          <${Comment} key=${reply.id} comment=${reply} video=${video} onReply=${() => onReply({ comment: reply, add })}
            onGone=${() => remove(reply)} />
        `)}
        ${replies.failure && html`<p class="problem" role="alert">${explain(replies.failure)}</p>`}
        ${hidden > 0 && html`
          <button class="unfold" disabled=${isLoading} onClick=${more}>
            ${t(shown.length ? "moreReplies" : "showReplies", { count: hidden })}
          </button>
        `}
      </div>
    </li>
  `;
}

/** @param {Props} props */
function Comment({ comment, video, onReply, ...menu }) {
  const { author, text, created_at, edited_at, liked, like_count } = comment;
  return html`
    <div class="comment">
      <a href="#/user/${author.id}" tabindex="-1" aria-hidden="true">
        <img class="avatar" src=${reachable(author.avatar_url)} alt="" />
      </a>
      <div>
        <div class="byline">
          <a class="author" href="#/user/${author.id}">${nameOf(author)}</a>
          ${author.id === video.author.id && html`<span class="tag">${t("creator")}</span>`}
          ${comment.pinned && html`<span class="tag pinned"><${Icon} name="pin" />${t("pinned")}</span>`}
        </div>
        <p><${Linked} ...${comment} /></p>
        <small>
          <time datetime=${created_at} title=${moment(created_at)}>${ago(created_at)}</time>
          ${edited_at && html`<span class="edited" title=${moment(edited_at)}>${t("edited")}</span>`}
          ${video.comments_enabled && html`<button onClick=${onReply}>${t("reply")}</button>`}
          ${useFeature("everyday") && html`
            <button class="like" aria-pressed=${liked} onClick=${() => likeComment(video, comment, !liked)}>
              <${Icon} name="heart" /><span class="off-screen">${t("likeComment", { name: nameOf(author) })}</span>
              ${like_count > 0 && ` ${short(like_count)}`}
            </button>
          `}
        </small>
      </div>
      <button class="plain" aria-label=${t("commentActions", { name: nameOf(author) })}
        onClick=${() => showMenu(text, itemsOf({ comment, video, ...menu }))}><${Icon} name="dots" /></button>
    </div>
  `;
}

/** @param {Props} props */
function EditComment({ comment, video }) {
  const save = async ({ text }) => {
    const send = () => call("PATCH", `videos/${video.id}/comments/${comment.id}`, { body: { text: text.trim() }, key: newKey() });
    const edited = text.trim() !== comment.text && (await asUser(send));
    if (edited) change(comment, keepComment(edited));
    closeModal();
  };
  return html`
    <${Dialog} title=${t("editComment")} isSticky>
      <${Form} action=${t("save")} onSubmit=${save}>
        <${Field} label=${t("target.comment")} name="text" rows="4" maxlength=${CHARACTERS_MAX} required autofocus
          defaultValue=${comment.text} hint=${comment.pinned && !isOwn(video) ? t("editUnpins") : undefined} />
      <//>
    <//>
  `;
}

/**
 * Replies have no `onPin`.
 * @param {Props} props
 */
function itemsOf({ comment, video, hasReplies, onGone, onPin }) {
  const { id, author } = comment;
  const own = account.value?.id;
  const target = { video_id: video.id, comment_id: id };
  const run = async () => {
    try {
      if (!(await asUser(() => call("DELETE", `videos/${video.id}/comments/${id}`)))) return;
    } catch (failure) {
      if (!failure.isNotFound) throw failure;
    }
    onGone();
    showNotice(t("deleted"));
  };
  const title = t(hasReplies ? "confirmDeleteThread" : "confirmDelete");
  const confirmDelete = () => confirmFirst({ title, text: t("cannotUndo"), action: t("delete"), run });
  const moderate = () => showDecision({ target, user: author, kinds: ["take_down"], onDone: onGone });
  const isOthers = own !== author.id;
  const edit = () => { modal.value = html`<${EditComment} comment=${comment} video=${video} />`; };
  const canChange = hasFeature("everyday");
  return [
    canChange && onPin && isOwn(video)
      && { icon: "pin", text: t(comment.pinned ? "unpinComment" : "pinComment"), run: () => onPin(comment, !comment.pinned) },
    canChange && !isOthers && video.comments_enabled && { icon: "pencil", text: t("editComment"), run: edit },
    (!isOthers || own === video.author.id) && { icon: "trash", text: t("deleteComment"), run: confirmDelete, isGrave: true },
    isOthers && blockItem(author),
    isOthers && { icon: "flag", text: t("report.comment"), run: () => showReport("comment", target), isGrave: true },
    isOthers && isModerator.value && { icon: "shield", text: t("moderate"), run: moderate },
  ];
}

/** The server omits the comments of blocked users, but these were loaded before the block. */
function isShown(comment) {
  return !comment.author.blocked;
}

function keepComment(comment) {
  return { liked: false, like_count: 0, pinned: false, mentions: [], ...comment, author: cacheUser(comment.author) };
}
