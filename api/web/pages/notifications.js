// The notifications, and their settings.
import { useEffect, useState } from "preact/hooks";

import { account, call } from "../lib/account.js";
import { activity, routeOf } from "../lib/activity.js";
import { closeNotifications, pushEndpoint, pushObstacle } from "../lib/push.js";
import { nameOf, useRecords } from "../lib/records.js";
import { site, useFeature } from "../lib/site.js";
import { keep, readStored, useStore } from "../lib/store.js";
import { locale, short, t, term } from "../lib/texts.js";
import { ago } from "../lib/times.js";
import { isVeiled } from "../lib/video.js";
import { useKept } from "../lib/visits.js";
import { Avatar } from "../ui/avatar.js";
import { Cover } from "../ui/cover.js";
import { FollowButton } from "../ui/follow_button.js";
import { Switch } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { Empty, ListEnd, useKeptList } from "../ui/lists.js";
import { RemoteTag } from "../ui/person.js";
import { Preferences } from "../ui/preferences.js";
import { PushOffer, changePush } from "../ui/push_offer.js";
import { BackButton } from "../ui/subpage.js";
import { UserLine } from "../ui/text.js";

/** The icon of each kind. Kinds that only a newer release knows are not shown. */
const KINDS = {
  like: "heart",
  comment: "comment",
  reply: "comment",
  mention: "at",
  follow: "person",
  follow_request: "person",
  follow_accepted: "person",
  post: "bell",
  upload: "film",
  moderation: "shield",
  alert: "warning",
};
const PREFERENCES = ["likes", "comments", "replies", "mentions", "follows", "posts", "uploads"];
const OFFER_DISMISSED = "pushOfferDismissed";

export function Activity() {
  const [isDismissed, setDismissed] = useState(() => readStored(OFFER_DISMISSED));
  const dismiss = () => {
    keep(OFFER_DISMISSED, true);
    setDismissed(true);
  };
  return html`
    <section class="conversation activity" aria-labelledby="activity-title">
      <header class="bar">
        <${BackButton} parent="/messages" variant="plain back" />
        <h2 id="activity-title">${t("activity")}</h2>
        <a class="plain last" href="#/settings/notifications" aria-label=${t("notificationSettings")}>
          <${Icon} name="settings" />
        </a>
      </header>
      <div class="scroll">
        ${!isDismissed && html`<${PushOffer} text=${t("pushOffer.activity")} onDismiss=${dismiss} />`}
        <${List} />
      </div>
    </section>
  `;
}

function List() {
  const list = useKeptList("activity", activity);
  // Those that were unread during this visit stay highlighted.
  const fresh = useKept("fresh", () => new Set());
  for (const item of list.items) if (!item.read) fresh.add(item.id);
  useRecords();
  const hasUnread = !document.hidden && list.items.some((item) => !item.read);
  const up_to = hasUnread && String(Math.max(...list.items.map((item) => item.id)));
  useEffect(() => {
    if (!up_to) return;
    // After a failure, they stay unread.
    call("PUT", "notifications/read", { body: { up_to } }).catch(() => {});
  }, [up_to]);
  useEffect(() => {
    closeNotifications(list.items.filter((item) => item.read).map((item) => `notification-${item.id}`));
  }, [list.items]);
  if (list.isEmpty) return html`<${Empty} icon="bell" title=${t("noActivity")} hint=${t("noActivityHint")} />`;
  return html`
    <ul class="rows">
      ${list.items
        .filter((item) => KINDS[item.kind])
        .map(
          (item) => html`
        <${Row} key=${item.id} item=${item} isFresh=${fresh.has(item.id)} />
      `,
        )}
    </ul>
    <${ListEnd} ...${list} />
  `;
}

function Row({ item, isFresh }) {
  const { kind, actor, video, comment, created_at: time } = item;
  return html`
    <li class=${isFresh ? "is-fresh" : ""}>
      <a href="#${routeOf(item)}">
        <div class="actor">
          ${
            actor
              ? html`<${Avatar} user=${actor} />
              <i class="is-${kind}"><${Icon} name=${KINDS[kind]} /></i>`
              : html`<div class="avatar symbol"><${Icon} name=${KINDS[kind]} /></div>`
          }
        </div>
        <span>
          <p>${isFresh && html`<span class="off-screen">${t("newActivity")}</span>`}<${Sentence} ...${item} /></p>
          ${comment?.text && html`<${UserLine} as="q" text=${comment.text} />`}
          <small><time datetime=${time}>${ago(time)}</time><${RemoteTag} user=${actor} /></small>
        </span>
        ${
          video &&
          html`
          <div class="thumbnail ${isVeiled(video) ? "is-veiled" : ""}"><${Cover} video=${video} alt=${video.title} /></div>
        `
        }
      </a>
      ${kind === "follow" && actor && item.actor_count === 1 && html`<${FollowButton} user=${actor} />`}
    </li>
  `;
}

/**
 * "Ann and 12 others liked your video."
 * @param {Props} props
 */
function Sentence({ kind, action_kind, role, alert, actor, actor_count, video, comment }) {
  if (alert) return term("pushed", alert);
  if (kind === "upload" && video?.status === "needs_consent") return t("notified.needs_consent");
  if (kind === "upload" && video?.status === "source_unavailable") return t("notified.source_unavailable");
  if (kind === "upload") return t(video?.status === "failed" ? "notified.failed" : "notified.upload");
  if (kind === "moderation") {
    const names = [
      `pushed.role.${role}`,
      `pushed.decision.${action_kind}`,
      `told.${action_kind}`,
      "notified.moderation",
    ];
    return t(names.find((name) => name in locale.value.texts));
  }
  const deed = kind === "mention" && !comment && showsOwnVideo(video) ? video.remix.kind : kind;
  const count = actor_count - 1;
  const others = count > 0 ? t("andOthers", { count, short: short(count) }) : " ";
  return html`<${UserLine} as="b" text=${actor ? nameOf(actor) : t("someone")} />${others}${t(`notified.${deed}`)}`;
}

/** Returns whether `video` is a duet or a stitch with one of the account's videos. */
function showsOwnVideo(video) {
  return ["duet", "stitch"].includes(video?.remix?.kind) && video.remix.source_author?.id === account.value?.id;
}

export function NotificationSettings() {
  const isOn = Boolean(useStore(pushEndpoint));
  const [wanted, setWanted] = useState(null);
  const obstacle = pushObstacle();
  const hasAlerts = useFeature("alerts");
  const change = async (isOn) => {
    setWanted(isOn);
    await changePush(isOn);
    setWanted(null);
  };
  return html`
    ${
      useStore(site)?.push_public_key &&
      html`
      <div class="sheet">
        <${Switch} label=${t("push")} hint=${t(obstacle ?? "pushHint")} isOn=${wanted ?? (isOn && !obstacle)}
          disabled=${Boolean(obstacle) || wanted !== null} onChange=${change} />
      </div>
    `
    }
    <${Preferences} path="me/notification-preferences" names=${PREFERENCES.filter((it) => it !== "posts" || hasAlerts)} />
  `;
}
