//! Kills a process that installs one snapshot after another. Afterwards the directory holds exactly
//! one of the two snapshots, never a mixture.
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use bytes::Bytes;
use harness::rng::Rng;
use model::engine::overlay::Changes;
use storage::state::StateStore as _;
use storage::state::rocks::RocksState;

use super::state::{contents, options};
use super::{Failure, Stats, own_failure, owner};

/// The argument that turns a process into the child.
pub const ROLE: &str = "install-for-ever";
const PAIRS: usize = 600;
const KILLS: u64 = 3;

pub(super) fn play(rng: &mut Rng, dir: &Path, me: &Path) -> Result<Stats, Failure> {
    let target = dir.join("target");
    drop(RocksState::create(&target, &owner(1), options()).map_err(own_failure)?);
    for round in 0..KILLS {
        let mut child = Command::new(me)
            .arg(ROLE)
            .arg(&target)
            .arg(dir.join(format!("source {round}")))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .map_err(own_failure)?;
        let output = child
            .stdout
            .take()
            .ok_or_else(|| own_failure("no output"))?;
        let begun = BufReader::new(output).read_line(&mut String::new());
        // The random moment is what is tested, so no event of the child marks it.
        std::thread::sleep(Duration::from_micros(rng.below(30_000)));
        child.kill().map_err(own_failure)?;
        child.wait().map_err(own_failure)?;
        if begun.map_err(own_failure)? == 0 {
            return Err(own_failure("the child process exited unexpectedly"));
        }
        let state = RocksState::open(&target, &owner(1), options()).map_err(|error| {
            Failure::Violation("a-killed-installation-opens", error.to_string())
        })?;
        let (marker, pairs) = contents(&state)?;
        let is_whole =
            pairs.len() == PAIRS && pairs.values().all(|it| usize::from(it[0]) == marker);
        if !is_whole {
            let what = format!(
                "it reports snapshot {marker}, and has {} pairs",
                pairs.len()
            );
            return Err(Failure::Violation("installing-is-atomic", what));
        }
    }
    Ok(Stats {
        kills: KILLS,
        ..Stats::default()
    })
}

/// The child process: installs two snapshots in turn until it is killed.
pub fn for_ever(target: &Path, source: &Path) -> Result<(), Failure> {
    let source = RocksState::create(source, &owner(2), options()).map_err(own_failure)?;
    let target = RocksState::open(target, &owner(1), options()).map_err(own_failure)?;
    let mut streams = Vec::new();
    for generation in [1_u8, 2] {
        let key = |number: usize| [vec![0x20 + generation], number.to_be_bytes().to_vec()].concat();
        let mut changes = Changes::new();
        for (old, _) in contents(&source)?.1 {
            changes.insert(old, None);
        }
        changes.extend((0..PAIRS).map(|number| (key(number), Some(vec![generation; 100]))));
        let marker = u64::from(generation).to_be_bytes();
        source
            .commit(changes, Bytes::copy_from_slice(&marker))
            .map_err(own_failure)?;
        let built = source.build_snapshot().map_err(own_failure)?;
        let chunks = source.snapshot_chunks(&built.id).map_err(own_failure)?;
        streams.push(chunks.collect::<Result<Vec<_>, _>>().map_err(own_failure)?);
    }
    let mut is_begun = false;
    // Runs until the process is killed.
    for chunks in streams.iter().cycle() {
        let mut sink = target.receive_snapshot().map_err(own_failure)?;
        for chunk in chunks {
            sink.write(chunk).map_err(own_failure)?;
        }
        let received = sink.finish().map_err(own_failure)?;
        target.install_snapshot(&received.id).map_err(own_failure)?;
        if !std::mem::replace(&mut is_begun, true) {
            let mut out = std::io::stdout();
            writeln!(out, "installed")
                .and_then(|()| out.flush())
                .map_err(own_failure)?;
        }
    }
    Ok(())
}
