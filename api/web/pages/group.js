// The dialogs of a group: creating it, its members, and its name. `details` is the list of `groupWith`.
import { useEffect, useLayoutEffect, useMemo, useState } from "preact/hooks";

import { isMembersOnly } from "../lib/access.js";
import { account, read } from "../lib/account.js";
import { checkUnchanged } from "../lib/edits.js";
import {
  MEMBERS_MAX,
  NAME_MAX,
  causeAmong,
  createGroup,
  followedPeople,
  renameGroup,
  setMember,
  unconfirmedGroup,
  unfollowedMembers,
} from "../lib/groups.js";
import { Failure } from "../lib/server.js";
import { knownUser, nameOf, useRecords } from "../lib/records.js";
import { go } from "../lib/route.js";
import { useStore } from "../lib/store.js";
import { explain, t } from "../lib/texts.js";
import { Avatar } from "../ui/avatar.js";
import { Dialog } from "../ui/dialog.js";
import { FollowButton } from "../ui/follow_button.js";
import { Field, Form } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { showDialog } from "../ui/later.js";
import { ListEnd, joined, useList } from "../ui/lists.js";
import { confirmFirst } from "../ui/menu.js";
import { closeModal, markPlace } from "../ui/modal.js";
import { PeerName, memberName } from "../ui/peer.js";
import { PersonRow } from "../ui/person.js";

/** With more friends than this, the list can be filtered. */
const UNFILTERED_MAX = 6;
/** The texts for the codes whose usual ones are about direct messages. */
const REFUSALS = { 3007: "group.notFriend", 3022: "group.restricted" };

export function NewGroup() {
  const earlier = useMemo(unconfirmedGroup, []);
  const [chosen, setChosen] = useState(earlier?.member_ids ?? []);
  const create = async ({ name }) => {
    requireSome(chosen);
    try {
      return await createGroup({ name: name.trim(), member_ids: chosen });
    } catch (failure) {
      throw explained(failure, causeAmong(chosen, failure));
    }
  };
  const open = (group) => {
    closeModal();
    if (group) go(`/messages/${group.id}`);
  };
  return html`
    <${Dialog} title=${t("group.new")} isSheet isSticky>
      <${Form} action=${t("group.create")} onSubmit=${create} onDone=${open} asksToLeave>
        ${earlier && html`<p class="note"><${Icon} name="info" />${t("group.unconfirmed")}</p>`}
        <${NameField} defaultValue=${earlier?.name} />
        <${Friends} chosen=${chosen} onChange=${setChosen} max=${MEMBERS_MAX - 1} />
      <//>
    <//>
  `;
}

export function Members({ details }) {
  const group = useGroup(details);
  // No event announces that the owner's account was suspended.
  useEffect(() => {
    details.refresh();
  }, []);
  if (!group) return null;
  const own = account.value.id;
  const isOwner = group.owner_id === own;
  const row = (user) => html`
    <${PersonRow} key=${user.id} user=${user} detail=${user.id === group.owner_id && t("group.owner")}>
      ${
        isOwner &&
        user.id !== own &&
        html`
        <button class="button small" aria-label=${t("group.removeMember", { name: memberName(user) })}
          onClick=${() => confirmRemove(details, user)}>${t("remove")}</button>
      `
      }
    <//>
  `;
  return html`
    <${Dialog} title=${t("group.memberCount", { count: group.members.length })} isSheet>
      <ul class="rows flush members">${group.members.map(row)}</ul>
      ${
        isOwner &&
        group.members.length < MEMBERS_MAX &&
        html`
        <button class="button" onClick=${() => showDialog("pages/group#AddMembers", { details })}>
          <${Icon} name="plus" />${t("group.add")}
        </button>
      `
      }
      <p class="hint">${t(isOwner ? "group.historyHint" : "group.ownerHint")}</p>
    <//>
  `;
}

export function AddMembers({ details }) {
  const group = useGroup(details);
  const [picked, setPicked] = useState([]);
  if (!group) return null;
  const members = group.members.map((member) => member.id);
  // After a failure, those who were added before it are members.
  const chosen = picked.filter((id) => !members.includes(id));
  const add = async () => {
    requireSome(chosen);
    for (const id of chosen)
      await setMember(group.id, id, true).catch((failure) => Promise.reject(explained(failure, id)));
  };
  return html`
    <${Dialog} title=${t("group.add")} isSheet isSticky>
      <${Form} action=${t("add")} onSubmit=${add} onDone=${closeModal} asksToLeave>
        <p class="hint">${t("group.historyHint")}</p>
        <${Friends} chosen=${chosen} onChange=${setPicked} max=${MEMBERS_MAX - members.length} excluded=${members} />
      <//>
    <//>
  `;
}

export function Rename({ details }) {
  const group = useGroup(details);
  const initial = useMemo(() => group?.name, []);
  const seen = useMemo(() => ({ name: initial }), []);
  if (!group) return null;
  const save = async (fields) => {
    const name = fields.name.trim();
    if (name === seen.name) return;
    checkUnchanged({ name }, seen, await read(`groups/${group.id}`));
    if (await renameGroup(group.id, name)) seen.name = name;
  };
  return html`
    <${Dialog} title=${t("group.rename")} isSheet>
      <${Form} action=${t("save")} onSubmit=${save} onDone=${closeModal} isEditor>
        <${NameField} defaultValue=${initial} autofocus />
      <//>
    <//>
  `;
}

/** Returns the group. Closes the dialog when the user is no longer a member. */
function useGroup(details) {
  useStore(details.changes);
  const [group] = details.items;
  useLayoutEffect(() => {
    if (!group) closeModal();
  }, [group]);
  return group;
}

function NameField(input) {
  return html`
    <${Field} label=${t("group.name")} name="name" maxlength=${NAME_MAX} required pattern=".*\\S.*" autocomplete="off"
      ...${input} />
  `;
}

/** Checkboxes for up to `max` of the user's friends. `chosen` and `excluded` are ids. */
function Friends({ chosen, onChange, max, excluded = [] }) {
  const list = useList(followedPeople);
  const [filter, setFilter] = useState("");
  const friends = list.items.filter((user) => user.follows_you && !user.remote_url && !excluded.includes(user.id));
  const q = filter.trim().toLowerCase();
  const matches = (user) => `${nameOf(user)} @${user.name}`.toLowerCase().includes(q);
  const shown = friends.filter(matches);
  const toggle = (id, isOn) => onChange(isOn ? [...chosen, id] : chosen.filter((other) => other !== id));
  const row = (user) => html`
    <li key=${user.id}>
      <label>
        <${Avatar} user=${user} />
        <${PeerName} user=${user} />
        <input type="checkbox" checked=${chosen.includes(user.id)} disabled=${chosen.length >= max && !chosen.includes(user.id)}
          onChange=${(event) => toggle(user.id, event.target.checked)} />
      </label>
    </li>
  `;
  const absence = q ? t("noResults", { q }) : t(excluded.length > 0 ? "group.noOtherFriends" : "group.noFriends");
  return html`
    <fieldset class="friends">
      <legend><b>${t("audience.friends")}</b><small>${t("group.chosen", { count: chosen.length, max })}</small></legend>
      ${(friends.length > UNFILTERED_MAX || isMembersOnly.value) && html`<${Filter} value=${filter} onInput=${setFilter} />`}
      <div class="friends-list">
        <ul class="rows">${shown.map(row)}</ul>
        ${list.isComplete && shown.length === 0 && !isMembersOnly.value && html`<p class="hint">${absence}</p>`}
        ${!list.isComplete && html`<${ListEnd} ...${list} />`}
        ${
          list.isComplete &&
          isMembersOnly.value &&
          html`
          <${OtherMembers} followed=${list.items.filter((user) => !user.follows_you)} friendRow=${row}
            isShown=${(user) => matches(user) && !excluded.includes(user.id) && !friends.includes(user)} />
        `
        }
      </div>
    </fieldset>
  `;
}

/**
 * The members who are not friends yet. One who follows the user gets a `friendRow` as soon as the user follows back.
 * @param {{ followed: Schemas["User"][], isShown: (user: Schemas["User"]) => boolean, friendRow: Function }} props
 */
function OtherMembers({ followed, isShown, friendRow }) {
  const list = useList(unfollowedMembers);
  useRecords();
  const shown = joined(followed, list.items).filter((user) => isShown(user) && !user.remote_url);
  const row = (user) =>
    user.followed && user.follows_you
      ? friendRow(user)
      : html`<li key=${user.id} class="stranger"><${Avatar} user=${user} /><${PeerName} user=${user} /><${FollowButton} user=${user} /></li>`;
  return html`
    ${shown.length > 0 && html`<p class="others"><b>${t("group.otherMembers")}</b><small>${t("group.notFriend")}</small></p>`}
    <ul class="rows">${shown.map(row)}</ul>
    ${!list.isComplete && html`<${ListEnd} ...${list} />`}
    ${list.isComplete && shown.length === 0 && html`<p class="others"><small>${t("group.noOtherMembers")}</small></p>`}
  `;
}

function Filter({ value, onInput }) {
  const label = t("group.findFriends");
  // Enter would submit the surrounding form.
  const onKeyDown = (event) => event.key === "Enter" && event.preventDefault();
  return html`
    <div class="field search-field">
      <${Icon} name="search" />
      <input type="search" dir="auto" placeholder=${label} aria-label=${label} value=${value} autocapitalize="none"
        onInput=${(event) => onInput(event.target.value)} onKeyDown=${onKeyDown} />
    </div>
  `;
}

function confirmRemove(details, user) {
  const [group] = details.items;
  const run = async () => {
    const isHere = markPlace();
    await setMember(group.id, user.id, false);
    if (isHere()) showDialog("pages/group#Members", { details });
  };
  const title = t("group.confirmRemove", { name: memberName(user) });
  confirmFirst({ title, text: t("group.removeHint"), action: t("remove"), run });
}

function requireSome(chosen) {
  if (chosen.length === 0) throw Object.assign(new Failure({}), { text: "group.chooseFriend" });
}

/** Gives a rejection the text that suits a group. `cause` is the id of the person who cannot be added, if any. */
function explained(failure, cause) {
  if (!failure.isRejection) return failure;
  const reason = failure.code in REFUSALS ? t(REFUSALS[failure.code]) : explain(failure, "conversations");
  const user = knownUser(cause);
  const explanation = user ? t("group.cannotAdd", { name: memberName(user), reason }) : reason;
  return Object.assign(failure, { explanation });
}
