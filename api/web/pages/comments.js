// The comments of a video, beside it or, on a phone, over its lower part. Each comment has one level of replies.
import { useEffect, useRef, useState } from "preact/hooks";

import { blockItem } from "./relations.js";
import { showReport } from "./report.js";
import { account, asUser, call } from "../lib/account.js";
import { cacheUser, nameOf, useRecords } from "../lib/records.js";
import { closePanel } from "../lib/route.js";
import { reachable } from "../lib/server.js";
import { explain, short, t } from "../lib/texts.js";
import { ago, moment } from "../lib/times.js";
import { reloadVideo } from "../lib/video.js";
import { showDecision } from "../moderation/decision.js";
import { Composer } from "../ui/composer.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Linked } from "../ui/linked.js";
import { Empty, ListEnd, joined, usePages } from "../ui/lists.js";
import { confirmFirst, showMenu } from "../ui/menu.js";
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
          ${comments.items.filter(isShown).map((comment) => html`
            <${Thread} key=${comment.id} comment=${comment} video=${video} onReply=${reply} onGone=${onGone} />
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
function Thread({ comment, video, onReply, onGone }) {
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
      <${Comment} comment=${{ ...comment, reply_count: count }} video=${video}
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
function Comment({ comment, video, onReply, onGone }) {
  const { author, text, created_at } = comment;
  return html`
    <div class="comment">
      <a href="#/user/${author.id}" tabindex="-1" aria-hidden="true">
        <img class="avatar" src=${reachable(author.avatar_url)} alt="" />
      </a>
      <div>
        <div class="byline">
          <a class="author" href="#/user/${author.id}">${nameOf(author)}</a>
          ${author.id === video.author.id && html`<span class="tag">${t("creator")}</span>`}
        </div>
        <p><${Linked} ...${comment} /></p>
        <small>
          <time datetime=${created_at} title=${moment(created_at)}>${ago(created_at)}</time>
          ${video.comments_enabled && html`<button onClick=${onReply}>${t("reply")}</button>`}
        </small>
      </div>
      <button class="plain" aria-label=${t("commentActions", { name: nameOf(author) })}
        onClick=${() => showMenu(text, itemsOf(comment, video, onGone))}><${Icon} name="dots" /></button>
    </div>
  `;
}

function itemsOf(comment, video, onGone) {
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
  const title = t(comment.reply_count ? "confirmDeleteThread" : "confirmDelete");
  const confirmDelete = () => confirmFirst({ title, text: t("cannotUndo"), action: t("delete"), run });
  const moderate = () => showDecision({ target, user: author, kinds: ["take_down"], onDone: onGone });
  const isOthers = own !== author.id;
  return [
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
  return { ...comment, author: cacheUser(comment.author) };
}
