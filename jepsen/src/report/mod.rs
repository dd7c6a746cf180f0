//! Writes the report of a run: `report.html` for a reader and `verdict.json` for a program.
//!
//! The only input is an [`Evidence`], so reports of old runs can be regenerated. `view` computes the data
//! once, using `operations`, `leaders` and `faults`; charts and tables only render it. All untrusted text
//! goes through `text::escape`.
mod availability;
mod curves;
mod faults;
mod lanes;
mod leaders;
mod operations;
mod page;
mod plot;
mod rates;
mod scale;
mod scatter;
mod store;
mod summary;
#[cfg(test)]
mod synthetic;
mod tables;
#[cfg(test)]
mod tests;
mod text;
mod verdict;
mod view;
mod violation;

use std::path::Path;

use anyhow::{Context as _, Result};

use crate::evidence::Evidence;

pub(crate) use store::{load, save};
pub(crate) use verdict::overall;

/// Writes `report.html` and `verdict.json` into `dir`.
pub(crate) fn write(dir: &Path, evidence: &Evidence) -> Result<()> {
    let view = view::View::of(evidence);
    let verdict = serde_json::to_vec_pretty(&verdict::machine(&view))?;
    std::fs::write(dir.join("verdict.json"), verdict).context("writing verdict.json")?;
    std::fs::write(dir.join("report.html"), page::draw(&view)).context("writing report.html")
}

/// Returns the result, the faults and the command that repeats the run, in a few lines.
pub(crate) fn summary(evidence: &Evidence) -> String {
    summary::draw(&view::View::of(evidence))
}
