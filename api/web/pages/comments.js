// The comments of a video, beside it or, on a phone, over its lower part. Each comment has one level of replies.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { account } from "../lib/account.js";
import { markCommentRead } from "../lib/activity.js";
import { onChanges } from "../lib/changes.js";
import {
  commentOrder,
  commentsOf,
  inFirstOrder,
  ownCommentsOn,
  ownRepliesTo,
  repliesTo,
  threadOf,
} from "../lib/comments.js";
import { isOneWord } from "../lib/names.js";
import { enqueue, isListed, newestId } from "../lib/outbox.js";
import { likeComment } from "../lib/reactions.js";
import { hostOf, knownUser, nameOf, useRecords } from "../lib/records.js";
import { closePanel } from "../lib/route.js";
import { useFeature } from "../lib/site.js";
import { keep, readStored, useStore } from "../lib/store.js";
import { explain, short, t } from "../lib/texts.js";
import { ago, moment } from "../lib/times.js";
import { reloadVideo } from "../lib/video.js";
import { useKept } from "../lib/visits.js";
import { Avatar, hasPhoto } from "../ui/avatar.js";
import { CompletingArea } from "../ui/completion.js";
import { Composer } from "../ui/composer.js";
import { FoldedText } from "../ui/folded.js";
import { Choice } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { showDialog } from "../ui/later.js";
import { Empty, ListEnd, joined, useKeptList, useResource } from "../ui/lists.js";
import { RemoteTag } from "../ui/person.js";
import { NO_NAMES, UserLine } from "../ui/text.js";
import { SendStatus, useOutbox } from "../ui/unsent.js";

/** A longer thread shows only the reply that a link names, until the others are requested. It is one page. */
const UNFOLDED_MAX = 20;

/**
 * `linked` has the ids of a `video` and of a `comment`, whose thread is shown first.
 * @param {Props} props
 */
export function Comments({ video, linked }) {
  const panel = useRef(null);
  useRecords();
  const hasOrders = useFeature("top_comments");
  const isTop = useStore(commentOrder) === "top" && hasOrders;
  const { comments, sorted } = useComments(video.id, isTop);
  const thread = useLinkedThread(video.id, linked?.video === video.id ? linked.comment : null);
  const shown = joined(thread.items.slice(0, 1), sorted);
  const path = `videos/${video.id}/comments`;
  const unsent = useOutbox(path);
  // A reply is here too if its thread is deleted, or not loaded.
  const unsentOnTop = unsent.filter((entry) => !isListed(entry, shown) && !shown.some(({ id }) => id === entry.thread));
  const [target, setTarget] = useReplyTarget(video.id);
  useEffect(() => {
    const cancelReply = (_, id) => [target?.id, target?.reply_to].includes(id) && setTarget(null);
    return onChanges([`DELETE ${path}/*`], cancelReply);
  }, [target]);
  useEffect(
    () => onChanges(["PUT videos/*/comments/*/pin"], () => panel.current?.querySelector(".scroll").scrollTo(0, 0)),
    [],
  );
  useEffect(() => commentOrder.subscribe(() => panel.current.querySelector(".scroll").scrollTo(0, 0)), []);
  useEffect(() => {
    reloadVideo(video);
    const before = /** @type {HTMLElement} */ (document.activeElement);
    panel.current.focus({ preventScroll: true });
    return () => before?.focus?.({ preventScroll: true });
  }, []);

  const send = (text) => {
    const body = { text, reply_to: target?.id };
    // The top comments may lack the newest one.
    const after = comments.firstPage && !target && !isTop ? newestId(shown) : undefined;
    enqueue({ path, title: video.title, text, body, thread: target?.reply_to ?? target?.id, after });
    setTarget(null);
  };

  return html`
    <div class="shade" onClick=${closePanel}></div>
    <aside class="panel" aria-label=${t("comments")} tabindex="-1" ref=${panel}>
      <header>
        <h2>${t("comments")} <small>${short(video.comment_count)}</small></h2>
        ${
          hasOrders &&
          video.comment_count > 1 &&
          html`<${Choice} title=${t("commentOrder")} store=${commentOrder} options=${["top", "newest"]} nameOf=${(it) => t(`commentOrder.${it}`)} />`
        }
        <button class="plain" aria-label=${t("close")} onClick=${closePanel}><${Icon} name="close" /></button>
      </header>
      <div class="scroll" tabindex="0" role="region" aria-label=${t("comments")}>
        ${thread.isEmpty && html`<p class="note" role="status"><${Icon} name="info" />${t("commentGone")}</p>`}
        ${thread.failure && !comments.failure && html`<${ListEnd} ...${thread} />`}
        ${
          comments.isEmpty &&
          shown.length + unsent.length === 0 &&
          html`
          <${Empty} title=${t("noComments")} hint=${video.comments_enabled && t("noCommentsHint")} />
        `
        }
        <ul class="comments">
          ${unsentOnTop.toReversed().map((entry) => html`<li key=${entry.key}><${UnsentComment} entry=${entry} /></li>`)}
          ${shown.map(
            (comment) => html`
            <${Thread} key=${comment.id} comment=${comment} video=${video} onReply=${setTarget}
              unsent=${unsent.filter((entry) => entry.thread === comment.id)}
              linked=${comment === thread.items[0] ? thread.items.at(-1) : null} />
          `,
          )}
        </ul>
        <${ListEnd} ...${comments} key=${isTop} />
      </div>
      <${Writing} video=${video} target=${target} send=${send} isGone=${comments.failure?.isNotFound} onCancel=${() => setTarget(null)} />
    </aside>
  `;
}

/**
 * Returns the list of a video's `comments`, and its items as they are shown.
 * @param {string} video
 * @param {boolean} isTop
 */
function useComments(video, isTop) {
  const order = isTop ? "top" : "newest";
  const comments = useKeptList(`comments ${video} ${order}`, () => commentsOf(video, order));
  const written = useKeptList(`own comments ${video}`, () => ownCommentsOn(video));
  const places = useKept(`places ${video} ${order}`, () => new Map());
  const items = isTop ? joined(written.items, inFirstOrder(comments.items, places)) : comments.items;
  return { comments, sorted: items.toSorted((one, other) => +other.pinned - +one.pinned) };
}

/** Like `useState`, for the comment that is being replied to. It is restored only together with a draft. */
function useReplyTarget(video) {
  const name = `draft.comment.${video}.target`;
  const [target, setTarget] = useState(() => readStored(`draft.comment.${video}`) && readStored(name)?.comment);
  useLayoutEffect(() => {
    keep(name, target ? { comment: target, writer: account.value?.id } : null);
  }, [target]);
  return [target, setTarget];
}

function useLinkedThread(video, comment) {
  useEffect(() => {
    // A push message leads here directly. After a failure, its notification stays unread.
    if (comment && account.value) markCommentRead(comment).catch(console.warn);
  }, [comment]);
  return useKeptList(`thread ${comment}`, () => threadOf(video, comment));
}

/** @param {Props} props */
function Writing({ video, target, send, isGone, onCancel }) {
  if (!video.comments_enabled) return html`<p class="footnote">${t("commentsOff")}</p>`;
  return html`
    <${Composer} name="comment.${video.id}" label=${t(target ? "writeReply" : "writeComment")} send=${send}
      as=${CompletingArea} isFocused=${target} isClosed=${isGone} prefix=${addressOf(target)}>
      ${target?.remote_url && account.value && html`<${ReplyHint} comment=${target} video=${video} />`}
      ${
        target &&
        html`
        <p class="replying">
          <span>${t("replyingTo", { name: nameOf(target.author) })}</span>
          <button type="button" class="link" onClick=${onCancel}>${t("cancel")}</button>
        </p>
      `
      }
    <//>
  `;
}

/** A thread is flat, so a reply to a reply begins with the name of the person whom it answers. */
function addressOf(target) {
  if (!target?.reply_to || target.author.id === account.value?.id) return "";
  const mention = `@${target.author.name}`;
  return isOneWord(mention) ? `${mention} ` : `${nameOf(target.author)}: `;
}

/**
 * Says why the remote author of `comment` will not get the user's reply, if that is so.
 * @param {Props} props
 */
function ReplyHint({ comment, video }) {
  const { value: me } = useResource("me");
  const { value: creator } = useResource(`users/${video.author.id}`);
  const isShared = creator?.fediverse_address && video.audience === "public";
  if (!me || !creator || (isShared && me.fediverse_address)) return null;
  return html`
    <p class="note" role="status">
      <${Icon} name="info" />
      <span>
        ${t("fediverse.replyStays", { host: hostOf(comment.author) })}${" "}
        ${isShared && html`<a href="#/settings/fediverse">${t("fediverse.settings")}</a>`}
      </span>
    </p>
  `;
}

/**
 * `linked` is the comment itself or the reply to highlight, if any. `unsent` has its replies that are in the outbox.
 * @param {Props} props
 */
function Thread({ comment, video, linked, unsent, onReply }) {
  const replies = useKeptList(`replies ${comment.id}`, () => repliesTo(video.id, comment.id));
  const written = useKeptList(`written ${comment.id}`, () => ownRepliesTo(video.id, comment.id));
  const [isLoading, setLoading] = useState(false);
  const shown = joined(replies.items, joined(linked && linked !== comment ? [linked] : [], written.items));
  const hidden = replies.isComplete ? 0 : comment.reply_count - shown.length;
  const more = async () => {
    setLoading(true);
    await replies.more();
    setLoading(false);
  };
  const element = useRef(null);
  const isUnfolding = linked && !replies.firstPage && hidden > 0 && comment.reply_count <= UNFOLDED_MAX;
  useLayoutEffect(() => {
    if (isUnfolding) more();
    if (linked) reveal(element.current.querySelector("[aria-current]"));
  }, [linked, isUnfolding]);
  return html`
    <li ref=${element}>
      <${Comment} comment=${comment} isLinked=${comment === linked} video=${video} onReply=${onReply} />
      <div class="replies">
        ${shown.map(
          (reply) => html`
          <${Comment} key=${reply.id} comment=${reply} isLinked=${reply === linked} video=${video} onReply=${onReply} />
        `,
        )}
        ${unsent.map((entry) => !isListed(entry, shown) && html`<${UnsentComment} key=${entry.key} entry=${entry} />`)}
        ${replies.failure && html`<p class="problem" role="alert">${explain(replies.failure)}</p>`}
        ${
          hidden > 0 &&
          html`
          <button class="unfold" disabled=${isLoading} onClick=${more}>
            ${t(shown.length ? "moreReplies" : "showReplies", { count: hidden })}
          </button>
        `
        }
      </div>
    </li>
  `;
}

/** @param {{ entry: OutboxEntry }} props */
function UnsentComment({ entry }) {
  const author = knownUser(entry.writer) ?? account.value;
  const element = useRef(null);
  useLayoutEffect(() => {
    if (entry.state === "pending") reveal(element.current);
  }, []);
  return html`
    <div class="comment is-unsent" ref=${element}>
      <${Avatar} user=${author} isDefault=${!author.avatar_url || !hasPhoto(author)} />
      <div>
        <div class="byline"><${UserLine} class="author" text=${nameOf(author)} /></div>
        <${FoldedText} text=${entry.text} />
        <${SendStatus} entry=${entry} canCancel />
      </div>
    </div>
  `;
}

/** Centres a comment in the panel. `scrollIntoView` would also move the page while the panel slides in. */
function reveal(comment) {
  const list = comment.closest(".scroll");
  const { top, height } = comment.getBoundingClientRect();
  list.scrollTop += top - list.getBoundingClientRect().top - Math.max(0, list.clientHeight - height) / 2;
}

/** @param {Props} props */
function Comment({ comment, video, isLinked, onReply }) {
  const { author, created_at, edited_at, liked, like_count } = comment;
  return html`
    <div class="comment" aria-current=${isLinked ? "true" : undefined}>
      <a href="#/user/${author.id}" tabindex="-1" aria-hidden="true">
        <${Avatar} user=${author} />
      </a>
      <div>
        <div class="byline">
          <${UserLine} as="a" class="author" href="#/user/${author.id}" text=${nameOf(author)} />
          <${RemoteTag} user=${author} />
          ${author.id === video.author.id && html`<span class="tag">${t("creator")}</span>`}
          ${comment.pinned && html`<span class="tag pinned"><${Icon} name="pin" />${t("pinned")}</span>`}
        </div>
        <${FoldedText} text=${comment.text} mentions=${comment.mentions} ...${comment.remote_url && NO_NAMES} />
        <small>
          <time datetime=${created_at} title=${moment(created_at)}>${ago(created_at)}</time>
          ${edited_at && html`<span class="edited" title=${moment(edited_at)}>${t("edited")}</span>`}
          ${video.comments_enabled && html`<button onClick=${() => onReply(comment)}>${t("reply")}</button>`}
          ${comment.remote_url && html`<a href=${comment.remote_url} target="_blank" rel="noopener nofollow ugc">${t("fediverse.original")}</a>`}
          <button class="like" aria-pressed=${liked} onClick=${() => likeComment(video, comment, !liked)}>
            <${Icon} name="heart" /><span class="off-screen">${t("likeComment", { name: nameOf(author) })}</span>
            ${like_count > 0 && ` ${short(like_count)}`}
          </button>
        </small>
      </div>
      <button class="plain" aria-label=${t("commentActions", { name: nameOf(author) })}
        onClick=${() => showDialog("pages/comment_menu#CommentMenu", { comment, video })}><${Icon} name="dots" /></button>
    </div>
  `;
}
