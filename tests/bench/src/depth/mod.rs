//! Measures the cost of requests and the time of a restart with ten million stored objects.
//!
//! It runs two single-node clusters per build, one with few objects and one with many. They are measured alternately,
//! so that each ratio compares measurements close in time.
pub(crate) mod mixed;
mod side;

use std::path::Path;

use anyhow::{Result, bail};
use load::Scenario;
use serde::Serialize;

use crate::Run;
use crate::binary::{Binary, label};
use crate::depth::side::Side;
use crate::sample::Sample;

/// In objects.
const DEFAULT_SIZES: [usize; 2] = [10_000, 10_000_000];
/// With fewer users there are too few new likes; with fewer videos the feed has no full page.
pub(crate) const OBJECTS_MIN: usize = 10_000;
/// A point read, two pages and a write. The write comes last. Its flushes and compactions are awaited,
/// so they are done when the next round begins.
const CASES: [Scenario; 4] = [
    Scenario::Read,
    Scenario::FeedViewer,
    Scenario::ForYou,
    Scenario::Like,
];

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Depth {
    /// Number of objects in each of the two nodes.
    pub(crate) objects: [usize; 2],
    pub(crate) points: Vec<Point>,
    /// With the larger number of objects: seconds from the start of the process to its first right
    /// response, after the previous process was killed.
    pub(crate) restarts: Vec<f64>,
    /// Why results are missing.
    pub(crate) missing: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Point {
    pub(crate) case: &'static str,
    pub(crate) objects: usize,
    pub(crate) is_before: bool,
    pub(crate) rounds: Vec<Round>,
}

/// One measurement, which may consist of several parts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Round {
    pub(crate) done: u64,
    pub(crate) errors: u64,
    pub(crate) per_second: f64,
    /// CPU time of the node per operation.
    pub(crate) server_cpu_us: f64,
    /// Anonymous memory of the node at the end.
    pub(crate) anonymous_bytes: u64,
}

/// Checks the two wanted sizes.
pub(crate) fn sizes(requested: &[usize]) -> Result<[usize; 2]> {
    match *requested {
        [few, many] if OBJECTS_MIN <= few && few < many => Ok([few, many]),
        _ => bail!("depth takes two sizes, of at least {OBJECTS_MIN} objects, the smaller first"),
    }
}

impl Depth {
    /// Starts and fills both nodes in `dir` and measures them. An error is printed and stored,
    /// since the rest of the run is worth keeping.
    pub(crate) fn measure(run: &Run, binaries: &[Binary], dir: &Path, logs: &Path) -> Self {
        let mut depth = Self::default();
        let measured = sizes(&run.depth).and_then(|objects| {
            depth.objects = objects;
            depth.take(run, binaries, dir, logs)
        });
        if let Err(error) = measured {
            eprintln!("depth: {error:#}");
            let reason = format!("{error:#}");
            depth.missing = Some(reason.lines().take(1).collect());
        }
        depth
    }

    /// Returns the point of `--before` that corresponds to a point of `--yin`.
    pub(crate) fn before(&self, point: &Point) -> Option<&Point> {
        let mut others = self
            .points
            .iter()
            .filter(|it| it.is_before && !point.is_before);
        others.find(|it| it.case == point.case && it.objects == point.objects)
    }

    fn take(&mut self, run: &Run, binaries: &[Binary], dir: &Path, logs: &Path) -> Result<()> {
        let [few, many] = self.objects;
        let mut sides = Vec::new();
        for objects in [few, many] {
            for binary in binaries {
                let side = Side::set(run, "depth", objects, binary, dir, logs)?;
                // Both sizes are filled in the same way, and checking the large one takes minutes.
                if objects == few {
                    side.verify()?;
                }
                sides.push(side);
            }
        }
        // The first round is not counted, since it fills the caches.
        for round in 0..=run.rounds {
            for case in CASES {
                for side in &sides {
                    let warm_up = run
                        .depth_warm_up
                        .filter(|_| round == 0 && side.objects == many);
                    let seconds = warm_up.unwrap_or(run.seconds);
                    let samples = side.measure_round(case, seconds, round as u64)?;
                    let measured = Round::of(&samples);
                    report(run, round, case, side, measured);
                    if round > 0 {
                        self.add(case, side, measured);
                    }
                }
            }
        }
        sides.retain(|side| side.objects == many && !side.is_before);
        let many = &mut sides[0];
        for round in 0..run.rounds {
            let seconds = many.restart(round)?;
            eprintln!(
                "restart {} of {} with {} objects: {seconds:.2} s to the first correct response",
                round + 1,
                run.rounds,
                many.objects
            );
            self.restarts.push(seconds);
        }
        Ok(())
    }

    fn add(&mut self, case: Scenario, side: &Side, round: Round) {
        let objects = side.objects;
        let is_before = side.is_before;
        let case = case.name();
        let mut points = self.points.iter_mut();
        let known = points.find(|point| {
            point.case == case && point.objects == objects && point.is_before == is_before
        });
        match known {
            Some(point) => point.rounds.push(round),
            None => self.points.push(Point {
                case,
                objects,
                is_before,
                rounds: vec![round],
            }),
        }
    }
}

impl Default for Depth {
    fn default() -> Self {
        Self {
            objects: DEFAULT_SIZES,
            points: Vec::new(),
            restarts: Vec::new(),
            missing: None,
        }
    }
}

impl Round {
    /// Combines all parts of a measurement.
    fn of(samples: &[Sample]) -> Self {
        let stats = || samples.iter().map(|sample| &sample.stats);
        let done: u64 = stats().map(|stats| stats.done).sum();
        let seconds: f64 = stats().map(|stats| stats.seconds).sum();
        let used_us = samples
            .iter()
            .map(|sample| sample.server_cpu_us * sample.stats.done as f64);
        Self {
            done,
            errors: stats().map(load::Stats::error_count).sum(),
            anonymous_bytes: samples.last().map_or(0, |it| it.anonymous_bytes),
            per_second: done as f64 / seconds.max(1e-9),
            server_cpu_us: used_us.sum::<f64>() / done.max(1) as f64,
        }
    }
}

fn report(run: &Run, round: usize, case: Scenario, side: &Side, measured: Round) {
    let objects = side.objects;
    eprintln!(
        "{} with {objects} objects, round {round} of {}: {:.0}/s, {:.1} µs of server CPU time, {} errors",
        label(case.name(), side.is_before),
        run.rounds,
        measured.per_second,
        measured.server_cpu_us,
        measured.errors
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_sizes_are_taken_the_smaller_first() {
        assert_eq!(sizes(&DEFAULT_SIZES).unwrap(), DEFAULT_SIZES);
        for bad in [&[10_000][..], &[10_000, 10_000], &[9_999, 20_000], &[]] {
            assert!(sizes(bad).is_err(), "{bad:?}");
        }
    }
}
