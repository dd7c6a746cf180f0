// The deletion of one's own video.
import { HiddenRemixes } from "./hidden_remixes.js";
import { asUser, call } from "../lib/account.js";
import { announce } from "../lib/changes.js";
import { newKey } from "../lib/keys.js";
import { go, goBack, route } from "../lib/route.js";
import { t } from "../lib/texts.js";
import { html } from "../ui/html.js";
import { confirmFirst } from "../ui/menu.js";
import { showNotice } from "../ui/notice.js";

/** Asks before deleting `video`, and then calls `onDeleted`. */
export function confirmDelete(video, onDeleted = () => {}) {
  const run = async () => {
    const page = route.value;
    try {
      if (!(await asUser(() => call("DELETE", `videos/${video.id}`, { key: newKey() })))) return;
    } catch (failure) {
      if (!failure.isNotFound) throw failure;
      announce({ kind: `DELETE videos/${video.id}` });
    }
    // These routes name the video.
    const profile = `/user/${video.author.id}`;
    const shown = route.value === page && page[0];
    if (shown === "user") goBack(profile);
    else if (shown === "video") go(profile, { isReplacing: true });
    onDeleted();
    showNotice(t("videoDeleted"));
  };
  const children = html`<${HiddenRemixes} videos=${[video]} isDeletion />`;
  confirmFirst({ title: t("confirmDeleteVideo"), text: t("deleteVideoHint"), action: t("delete"), run, children });
}
