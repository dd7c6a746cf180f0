// `make bench NAME=audience`: what viewers, idle tabs and stored views cost. Each case has a module in `audience`.
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { Cluster } from "./cluster.mjs";
import * as tabs from "./audience/tabs.mjs";
import * as viewers from "./audience/viewers.mjs";
import * as views from "./audience/views.mjs";

/** Each case has `measure(cluster, options)`, and `report(results)` for the results of all builds. */
const CASES = { viewers, tabs, views };
/** The numeric options, with their defaults. */
const SIZES = { viewers: 200, seconds: 60, tabs: 8_000, "tabs-again": 3_000, videos: 25_000, views: 20_000_000 };
const TEXTS = ["yin", "before", "fill", "before-fill", "dir", "only"];

const options = parseOptions();
mkdirSync(options.dir, { recursive: true });
for (const name of options.only) await runCase(name);

function parseOptions() {
  const names = [...TEXTS, ...Object.keys(SIZES)];
  const { values } = parseArgs({ options: Object.fromEntries(names.map((name) => [name, { type: "string" }])) });
  if (!values.yin) throw new Error("--yin must name the binary");
  for (const [name, size] of Object.entries(SIZES)) {
    values[name] = Number(values[name] ?? size);
    if (!Number.isInteger(values[name]) || values[name] < 1) throw new Error(`--${name} must be a positive integer`);
  }
  const only = values.only?.split(",") ?? Object.keys(CASES);
  const unknown = only.find((name) => !Object.hasOwn(CASES, name));
  if (unknown !== undefined) throw new Error(`there is no case "${unknown}": choose from ${Object.keys(CASES)}`);
  if (only.includes("views") && !values.fill) throw new Error("the case `views` needs --fill");
  return { ...values, only, dir: values.dir ?? "data/bench" };
}

/** Measures one build after the other, because each needs the CPUs for itself. */
async function runCase(name) {
  const builds = [
    { label: "before", yin: options.before, fill: options["before-fill"] },
    { label: "now", yin: options.yin, fill: options.fill },
  ];
  const results = [];
  for (const build of builds.filter((it) => it.yin)) {
    if (name === "views" && !build.fill) {
      console.error("views: skipping --before, because it needs its own `fill` as --before-fill");
      continue;
    }
    results.push({ build: build.label, ...(await measureBuild(name, build)) });
  }
  CASES[name].report(results);
}

/** After an error, the directory stays, because its logs show the cause. */
async function measureBuild(name, build) {
  const dir = mkdtempSync(resolve(options.dir, `audience-${name}-`));
  console.error(`${name}, ${build.label}: data and logs are in ${dir}`);
  const cluster = await Cluster.create(resolve(build.yin), dir);
  const result = await CASES[name].measure(cluster, { ...options, fill: build.fill && resolve(build.fill) });
  await cluster.kill();
  rmSync(dir, { recursive: true });
  return result;
}
