// Prints the results of the benchmarks in this folder as Markdown tables.
export const quantile = (numbers, part) => [...numbers].sort((a, b) => a - b)[Math.ceil(part * numbers.length) - 1];

export function printRow(...cells) {
  console.log(`| ${cells.map((it) => (typeof it === "number" ? it.toFixed(it < 100 ? 2 : 0) : it)).join(" | ")} |`);
}

export function printHeader(...names) {
  console.log(`\n| ${names.join(" | ")} |\n${"|---".repeat(names.length)}|`);
}
