//! Kills a log and corrupts its files. When reopened, the log must contain every acknowledged entry or
//! report corruption.
use std::collections::BTreeMap;
use std::fs;
use std::future::Future;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use harness::rng::Rng;
use storage::log::segment::{Options, SegmentLog};
use storage::log::{LogOpenError, LogStore as _};

use super::{Failure, Stats, copy_dir, own_failure, owner};

/// Longer than any sync takes.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Everything that the log must hold.
#[derive(Default)]
struct Acknowledged {
    entries: BTreeMap<u64, Bytes>,
    vote: Option<Bytes>,
    next: u64,
}

pub(super) fn play(rng: &mut Rng, dir: &Path) -> Result<Stats, Failure> {
    let live = dir.join("live");
    let killed = dir.join("killed");
    let options = Options {
        segment_bytes: 8 << (10 + rng.below(4)),
        cache_bytes: 1024,
        unsynced_bytes_max: 1 << 20,
    };
    let log = SegmentLog::create(&live, &owner(1), options.clone()).map_err(own_failure)?;
    let mut known = Acknowledged {
        next: 1,
        ..Acknowledged::default()
    };
    for _ in 0..20 + rng.below(60) {
        write(rng, &log, &mut known)?;
    }
    copy_dir(&live, &killed).map_err(own_failure)?;
    log.close().map_err(own_failure)?;
    drop(log);
    let corruption = corrupt(rng, &killed)?;
    match SegmentLog::open(&killed, &owner(1), options) {
        Ok(log) => {
            compare(&log, &known).map_err(|what| {
                let what = format!("{corruption}, but it still opened; {what}");
                Failure::Violation("corruption-is-reported", what)
            })?;
            Ok(Stats {
                untouched: 1,
                ..Stats::default()
            })
        }
        Err(LogOpenError::Corrupt { .. } | LogOpenError::Missing { .. }) if corruption != NONE => {
            Ok(Stats {
                rejected: 1,
                ..Stats::default()
            })
        }
        Err(error) => Err(Failure::Violation(
            "what-is-whole-opens",
            format!("{corruption}: {error}"),
        )),
    }
}

/// Does one thing that a replica does with its log, and waits until it is acknowledged.
fn write(rng: &mut Rng, log: &SegmentLog, known: &mut Acknowledged) -> Result<(), Failure> {
    match rng.below(20) {
        0 | 1 => {
            let vote = Bytes::from(format!("vote {}", rng.next_u64()));
            run(log.save_vote(vote.clone()))?.map_err(own_failure)?;
            known.vote = Some(vote);
        }
        2 => {
            let committed = Bytes::from(format!("committed {}", known.next));
            run(log.save_committed(committed))?.map_err(own_failure)?;
        }
        3 => truncate(rng, log, known)?,
        4 => purge(rng, log, known)?,
        _ => {
            let mut entries = Vec::new();
            for _ in 0..1 + rng.below(4) {
                entries.push((known.next, entry(rng, known.next)));
                known.next += 1;
            }
            append(log, entries.clone())?;
            known.entries.extend(entries);
        }
    }
    Ok(())
}

fn append(log: &SegmentLog, entries: Vec<(u64, Bytes)>) -> Result<(), Failure> {
    let (sender, synced) = mpsc::channel();
    let done = Box::new(move |result| {
        // After the timeout below there is no receiver. The timeout is an error of its own.
        let _unheard = sender.send(result);
    });
    run(log.append(entries, done))?.map_err(own_failure)?;
    synced
        .recv_timeout(TIMEOUT)
        .map_err(own_failure)?
        .map_err(own_failure)
}

/// Truncates the end of the log. The next append, which follows at once, syncs that.
fn truncate(rng: &mut Rng, log: &SegmentLog, known: &mut Acknowledged) -> Result<(), Failure> {
    let Some((&last, _)) = known.entries.last_key_value() else {
        return Ok(());
    };
    let count = (known.entries.len() as u64).min(1 + rng.below(3));
    let from = last + 1 - count;
    run(log.truncate_from(from))?.map_err(own_failure)?;
    known.entries.split_off(&from);
    let again = entry(rng, from);
    known.next = from + 1;
    append(log, vec![(from, again.clone())])?;
    known.entries.insert(from, again);
    Ok(())
}

/// Purges the beginning of the log. The next append, which follows at once, syncs that.
fn purge(rng: &mut Rng, log: &SegmentLog, known: &mut Acknowledged) -> Result<(), Failure> {
    let (Some((&first, _)), Some((&last, _))) = (
        known.entries.first_key_value(),
        known.entries.last_key_value(),
    ) else {
        return Ok(());
    };
    let index = first + rng.below(last - first + 1);
    run(log.purge_to(index, Bytes::from(format!("purged {index}"))))?.map_err(own_failure)?;
    known.entries = known.entries.split_off(&(index + 1));
    let next = (known.next, entry(rng, known.next));
    known.next += 1;
    append(log, vec![next.clone()])?;
    known.entries.extend([next]);
    Ok(())
}

fn entry(rng: &mut Rng, index: u64) -> Bytes {
    let pattern = format!("{index} {} ", rng.next_u64());
    let bytes = 1 + rng.index(900);
    pattern.bytes().cycle().take(bytes).collect()
}

fn run<T>(work: impl Future<Output = T>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    Ok(runtime.map_err(own_failure)?.block_on(work))
}

const NONE: &str = "nothing was damaged";

/// Corrupts one file of the log, or none. Returns a description.
fn corrupt(rng: &mut Rng, dir: &Path) -> Result<String, Failure> {
    let mut files = Vec::new();
    for file in fs::read_dir(dir).map_err(own_failure)? {
        let path = file.map_err(own_failure)?.path();
        if path.extension().is_some_and(|it| it == "segment") {
            files.push(path);
        }
    }
    files.sort();
    let last = files
        .len()
        .checked_sub(1)
        .ok_or_else(|| own_failure("no log"))?;
    // Prefers the newest segment, where corruption could be mistaken for a torn write.
    let place = if rng.in_thousand(600) {
        last
    } else {
        rng.index(files.len())
    };
    let path = &files[place];
    let name = format!("segment {} of {}", place + 1, files.len());
    let mut bytes = fs::read(path).map_err(own_failure)?;
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 1;
    match rng.below(10) {
        0 => return Ok(NONE.to_owned()),
        1 => {
            fs::remove_file(path).map_err(own_failure)?;
            return Ok(format!("{name} was removed"));
        }
        2 | 3 => {
            let end = rng.index(used);
            bytes.truncate(end);
            fs::write(path, bytes).map_err(own_failure)?;
            return Ok(format!("{name} was cut at {end} of {used}"));
        }
        4 => {
            let from = rng.index(used);
            let until = used.min(from + 1 + rng.index(512));
            bytes[from..until].fill(0);
            fs::write(path, bytes).map_err(own_failure)?;
            return Ok(format!(
                "{name} was zeroed from {from} to {until} of {used}"
            ));
        }
        _ => {}
    }
    let at = rng.index(used);
    bytes[at] ^= 1 << rng.below(8);
    fs::write(path, bytes).map_err(own_failure)?;
    Ok(format!("{name} had a bit flipped at {at} of {used}"))
}

/// Checks that everything that was acknowledged is there unchanged.
fn compare(log: &SegmentLog, known: &Acknowledged) -> Result<(), String> {
    let status = log.status();
    if status.vote != known.vote {
        return Err(format!(
            "the vote is {:?}, not {:?}",
            status.vote, known.vote
        ));
    }
    let found = match status.first.zip(status.last) {
        Some((first, last)) => log.read(first..last + 1, usize::MAX),
        None => Ok(Vec::new()),
    };
    let found: BTreeMap<_, _> = found
        .map_err(|error| error.to_string())?
        .into_iter()
        .collect();
    for (index, entry) in &known.entries {
        match found.get(index) {
            Some(there) if there == entry => {}
            Some(_) => return Err(format!("entry {index} is another")),
            None => {
                let ends = status.last;
                let last = known.next - 1;
                return Err(format!(
                    "entry {index} is missing: it ends at {ends:?} of {last}"
                ));
            }
        }
    }
    Ok(())
}
