// The forms for one's own user name, display name, bio and avatar.
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { SLOW, call } from "../lib/account.js";
import { checkUnchanged } from "../lib/edits.js";
import { newKey } from "../lib/keys.js";
import { cacheMe } from "../lib/me.js";
import { goBack } from "../lib/route.js";
import { hasFeature } from "../lib/site.js";
import { t } from "../lib/texts.js";
import { moment } from "../lib/times.js";
import { Avatar, hasPhoto } from "../ui/avatar.js";
import { CompletingArea } from "../ui/completion.js";
import { Dialog } from "../ui/dialog.js";
import { Field, Form, OwnPassword } from "../ui/form.js";
import { html } from "../ui/html.js";
import { Icon } from "../ui/icon.js";
import { closeModal, modal } from "../ui/modal.js";
import { NewNameField } from "../ui/new_name.js";
import { showNotice } from "../ui/notice.js";

const DISPLAY_NAME_MAX = 50;
const BIO_MAX = 300;
const AVATAR_BYTES_MAX = 10 * 2 ** 20;
const AVATAR_PIXELS = 512;
const JPEG_QUALITY = 0.9;
const CHANGED_RECENTLY = 2066;
const REMOVED = Symbol("removed");

/** @param {Props} props */
export function EditProfile({ me }) {
  // `null` if unchanged, `REMOVED`, or a promise of the result of `prepare`.
  const chosen = useRef(null);
  const base = useRef({ display_name: me.display_name, bio: me.bio });
  // Unlike `base`, it follows a conflict that the user was told of.
  const seen = useRef({ ...base.current });
  const save = async ({ display_name, bio }) => {
    // Only what the user has changed, so that another device's change stays. A request that merely empties a field
    // also passes beyond the write limit.
    const fields = Object.entries({ display_name: display_name.trim(), bio: bio.trim() });
    const texts = Object.fromEntries(fields.filter(([name, value]) => value !== (base.current[name] ?? "")));
    if (Object.keys(texts).length > 0) checkUnchanged(texts, seen.current, await call("GET", "me"));
    cacheMe(await send(texts, await chosen.current));
    for (const known of [base, seen]) Object.assign(known.current, texts);
    showNotice(t("saved"));
  };
  return html`
    <${Form} action=${t("save")} onSubmit=${save} onDone=${() => goBack(`/user/${me.id}`)} isEditor>
      <${PhotoEditor} me=${me} onChange=${(avatar) => {
        chosen.current = avatar;
      }} />
      <${Field} label=${t("displayName")} name="display_name" maxlength=${DISPLAY_NAME_MAX} autocomplete="nickname"
        defaultValue=${base.current.display_name} placeholder=${me.name} hint=${t("displayNameHint")} />
      <${UserName} me=${me} />
      <${Field} label=${t("bio")} name="bio" as=${CompletingArea} rows="4" maxlength=${BIO_MAX} defaultValue=${base.current.bio}
        hint=${t("bioHint", { count: BIO_MAX })} />
    <//>
  `;
}

/**
 * Saves the changes in one request, so that all or none take effect. Returns the profile.
 * @param {{ display_name?: string, bio?: string }} texts
 * @param {{ blob: Blob } | typeof REMOVED | null} avatar
 * @returns {Promise<Schemas["Me"]>}
 */
async function send(texts, avatar) {
  const hasTexts = Object.keys(texts).length > 0;
  if (avatar && hasTexts && !hasFeature("combined_edits")) {
    // During an upgrade, the texts go first: they are the part that the site may reject.
    await send(texts, null);
    return send({}, avatar);
  }
  if (avatar === REMOVED && !hasTexts) {
    await call("DELETE", "me/avatar", { key: newKey() });
    return call("GET", "me");
  }
  if (avatar === REMOVED) return call("PATCH", "me", { body: { ...texts, remove_avatar: true }, key: newKey() });
  // An empty parameter would be omitted. The server trims the space.
  const query = Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, text || " "]));
  if (avatar) return call("PUT", "me/avatar", { query, body: avatar.blob, key: newKey(), ...SLOW });
  return hasTexts ? call("PATCH", "me", { body: texts, key: newKey() }) : call("GET", "me");
}

/** @param {Props} props */
function UserName({ me }) {
  const next = me.next_name_change_at;
  const canChange = !next || me.can_restore_name;
  const open = () => {
    modal.value = html`<${NameDialog} me=${me} />`;
  };
  return html`
    <div class="own-name">
      <p><b>${t("name")}</b><bdi>@${me.name}</bdi></p>
      ${canChange && html`<button type="button" class="button small" aria-label=${t("rename")} onClick=${open}>${t("rename.open")}</button>`}
      ${next && html`<small>${t(me.can_restore_name ? "rename.onlyFormer" : "rename.next", { time: moment(next) })}</small>`}
    </div>
  `;
}

/** @param {Props} props */
function NameDialog({ me }) {
  const save = async ({ name, password }) => {
    // A retry is safe, because the current name is always accepted.
    const changed = await call("PUT", "me/name", { body: { name, password }, ...SLOW }).catch((failure) => {
      // The usual text gives the end of a wait only as a day of the week.
      throw failure.code === CHANGED_RECENTLY ? Object.assign(failure, { retryAt: undefined }) : failure;
    });
    cacheMe(changed);
    showNotice(t("rename.done", { name: changed.name }));
  };
  const handle = me.federation_handle;
  const isReturn = Boolean(me.next_name_change_at);
  return html`
    <${Dialog} title=${t("rename")} isSheet isSticky>
      <${Form} action=${t("rename")} onSubmit=${save} onDone=${closeModal}>
        <${NewNameField} isNew=${!isReturn} label=${t(isReturn ? "rename.former" : "rename.new")} hint=${t(isReturn ? "rename.formerHint" : "rename.interval")} autofocus />
        <${OwnPassword} />
        <p class="note">
          <${Icon} name="info" />${t("rename.effects", { name: me.name })} ${handle && t("rename.handle", { handle })}
        </p>
      <//>
    <//>
  `;
}

/** @param {Props} props */
function PhotoEditor({ me, onChange }) {
  const [avatar, setAvatar] = useState(null);
  const [isRejected, setRejected] = useState(false);
  const choose = async ({ target }) => {
    const [file] = target.files;
    if (!file) return;
    const preparing = prepare(file);
    onChange(preparing);
    const prepared = await preparing;
    // The same file can then be chosen again.
    target.value = "";
    setAvatar(prepared);
    setRejected(!prepared);
  };
  const remove = ({ target }) => {
    // The form then marks the change as unsaved.
    target.dispatchEvent(new Event("input", { bubbles: true }));
    onChange(REMOVED);
    setAvatar(REMOVED);
    setRejected(false);
  };
  const canRemove = avatar ? avatar !== REMOVED : hasPhoto(me);
  return html`
    <div class="portrait-editor">
      ${!avatar && html`<${Avatar} user=${me} />`}
      ${avatar?.canvas && html`<${Preview} canvas=${avatar.canvas} />`}
      ${avatar === REMOVED && html`<${Avatar} user=${me} isDefault />`}
      ${avatar?.blob && !avatar.canvas && html`<small class="avatar">${t("noPhotoPreview")}</small>`}
      <div class="buttons">
        <label class="button">
          <input type="file" accept="image/*" class="off-screen" onChange=${choose} />${t("choosePhoto")}
        </label>
        <button type="button" class="button" disabled=${!canRemove} onClick=${remove}>${t("remove")}</button>
      </div>
      ${isRejected && html`<p class="problem" role="alert">${t("error3013")}</p>`}
    </div>
  `;
}

/** Shows the canvas itself, because the Content Security Policy allows no `blob:` images. */
function Preview({ canvas }) {
  const place = useRef(null);
  useLayoutEffect(() => place.current.replaceChildren(canvas), [canvas]);
  return html`<div class="avatar" role="img" aria-label=${t("newPhoto")} ref=${place}></div>`;
}

/**
 * Returns the `blob` to upload and a `canvas` that shows it: a small square JPEG, because phones take photos that
 * are too large or in formats such as HEIC. A file that the browser cannot decode is left to the server, without a
 * canvas. Returns `null` if it is too large for that.
 */
async function prepare(file) {
  const image = await createImageBitmap(file).catch(() => null);
  if (!image) return file.size <= AVATAR_BYTES_MAX ? { blob: file } : null;
  const side = Math.min(image.width, image.height);
  const size = Math.min(side, AVATAR_PIXELS);
  const canvas = Object.assign(document.createElement("canvas"), { width: size, height: size });
  const context = Object.assign(canvas.getContext("2d"), { fillStyle: "#fff", imageSmoothingQuality: "high" });
  // JPEG has no transparency.
  context.fillRect(0, 0, size, size);
  context.drawImage(image, (image.width - side) / 2, (image.height - side) / 2, side, side, 0, 0, size, size);
  image.close();
  return { canvas, blob: await new Promise((resolve) => canvas.toBlob(resolve, "image/jpeg", JPEG_QUALITY)) };
}
