// The comments of a video, beside it or, on a phone, over its lower part. Each comment has one level of replies.
import { useEffect, useRef, useState } from "preact/hooks";

import { account, asUser, call, read } from "../lib/account.js";
import { keepUser, keepVideo, nameOf } from "../lib/records.js";
import { closePanel } from "../lib/route.js";
import { reachable } from "../lib/server.js";
import { useIsMissing } from "../lib/site.js";
import { useStore } from "../lib/store.js";
import { explain, short, t } from "../lib/texts.js";
import { ago, moment } from "../lib/times.js";
import { Composer } from "../ui/composer.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, joined, usePages } from "../ui/lists.js";
import { say } from "../ui/notice.js";

export function Comments({ video }) {
  const panel = useRef();
  const path = `videos/${video.id}/comments`;
  const comments = usePages(path, keepComment);
  // While a reply is written: the `comment` that it answers, and the `add` function of its thread.
  const [target, setTarget] = useState(null);
  const isReplyMissing = useIsMissing("replies");
  // After a failure, the count is merely out of date.
  const recount = () => read(`videos/${video.id}`).then(keepVideo, () => {});
  useEffect(() => {
    recount();
    const before = document.activeElement;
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
  /** Returns whether the comment is gone. */
  const remove = async (comment) => {
    if (!confirm(t(comment.reply_count ? "askDeleteThread" : "askDelete"))) return false;
    try {
      if (!(await asUser(() => call("DELETE", `${path}/${comment.id}`)))) return false;
    } catch (failure) {
      if (!failure.isNotFound) return say(explain(failure));
    }
    comments.setItems((items) => items.filter((item) => item.id !== comment.id));
    setTarget(null);
    recount();
    say(t("deleted"));
    return true;
  };
  const reply = (target) => (isReplyMissing ? say(t("upgrading")) : setTarget(target));

  const draft = `comment.${video.id}${target ? `.${target.comment.id}` : ""}`;
  return html`
    <div class="shade" onClick=${closePanel}></div>
    <aside class="panel" aria-label=${t("comments")} tabindex="-1" ref=${panel}>
      <header>
        <h2>${t("comments")} <small>${short(video.comment_count)}</small></h2>
        <button class="plain" aria-label=${t("close")} onClick=${closePanel}><${Icon} name="close" /></button>
      </header>
      <div class="scroll" tabindex="0" role="region" aria-label=${t("comments")}>
        ${comments.isComplete && comments.items.length === 0 && html`
          <${Empty} title=${t("noComments")} hint=${t("noCommentsHint")} />
        `}
        <ul class="comments">
          ${comments.items.map((comment) => html`
            <${Thread} key=${comment.id} comment=${comment} video=${video} onReply=${reply} onDelete=${remove} />
          `)}
        </ul>
        <${ListEnd} ...${comments} />
      </div>
      <${Composer} key=${draft} name=${draft} label=${t(target ? "writeReply" : "writeComment")} send=${send}
        isFocused=${target}>
        ${target && html`
          <p class="replying">
            <span>${t("replyingTo", { name: nameOf(target.comment.author) })}</span>
            <button type="button" class="link" onClick=${() => setTarget(null)}>${t("cancel")}</button>
          </p>
        `}
      <//>
    </aside>
  `;
}

function Thread({ comment, video, onReply, onDelete }) {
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
  const remove = async (reply) => {
    if (!(await onDelete(reply))) return;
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
      <${Comment} comment=${comment} video=${video} onReply=${() => onReply({ comment, add })}
        onDelete=${() => onDelete({ ...comment, reply_count: count })} />
      <div class="replies">
        ${shown.map((reply) => html`
          <${Comment} key=${reply.id} comment=${reply} video=${video} onReply=${() => onReply({ comment: reply, add })}
            onDelete=${() => remove(reply)} />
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

function Comment({ comment: { author, text, created_at }, video, onReply, onDelete }) {
  const own = useStore(account)?.id;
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
        <p>${text}</p>
        <small>
          <time datetime=${created_at} title=${moment(created_at)}>${ago(created_at)}</time>
          <button onClick=${onReply}>${t("reply")}</button>
        </small>
      </div>
      ${(own === author.id || own === video.author.id) && html`
        <button class="plain" aria-label=${t("deleteComment")} onClick=${onDelete}><${Icon} name="trash" /></button>
      `}
    </div>
  `;
}

function keepComment(comment) {
  return { ...comment, author: keepUser(comment.author) };
}
