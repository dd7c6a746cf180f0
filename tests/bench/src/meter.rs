//! Reads the servers' resource usage from the kernel and from their metrics.
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use harness::cluster::query_text;

use crate::http::raw_response;

/// The kernel's unit in `/proc/diskstats` for every disk.
const SECTOR_BYTES: u64 = 512;
/// A node is at rest if it uses at most one clock tick in this time.
const LOOK_EVERY: Duration = Duration::from_millis(500);
const QUIET: Duration = Duration::from_millis(10);
const LOOKS_MAX: usize = 240;
/// How long, and how often at most, [`cpu_when_idle`] waits for threads that run.
const THREADS_EVERY: Duration = Duration::from_micros(200);
const THREADS_LOOKS_MAX: usize = 1_000;

/// The processes of one measured system.
#[derive(Default)]
pub(crate) struct Servers {
    pub(crate) pids: Vec<u32>,
    /// Empty if the system does not report its syncs.
    pub(crate) logs: Vec<Log>,
    /// What an idle cluster beside this system sends. `None` if this system sends no datagrams.
    pub(crate) other_datagrams_per_second: Option<f64>,
}

/// The Raft log of one node.
pub(crate) enum Log {
    /// With the node's data directory.
    Yin(PathBuf),
    /// With the node's client address.
    Etcd(SocketAddr),
}

impl Servers {
    /// Returns the syncs of all logs so far. It fails if a node does not respond with its metrics.
    pub(crate) fn log_syncs(&self) -> Result<f64> {
        self.logs.iter().map(Log::syncs).sum()
    }
}

impl Log {
    fn syncs(&self) -> Result<f64> {
        let (metrics, name) = match self {
            Self::Yin(data) => (query_text(data, "metrics")?, "yin_log_syncs_total"),
            Self::Etcd(address) => (
                raw_response(*address, "GET", "/metrics")?,
                "etcd_disk_wal_fsync_duration_seconds_count",
            ),
        };
        number_behind(&metrics, name).with_context(|| format!("no metric {name}"))
    }
}

/// The disk that the servers write to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Disk {
    major: u32,
    minor: u32,
}

impl Disk {
    /// Returns the disk that holds `folder`.
    pub(crate) fn of(folder: &Path) -> Result<Self> {
        let device = std::fs::metadata(folder)
            .with_context(|| format!("looking at {}", folder.display()))?
            .dev();
        Ok(Self {
            major: rustix::fs::major(device),
            minor: rustix::fs::minor(device),
        })
    }

    /// Returns the bytes that all processes wrote since the machine started, or 0 without a disk.
    /// The kernel's counters per process count whole folios, up to a hundred times the bytes on the
    /// disk.
    fn written_bytes(self) -> u64 {
        let stats = std::fs::read_to_string("/proc/diskstats").unwrap_or_default();
        sectors(&stats, self.major, self.minor).unwrap_or_default() * SECTOR_BYTES
    }
}

/// What the servers and the disk have used so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// User and system time of all threads and of ended children.
    pub(crate) cpu: Duration,
    /// Written by the whole disk. On a shared machine that includes other programs.
    pub(crate) written_bytes: u64,
    pub(crate) resident_bytes: u64,
}

impl Usage {
    /// A process that has ended adds nothing.
    pub(crate) fn of(pids: &[u32], disk: Disk) -> Self {
        let cpu = pids.iter().filter_map(|&pid| load::cpu::of_family(pid));
        let resident = pids.iter().filter_map(|&pid| resident_bytes(pid));
        Self {
            cpu: cpu.sum(),
            written_bytes: disk.written_bytes(),
            resident_bytes: resident.sum(),
        }
    }

    /// Returns the usage since `earlier`; memory is the current value.
    pub(crate) fn since(self, earlier: Self) -> Self {
        Self {
            cpu: self.cpu.saturating_sub(earlier.cpu),
            written_bytes: self.written_bytes.saturating_sub(earlier.written_bytes),
            resident_bytes: self.resident_bytes,
        }
    }
}

/// Waits until earlier flushes, compactions and jobs are done, at most two minutes.
pub(crate) fn rest(pids: &[u32]) {
    let used = || -> Duration {
        pids.iter()
            .filter_map(|&pid| load::cpu::of_family(pid))
            .sum()
    };
    let mut last = used();
    for _ in 0..LOOKS_MAX {
        // No event reports this to other processes.
        std::thread::sleep(LOOK_EVERY);
        let now = used();
        if now.saturating_sub(last) <= QUIET {
            return;
        }
        last = now;
    }
    eprintln!("the node is not idle: the next measurements include earlier background work");
}

/// Returns the CPU time of a process, with that of its ended threads. Unlike [`Usage`], it can time a single request.
///
/// It waits until no thread runs, because the kernel adds a thread's time when it stops running.
pub(crate) fn cpu_when_idle(pid: u32) -> Result<Duration> {
    for _ in 0..THREADS_LOOKS_MAX {
        let threads = std::fs::read_dir(format!("/proc/{pid}/task"))?;
        // A thread may end at any time.
        let mut stats =
            threads.filter_map(|it| std::fs::read_to_string(it.ok()?.path().join("stat")).ok());
        if !stats.any(|it| it.contains(") R ")) {
            break;
        }
        std::thread::sleep(THREADS_EVERY);
    }
    cpu_clock(pid.try_into()?).with_context(|| format!("process {pid} has no CPU clock"))
}

#[allow(
    unsafe_code,
    reason = "rustix cannot name the clock of another process"
)]
fn cpu_clock(pid: libc::pid_t) -> Option<Duration> {
    let mut clock = 0;
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: each call only writes to the local variable that it is given.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid, &raw mut clock) == 0
            && libc::clock_gettime(clock, &raw mut time) == 0
    };
    is_read.then_some(Duration::new(
        time.tv_sec.try_into().ok()?,
        time.tv_nsec.try_into().ok()?,
    ))
}

/// Returns the resident memory (`VmRSS`).
pub(crate) fn resident_bytes(pid: u32) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    Some(number_behind::<u64>(&text, "VmRSS:")? * 1_024)
}

/// Returns the anonymous memory (`RssAnon`) of a process and its descendants; `None` if it has ended.
pub(crate) fn anonymous_bytes(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let mut bytes = number_behind::<u64>(&status, "RssAnon:")? * 1_024;
    let command_line = |pid: u32| std::fs::read(format!("/proc/{pid}/cmdline")).ok();
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))
        .ok()?
        .flatten()
    {
        // Threads and children may end at any time.
        let children = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        let children = children.split_whitespace().filter_map(|it| it.parse().ok());
        // Until it executes its program, a child reports the memory of its parent.
        let started = children.filter(|&child| command_line(child) != command_line(pid));
        bytes += started.filter_map(anonymous_bytes).sum::<u64>();
    }
    Some(bytes)
}

/// Returns the datagrams per second that this network namespace sends during the next `period`.
pub(crate) fn datagram_rate(period: Duration) -> Result<f64> {
    let began = Instant::now();
    let before = datagrams()?;
    std::thread::sleep(period);
    Ok((datagrams()? - before) / began.elapsed().as_secs_f64())
}

/// Returns the UDP datagrams that all processes in this network namespace have sent.
pub(crate) fn datagrams() -> Result<f64> {
    let snmp = std::fs::read_to_string("/proc/net/snmp").context("reading /proc/net/snmp")?;
    sent_datagrams(&snmp).context("/proc/net/snmp has no count of sent datagrams")
}

/// Each protocol has a line of names, followed by a line of values.
fn sent_datagrams(snmp: &str) -> Option<f64> {
    let mut lines = snmp.lines().filter(|line| line.starts_with("Udp:"));
    let column = lines
        .next()?
        .split(' ')
        .position(|it| it == "OutDatagrams")?;
    lines.next()?.split(' ').nth(column)?.parse().ok()
}

fn number_behind<T: std::str::FromStr>(text: &str, name: &str) -> Option<T> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// The number of written sectors is the tenth column.
fn sectors(stats: &str, major: u32, minor: u32) -> Option<u64> {
    stats.lines().find_map(|line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let is_it = columns.first()?.parse() == Ok(major) && columns.get(1)?.parse() == Ok(minor);
        is_it.then(|| columns.get(9)?.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_by_name_and_device() {
        assert_eq!(number_behind("VmRSS:\t  12 kB\n", "VmRSS:"), Some(12));
        assert_eq!(number_behind::<u64>("VmHWM: 1 kB\n", "VmRSS:"), None);
        let stats = " 254 0 vda 1 2 3 4 5 6 700 8 9\n 254 1 vda1 1 2 3 4 5 6 800 8 9\n";
        assert_eq!(sectors(stats, 254, 1), Some(800));
        assert_eq!(sectors(stats, 7, 0), None);
        let snmp = "Tcp: OutSegs\nTcp: 1\nUdp: InDatagrams OutDatagrams\nUdp: 2 3\n";
        assert_eq!(sent_datagrams(snmp), Some(3.0));
    }

    #[test]
    fn anonymous_memory_includes_children() {
        use std::io::Read as _;
        use std::process::{Command, Stdio};

        // dd fills its buffer, and then blocks on the pipe until that is closed.
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", "dd if=/dev/zero bs=16M count=1; true"]);
        let mut shell = shell.stdout(Stdio::piped()).spawn().unwrap();
        let mut output = shell.stdout.take().unwrap();
        output.read_exact(&mut [0]).unwrap();
        let bytes = anonymous_bytes(shell.id());
        drop(output);
        shell.wait().unwrap();
        assert!(bytes >= Some(16 << 20), "{bytes:?}");
    }

    #[test]
    fn a_write_reaches_the_disk() {
        let folder = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
        let pids = [std::process::id()];
        let disk = Disk::of(folder.path()).unwrap();
        let before = Usage::of(&pids, disk);
        let path = folder.path().join("file");
        std::fs::write(&path, vec![7; 1 << 20]).unwrap();
        std::fs::File::open(&path).unwrap().sync_all().unwrap();
        let used = Usage::of(&pids, disk).since(before);
        // Overlay and tmpfs have no disk of their own, so nothing is counted there.
        let is_counted = disk.written_bytes() > 0;
        assert!(!is_counted || used.written_bytes >= 1 << 20, "{used:?}");
        assert!(used.resident_bytes > 1 << 20, "{used:?}");
    }
}
