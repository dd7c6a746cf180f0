//! Prints the costs of the steps, worst first.
use super::site::Cost;
use crate::spread::Spread;

/// What a step cost in each round, or why it failed, on the small and the large site of each build.
pub(super) struct Row {
    pub(super) label: String,
    pub(super) is_timed: bool,
    pub(super) results: Vec<Result<Vec<Cost>, String>>,
}

impl Row {
    pub(super) fn new(label: &str, is_timed: bool, sites: usize) -> Self {
        Self {
            label: label.to_owned(),
            is_timed,
            results: vec![Ok(Vec::new()); sites],
        }
    }

    /// Returns the median on a site, or NaN if there is none.
    fn median(&self, site: usize, of: fn(&Cost) -> f64) -> f64 {
        let costs = self.results.get(site).into_iter().flatten().flatten();
        Spread::of(costs.map(of)).map_or(f64::NAN, |it| it.median)
    }

    /// Returns the growth of the CPU time that the growth of the response does not explain.
    fn excess(&self) -> f64 {
        let growth = |of| self.median(1, of) / self.median(0, of);
        growth(milliseconds) / growth(bytes).max(1.0)
    }

    fn print(&self) {
        let [small, large, small_before, large_before] =
            [0, 1, 2, 3].map(|it| self.median(it, milliseconds));
        let [few, many] = [0, 1].map(|it| self.median(it, bytes));
        let first = self.results[1]
            .iter()
            .flatten()
            .next()
            .map_or(f64::NAN, milliseconds);
        let growth = large / small;
        let size_growth = many.max(1.0) / few.max(1.0);
        print!(
            "{small:8.2} {large:9.2} {growth:7.1} {first:9.2} {few:8.0} {many:9.0} {size_growth:7.1}"
        );
        if self.results.len() > 2 {
            print!(" {small_before:8.2} {large_before:9.2}");
        }
        println!("  {:.120}", self.label);
    }
}

fn milliseconds(cost: &Cost) -> f64 {
    cost.cpu.as_secs_f64() * 1e3
}

fn bytes(cost: &Cost) -> f64 {
    cost.bytes as f64
}

/// Prints the timed rows and all failures. Returns the number of rows that failed with `--yin`.
pub(super) fn print(rows: Vec<Row>) -> usize {
    const SITES: [&str; 4] = [
        "small site",
        "large site",
        "small site, before",
        "large site, before",
    ];
    let mut failures = Vec::new();
    for row in &rows {
        let mut results = row.results.iter().zip(SITES);
        let failure = results.find_map(|(result, site)| Some((result.as_ref().err()?, site)));
        failures.extend(
            failure.map(|(error, site)| format!("Failed: {} ({site}): {error}", row.label)),
        );
    }
    let has_before = rows.first().is_some_and(|it| it.results.len() > 2);
    let (mut passed, failed): (Vec<_>, Vec<_>) = rows
        .into_iter()
        .partition(|it| it.results[..2].iter().all(Result::is_ok));
    passed.retain(|it| it.is_timed);
    passed.sort_by(|a, b| b.excess().total_cmp(&a.excess()));
    let before = if has_before {
        ["     CPU ms, before", "    small     large"]
    } else {
        ["", ""]
    };
    println!(
        "{:^36} {:^26}{}",
        "CPU ms of the node", "bytes of the response", before[0]
    );
    println!(
        "   small     large  growth     first    small     large  growth{}",
        before[1]
    );
    passed.iter().for_each(Row::print);
    for failure in failures {
        println!("{failure}");
    }
    failed.len()
}
