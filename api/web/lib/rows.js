// Keeps the rows of a queue, such as reports or follow requests, in their places while others change it.

/**
 * @typedef {{ id: string, urgent: boolean, version: string }} Listed
 * @typedef {{ item: any, version: string, isClosed?: boolean, isLate?: boolean }} Row `version` is the one that the
 *   moderator first saw. `isLate`: the case belongs further up.
 */

/**
 * Returns the rows for the `listed` cases, after `rows` were shown. A closed case keeps its row, and new ones come last.
 * @param {Row[]} rows
 * @param {Listed[]} listed
 * @param {boolean} isComplete Otherwise a missing case may have moved to a page that is not loaded.
 * @returns {Row[]}
 */
export function arrange(rows, listed, isComplete) {
  const current = new Map(listed.map((item) => [item.id, item]));
  const last = listed.at(-1);
  const kept = rows.flatMap((row) => {
    const item = current.get(row.item.id);
    if (item) return [{ ...row, item, isClosed: false }];
    return isComplete || (last && precedes(row.item, last)) ? [{ ...row, isClosed: true }] : [];
  });
  // An empty queue shows no cards.
  const stay = listed.length > 0 ? kept : [];
  const known = new Set(stay.map((row) => row.item.id));
  const added = listed.filter((item) => !known.has(item.id)).map((item) => ({ item, version: item.version }));
  const all = [...stay, ...added];
  const firstOrdinary = all.findIndex((row) => !row.item.urgent);
  return all.map((row, at) => ({ ...row, isLate: row.item.urgent && firstOrdinary >= 0 && at > firstOrdinary }));
}

/**
 * The order of the API: urgent cases first, then the oldest.
 * @param {Listed} one
 * @param {Listed} other
 */
function precedes(one, other) {
  return one.urgent === other.urgent ? BigInt(one.id) < BigInt(other.id) : one.urgent;
}
