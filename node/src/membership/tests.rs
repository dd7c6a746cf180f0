//! Random operator histories on clusters of one node, in this process, with real logs, states and backups.
//!
//! The model is each cluster's list of acknowledged writes, and the list that was last saved to the location. Every
//! restore must contain exactly the saved writes up to the moment that it reports.
mod archiving;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use harness::rng::Rng;
use model::account::registration::Register;
use model::account::token::TokenHash;
use model::account::user;
use model::engine::command::{Operation, Reply, RequestId};
use model::id::{NodeId, UserId};
use model::time::Timestamp;
use raft::clock::{Clock, SystemClock};
use raft::interface::Proposal;
use raft::options::{Options, Parts};
use raft::rebootstrap::ReplayTarget;
use raft::replica::Replica;
use storage::blob::memory::MemoryBlobs;
use storage::free_space::Reserve;
use storage::state::StateStore as _;
use tokio::sync::watch;
use transport::memory::{Hub, address_of};
use transport::network::PeerId;
use yin_backup::create::BackupParams;
use yin_backup::latest::Repeat;
use yin_backup::options::BackupOptions;
use yin_backup::ownership::NotOwner;
use yin_backup::plan::Selection;
use yin_backup::restore::{RestoreParams, RestoreSource, Videos};
use yin_backup::retention::Retention;
use yin_backup::source::BackupSource;
use yin_backup::store::BackupAccess;
use yin_backup::{create, restore, tasks};
use yin_data::backup_location::BackupLocation;
use yin_data::directory::DataDirectory;
use yin_data::log_and_state::OpenResult;
use yin_data::open_files::OpenFiles;
use yin_data::{log_and_state, random};

use crate::config::settings::Config;
use crate::membership::{bootstrap, init, recover};

const STEPS: usize = 24;
const SITES_MAX: usize = 4;
const TIMEOUT: Duration = Duration::from_secs(30);
const HOUR_MS: i64 = 3_600_000;

/// An acknowledged registration.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Write {
    name: String,
    index: u64,
    user: UserId,
}

/// One data directory, and the writes that it must have.
struct Site {
    data: PathBuf,
    cluster_id: String,
    writes: Vec<Write>,
    running: Option<BackupSource>,
}

#[derive(Default)]
struct ShiftedClock(AtomicI64);

impl Clock for ShiftedClock {
    fn now(&self) -> Timestamp {
        Timestamp(
            SystemClock
                .now()
                .0
                .saturating_add_signed(self.0.load(Ordering::Relaxed)),
        )
    }

    fn since_boot(&self) -> Duration {
        SystemClock.since_boot()
    }
}

struct World {
    dir: tempfile::TempDir,
    rng: Rng,
    clock: Arc<ShiftedClock>,
    location: BackupLocation,
    sites: Vec<Site>,
    /// What each cluster id last saved.
    saved: BTreeMap<String, Vec<Write>>,
    count: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("first");
        init::create_cluster(&data, "", 1, 1).unwrap();
        Self {
            location: BackupLocation::Directory(dir.path().join("backups")),
            dir,
            rng: Rng::new(seed),
            clock: Arc::default(),
            sites: vec![Site {
                data,
                cluster_id: String::new(),
                writes: Vec::new(),
                running: None,
            }],
            saved: BTreeMap::new(),
            count: 0,
        }
    }

    async fn run(&mut self) {
        self.back_up(0, None, false).await;
        for _ in 0..STEPS {
            let site = self.rng.index(self.sites.len());
            let step = self.rng.below(20);
            println!("site {site}: step {step}");
            match step {
                0..6 => self.write(site).await,
                6..9 => self.archive(site, false).await,
                9 => self.back_up(site, None, false).await,
                10 => self.back_up(site, Some(Retention::Latest(1)), false).await,
                11 => self.back_up(site, None, true).await,
                12 => self.shift_clock(),
                13 => self.stop_cleanly(site).await,
                14..16 => self.copy(site).await,
                16..18 => self.recover(site).await,
                _ => self.restore(site).await,
            }
        }
        self.restore(0).await;
        self.stop().await;
    }

    async fn stop(&mut self) {
        for site in &mut self.sites {
            site.stop().await;
        }
    }

    fn shift_clock(&mut self) {
        let hours = i64::try_from(self.rng.below(96)).unwrap() - 48;
        self.clock.0.store(hours * HOUR_MS, Ordering::Relaxed);
    }

    fn unique_name(&mut self) -> String {
        self.count += 1;
        format!("n{}", self.count)
    }

    async fn start(&mut self, site: usize) -> BackupSource {
        self.sites[site].start(self.clock.clone()).await
    }

    async fn write(&mut self, site: usize) {
        let source = self.start(site).await;
        let name = self.unique_name();
        let register = Register::new(name.clone(), "$h".to_owned(), TokenHash(random::bytes()));
        let request = RequestId(random::bytes());
        let operation = Operation::Register(register);
        let proposal = Proposal {
            request,
            issued: None,
            actor: None,
            operation,
        };
        let written = source.replica.write(proposal, TIMEOUT).await.unwrap();
        let Reply::Registered { user } = written.reply else {
            panic!("{:?}", written.reply)
        };
        let index = written.position.index;
        self.sites[site].writes.push(Write { name, index, user });
    }

    /// Records a result. Only a cluster with a twin may be kept out, and only a new timeline may abandon saved writes.
    fn note<T>(&mut self, site: usize, result: anyhow::Result<T>, may_abandon: bool) -> Option<T> {
        let Site {
            cluster_id, writes, ..
        } = &self.sites[site];
        match result {
            Ok(value) => {
                let before = self
                    .saved
                    .insert(cluster_id.clone(), writes.clone())
                    .unwrap_or_default();
                assert!(
                    may_abandon || writes.starts_with(&before),
                    "{writes:?} replaced {before:?}"
                );
                Some(value)
            }
            Err(error) => {
                let twins = self
                    .sites
                    .iter()
                    .filter(|it| it.cluster_id == *cluster_id)
                    .count();
                assert!(
                    twins > 1 && matches!(error.downcast_ref(), Some(NotOwner::Foreign(_))),
                    "{error:#}"
                );
                None
            }
        }
    }

    /// One round of the archiver, and the backup that is due after it.
    async fn archive(&mut self, site: usize, may_abandon: bool) {
        let source = self.start(site).await;
        let options = BackupOptions {
            keep: 2,
            ..BackupOptions::default()
        };
        let result = tasks::archive_log(
            &source,
            &self.location,
            &options,
            tasks::Depth::Contents(TIMEOUT),
        )
        .await;
        tasks::report_archiving(&source, &self.location, &result)
            .await
            .unwrap();
        let Some(survey) = self.note(site, result, may_abandon) else {
            return;
        };
        let due = survey
            .due(&source.read().await.unwrap().0.view, &options)
            .unwrap();
        if let Some(order) = due {
            create::make(&source, &order, &watch::Sender::default())
                .await
                .unwrap();
        }
    }

    async fn back_up(&mut self, site: usize, retention: Option<Retention>, is_claim: bool) {
        let source = self.start(site).await;
        let to = self.location.clone();
        let order = BackupParams {
            to,
            is_scheduled: false,
            is_claim,
            retention,
            with_blobs: true,
            mib_per_s: 1_000,
        };
        let progress = watch::Sender::default();
        let result = create::make(&source, &order, &progress).await;
        assert_eq!(progress.borrow().warnings, [""; 0]);
        assert!(result.is_ok() || !is_claim, "{result:?}");
        self.note(site, result, is_claim);
    }

    async fn stop_cleanly(&mut self, site: usize) {
        let source = self.start(site).await;
        let result = tasks::archive_rest(&source, &self.location, &BackupOptions::default()).await;
        drop(source);
        self.note(site, result, false);
        self.sites[site].stop().await;
    }

    async fn copy(&mut self, site: usize) {
        self.sites[site].stop().await;
        if self.sites.len() < SITES_MAX {
            let name = self.unique_name();
            let data = self.dir.path().join(name);
            let from = &self.sites[site];
            let mut copy = std::process::Command::new("cp");
            assert!(
                copy.arg("-a")
                    .args([&from.data, &data])
                    .status()
                    .unwrap()
                    .success()
            );
            let cluster_id = from.cluster_id.clone();
            let writes = from.writes.clone();
            self.sites.push(Site {
                data,
                cluster_id,
                writes,
                running: None,
            });
        }
    }

    async fn recover(&mut self, site: usize) {
        self.sites[site].stop().await;
        let data = self.sites[site].data.clone();
        let from = self.location.to_string();
        let mut flags = recover::RecoverOptions {
            data,
            dry_run: false,
            from: Some(from),
            peers: Vec::new(),
            force: false,
            without: BTreeSet::new(),
            access: BackupAccess::default(),
        };
        let saved = self.saved[&self.sites[site].cluster_id].clone();
        if let Err(error) = recover::run(&flags).await {
            let twins = self
                .sites
                .iter()
                .filter(|it| it.cluster_id == self.sites[site].cluster_id);
            assert!(
                twins.count() > 1 && error.to_string().contains("--force"),
                "{error:#}"
            );
            flags.force = true;
            recover::run(&flags).await.unwrap();
        } else if saved.starts_with(&self.sites[site].writes) {
            self.sites[site].writes.clone_from(&saved);
        }
        self.archive(site, flags.force).await;
        let view = self.start(site).await.stores.state.read().unwrap().view;
        self.sites[site].check(&view);
        drop(view);
        self.write_with_new_id(site, &saved).await;
    }

    async fn write_with_new_id(&mut self, site: usize, earlier: &[Write]) {
        self.write(site).await;
        let count = |write: &Write| write.user.0 >> model::id::SLOT_BITS;
        let new = count(self.sites[site].writes.last().unwrap());
        assert!(
            earlier.iter().all(|write| count(write) != new),
            "an id of {earlier:?} was reused"
        );
    }

    /// Restores the latest moment of the site's cluster id, or that of one of its writes.
    /// The new site may stay.
    async fn restore(&mut self, site: usize) {
        let Some(new) = self.add_restored_site(site).await else {
            return;
        };
        if new < SITES_MAX && self.rng.in_thousand(300) {
            self.archive(new, false).await;
        } else {
            self.sites.remove(new).stop().await;
        }
    }

    /// Returns the new site; `None` if the chosen moment cannot be restored.
    async fn add_restored_site(&mut self, site: usize) -> Option<usize> {
        let cluster = self.sites[site].cluster_id.clone();
        let saved = self.saved[&cluster].clone();
        let index = self.rng.choose(&saved).map(|write| write.index);
        let target = index
            .filter(|_| self.rng.in_thousand(300))
            .map(ReplayTarget::Index);
        let order = RestoreParams {
            from: RestoreSource::Backups(self.location.clone()),
            selection: Selection {
                cluster: Some(cluster[..8].to_owned()),
                target,
                ..Selection::default()
            },
            access: BackupAccess::default(),
            videos: Videos::Skip,
            is_test: false,
            allow_incomplete: false,
            repeat: Repeat::All,
            keeps_level: false,
            mib_per_s: None,
            spare_bytes: 0,
            zone: String::new(),
            report: |text| println!("{text}"),
        };
        let name = self.unique_name();
        let data = self.dir.path().join(name);
        let restored = match restore::restore(&data, &order).await {
            // An earlier moment may have been pruned or abandoned.
            Err(error)
                if target.is_some()
                    && ["precedes", "gap"]
                        .iter()
                        .any(|it| error.to_string().contains(it)) =>
            {
                return None;
            }
            restored => restored.unwrap(),
        };
        assert_eq!(restored.report.differences, []);
        let mut writes = saved.clone();
        writes.retain(|write| write.index <= restored.moment.index);
        match target {
            Some(target) => assert_eq!(ReplayTarget::Index(restored.moment.index), target),
            None => assert_eq!(writes, saved, "saved writes are missing"),
        }
        self.sites.push(Site {
            data,
            cluster_id: restored.cluster_id,
            writes,
            running: None,
        });
        let new = self.sites.len() - 1;
        let view = self.start(new).await.stores.state.read().unwrap().view;
        self.sites[new].check(&view);
        drop(view);
        self.write_with_new_id(new, &saved).await;
        Some(new)
    }
}

impl Site {
    async fn start(&mut self, clock: Arc<ShiftedClock>) -> BackupSource {
        if self.running.is_none() {
            let source = start(&self.data, clock).await;
            self.cluster_id.clone_from(&source.cluster_id);
            self.running = Some(source);
        }
        self.running.clone().unwrap()
    }

    async fn stop(&mut self) {
        if let Some(BackupSource {
            replica, stores, ..
        }) = self.running.take()
        {
            replica.stop().await;
            drop(replica);
            // The next start needs RocksDB's lock.
            let is_free = || async { (Arc::strong_count(&stores.state) == 1).then_some(()) };
            harness::wait::until("the replica to release the state", TIMEOUT, is_free).await;
            stores.close().await;
        }
    }

    /// Checks that `view` has exactly the writes of this site.
    fn check(&self, view: &storage::state::SharedView) {
        let found = |write: &Write| user::account(view, &write.name).unwrap().map(|it| it.id);
        let ids: BTreeSet<_> = self.writes.iter().map(found).collect();
        assert_eq!(
            ids,
            self.writes.iter().map(|write| Some(write.user)).collect()
        );
        let report = model::verify::recount(view).unwrap();
        assert_eq!(
            (report.users, report.difference_count),
            (ids.len() as u64, 0)
        );
    }
}

async fn start(data: &Path, clock: Arc<ShiftedClock>) -> BackupSource {
    let directory = Arc::new(DataDirectory::lock(data).unwrap());
    let mut identity = directory.identity().unwrap().unwrap();
    let mut config = Config::default();
    config.storage.log_segment_bytes = 1 << 20;
    let opened = log_and_state::open(
        &config.storage,
        OpenFiles::claim(0),
        &directory,
        &mut identity,
    );
    let OpenResult::Ready(stores) = opened.unwrap() else {
        panic!("{data:?} is corrupt")
    };
    let me = NodeId(identity.node);
    let peer = PeerId(identity.node);
    let parts = Parts {
        network: Hub::new().join(peer),
        log: stores.log.clone(),
        state: stores.state.clone(),
        clock,
        space: None,
        metadata: Arc::new(storage::metadata::MemoryMetadata::default()),
        start: 1,
    };
    let (replica, _) = Replica::start(Options::new(me), parts).await.unwrap();
    bootstrap::bootstrap_cluster(&directory, &identity, &replica, address_of(peer))
        .await
        .unwrap();
    recover::retire_former(&directory, &replica, me)
        .await
        .unwrap();
    let source = BackupSource {
        cluster_id: identity.cluster_id,
        me,
        stores,
        reserve: Arc::new(Reserve::new(data, 0)),
        directory,
        replica,
        blobs: Arc::new(MemoryBlobs::new(0)),
        integrity: Arc::default(),
        video_archive: Arc::default(),
        access: BackupAccess::default(),
    };
    let has_quorum = || async { source.read().await.ok()?.1.then_some(()) };
    harness::wait::until("the node to lead", TIMEOUT, has_quorum).await;
    source
}

#[test]
fn slow_every_restore_has_exactly_the_saved_writes_of_one_timeline() {
    let seeds = if std::env::var_os("YIN_LONG").is_some() {
        500
    } else {
        10
    };
    let next = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let runtime = tokio::runtime::Runtime::new().unwrap();
                for seed in std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed))
                    .take_while(|it| *it < seeds)
                {
                    let run =
                        std::panic::AssertUnwindSafe(|| runtime.block_on(World::new(seed).run()));
                    assert!(std::panic::catch_unwind(run).is_ok(), "seed {seed} failed");
                }
            });
        }
    });
}
