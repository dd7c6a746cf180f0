//! Watches nodes from outside: the same processes must run, none may panic, and their memory must
//! not grow.
use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;

use harness::cluster::Node;

/// This word in a node's log shows a panic. It also shows panics that a handler caught, and those
/// of the confined process that decodes videos: the node logs that process's output when it fails.
const PANIC: &str = "panicked";

/// The nodes of a cluster, since the first check.
pub struct Watch(Vec<Watched>);

struct Watched {
    name: String,
    pid: u32,
    /// The auxiliary vector that the kernel gave the program at its start. It changes when a node
    /// restarts, although the process id stays the same.
    life: Option<Vec<u8>>,
    log: PathBuf,
    /// Bytes of the log that were already read.
    read: u64,
    /// Resident memory in KiB at each check.
    resident: Vec<u64>,
}

impl Watch {
    /// # Panics
    /// When a node does not run.
    pub fn begin(nodes: &[Node]) -> Self {
        let watched = nodes.iter().map(|node| {
            let pid = node.process.as_ref().expect("it runs").pid();
            Watched {
                name: node.url(),
                pid,
                life: life(pid),
                log: node.data.with_extension("log"),
                read: 0,
                resident: Vec::new(),
            }
        });
        Self(watched.collect())
    }

    /// Returns what went wrong since the last check.
    ///
    /// # Panics
    /// When a log cannot be read.
    pub fn look(&mut self) -> Vec<String> {
        self.0.iter_mut().flat_map(Watched::look).collect()
    }

    /// Returns how many MiB the memory of each node grew between the second and the last quarter of
    /// all checks.
    pub fn growth(&self) -> Vec<u64> {
        let growth = self.0.iter().map(|node| growth(&node.resident) >> 10);
        growth.collect()
    }
}

impl Watched {
    fn look(&mut self) -> Vec<String> {
        let name = &self.name;
        let mut wrong = Vec::new();
        match resident_kib(self.pid) {
            None => wrong.push(format!("the process of {name} has ended")),
            Some(_) if life(self.pid) != self.life => {
                wrong.push(format!("the node {name} has restarted"));
            }
            Some(resident) => self.resident.push(resident),
        }
        let mut log = File::open(&self.log).expect("the log is there");
        log.seek(SeekFrom::Start(self.read)).expect("read so far");
        let mut new = Vec::new();
        log.read_to_end(&mut new).expect("the log can be read");
        // The rest of an unfinished line is read the next time.
        let whole = new.iter().rposition(|byte| *byte == b'\n');
        new.truncate(whole.map_or(0, |last| last + 1));
        self.read += new.len() as u64;
        let panics = panics(&String::from_utf8_lossy(&new));
        wrong.extend(panics.into_iter().map(|it| format!("{name}: {it}")));
        wrong
    }
}

/// Returns the lines of a log that contain a panic, each with the next line, which holds the
/// message.
fn panics(log: &str) -> Vec<String> {
    let mut lines = log.lines();
    let mut panics = Vec::new();
    while let Some(line) = lines.next() {
        if line.contains(PANIC) {
            let words = lines.next().unwrap_or_default();
            panics.push(format!("{line} {words}"));
        }
    }
    panics
}

/// Returns `None` once the process has ended, even if its parent has not awaited it yet.
fn resident_kib(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with("VmRSS"))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// Returns `None` where the system does not provide it.
fn life(pid: u32) -> Option<Vec<u8>> {
    std::fs::read(format!("/proc/{pid}/auxv")).ok()
}

/// Returns the growth from the median of the second quarter to that of the last one. The first
/// quarter is warm-up, and single peaks do not count.
fn growth(samples: &[u64]) -> u64 {
    let quarter = samples.len() / 4;
    let middle = |from: usize| {
        let mut some = samples[from..from + quarter].to_vec();
        some.sort_unstable();
        some.get(quarter / 2).copied().unwrap_or_default()
    };
    middle(samples.len() - quarter).saturating_sub(middle(quarter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panics_are_found_in_a_log() {
        let log = "{\"level\":\"INFO\"}\nthread 'a' (7) panicked at a.rs:1:2:\nout of bounds\n\
                   {\"failure\":\"exit status: 101: thread 'main' panicked at b.rs\"}\n";
        let found = panics(log);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].ends_with("out of bounds"));
        assert_eq!(panics("{\"level\":\"WARN\"}\n"), [""; 0]);
    }

    #[test]
    fn what_grows_is_distinguished_from_what_is_flat() {
        let warm_up = |n: u64| n.min(250) * 100;
        let flat: Vec<u64> = (0..1_000)
            .map(|n| warm_up(n) + if n % 10 == 0 { 90_000 } else { 0 })
            .collect();
        assert_eq!(growth(&flat), 0);
        let leak: Vec<u64> = (0..1_000).map(|n| warm_up(n) + n).collect();
        assert_eq!(growth(&leak), 500);
        assert_eq!(growth(&[]), 0);
        assert_eq!(growth(&[5, 6]), 0);
    }

    #[test]
    fn this_process_runs_and_one_that_ended_does_not() {
        let me = std::process::id();
        assert!(resident_kib(me).is_some() && life(me).is_some());
        let mut child = std::process::Command::new("true").spawn().unwrap();
        child.wait().unwrap();
        assert_eq!(resident_kib(child.id()), None);
    }
}
