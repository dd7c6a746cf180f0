// Chooses the translated summary of a health warning. Nodes of every release send these as English text.

/**
 * A phrase of a warning, and its summary `warning.NAME`. `{id}` and `{other}` stand for node ids. The first match
 * applies, so warnings that quote other errors come first, and general words last.
 */
export const PHRASES = [
  ["background job", "job"],
  ["deleted data may outlast", "erasure"],
  ["this replica has stopped", "stopped"],
  ["node {id} is down", "down"],
  ["the disk of node {id} does not respond", "stalled"],
  ["this learner reaches no voter", "isolated"],
  ["no leader is known", "noLeader"],
  ["there is no quorum", "noQuorum"],
  ["one more voter failure", "atRisk"],
  ["node {id} is running, but has received no log", "stuck"],
  ["the link between node {id} and node {other} is broken", "link"],
  ["this node cannot send large packets", "mtu"],
  ["is not taken in under its address", "address"],
  ["the clock of node {id} is", "clock"],
  ["the majority's clocks are", "clocks"],
  ["its circuit breaker is open", "slow"],
  ["low on disk space", "space"],
  ["more than its memory budget", "memory"],
  ["this node was full", "full"],
  ["views are stored for only", "views"],
  ["memory holds the views of only", "indexedViews"],
  ["disk has read errors", "readErrors"],
  ["the media cache could not be opened", "cache"],
  ["corrupt data was kept", "keptData"],
  ["stop the node, and", "repair"],
  ["accepts no uploads or media jobs", "wrongBucket"],
  ["has those of another site", "otherSite"],
  ["are being made again from their sources", "remaking"],
  ["files of videos or images are", "files"],
  ["files that belong to no video", "unknownFiles"],
  ["no video can be stored in", "uploads"],
  ["uploads fail, because", "uploads"],
  ["but the videos are on this node's disk", "unusedBucket"],
  ["will delete videos that are in use", "expiry"],
  ["retains deleted files as versions", "retention"],
  ["locks its objects", "retention"],
  ["videos need a conversion", "conversion"],
  ["HTTPS certificate", "certificate"],
  ["the previous certificate is served", "certificate"],
  ["with OpenID Connect have failed", "provider"],
  ["a key rotation is unfinished", "rotation"],
  ["the site is for members only, but registration is open", "openRegistration"],
  ["federation cannot start", "federation"],
  ["backup", "backup"],
  ["the log is not being archived", "backup"],
  ["S3", "bucket"],
  ["bucket", "bucket"],
];

/** Such a warning begins with the name of a setting. */
const SETTING = /^(?<name>\w+\.[\w.]+)(:| on node | has a value for node )/;

/** Returns the name of the `text` that summarizes `warning`, and the `values` of its placeholders. */
export function summaryOf(warning) {
  const setting = warning.match(SETTING);
  if (setting) return { text: "warning.setting", values: { ...setting.groups } };
  for (const [phrase, name] of PHRASES) {
    const match = warning.match(phrase.replace(/\{(\w+)\}/g, "(?<$1>\\d+)"));
    if (match) return { text: `warning.${name}`, values: { ...match.groups } };
  }
  return { text: "warning.other", values: {} };
}
