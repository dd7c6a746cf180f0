// A paginated list that follows the channel of changes. All lists of the app are of this class.
import { match } from "./changes.js";
import { Store } from "./store.js";

/** How much of a list is stale. */
const NOTHING = 0;
const HEAD = 1;
const ALL = 2;
const RETRY_MS = 3_000;
/** After so many failures in a row, the pauses are longer; after the second number, the user must ask. */
const QUICK_RETRIES = 10;
const RETRIES_MAX = 40;

/** @template [T=any] */
export class List {
  /** @type {T[]} */
  items = [];
  /** @type {T[]} With `keepsWithdrawn`: the items when the API began to refuse the list, while it is still shown. */
  withdrawn = [];
  /** Each item as the API first listed it, by its key. */
  entries = new Map();
  /** The response with the first page, once it is loaded. */
  firstPage = null;
  /** The index of the item on the screen. It follows that item. */
  place = 0;
  /** Grows whenever the list moves `place` or changes the item there. */
  moves = 0;
  isComplete = false;
  failure = null;
  changes = new Store(0);
  #fetchPage;
  #rules;
  #cursor;
  #stale = NOTHING;
  #wanted = { reload: false, more: false };
  #loading = null;
  /** Grows with each change that a response on its way could undo. */
  #version = 0;
  /** The additions and rewrites during the current load. Discarding its response for each would starve the list. */
  #additions = [];
  /** Only the rewrites among them. */
  #rewrites = [];
  /** Whether a refresh was requested after the last request for the first page. */
  #isHeadDue = false;
  #watchers = new Set();
  #timer;
  #failures = 0;

  /**
   * @param {(cursor?: string) => Promise<{ items: any[], next_cursor?: string }>} fetchPage
   * @param {ListRules<any, T>} rules
   */
  constructor(fetchPage, rules = {}) {
    this.#fetchPage = fetchPage;
    this.#rules = { keep: (entry) => entry, key: (item) => item.id, ...rules };
  }

  get isLoading() {
    return this.#loading !== null;
  }

  get cursor() {
    return this.#cursor;
  }

  get isEmpty() {
    return this.isComplete && this.items.length === 0;
  }

  get isStale() {
    return this.#stale !== NOTHING;
  }

  /**
   * Keeps the list current, and repeats failed loads, until the returned function is called. While it `isPlaying`,
   * it is not reloaded under the viewer.
   */
  watch({ isPlaying = false } = {}) {
    const watcher = { isPlaying };
    this.#watchers.add(watcher);
    if (this.isStale) this.refresh();
    else if (this.failure || (!this.firstPage && !this.#rules.isLazy)) this.more();
    return () => {
      this.#watchers.delete(watcher);
      if (this.#watchers.size === 0) this.withdrawn = [];
    };
  }

  /** Loads the next page, or repeats what has failed. Like `refresh`, it sets `failure` and does not throw. */
  more = () => {
    if (this.#loading && !this.firstPage) return this.#loading;
    this.#wanted[this.failure && this.isStale ? "reload" : "more"] = true;
    return this.#load();
  };

  /** Reloads the beginning, and all that is stale. The old items stay until then. */
  refresh = () => {
    this.#stale ||= HEAD;
    this.#wanted.reload = true;
    this.#isHeadDue = true;
    return this.#load();
  };

  /** Reloads all pages, unless events keep them current. */
  reload() {
    if (!this.#rules.isLive) this.#stale = ALL;
    return this.refresh();
  }

  /** Like `refresh`, and moves to the first item if that is new. */
  async showNewest() {
    const [first] = this.items;
    await this.refresh();
    if (this.items[0] !== first) this.#show(this.items, 0);
  }

  /** Records that the viewer has scrolled to this index. */
  moveTo(place) {
    this.place = place;
    this.changes.value += 1;
  }

  /** Forgets all items but those in `kept`, and continues with the first page. */
  restart(kept = []) {
    this.#clear(kept);
    if (this.#watchers.size > 0) this.more();
  }

  /** Continues from a saved `page`. */
  resume(page, place) {
    this.#continueAfter(page);
    this.firstPage = page;
    this.#show(this.#keep(page.items, this.entries), place);
  }

  /** Loads pages until the list has this key. Returns its index, or -1. */
  async find(key) {
    if (this.isStale && !this.entries.has(key)) await this.refresh();
    for (;;) {
      const at = this.items.findIndex((item) => this.#rules.key(item) === key);
      if (at >= 0 || this.isComplete || this.failure) return at;
      await this.more();
    }
  }

  /** Applies the rules to a change. */
  apply = (change) => {
    const { staleAfter = [], growsAfter = [], restartsAfter = [], forgetsAfter = [], concerns, isRanked } = this.#rules;
    const isIn = (patterns) => patterns.some((pattern) => match(pattern, change));
    const isNewViewer = change.kind === "viewer";
    if (change.kind === "left") return this.#clear([]);
    if (concerns?.(change) === false) return;
    if (isIn(restartsAfter) || (isIn(forgetsAfter) && this.#watchers.size === 0)) return this.restart();
    if (!change.isUncertain) this.#rewrite(change);
    const isEdited = this.#edit(change, isIn(growsAfter));
    if (!this.firstPage && !this.#loading && !this.failure) return;
    if (isRanked) {
      if (isNewViewer || (isEdited && change.isUncertain)) this.restart(this.items.slice(this.place, this.place + 1));
      return;
    }
    // Only the server knows the order of concurrent writes, so a reload confirms each edit.
    const stale = isIn(growsAfter) ? HEAD : isEdited || isNewViewer || isIn(staleAfter) ? ALL : NOTHING;
    this.#stale = Math.max(this.#stale, stale);
    const isDue = ({ isPlaying }) => !isPlaying || isNewViewer || this.items.length === 0;
    if (stale && [...this.#watchers].some(isDue)) this.refresh();
  };

  /** Applies `removes` and `edits`. Returns whether one of them matches. */
  #edit(change, isAddition) {
    const { removes = {}, edits = {}, key } = this.#rules;
    let isEdited = false;
    for (const [pattern, rule] of Object.entries({ ...removes, ...edits })) {
      const ids = match(pattern, change);
      if (!ids) continue;
      isEdited = true;
      if (!isAddition) this.#version += 1;
      if (change.isUncertain) continue;
      const stays = (item) => !rule(item, ids.at(-1), this.entries.get(key(item)));
      if (!edits[pattern]) this.#show(this.items.filter(stays));
      if (!edits[pattern] || !change.result) continue;
      const edit = (items) => edits[pattern](items, change.result, ids.at(-1));
      if (isAddition && this.#loading) this.#additions.push(edit);
      this.#show(this.#unique(edit(this.items)), this.place);
    }
    return isEdited;
  }

  /** Applies `rewrites`, also to the kept responses and to the one on its way. */
  #rewrite(change) {
    for (const [pattern, rule] of Object.entries(this.#rules.rewrites ?? {})) {
      const ids = match(pattern, change);
      if (!ids) continue;
      const rewrite = (items) => items.map((item) => rule(item, change, ids.at(-1))).filter(Boolean);
      if (this.#loading) {
        this.#additions.push(rewrite);
        this.#rewrites.push(rewrite);
      }
      this.#rewriteResponses(rewrite);
      this.withdrawn = rewrite(this.withdrawn);
      this.#show(rewrite(this.items));
    }
  }

  #rewriteResponses(rewrite) {
    this.entries = new Map(rewrite([...this.entries.values()]).map((entry) => [this.#rules.key(entry), entry]));
    if (this.firstPage) this.firstPage.items = rewrite(this.firstPage.items);
  }

  /** Shows `loaded` with the changes that have happened during its load. */
  #showLoaded(loaded, place = undefined) {
    for (const rewrite of this.#rewrites) this.#rewriteResponses(rewrite);
    this.#show(this.#unique(this.#additions.reduce((items, edit) => edit(items), loaded)), place);
  }

  #clear(kept) {
    clearTimeout(this.#timer);
    this.entries = new Map(kept.map(this.#rules.key).map((key) => [key, this.entries.get(key)]));
    this.firstPage = this.failure = this.#loading = this.#cursor = null;
    this.withdrawn = [];
    this.isComplete = false;
    this.#stale = NOTHING;
    this.#wanted = { reload: false, more: false };
    this.#version += 1;
    this.#show(kept, 0);
  }

  #load() {
    const wanted = this.#wanted;
    this.#loading ??= Promise.resolve().then(() => this.#work(wanted));
    return this.#loading;
  }

  /** Sends one request at a time until nothing is `wanted`. `#clear` ends this by replacing that object. */
  async #work(wanted) {
    clearTimeout(this.#timer);
    while (wanted === this.#wanted && (wanted.reload || (wanted.more && !this.isComplete))) {
      const stale = wanted.reload ? this.#stale : NOTHING;
      this.#additions = [];
      this.#rewrites = [];
      try {
        await (wanted.reload ? this.#reload() : this.#append());
      } catch (failure) {
        if (wanted === this.#wanted) this.#fail(failure, stale);
      }
    }
    if (wanted !== this.#wanted) return;
    wanted.more = false;
    this.#loading = null;
    this.changes.value += 1;
  }

  async #append() {
    const version = this.#version;
    const page = await this.#fetchPage(this.#cursor);
    if (version !== this.#version) return;
    this.#wanted.more = false;
    this.firstPage ??= page;
    this.#continueAfter(page);
    this.#showLoaded([...this.items, ...this.#keep(page.items, this.entries)], this.place);
  }

  /** Reads as many items as there are. If only the head is stale, stops at a page that ends with a known item. */
  async #reload() {
    const version = this.#version;
    const wanted = this.#wanted;
    const stale = this.#stale;
    this.#stale = NOTHING;
    this.#isHeadDue = false;
    wanted.reload = false;
    if (!this.firstPage) wanted.more = false;
    const isOutdated = () => {
      if (wanted !== this.#wanted) return true;
      if (version === this.#version) return false;
      this.#stale = Math.max(this.#stale, stale);
      wanted.reload = true;
      return true;
    };
    const loaded = { items: [], entries: new Map(), firstPage: null };
    let page;
    for (;;) {
      page = await this.#fetchPage(page?.next_cursor);
      if (isOutdated()) return;
      loaded.firstPage ??= page;
      loaded.items = this.#unique([...loaded.items, ...this.#keep(page.items, loaded.entries)]);
      if (stale === HEAD && page.next_cursor && this.#showBeginning(loaded)) return;
      if (!page.next_cursor || loaded.items.length >= this.items.length) break;
      if (!this.#rules.isLive) continue;
      this.#showBeginning(loaded);
      if (!this.#isHeadDue) continue;
      this.#isHeadDue = false;
      const head = await this.#fetchPage(undefined);
      if (isOutdated()) return;
      if (this.#replaceHead(loaded, head)) this.#showBeginning(loaded);
    }
    this.#continueAfter(page);
    this.entries = loaded.entries;
    this.firstPage = loaded.firstPage;
    this.#showLoaded(loaded.items);
  }

  /** Shows the items of a reload, followed by the old ones. Returns false if there could be a gap between them. */
  #showBeginning({ items, entries, firstPage }) {
    const { hasSameOrder = () => true } = this.#rules;
    const joined = this.firstPage && hasSameOrder(this.firstPage, firstPage) && this.#joined(items, this);
    if (!joined) return false;
    this.entries = new Map([...this.entries, ...entries]);
    this.firstPage = firstPage;
    this.failure = null;
    this.#showLoaded(joined);
    return true;
  }

  /** Puts a newer first page into the state of a reload. Returns false if there could be a gap after it. */
  #replaceHead(loaded, firstPage) {
    const entries = new Map();
    const items = this.#joined(this.#keep(firstPage.items, entries), loaded);
    if (items) Object.assign(loaded, { items, firstPage, entries: new Map([...loaded.entries, ...entries]) });
    return Boolean(items);
  }

  /** Returns `head` and the `items` after its last one, or `undefined` if the API has not listed that among them. */
  #joined(head, { items, entries }) {
    if (head.length === 0) return undefined;
    const { key } = this.#rules;
    const last = key(head.at(-1));
    const joint = entries.has(last) ? items.findIndex((item) => key(item) === last) : -1;
    return joint < 0 ? undefined : [...head, ...items.slice(joint + 1)];
  }

  #fail(failure, stale) {
    this.#failures = this.failure ? this.#failures + 1 : 1;
    this.failure = failure;
    this.#stale = Math.max(this.#stale, stale);
    this.#wanted.more = false;
    if (stale && [403, 404].includes(failure.status) && failure.isRejection) this.#withdraw();
    if ((failure.isRejection && failure.status !== 429) || this.#failures > RETRIES_MAX) return;
    clearTimeout(this.#timer);
    const pause =
      Math.max(RETRY_MS, failure.backoffMs || 0) * (document.hidden || this.#failures > QUICK_RETRIES ? 10 : 1);
    this.#timer = setTimeout(() => this.failure && this.#watchers.size > 0 && this.more(), pause);
  }

  #withdraw() {
    if (this.#rules.keepsWithdrawn && this.#watchers.size > 0 && this.items.length > 0) this.withdrawn = this.items;
    this.isComplete = false;
    this.#rewriteResponses(() => []);
    this.#show([]);
  }

  #continueAfter({ next_cursor = undefined }) {
    this.withdrawn = [];
    this.#cursor = next_cursor;
    this.isComplete = !next_cursor;
    this.failure = null;
  }

  #keep(listed, entries) {
    return listed.map((entry) => {
      const item = this.#rules.keep(entry);
      if (!entries.has(this.#rules.key(item))) entries.set(this.#rules.key(item), entry);
      return item;
    });
  }

  #unique(items) {
    const seen = new Set();
    return items.filter((item) => !seen.has(this.#rules.key(item)) && seen.add(this.#rules.key(item)));
  }

  #show(items, place = this.#placeIn(items)) {
    if (place !== this.place || items[place] !== this.items[place]) this.moves += 1;
    this.items = items;
    this.place = place;
    this.changes.value += 1;
  }

  /** If the item on the screen is gone, the next one takes its place. */
  #placeIn(items) {
    const places = new Map(items.map((item, at) => [this.#rules.key(item), at]));
    const moved = this.items.map((item) => places.get(this.#rules.key(item)) ?? -1);
    return moved.slice(this.place).find((at) => at >= 0) ?? (moved.findLast((at) => at >= 0) ?? -1) + 1;
  }
}
