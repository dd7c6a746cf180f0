//! Random histories of accidents, after which the operator only follows yin's advice.
//!
//! Every acknowledged video must play, unless all copies of its file or of its record were destroyed. Then yin must
//! report it. The test tracks which copies yin has promised, not which it finds.
use std::fs;
use std::path::Path;

use futures_util::{StreamExt as _, stream};
use harness::process::path;
use harness::rng::Rng;
use harness::tier;
use harness::wait::{self, TIMEOUT};
use serde_json::Value;
use tests::corruption::flip_bit;

use super::site::{Site, Video, copies, files};
use crate::durability::corruption::lock_mounts;

const ACCIDENTS: usize = 4;
/// Seeds that once showed a bug: a truncated MANIFEST looked like the format of another version.
const FOUND: [u64; 1] = [1_189];

struct History {
    seed: u64,
    rng: Rng,
    site: Site,
    has_backups: bool,
    videos: Vec<Tracked>,
    uploads: usize,
}

struct Tracked {
    video: Video,
    has_file: bool,
    has_copy: bool,
    /// Only the log is known to have its record, because the node has not stopped cleanly since.
    is_recent: bool,
}

/// `YIN_HISTORIES=FIRST..END` selects the seeds.
#[tokio::test(flavor = "multi_thread")]
async fn slow_no_accident_loses_a_video_silently() {
    let Some(_mounts) = lock_mounts() else { return };
    let first = tier::seed() * 1_000;
    let seeds = match std::env::var("YIN_HISTORIES")
        .as_deref()
        .map(|it| it.split_once("..").unwrap())
    {
        Ok((first, end)) => first.parse().unwrap()..end.parse().unwrap(),
        Err(_) => first..first + if tier::is_long() { 200 } else { 3 },
    };
    let runs = stream::iter(seeds.chain(FOUND))
        .map(|seed| async move { tokio::spawn(History::run(seed)).await.err().map(|_| seed) });
    let failed: Vec<_> = runs
        .buffer_unordered(6)
        .filter_map(std::future::ready)
        .collect()
        .await;
    assert!(
        failed.is_empty(),
        "repeat with YIN_HISTORIES=FIRST..END: {failed:?}"
    );
}

impl History {
    async fn run(seed: u64) {
        let mut rng = Rng::new(seed);
        let mut site = Site::new(true).await;
        let has_backups = rng.in_thousand(700);
        if has_backups {
            site.enable_backups().await;
        } else {
            // The admin's account must outlast the loss of the log.
            site.stop().await;
            site.start().await.expect("a restart");
        }
        let mut history = Self {
            seed,
            rng,
            site,
            has_backups,
            videos: Vec::new(),
            uploads: 0,
        };
        for _ in 0..ACCIDENTS {
            history.upload().await;
            if history.rng.in_thousand(250) {
                history.delete().await;
                history.upload().await;
            }
            let may_lose_records = match history.rng.below(10) {
                0..=3 => history.corrupt_node().await,
                4..=6 => history.corrupt_video().await,
                7 => history.fill_disk().await,
                _ => history.move_site().await,
            };
            history.check(may_lose_records).await;
        }
    }

    fn note(&self, event: &str) {
        println!("{}: {event}", self.seed);
    }

    async fn upload(&mut self) {
        self.uploads += 1;
        let video = self
            .site
            .upload(1_000 * self.uploads)
            .await
            .expect("an upload");
        self.videos.push(Tracked {
            video,
            has_file: true,
            has_copy: false,
            is_recent: true,
        });
    }

    async fn delete(&mut self) -> Video {
        let video = self.videos.remove(self.rng.index(self.videos.len())).video;
        self.site.delete(&video.id).await;
        video
    }

    async fn stop(&mut self, may_kill: bool) {
        if may_kill && self.rng.in_thousand(500) {
            self.note("kill");
            return self.site.kill();
        }
        self.note("stop");
        self.site.stop().await;
        for video in &mut self.videos {
            video.has_copy = self.has_backups;
            video.is_recent = false;
        }
    }

    /// Flips a bit in the used part of a file, truncates it or removes it. Returns whether bytes are missing.
    fn corrupt(&mut self, file: &Path) -> bool {
        let bytes = fs::read(file).expect("a file");
        let offset = self
            .rng
            .index(bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 1);
        let kind = ["flip", "flip", "truncate", "remove"][self.rng.index(4)];
        self.note(&format!("{kind} {} at {offset}", file.display()));
        match kind {
            "flip" => flip_bit(file, offset as u64),
            "truncate" => fs::write(file, &bytes[..offset]).expect("a file"),
            _ => fs::remove_file(file).expect("a file"),
        }
        kind != "flip"
    }

    /// Like the other accidents, returns whether yin has announced the loss of recent records.
    async fn corrupt_node(&mut self) -> bool {
        self.stop(true).await;
        let data = self.site.node.data.clone();
        let part = ["log", "log", "state", "state", "."][self.rng.index(5)];
        let mut candidates = files(&data.join(part));
        candidates.retain(|file| match part {
            "." => file.extension().is_some_and(|it| it == "json"),
            // Without a backup, the snapshot is the second copy of the state.
            _ => self.has_backups || !path(file).contains("snapshots"),
        });
        let file = candidates[self.rng.index(candidates.len())].clone();
        let is_log_lost = self.corrupt(&file) && part == "log";
        let mut started = self.site.start().await;
        // RocksDB notices most corruption only when it reads the block. The node then exits.
        if started.is_ok() && self.site.run("verify").await.is_err() {
            self.site
                .node
                .process
                .as_mut()
                .expect("a process")
                .ended(TIMEOUT)
                .await
                .expect("an exit");
            started = self.site.ready_or_exited().await;
        }
        let Some(advice) = started.err().or(self
            .site
            .run("status")
            .await
            .err()
            .filter(|it| it.contains("yin repair")))
        else {
            return false;
        };
        assert!(advice.contains("`yin repair"), "{}: {advice}", self.seed);
        if self.site.node.process.is_some() {
            self.stop(false).await;
        }
        let plan = self.site.run("repair --yes").await.expect("a repair");
        self.note(&plan);
        self.site.start().await.expect("a repaired node starts");
        fs::remove_dir_all(data.join("damaged-1")).expect("the old files were kept");
        is_log_lost && plan.contains("LOST")
    }

    async fn corrupt_video(&mut self) -> bool {
        self.stop(true).await;
        let index = self.rng.index(self.videos.len());
        let choice = self.rng.below(4);
        if choice != 0 {
            self.corrupt(&self.site.node.data.join(&self.videos[index].video.file));
            self.videos[index].has_file = false;
        }
        if choice <= 1 {
            for copy in copies(&self.site.backups(), &self.videos[index].video.bytes) {
                self.corrupt(&copy);
            }
            self.videos[index].has_copy = false;
        }
        self.site.start().await.expect("a restart");
        false
    }

    async fn fill_disk(&mut self) -> bool {
        let free_mib = [0, 20, 100][self.rng.index(3)];
        self.note(&format!("fill the disk to {free_mib} MiB"));
        // After an earlier accident, the node takes up to two seconds to set space aside again.
        let ballast = self.site.node.data.join("reserved-space");
        wait::until("the reserve", TIMEOUT, || async {
            ballast.metadata().ok().filter(|it| it.len() > 0)
        })
        .await;
        let filler = self.site.fill_disk(free_mib);
        if self.rng.in_thousand(500) {
            self.stop(true).await;
            self.site.start().await.expect("a start on a full disk");
        }
        self.site.warns("low on disk space").await;
        assert_eq!(
            self.site.upload(1).await.err().expect("a rejection")["name"],
            "disk_low"
        );
        let has_reserve =
            || async { (storage::free_space::free_bytes(&filler).ok()? > 8 << 20).then_some(()) };
        wait::until("the release of the reserve", TIMEOUT, has_reserve).await;
        self.site.log_in().await.expect("a login");
        let deleted = self.delete().await;
        let file = self.site.node.data.join(deleted.file);
        wait::until("the space of a deleted video", TIMEOUT, || async {
            (!file.exists()).then_some(())
        })
        .await;
        fs::remove_file(filler).expect("a file");
        false
    }

    async fn move_site(&mut self) -> bool {
        let cluster = self.site.node.query("status").expect("a status")["cluster_id"]
            .as_str()
            .expect("an id")
            .to_owned();
        let by_backup = self.has_backups && self.rng.in_thousand(600);
        self.stop(!by_backup).await;
        let old = self.site.node.data.with_file_name("old");
        fs::rename(&self.site.node.data, &old).expect("a directory");
        let restore = match by_backup {
            true => format!(
                "restore --with-blobs --cluster {cluster} --from {}",
                path(&self.site.backups())
            ),
            false => format!("restore --from {}", path(&old)),
        };
        self.note(&restore);
        self.site
            .run(&restore)
            .await
            .expect("a restore without warnings");
        fs::remove_dir_all(old).expect("a directory");
        self.site.start().await.expect("a restored node starts");
        false
    }

    /// Checks all videos, and follows the advice in `yin status` until the site is healthy.
    async fn check(&mut self, may_lose_records: bool) {
        let site = &self.site;
        let seed = self.seed;
        let (Ok(report) | Err(report)) = site.run("verify --blobs --hashes --output json").await;
        let report: Value =
            serde_json::from_str(&report).unwrap_or_else(|_| panic!("{seed}: {report}"));
        let list = |pointer| {
            report
                .pointer(pointer)
                .and_then(Value::as_array)
                .expect("a list")
                .clone()
        };
        let missing = std::collections::BTreeSet::from_iter(
            list("/missing").iter().map(|it| it["video"].to_string()),
        );
        let unknown = Vec::from_iter(
            list("/unknown/keys")
                .iter()
                .map(|key| Path::new("videos").join(key.as_str().expect("a key"))),
        );
        for tracked in std::mem::take(&mut self.videos) {
            let Tracked {
                video,
                has_file,
                has_copy,
                is_recent,
            } = &tracked;
            match site.plays(video).await {
                Some(true) => self.videos.push(Tracked {
                    has_file: true,
                    ..tracked
                }),
                Some(false) => assert!(
                    !has_file && !has_copy && missing.contains(&video.id),
                    "{seed}: video {} does not play: {report}",
                    video.id
                ),
                None => assert!(
                    may_lose_records && *is_recent && unknown.contains(&video.file),
                    "{seed}: video {} is gone: {report}",
                    video.id
                ),
            }
        }
        assert!(may_lose_records || unknown.is_empty(), "{seed}: {report}");
        for id in &missing {
            self.note(&format!("reported as lost: {id}"));
            site.warns("are missing or corrupt").await;
            site.delete(id).await;
        }
        if !unknown.is_empty() {
            self.note("reported as unknown");
            site.warns("belong to no video").await;
            unknown
                .iter()
                .for_each(|file| fs::remove_file(site.node.data.join(file)).expect("a file"));
            let (Ok(_) | Err(_)) = site.run("verify --blobs").await;
        }
        site.healthy().await;
    }
}
