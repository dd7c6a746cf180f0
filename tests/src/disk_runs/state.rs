//! Kills a process that commits. Afterwards the state must be as it was after one of its commits,
//! and not older than the last durable one. Also checks that a snapshot carries the whole state to
//! another node.
use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use bytes::Bytes;
use harness::rng::Rng;
use model::engine::overlay::Changes;
use storage::state::options::Options;
use storage::state::rocks::RocksState;
use storage::state::{StateOpenError, StateStore as _};

use super::{Failure, Stats, own_failure, owner};

pub(super) type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// The argument that turns a process into the child.
pub const ROLE: &str = "commit-for-ever";
const KILLS: u64 = 4;
const COMMITTED: &str = "committed ";
const DURABLE: &str = "durable ";

pub(super) fn options() -> Options {
    Options {
        block_cache_bytes: 1 << 20,
        // Small, so that entries are evicted.
        value_cache_bytes: 256 << 10,
        // The minimum, so that buffers are flushed while commits continue.
        write_buffer_bytes: 64 << 10,
        snapshot_file_bytes: 16 << 10,
        open_files_max: 64,
    }
}

pub(super) fn play(rng: &mut Rng, dir: &Path, me: &Path) -> Result<Stats, Failure> {
    let live = dir.join("live");
    drop(RocksState::create(&live, &owner(1), options()).map_err(own_failure)?);
    let seed = rng.next_u64();
    let mut stats = Stats::default();
    let mut output = ReportedCommits::default();
    for _ in 0..KILLS {
        let wait = Duration::from_micros(rng.below(20_000));
        output.take_in(commit_until_killed(me, &live, seed, wait)?);
        let found = check_recovered(&live, seed, &output)?;
        stats += Stats {
            state_kills: 1,
            commits_lost: output.committed.saturating_sub(found) as u64,
            ..Stats::default()
        };
        output.committed = found;
    }
    let state = open(&live)?;
    travel(
        &state,
        &dir.join("other"),
        &state_after(seed, output.committed),
    )?;
    stats.snapshots += 1;
    Ok(stats)
}

/// The last commits that a child reported.
#[derive(Default)]
struct ReportedCommits {
    committed: usize,
    durable: usize,
}

impl ReportedCommits {
    fn take_in(&mut self, later: ReportedCommits) {
        self.committed = self.committed.max(later.committed);
        self.durable = self.durable.max(later.durable);
    }
}

/// Starts a child that commits, kills it `wait` after its first commit, and reads its output.
fn commit_until_killed(
    me: &Path,
    dir: &Path,
    seed: u64,
    wait: Duration,
) -> Result<ReportedCommits, Failure> {
    let mut child = Command::new(me)
        .arg(ROLE)
        .arg(dir)
        .arg(seed.to_string())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(own_failure)?;
    let out = child
        .stdout
        .take()
        .ok_or_else(|| own_failure("no output"))?;
    let mut out = BufReader::new(out);
    let mut words = String::new();
    let begun = out.read_line(&mut words);
    // The random moment is what is tested, so no event of the child marks it.
    std::thread::sleep(wait);
    child.kill().map_err(own_failure)?;
    child.wait().map_err(own_failure)?;
    if begun.map_err(own_failure)? == 0 {
        return Err(own_failure("the child process exited unexpectedly"));
    }
    std::io::Read::read_to_string(&mut out, &mut words).map_err(own_failure)?;
    // A kill may cut the last line, so only whole lines count.
    let whole = words.rfind('\n').map_or("", |end| &words[..end]);
    let last = |what: &str| {
        let numbers = whole
            .lines()
            .filter_map(|line| line.strip_prefix(what)?.parse().ok());
        numbers.max().unwrap_or_default()
    };
    Ok(ReportedCommits {
        committed: last(COMMITTED),
        durable: last(DURABLE),
    })
}

/// Opens what is left and checks it. Returns the last commit that it holds.
fn check_recovered(dir: &Path, seed: u64, output: &ReportedCommits) -> Result<usize, Failure> {
    let (marker, found) = contents(&open(dir)?)?;
    if marker < output.durable {
        let what = format!("commit {marker} of {} durable ones", output.durable);
        return Err(Failure::Violation("durable-is-kept", what));
    }
    if state_after(seed, marker) != found {
        let what = format!("it reports commit {marker}, but has different contents");
        return Err(Failure::Violation("marker-and-changes-together", what));
    }
    Ok(marker)
}

/// Opens a state after a kill. Only commits that were never durable are lost, so it must open.
fn open(dir: &Path) -> Result<RocksState, Failure> {
    RocksState::open(dir, &owner(1), options()).map_err(|error| match error {
        StateOpenError::Behind { .. } | StateOpenError::Corrupt { .. } => {
            Failure::Violation("a-killed-state-opens", error.to_string())
        }
        error => own_failure(error),
    })
}

/// The child process: commits until it is killed, makes some commits durable, and prints both.
pub fn for_ever(dir: &Path, seed: u64) -> Result<(), Failure> {
    let state = RocksState::open(dir, &owner(1), options()).map_err(own_failure)?;
    let (done, _) = contents(&state)?;
    let mut out = std::io::stdout();
    let mut send = |what: &str, number: usize| {
        let output = out.write_all(format!("{what}{number}\n").as_bytes());
        output.and_then(|()| out.flush()).map_err(own_failure)
    };
    for number in done + 1.. {
        let mut rng = Rng::new(seed ^ number as u64);
        let marker = (number as u64).to_be_bytes();
        state
            .commit(changes(&mut rng), Bytes::copy_from_slice(&marker))
            .map_err(own_failure)?;
        send(COMMITTED, number)?;
        if rng.in_thousand(20) {
            state.make_durable().map_err(own_failure)?;
            send(DURABLE, number)?;
        }
    }
    Ok(())
}

/// Returns the state after this many commits.
pub(super) fn state_after(seed: u64, commits: usize) -> Pairs {
    let mut pairs = Pairs::new();
    for number in 1..=commits {
        apply(&mut pairs, changes(&mut Rng::new(seed ^ number as u64)));
    }
    pairs
}

/// Checks that a new node gets everything by snapshot.
fn travel(state: &RocksState, dir: &Path, known: &Pairs) -> Result<(), Failure> {
    let other = RocksState::create(dir, &owner(2), options()).map_err(own_failure)?;
    let built = state.build_snapshot().map_err(own_failure)?;
    let mut sink = other.receive_snapshot().map_err(own_failure)?;
    for chunk in state.snapshot_chunks(&built.id).map_err(own_failure)? {
        sink.write(&chunk.map_err(own_failure)?)
            .map_err(own_failure)?;
    }
    let received = sink.finish().map_err(own_failure)?;
    other.install_snapshot(&received.id).map_err(own_failure)?;
    let (_, found) = contents(&other)?;
    if found == *known {
        return Ok(());
    }
    let missing = known.keys().find(|key| !found.contains_key(*key));
    let what = format!(
        "{} of {} pairs; {missing:02x?} is missing",
        found.len(),
        known.len()
    );
    Err(Failure::Violation("snapshots-are-whole", what))
}

/// Returns the last commit that a state holds, and its contents.
pub(super) fn contents(state: &RocksState) -> Result<(usize, Pairs), Failure> {
    let reading = state.read().map_err(own_failure)?;
    let marker = <[u8; 8]>::try_from(&reading.marker[..]).map_or(0, u64::from_be_bytes);
    let pairs = reading.view.scan(&[], &[]);
    let pairs = pairs.collect::<Result<Pairs, _>>().map_err(own_failure)?;
    Ok((usize::try_from(marker).map_err(own_failure)?, pairs))
}

/// Returns puts and deletes under every tag, so that a gap in a snapshot shows.
pub(super) fn changes(rng: &mut Rng) -> Changes {
    let mut changes = Changes::new();
    for _ in 0..1 + rng.below(6) {
        let tag = 1 + u8::try_from(rng.below(0x5f)).unwrap_or(0);
        let key = vec![tag, u8::try_from(rng.below(4)).unwrap_or(0)];
        let value = (!rng.in_thousand(200)).then(|| vec![tag; 1 + rng.index(300)]);
        changes.insert(key, value);
    }
    changes
}

fn apply(pairs: &mut Pairs, changes: Changes) {
    for (key, value) in changes {
        match value {
            Some(value) => pairs.insert(key, value),
            None => pairs.remove(&key),
        };
    }
}
