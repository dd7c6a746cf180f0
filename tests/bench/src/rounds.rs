//! Measures all cases in interleaved rounds, so that noise on the machine affects them equally.
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use load::Scenario;

use crate::Run;
use crate::baseline::disk::{self, Sync};
use crate::binary::Binary;
use crate::case::{self, Case};
use crate::depth::{self, Depth};
use crate::process::log_folder;
use crate::report::{self, Line, Results};
use crate::sample::{self, Rates, Sample};
use crate::stage::Stage;

/// Starts the servers, loads data, measures and reports.
pub(crate) fn run(run: &Run) -> Result<()> {
    let load_before = report::machine_load();
    let unknown = case::unknown(&run.only);
    ensure!(
        unknown.is_empty(),
        "unknown scenario or baseline {}",
        unknown.join(", ")
    );
    ensure!(
        run.rounds > 0 && run.seconds > 0.0,
        "the duration of a measurement must be greater than 0"
    );
    depth::sizes(&run.depth)?;
    ensure!(
        run.mixed_objects >= depth::OBJECTS_MIN,
        "mixed takes at least {} objects",
        depth::OBJECTS_MIN
    );
    let dir = run.dir.join("run");
    if dir.exists() {
        std::fs::remove_dir_all(&dir).with_context(|| format!("emptying {}", dir.display()))?;
    }
    std::fs::create_dir_all(&dir).with_context(|| format!("making {}", dir.display()))?;
    let dir = dir.canonicalize()?;
    let logs = log_folder(&dir)?;
    let measured = measure_all(run, &dir, &logs, load_before);
    // Logs are kept after an error, since they show its cause.
    let results = measured.with_context(|| format!("logs are in {}", logs.display()))?;
    for folder in [&dir, &logs] {
        if folder.exists() {
            std::fs::remove_dir_all(folder)
                .with_context(|| format!("removing {}", folder.display()))?;
        }
    }
    report::write(&results, &run.dir)
}

fn measure_all(run: &Run, dir: &Path, logs: &Path, load_before: String) -> Result<Results> {
    let binaries = Binary::all(run)?;
    let stage = Stage::set(run, &binaries, dir, logs)?;
    let mut results = measure(run, stage, dir, load_before)?;
    // The first clusters have ended, so the next ones have the CPUs for themselves.
    if case::has_mixed(run) {
        for binary in &binaries {
            results
                .cases
                .push(depth::mixed::measure(run, binary, dir, logs)?);
        }
    }
    if case::has_depth(run) {
        results.depth = Some(Depth::measure(run, &binaries, dir, logs));
    }
    Ok(results)
}

fn measure(run: &Run, mut stage: Stage, dir: &Path, load_before: String) -> Result<Results> {
    let began = Instant::now();
    let cases = case::cases(run, stage.has_etcd(), stage.stack.is_some());
    let mut samples: Vec<Vec<Sample>> = cases.iter().map(|_| Vec::new()).collect();
    let mut syncs: Vec<Sync> = Vec::new();
    let mut rates = Rates::default();
    for round in 1..=run.rounds {
        syncs.push(disk::measure(dir)?);
        stage.measure_idle()?;
        for (case, samples) in cases.iter().zip(&mut samples) {
            let sample = sample::take(&stage, case, run.seconds, round as u64, &rates)?;
            rates.learn(case, &sample);
            report(run, round, case, &sample);
            samples.push(sample);
            stage.site(case.target).cluster.truncate_logs()?;
        }
    }
    let mut lines: Vec<Line> = cases
        .iter()
        .zip(samples)
        .map(|(case, samples)| Line::of(case, samples, &cases))
        .collect();
    if case::has_lasting(run) {
        lines.push(lasting(run, &stage, &rates)?);
    }
    eprintln!("measured in {:.0} s", began.elapsed().as_secs_f64());
    Ok(Results {
        settings: report::Settings::of(run, &stage),
        machine: report::Machine::now(load_before),
        starts: stage.current.starts,
        syncs,
        depth: None,
        cases: lines,
    })
}

/// Measures likes for minutes, so that late writes of the engine are counted.
fn lasting(run: &Run, stage: &Stage, rates: &Rates) -> Result<Line> {
    let case = Case {
        name: case::LASTING.to_owned(),
        ..Case::closed(Scenario::Like)
    };
    let sample = sample::take(stage, &case, run.lasting, 1, rates)?;
    report(run, 1, &case, &sample);
    stage.current.cluster.truncate_logs()?;
    Ok(Line::of(&case, vec![sample], &[]))
}

fn report(run: &Run, round: usize, case: &Case, sample: &Sample) {
    eprintln!(
        "round {round} of {}: {} at {} connections: {:.0}/s, {:.0} µs of server CPU time, {} errors",
        run.rounds,
        case.label(),
        case.connections,
        sample.stats.per_second,
        sample.server_cpu_us,
        sample.stats.error_count()
    );
}
