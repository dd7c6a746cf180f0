// Menu items for use outside of the site: the code that embeds a video, and RSS feeds.
import { Failure, checked, home, withFailover } from "../lib/server.js";
import { site } from "../lib/site.js";
import { t } from "../lib/texts.js";
import { CopyDialog } from "../ui/copy_dialog.js";
import { html } from "../ui/html.js";
import { markPlace, modal } from "../ui/modal.js";
import { showNotice } from "../ui/notice.js";

export function hasReach() {
  return Boolean(site.value?.features.includes("reach"));
}

export function embedItem({ share_url, audience }) {
  const run = async () => {
    const isHere = markPlace();
    const code = await fetchOwn(`oembed?${new URLSearchParams({ url: share_url })}`, "notEmbeddable");
    if (code && isHere()) show("embed", "embedHint", JSON.parse(code).html);
  };
  return hasReach() && ["public", "unlisted"].includes(audience) && { icon: "globe", text: t("embed"), run };
}

/** `path` is that of a user or a hashtag, such as `@ada` or `tags/cats`. */
export function feedItem(path) {
  const run = async () => {
    const isHere = markPlace();
    const feed = await fetchOwn(`${path}/feed.xml`, "noRssFeed");
    if (feed && isHere()) show("rssFeed", "rssFeedHint", `${home}${path}/feed.xml`);
  };
  return hasReach() && { icon: "rss", text: t("rssFeed"), run };
}

/** Returns the text of a document. Only the server knows whether an author has opted out: then it shows `missing`. */
function fetchOwn(path, missing) {
  return withFailover(async (node, signal) => {
    const response = await fetch(node + path, { signal }).catch(() => null);
    if (response?.status === 404) return showNotice(t(missing));
    if (!response) throw new Failure({});
    if (!response.ok) checked(response.status, await response.json().catch(() => null));
    return response.text();
  });
}

function show(title, hint, text) {
  modal.value = html`<${CopyDialog} title=${t(title)} hint=${t(hint)} text=${text} />`;
}
