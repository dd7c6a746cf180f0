// The admin area's advice about the number of nodes.
import { strict as assert } from "node:assert";
import { test } from "node:test";

import { adviceFor } from "../../../api/web/admin/advice.js";

test("the advice counts working voters, not nodes", () => {
  const up = (role) => ({ role, is_alive: true });
  const down = (role) => ({ role, is_alive: false });
  const cases = [
    [[], "single", 0],
    [[up("learner")], "pair", 0],
    [[up("voter")], "pair", 0],
    [[up("learner"), up("learner")], "fewVoters", 0],
    [[up("voter"), up("voter"), down("learner")], "tolerant", 1],
    [[up("voter"), down("voter"), up("learner")], "atRisk", 0],
    [[down("voter"), down("voter")], "noQuorum", -1],
    [[up("voter"), up("draining")], "draining", 0],
    [Array(4).fill(up("voter")), "tolerant", 2],
  ];
  for (const [others, name, count] of cases)
    assert.deepEqual(adviceFor([up("leader"), ...others]), { text: `cluster.${name}`, count });
});
