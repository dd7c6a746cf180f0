// The other side of a conversation. A peer is `{ user }` or `{ group }`, as in a row of the inbox.
import { Avatar, colorOf } from "./avatar.js";
import { html } from "./html.js";
import { Icon } from "./icon.js";
import { UserLine } from "./text.js";
import { account } from "../lib/account.js";
import { nameOf } from "../lib/records.js";
import { t } from "../lib/texts.js";

/** @param {Props} props */
export function PeerAvatar({ user, group }) {
  if (user) return html`<${Avatar} user=${user} />`;
  return html`<div class="avatar is-group" style=${{ background: colorOf(group.id) }}><${Icon} name="people" /></div>`;
}

/**
 * The name, and below it `children`, or else the user name or the number of members.
 * @param {Props} props
 */
export function PeerName({ user, group, children }) {
  const detail = () => (user ? `@${user.name}` : t("group.memberCount", { count: group.member_count }));
  return html`
    <span>
      <${UserLine} as="b" text=${user ? memberName(user) : group.name} />
      ${children || html`<${UserLine} as="small" text=${detail()} />`}
    </span>
  `;
}

/** Returns the name of a user whose account may have been deleted. */
export function memberName(user) {
  return (user?.name && nameOf(user)) || t("deletedAccount");
}

/**
 * Returns the sentence for a message that has a `kind`.
 * @param {Schemas["Message"]} message
 */
export function sentenceOf({ kind, sender, sender_id }) {
  if (sender_id === account.value?.id) return t(`group.own.${kind}`);
  return t(`group.other.${kind}`, { name: memberName(sender) });
}
