//! Checks that the tests detect bugs. Each mutant is assigned a *finder*: a test program that must detect
//! it several times, with different seeds, within a budget.
//!
//! Needs the binaries that `make mutants` builds. Exit codes: 0 all mutants were detected and the same
//! seeds pass without them; 1 otherwise; 3 a finder could not run.
mod finder;
mod table;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use finder::{Finders, Try};
use table::{ASSIGNED, Assigned, Finder};

/// Looks for mutants.
#[derive(Parser)]
struct Flags {
    /// Test only this mutant, by name or number.
    #[arg(long)]
    only: Option<String>,
    /// Test only the mutants of these finders: model, disk, sim, chaos.
    #[arg(long, value_delimiter = ',')]
    finders: Vec<String>,
    /// Number of attempts per mutant.
    #[arg(long, default_value_t = 10)]
    tries: u64,
    /// Test only this many mutants, different ones each day.
    #[arg(long)]
    rotate: Option<usize>,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Directory of the binaries with mutants. Default: the directory of this one.
    #[arg(long)]
    bin: Option<PathBuf>,
    /// Also write the table to this file, as Markdown.
    #[arg(long)]
    table: Option<PathBuf>,
}

fn main() -> ExitCode {
    match run(&Flags::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(reason) => {
            eprintln!("the finders cannot be run: {reason}");
            ExitCode::from(3)
        }
    }
}

/// Returns whether all chosen mutants were found.
fn run(flags: &Flags) -> Result<bool, String> {
    let finders = Finders::beside(flags.bin.clone())?;
    let mut chosen: Vec<&Assigned> = ASSIGNED.iter().filter(|it| is_chosen(flags, it)).collect();
    if chosen.is_empty() {
        return Err("unknown mutant".to_owned());
    }
    if let Some(count) = flags.rotate {
        rotate(&mut chosen, count);
    }
    let rows = look_for_all(flags, &finders, &chosen)?;
    let lines: Vec<_> = rows.iter().map(|row| row.line.as_str()).collect();
    let table = format!(
        "| # | mutant | finder | found | median | by |\n|---|---|---|---|---|---|\n{}\n",
        lines.join("\n")
    );
    let well = rows.iter().filter(|row| row.is_well).count();
    println!("\n{table}\n{well} of {} are found", rows.len());
    if let Some(path) = &flags.table {
        std::fs::write(path, table).map_err(|error| error.to_string())?;
    }
    Ok(well == rows.len())
}

/// One row for each mutant. Real clusters run one at a time, in parallel with the other finders: several at once
/// would overload two cores and cause timeouts.
fn look_for_all(
    flags: &Flags,
    finders: &Finders,
    chosen: &[&Assigned],
) -> Result<Vec<Row>, String> {
    let row_of = |assigned: &Assigned| {
        let row = look_for(flags, finders, assigned)?;
        println!("{}", row.line);
        Ok::<_, String>(row)
    };
    let (real, others): (Vec<&Assigned>, Vec<&Assigned>) = chosen
        .iter()
        .partition(|it| matches!(it.finder, Finder::Chaos(_)));
    let rows_of = |all: Vec<&Assigned>| all.into_iter().map(row_of).collect::<Result<Vec<_>, _>>();
    let mut rows = std::thread::scope(|scope| {
        let clusters = scope.spawn(|| rows_of(real));
        let mut rows = rows_of(others)?;
        rows.extend(clusters.join().map_err(|_| "a row's thread panicked")??);
        Ok::<_, String>(rows)
    })?;
    rows.sort_by_key(|row| row.number);
    Ok(rows)
}

fn is_chosen(flags: &Flags, assigned: &Assigned) -> bool {
    let is_named =
        |name: &String| assigned.mutant == name || assigned.number().to_string() == *name;
    let is_finders = flags.finders.is_empty()
        || flags
            .finders
            .iter()
            .any(|finder| finder == assigned.finder.name());
    is_finders && flags.only.as_ref().is_none_or(is_named)
}

/// Keeps `count` mutants, different ones each day. The canary always stays.
fn rotate(chosen: &mut Vec<&Assigned>, count: usize) {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let day = now.map_or(0, |now| now.as_secs() / 86_400);
    let (canary, mut others): (Vec<&Assigned>, Vec<&Assigned>) =
        chosen.drain(..).partition(|it| it.mutant == "canary");
    let length = others.len().max(1);
    let start = usize::try_from(day).unwrap_or(0).wrapping_mul(count) % length;
    others.rotate_left(start % length);
    others.truncate(count);
    chosen.extend(others.into_iter().chain(canary));
}

struct Row {
    number: usize,
    line: String,
    is_well: bool,
}

/// Looks for one mutant as often as asked. Then runs the seeds that showed it without the bug.
fn look_for(flags: &Flags, finders: &Finders, assigned: &Assigned) -> Result<Row, String> {
    let mut tries = Vec::new();
    for number in 0..flags.tries {
        let from = flags.from + 10_000 * number;
        tries.push(finders.look(assigned, from)?);
    }
    let found: Vec<_> = tries.iter().filter_map(|it| it.as_ref()).collect();
    let mut false_alarms = 0;
    for it in found.iter().take(assigned.finder.alarms_looked_for()) {
        false_alarms += u64::from(finders.is_alarm_without(assigned, it)?);
    }
    let wanted = (flags.tries * 9).div_ceil(10);
    let is_well = flags.tries > 0 && found.len() as u64 >= wanted && false_alarms == 0;
    let mut line = format!(
        "| {} | {} | {} | {}/{} | {} | {} |",
        assigned.number(),
        assigned.mutant,
        assigned.finder.name(),
        found.len(),
        flags.tries,
        median(&found).unwrap_or_else(|| "–".to_owned()),
        laws(&found),
    );
    if false_alarms > 0 {
        line += &format!(" {false_alarms} of these seeds fail without the bug as well!");
    }
    Ok(Row {
        number: assigned.number(),
        line,
        is_well,
    })
}

/// Returns the median effort of the tries that found the bug.
fn median(found: &[&Try]) -> Option<String> {
    let mut seeds: Vec<_> = found.iter().map(|it| it.seeds).collect();
    let mut seconds: Vec<_> = found.iter().map(|it| it.seconds).collect();
    seeds.sort_unstable();
    seconds.sort_by(f64::total_cmp);
    let seeds = seeds.get(seeds.len() / 2)?;
    let seconds = seconds.get(seconds.len() / 2)?;
    let plural = if *seeds == 1 { "" } else { "s" };
    Some(format!("{seeds} seed{plural}, {seconds:.1} s"))
}

/// Returns the laws that showed it, the most frequent first.
fn laws(found: &[&Try]) -> String {
    let mut counts = std::collections::BTreeMap::new();
    for it in found {
        *counts.entry(it.law.as_str()).or_insert(0_u32) += 1;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let words = counts.iter().map(|(law, count)| format!("{law} ({count})"));
    words.collect::<Vec<_>>().join(", ")
}
