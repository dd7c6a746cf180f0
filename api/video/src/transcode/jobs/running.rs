//! The jobs that one node has claimed: which of them have room to start, and which are paused.
//!
//! A paused job keeps its memory and files. So if a job lacks room, the jobs of a lower [`Rank`] class are *evicted*:
//! their programs are killed, and they begin again later, with the same lease.
use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use media::Children;
use model::video::job::{JobId, Task};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::transcode::{Footprint, Room};

/// How often a claimed job decides whether it starts, pauses or stops.
const TICK: Duration = Duration::from_millis(100);
/// An upload pauses background jobs for this long, and gets half of the time once it was itself paused for this long.
const FULL_PAUSE: Duration = Duration::from_secs(60);
/// After so many evictions by uploads, a job that is not optional keeps its room, so that they cannot starve it.
const EVICTIONS_MAX: u32 = 2;
/// x264 gains little from more threads at 720p.
const THREADS_MAX: u64 = 16;

/// The lowest runs first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Urgent {
        load_ms: u64,
    },
    Import,
    Background,
    /// Its video is complete without it.
    Optional,
}

pub(super) struct Running {
    /// The number of workers in each lane.
    workers: usize,
    cpus: usize,
    /// By lease.
    jobs: Mutex<BTreeMap<u64, Claim>>,
}

struct Claim {
    job: JobId,
    rank: Rank,
    claimed: Instant,
    /// What it has reserved, or will reserve when it starts.
    reserved: Room,
    phase: Phase,
    evictions: u32,
    children: Arc<Children>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting,
    Started,
    /// It still has its memory and files.
    Evicted,
}

/// Keeps the job with this lease in [`Running`] until it is dropped.
pub(super) struct Entry {
    running: Arc<Running>,
    lease: u64,
    footprint: Footprint,
    pub(super) children: Arc<Children>,
}

/// Why a job cannot continue on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Shortage {
    #[error("it needs {} MiB of memory, more than this node has free: raise `memory_bytes`", .0 >> 20)]
    Memory(u64),
    #[error("its temporary files, about {} MiB, do not fit on this node's disk: make room there", .0.div_ceil(1 << 20))]
    Disk(u64),
}

impl Rank {
    fn outclasses(self, other: Self) -> bool {
        self < other && discriminant(&self) != discriminant(&other)
    }
}

impl Room {
    /// Several jobs leave an eighth of the memory free, because their estimates may be too low.
    fn shared_memory_bytes(self) -> u64 {
        self.memory_bytes - self.memory_bytes / 8
    }

    /// Returns what a job would lack even as the only one.
    pub(super) fn shortage(self, need: Self) -> Option<Shortage> {
        if need.memory_bytes > self.memory_bytes {
            return Some(Shortage::Memory(need.memory_bytes));
        }
        (need.disk_bytes > self.disk_bytes).then_some(Shortage::Disk(need.disk_bytes))
    }

    fn holds<'a>(self, need: Self, others: impl IntoIterator<Item = &'a Claim>) -> bool {
        let mut memory_max = self.memory_bytes;
        let mut total = need;
        for other in others {
            memory_max = self.shared_memory_bytes();
            total.memory_bytes += other.memory_bytes();
            total.disk_bytes += other.reserved.disk_bytes;
        }
        total.memory_bytes <= memory_max && total.disk_bytes <= self.disk_bytes
    }
}

impl Claim {
    fn yields_room_to(&self, rank: Rank) -> bool {
        let keeps_room = self.phase == Phase::Started
            && self.evictions >= EVICTIONS_MAX
            && self.rank != Rank::Optional;
        rank.outclasses(self.rank) && !keeps_room
    }

    fn memory_bytes(&self) -> u64 {
        self.reserved.memory_bytes.max(self.children.bytes())
    }
}

impl Running {
    pub(super) fn new(workers: usize, cpus: usize) -> Arc<Self> {
        Arc::new(Self {
            workers,
            cpus,
            jobs: Mutex::default(),
        })
    }

    /// Records a claimed job, which has not started yet.
    pub(super) fn add(
        self: &Arc<Self>,
        lease: u64,
        job: JobId,
        rank: Rank,
        footprint: Footprint,
    ) -> Entry {
        let children = Arc::<Children>::default();
        let claim = Claim {
            job,
            rank,
            claimed: Instant::now(),
            reserved: footprint.least,
            phase: Phase::Waiting,
            evictions: 0,
            children: Arc::clone(&children),
        };
        self.jobs.lock().insert(lease, claim);
        Entry {
            running: Arc::clone(self),
            lease,
            footprint,
            children,
        }
    }

    /// Returns whether a job could start now, at least after evictions.
    pub(super) fn has_room(&self, rank: Rank, need: Room, room: Room) -> bool {
        let jobs = self.jobs.lock();
        room.holds(need, jobs.values().filter(|it| !it.yields_room_to(rank)))
    }

    /// Returns the rank, age and lease of each job that passes `test`, sorted. A load rises with the age, because a file
    /// can lie about it.
    fn ranked(&self, test: impl Fn(&Claim) -> bool) -> Vec<(Rank, Duration, u64)> {
        let mut ranked = Vec::new();
        for (&lease, claim) in self.jobs.lock().iter().filter(|it| test(it.1)) {
            let age = claim.claimed.elapsed();
            let mut rank = claim.rank;
            if let Rank::Urgent { load_ms } = &mut rank {
                *load_ms = (*load_ms).max(age.as_secs() * 1_000 / 4);
            }
            ranked.push((rank, age, lease));
        }
        ranked.sort_unstable();
        ranked
    }

    /// Returns the highest load to which a running job yields, or 0 unless `lanes` urgent lanes are busy.
    pub(super) fn yields_to_ms(&self, lanes: usize) -> u64 {
        let ranked = self.ranked(|it| it.rank < Rank::Background);
        match ranked.get(self.workers - 1) {
            _ if ranked.len() < lanes * self.workers => 0,
            Some((Rank::Urgent { load_ms }, ..)) => load_ms / 2,
            _ => u64::MAX,
        }
    }

    pub(super) fn has(&self, test: impl Fn(JobId, Rank) -> bool) -> bool {
        self.jobs.lock().values().any(|it| test(it.job, it.rank))
    }
}

impl Entry {
    /// Waits until the job has room, and returns its number of threads. Call it again after an eviction. Without
    /// `may_use_threads`, that number is 1.
    pub(super) async fn start(
        &self,
        room: impl Fn() -> Room,
        may_use_threads: bool,
    ) -> Result<usize, Shortage> {
        loop {
            if let Some(threads) = self.try_start(room(), may_use_threads)? {
                return Ok(threads);
            }
            sleep(TICK).await;
        }
    }

    fn try_start(&self, room: Room, may_use_threads: bool) -> Result<Option<usize>, Shortage> {
        let Footprint {
            least,
            thread_bytes,
        } = self.footprint;
        if least.memory_bytes > room.memory_bytes {
            return Err(Shortage::Memory(least.memory_bytes));
        }
        let mut jobs = self.running.jobs.lock();
        let mut own = None;
        let mut others = Vec::new();
        for (lease, claim) in jobs.iter_mut() {
            match *lease == self.lease {
                true => own = Some(claim),
                false => others.push(claim),
            }
        }
        let own = own.expect("a job is listed until its entry is dropped");
        own.phase = Phase::Waiting;
        own.reserved = least;
        // The room that a waiting job has gained by an eviction is kept for it.
        others.retain(|it| it.phase != Phase::Waiting || it.rank.outclasses(own.rank));
        if !room.holds(least, others.iter().map(|it| &**it)) {
            let freed_max: u64 = others.iter().map(|it| it.reserved.disk_bytes).sum();
            if least.disk_bytes > room.disk_bytes.saturating_add(freed_max) {
                return Err(Shortage::Disk(least.disk_bytes));
            }
            // One at a time, because that may suffice.
            others.retain(|it| it.yields_room_to(own.rank));
            let lowest = others
                .into_iter()
                .max_by_key(|it| (it.phase == Phase::Evicted, it.rank));
            if let Some(lowest) = lowest.filter(|it| it.phase == Phase::Started) {
                lowest.phase = Phase::Evicted;
                lowest.evictions += u32::from(own.rank < Rank::Import);
            }
            return Ok(None);
        }
        // Further threads leave half of the free memory to a job that overtakes this one.
        let used = least.memory_bytes + others.iter().map(|it| it.memory_bytes()).sum::<u64>();
        let spare = room.shared_memory_bytes().saturating_sub(used) / 2;
        let is_awaited = own.job.task == Task::Transcode && own.rank < Rank::Import;
        let threads_max = match is_awaited && may_use_threads {
            true => THREADS_MAX.min(self.running.cpus as u64),
            false => 1,
        };
        let further = (spare / thread_bytes.max(1)).min(threads_max - 1);
        own.reserved.memory_bytes += further * thread_bytes;
        own.phase = Phase::Started;
        Ok(usize::try_from(further + 1).ok())
    }

    /// Pauses and continues the children of the started job. Returns when they must be killed: `Ok` after an eviction.
    pub(super) async fn control(&self, room: impl Fn() -> Room) -> Result<(), Shortage> {
        let mut ticks = 0;
        while self.may_continue(room())? {
            self.children.set_paused(self.is_paused(&mut ticks));
            sleep(TICK).await;
        }
        Ok(())
    }

    fn may_continue(&self, room: Room) -> Result<bool, Shortage> {
        let jobs = self.running.jobs.lock();
        let own = &jobs[&self.lease];
        let started = || jobs.iter().filter(|it| it.1.phase != Phase::Waiting);
        let is_full = started().map(|it| it.1.children.bytes()).sum::<u64>() > room.memory_bytes;
        let used = own.children.bytes();
        if is_full && used > own.reserved.memory_bytes {
            return Err(Shortage::Memory(used));
        }
        if room.disk_bytes == 0 {
            return Err(Shortage::Disk(own.reserved.disk_bytes));
        }
        // The room shrinks when the node itself needs the memory that it has lent.
        let lowest = started().max_by_key(|it| (it.1.rank, it.1.claimed));
        let must_yield =
            is_full && started().count() > 1 && lowest.is_some_and(|it| *it.0 == self.lease);
        Ok(own.phase == Phase::Started && !must_yield)
    }

    /// `ticks` counts how often the job was outranked. It still runs in some of them, so nobody can starve it.
    fn is_paused(&self, ticks: &mut u32) -> bool {
        let running = &self.running;
        let ranked = running.ranked(|it| it.phase != Phase::Waiting);
        let at = ranked.iter().position(|it| it.2 == self.lease);
        let at = at.expect("only a started job is controlled");
        // Urgent jobs, background jobs, a transcript and requests each need CPUs.
        let own = ranked[at].0;
        let lacks_cpus = running.cpus < 2 * running.workers + 2;
        let ahead = ranked[..at].iter().filter(|(rank, age, _)| match rank {
            Rank::Urgent { .. } => own < Rank::Background || (lacks_cpus && *age < FULL_PAUSE),
            Rank::Import => false,
            Rank::Background | Rank::Optional => own == Rank::Optional,
        });
        if ahead.count() < running.workers {
            return false;
        }
        *ticks += 1;
        let is_overdue = own < Rank::Import && TICK * *ticks > FULL_PAUSE;
        !ticks.is_multiple_of(if is_overdue { 2 } else { 10 })
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.running.jobs.lock().remove(&self.lease);
    }
}

#[cfg(test)]
mod tests {
    use model::id::{UserId, VideoId};

    use super::*;

    const SHORT: Rank = Rank::Urgent { load_ms: 1_000 };
    const LONG: Rank = Rank::Urgent { load_ms: 60_000 };

    fn room(memory_bytes: u64) -> Room {
        Room {
            memory_bytes,
            disk_bytes: 100,
        }
    }

    /// The job needs 30 bytes on disk, and 50 of memory for a further thread.
    fn claim(running: &Arc<Running>, rank: Rank, memory_bytes: u64) -> Entry {
        let lease = running.jobs.lock().keys().last().map_or(0, |it| it + 1);
        let footprint = Footprint {
            least: Room {
                memory_bytes,
                disk_bytes: 30,
            },
            thread_bytes: 50,
        };
        let job = Task::Transcode.of(UserId(1), VideoId(lease));
        running.add(lease, job, rank, footprint)
    }

    #[tokio::test(start_paused = true)]
    async fn jobs_yield_to_a_lower_load_but_keep_a_share_of_the_time() {
        let running = Running::new(1, 2);
        let ample = Room {
            memory_bytes: u64::MAX,
            disk_bytes: u64::MAX,
        };
        let begin = |rank| {
            let entry = claim(&running, rank, 1);
            entry.try_start(ample, true).unwrap().unwrap();
            entry
        };
        let percent =
            |it: &Entry, mut ticks: u32| (0..100).filter(|_| !it.is_paused(&mut ticks)).count();
        let background = begin(Rank::Background);
        let import = begin(Rank::Import);
        assert_eq!([1, 2].map(|it| running.yields_to_ms(it)), [u64::MAX, 0]);
        let long = begin(LONG);
        assert_eq!(running.yields_to_ms(2), 30_000);
        let short = begin(SHORT);
        let shares = |ticks| [&background, &import, &long, &short].map(|it| percent(it, ticks));
        assert_eq!(shares(0), [10, 10, 10, 100]);
        assert_eq!(shares(600), [10, 10, 50, 100]);

        // The short one has lied about its duration.
        tokio::time::advance(Duration::from_secs(200)).await;
        assert_eq!((running.yields_to_ms(2), shares(0)[0]), (25_000, 100));
        drop((long, short));
        assert_eq!(percent(&import, 0), 100);
    }

    #[test]
    fn only_an_awaited_job_gets_threads_and_only_as_many_as_cpus_and_memory_allow() {
        for (rank, cpus, memory, may_use_threads, expected) in [
            (LONG, 4, 8_000, true, 4),
            (LONG, 64, 8_000, true, 16),
            (LONG, 4, 400, true, 2),
            (LONG, 4, 200, true, 1),
            (LONG, 4, 8_000, false, 1),
            (Rank::Import, 4, 8_000, true, 1),
        ] {
            let entry = claim(&Running::new(1, cpus), rank, 200);
            let threads = entry.try_start(room(memory), may_use_threads);
            assert_eq!(threads, Ok(Some(expected)));
        }
    }

    #[test]
    fn a_job_that_cannot_fit_on_the_disk_evicts_nothing() {
        let running = Running::new(1, 1);
        let background = claim(&running, Rank::Background, 1);
        assert_eq!(background.try_start(room(800), true), Ok(Some(1)));
        let mut upload = claim(&running, SHORT, 1);
        upload.footprint.least.disk_bytes = 131;
        assert_eq!(upload.try_start(room(800), true), Err(Shortage::Disk(131)));
        assert_eq!(background.may_continue(room(800)), Ok(true));
    }

    #[test]
    fn an_upload_overtakes_another_only_if_both_fit() {
        let running = Running::new(1, 1);
        let long = claim(&running, LONG, 400);
        assert_eq!(long.try_start(room(800), true), Ok(Some(1)));
        let has_room = |memory_bytes, disk_bytes| {
            running.has_room(
                SHORT,
                Room {
                    memory_bytes,
                    disk_bytes,
                },
                room(800),
            )
        };
        assert!(has_room(300, 70) && !has_room(301, 70) && !has_room(300, 71));

        // Two workers may claim at the same time.
        let short = claim(&running, SHORT, 301);
        assert_eq!(short.try_start(room(800), true), Ok(None));
        assert_eq!(long.may_continue(room(800)), Ok(true));
        assert!(!long.is_paused(&mut 0));
        drop(long);
        assert_eq!(short.try_start(room(800), true), Ok(Some(1)));
    }

    #[test]
    fn an_upload_evicts_as_few_lower_jobs_as_it_must_and_they_wait_for_it() {
        let running = Running::new(1, 1);
        let room = room(800);
        let [import, background] =
            [Rank::Import, Rank::Background].map(|it| claim(&running, it, 300));
        for entry in [&import, &background] {
            assert_eq!(entry.try_start(room, true), Ok(Some(1)));
        }
        let upload = claim(&running, LONG, 400);
        for _ in 0..2 {
            assert_eq!(upload.try_start(room, true), Ok(None));
        }
        let continues = [&import, &background].map(|it| it.may_continue(room));
        assert_eq!(continues, [Ok(true), Ok(false)]);
        assert_eq!(background.try_start(room, true), Ok(None));
        assert_eq!(upload.try_start(room, true), Ok(Some(1)));
        drop(upload);
        assert_eq!(background.try_start(room, true), Ok(Some(1)));
    }

    #[test]
    fn only_an_optional_job_is_evicted_again_and_again() {
        for (rank, expected) in [(Rank::Background, 2), (Rank::Optional, 9)] {
            let running = Running::new(1, 1);
            let lower = claim(&running, rank, 400);
            let evictions = (0..9).take_while(|_| {
                assert_eq!(lower.try_start(room(800), true), Ok(Some(1)));
                assert_eq!(
                    claim(&running, LONG, 400).try_start(room(800), true),
                    Ok(None)
                );
                lower.may_continue(room(800)) == Ok(false)
            });
            assert_eq!(evictions.count(), expected);
        }
    }

    #[test]
    fn an_optional_job_pauses_for_the_smaller_sizes_of_another_video() {
        let running = Running::new(1, 64);
        let entries = [Rank::Optional, Rank::Background].map(|it| claim(&running, it, 1));
        for entry in &entries {
            assert_eq!(entry.try_start(room(800), true), Ok(Some(1)));
        }
        assert_eq!(
            entries.each_ref().map(|it| it.is_paused(&mut 0)),
            [true, false]
        );
    }

    #[test]
    fn a_job_fails_if_it_can_never_fit_or_the_disk_reaches_its_reserve() {
        let running = Running::new(1, 1);
        let entry = claim(&running, LONG, 801);
        assert_eq!(entry.try_start(room(800), true), Err(Shortage::Memory(801)));
        let disk = |disk_bytes| Room {
            disk_bytes,
            ..room(900)
        };
        assert_eq!(entry.try_start(disk(29), true), Err(Shortage::Disk(30)));
        assert_eq!(entry.try_start(disk(30), true), Ok(Some(1)));
        assert_eq!(entry.may_continue(disk(1)), Ok(true));
        assert_eq!(entry.may_continue(disk(0)), Err(Shortage::Disk(30)));
    }
}
