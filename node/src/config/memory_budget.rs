//! Divides `memory_bytes` among the parts of a node. `node/DESIGN.md` describes the shares.
//!
//! Each part enforces its own share. The sizes of the indexes and of child processes are estimates.
use anyhow::{Result, ensure};
use api::{ApiMemory, Coverage};
use api_common::limits::memory::MemoryLimit;
use api_common::limits::scheduler::parallel;
use api_common::options::Options;
use raft::options::SESSION_BYTES;
use yin_data::config::StorageMemory;

use crate::config::memory_limit;

const MIB: usize = 1 << 20;
/// An empty node and the cache of its log.
const BASE_BYTES: usize = 32 * MIB;
/// The least for the sessions, the views and all caches, memtables and buffers together.
const BUFFERS_BYTES_MIN: usize = 29 * MIB;
/// One media job with 4K HEVC. Further jobs and threads use what the node leaves free.
const MEDIA_JOB_BYTES: usize = 384 * MIB;
/// Media jobs leave at least this much to the node.
const BESIDE_JOBS_BYTES_MIN: usize = 256 * MIB;
/// One upload is inspected at a time for each such part of the budget.
const BYTES_PER_COVER: usize = 256 * MIB;
/// Small nodes hold this many sessions too, as far as a third of their spare memory allows.
const SESSIONS_WANTED: usize = 110_000;
/// Larger tables of sessions would delay a new leader, because every node empties its table then.
const SESSIONS_MAX: usize = 2_000_000;

/// A memory budget, and the limits that follow from it.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryBudget {
    pub(crate) bytes: usize,
    pub(crate) storage: StorageMemory,
    pub(crate) api: ApiMemory,
    /// Concurrent password hashes; at least 1.
    pub(crate) hashes: usize,
    /// Concurrent inspections of uploads; at least 1.
    pub(crate) covers: usize,
    /// Sessions whose reads need no request to the leader.
    pub(crate) sessions: usize,
    /// Concurrent media jobs.
    pub(crate) media_jobs: usize,
    /// Why there are fewer media jobs than configured, and what to do.
    pub(crate) media_problem: Option<String>,
}

impl MemoryBudget {
    /// Divides `bytes`. It may lower `media_jobs_max` and the concurrency in `options`, but never the cost of a hash.
    ///
    /// # Errors
    /// When `bytes` is too small for a node with one password hash.
    pub(crate) fn divide(bytes: usize, options: &Options, media_jobs_max: usize) -> Result<Self> {
        let hash_bytes = (options.password.memory_kib.max(1) as usize) << 10;
        // Indexes and headroom take the other three eighths.
        let bytes_min = (BASE_BYTES + BUFFERS_BYTES_MIN + hash_bytes) * 8 / 5;
        ensure!(
            bytes >= bytes_min,
            "the memory budget of {bytes} bytes is too small: a node needs {bytes_min}, of which a password hash \
             takes {hash_bytes}. Add memory, or raise `memory_bytes` (--memory-bytes), whose default is three \
             quarters of the memory of the machine or container"
        );
        let beside_jobs = bytes_min.max(BESIDE_JOBS_BYTES_MIN);
        let media_jobs = media_jobs_max.min(bytes.saturating_sub(beside_jobs) / MEDIA_JOB_BYTES);
        let media_problem = (media_jobs < media_jobs_max).then(|| {
            format!(
                "the memory budget allows {media_jobs} of {media_jobs_max} media jobs: on a machine with enough memory, raise `memory_bytes` to {}",
                beside_jobs + media_jobs_max * MEDIA_JOB_BYTES
            )
        });

        let own = bytes - media_jobs * MEDIA_JOB_BYTES;
        let hashes = (own / 8 / hash_bytes).clamp(1, parallel(options.password.parallel_max));
        let covers = (own / BYTES_PER_COVER).clamp(1, parallel(options.upload.covers_parallel_max));
        let indexes = Coverage::within(own as u64 / 4);
        // For the reserved connections, uploads, compactions, and what the allocator retains.
        let headroom = own / 8;
        let fixed = BASE_BYTES + headroom + hashes * hash_bytes + usize::try_from(indexes.bytes())?;
        let sessions = (own / 16 / SESSION_BYTES)
            .clamp(SESSIONS_WANTED, SESSIONS_MAX)
            .min((own - fixed) / 3 / SESSION_BYTES);
        let taken = fixed + sessions * SESSION_BYTES;
        let views_bytes = (own - taken) / 4;
        let percent = (own - taken - views_bytes) / 100;
        // Only the two caches gain from more than these. Larger memtables would prolong the replay after a crash.
        let storage_max = StorageMemory::default();
        let api_max = ApiMemory::default();
        Ok(Self {
            bytes,
            storage: StorageMemory {
                value_cache_bytes: 25 * percent,
                block_cache_bytes: 20 * percent,
                memtable_bytes: storage_max.memtable_bytes.min(10 * percent),
                media_bytes: storage_max.media_bytes.min(5 * percent).max(MIB),
            },
            api: ApiMemory {
                process: MemoryLimit {
                    bytes: own,
                    measure: memory_limit::needed,
                },
                media_jobs_bytes: media_jobs * MEDIA_JOB_BYTES,
                indexes: indexes.with_views(views_bytes as u64),
                bodies_bytes: api_max.bodies_bytes.min(10 * percent),
                fetch_bytes: api_max.fetch_bytes.min(20 * percent),
            },
            hashes,
            covers,
            sessions,
            media_jobs,
            media_problem,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn divide(mib: usize, hash_mib: u32, jobs: usize) -> Result<MemoryBudget> {
        let mut options = Options::default();
        options.password.memory_kib = hash_mib << 10;
        options.password.parallel_max = 16;
        MemoryBudget::divide(mib * MIB, &options, jobs)
    }

    #[test]
    fn the_shares_fit_into_every_budget_that_is_accepted() {
        for (hash_mib, mib_min) in [(1, 100), (19, 128), (512, 917)] {
            let error = divide(mib_min - 1, hash_mib, 3).unwrap_err();
            assert!(error.to_string().contains("--memory-bytes"), "{error}");
            for mib in (mib_min..5_000).chain([1 << 20]) {
                let budget = divide(mib, hash_mib, 3).unwrap();
                let shares = [
                    BASE_BYTES,
                    budget.storage.value_cache_bytes,
                    budget.storage.block_cache_bytes,
                    2 * budget.storage.memtable_bytes,
                    budget.storage.media_bytes,
                    budget.api.bodies_bytes,
                    budget.api.fetch_bytes,
                    budget.api.indexes.bytes().try_into().unwrap(),
                    budget.api.indexes.views_bytes().try_into().unwrap(),
                    budget.sessions * SESSION_BYTES,
                    budget.hashes * hash_mib as usize * MIB,
                ];
                assert!(shares.iter().all(|it| *it >= MIB), "{budget:?}");
                let sum = shares.iter().sum::<usize>() + budget.media_jobs * MEDIA_JOB_BYTES;
                assert!(sum < budget.bytes, "{budget:?}");
            }
        }
    }

    #[test]
    fn sessions_follow_the_budget() {
        let sessions = [192, 384, 3_072, 65_536].map(|mib| divide(mib, 19, 1).unwrap().sessions);
        assert_eq!(sessions, [110_000, 119_837, 838_860, SESSIONS_MAX]);
        for mib in 192..2_048 {
            assert!(divide(mib, 19, 3).unwrap().sessions >= 110_000, "{mib} MiB");
        }
    }

    #[test]
    fn concurrency_follows_the_budget_up_to_its_settings() {
        let budgets = [128, 639, 640, 1_024, 65_536].map(|mib| divide(mib, 19, 2).unwrap());
        let budgets = budgets.each_ref();
        assert_eq!(budgets.map(|it| it.media_jobs), [0, 0, 1, 2, 2]);
        assert_eq!(budgets.map(|it| it.hashes), [1, 4, 1, 1, 16]);
        let problem = budgets[2].media_problem.as_ref().unwrap();
        assert!(problem.ends_with("to 1073741824"), "{problem}");
        assert_eq!(budgets[3].media_problem, None);
        assert_eq!(divide(128, 19, 0).unwrap().media_problem, None);
    }
}
