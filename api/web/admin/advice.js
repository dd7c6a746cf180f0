// Chooses what the admin area says about each node, and about the cluster's tolerance of failures.

/**
 * Returns the name of a text, and as `count` how many more voters may fail.
 * @param {Resource<"admin/nodes">["items"]} nodes
 */
export function adviceFor(nodes) {
  const voters = nodes.filter((it) => it.role === "leader" || it.role === "voter");
  const working = voters.filter((it) => it.is_alive).length;
  const count = working - Math.floor(voters.length / 2) - 1;
  if (nodes.length === 1) return { text: "cluster.single", count };
  if (count < 0) return { text: "cluster.noQuorum", count };
  // Its role does not say whether such a node still votes.
  if (nodes.some((it) => it.role === "draining")) return { text: "cluster.draining", count };
  if (count > 0) return { text: "cluster.tolerant", count };
  if (working < voters.length) return { text: "cluster.atRisk", count };
  return { text: nodes.length === 2 ? "cluster.pair" : "cluster.fewVoters", count };
}

/** Returns "down", "waiting", "behind" or "current". Without a quorum, a node cannot know whether it is current. */
export function stateOf({ is_alive, lag }, hasQuorum) {
  if (!is_alive) return "down";
  if (!hasQuorum) return "waiting";
  return lag > 0 ? "behind" : "current";
}
