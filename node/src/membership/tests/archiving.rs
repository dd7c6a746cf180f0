//! Fixed histories: archiving after the log is purged, and the backups of related clusters.
use storage::log::LogStore as _;
use yin_backup::options::BackupOptions;
use yin_backup::{expiry, tasks, unrecorded};

use super::{TIMEOUT, World};

impl World {
    /// Archives the log like a node that loses the response of the location, or is killed before its report.
    async fn archive_without_report(&mut self, site: usize) -> anyhow::Result<tasks::Survey> {
        let source = self.start(site).await;
        let options = BackupOptions::default();
        tasks::archive_log(&source, &self.location, &options, tasks::Depth::Names).await
    }

    /// Makes more writes than any other site has, and purges the log before the last one.
    async fn write_and_purge_log(&mut self, site: usize) {
        for _ in 0..10 {
            self.write(site).await;
        }
        let source = self.start(site).await;
        let purged = source.replica.status().applied_index - 1;
        source.replica.snapshot_now().await.unwrap();
        source.replica.purge_log(purged).await.unwrap();
        let is_purged = || async {
            let entries = source.stores.log.read(purged..purged + 1, 1).unwrap();
            entries.is_empty().then_some(())
        };
        harness::wait::until("the log to be purged", TIMEOUT, is_purged).await;
    }
}

/// Returns a world whose location has a backup and archived writes.
async fn archived_world() -> World {
    let mut world = World::new(1);
    world.back_up(0, None, false).await;
    world.write(0).await;
    world.archive(0, false).await;
    world
}

/// Checks that the first site makes all its writes restorable again.
async fn assert_archiving_resumes(mut world: World) {
    world.archive(0, false).await;
    world.write(0).await;
    world.archive(0, false).await;
    world.restore(0).await;
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn archiving_resumes_after_an_unreported_segment_is_purged_from_the_log() {
    let mut world = archived_world().await;
    world.write(0).await;
    world.archive_without_report(0).await.unwrap();
    world.sites[0].stop().await;
    world.write_and_purge_log(0).await;
    assert_archiving_resumes(world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreported_segment_is_recorded_for_nodes_without_the_note() {
    let mut world = archived_world().await;
    let source = world.start(0).await;
    let applied = source.replica.status().applied_index;
    unrecorded::record(&source).await.unwrap();
    assert_eq!(source.replica.status().applied_index, applied);

    world.write(0).await;
    world.archive_without_report(0).await.unwrap();
    unrecorded::record(&source).await.unwrap();
    drop(source);
    assert!(!world.sites[0].data.join("unrecorded.json").exists());
    world.write_and_purge_log(0).await;
    assert_archiving_resumes(world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_resumes_archiving_after_a_segment_without_a_note() {
    let mut world = archived_world().await;
    world.write(0).await;
    world.archive_without_report(0).await.unwrap();
    // Release 0.12.0 wrote no notes.
    std::fs::remove_file(world.sites[0].data.join("unrecorded.json")).unwrap();
    world.write_and_purge_log(0).await;
    let error = world.archive_without_report(0).await.unwrap_err();
    assert!(error.to_string().contains("yin backup claim"), "{error:#}");

    world.back_up(0, None, true).await;
    assert_archiving_resumes(world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn archiving_resumes_after_two_segments_are_lost_and_purged_from_the_log() {
    let mut world = archived_world().await;
    for _ in 0..4 {
        world.write(0).await;
        world.archive(0, false).await;
    }
    unrecorded::record(&world.start(0).await).await.unwrap();
    world.write_and_purge_log(0).await;
    let folder = world.dir.path().join("backups");
    let log = folder.join(&world.sites[0].cluster_id).join("log");
    let entries = std::fs::read_dir(log).unwrap();
    let mut segments: Vec<_> = entries.map(|it| it.unwrap().path()).collect();
    segments.sort_by_key(|path| {
        let name = path.file_name().unwrap().to_str().unwrap();
        name.split('-').next().unwrap().parse::<u64>().unwrap()
    });
    for lost in segments.iter().rev().skip(1).step_by(2).take(2) {
        std::fs::remove_file(lost).unwrap();
    }

    let survey = world.archive_without_report(0).await;
    let source = world.start(0).await;
    tasks::report_archiving(&source, &world.location, &survey)
        .await
        .unwrap();
    drop(source);
    survey.unwrap();
    assert_archiving_resumes(world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_has_purged_its_log_does_not_take_the_location() {
    let mut world = archived_world().await;
    world.copy(0).await;
    world.write(0).await;
    world.archive_without_report(0).await.unwrap();
    world.write_and_purge_log(1).await;
    unrecorded::record(&world.start(1).await).await.unwrap();

    let error = world.archive_without_report(1).await.unwrap_err();
    assert!(error.to_string().contains("cannot verify"), "{error:#}");
    assert_archiving_resumes(world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_backups_of_restored_copies_and_of_their_origin_are_reported() {
    let mut world = archived_world().await;
    let location = world.location.clone();
    let mut unrelated = World::new(2);
    unrelated.location = location.clone();
    unrelated.back_up(0, None, false).await;
    unrelated.stop().await;
    // This folder cannot be listed.
    let unreadable = world.dir.path().join("backups").join("a".repeat(32));
    std::fs::create_dir(&unreadable).unwrap();
    std::fs::write(unreadable.join("begun"), "").unwrap();
    let original = world.start(0).await;
    let checked = expiry::check_relatives(&original, &location, 0).await;
    assert_eq!(checked.unwrap(), 0);
    std::fs::remove_dir_all(unreadable).unwrap();

    let copy = world.add_restored_site(0).await.unwrap();
    world.archive(copy, false).await;
    let copy = world.start(copy).await;
    world.write(0).await;
    for (source, other) in [(&original, &copy), (&copy, &original)] {
        let checked = expiry::check_relatives(source, &location, u64::MAX).await;
        let age_ms = checked.unwrap();
        let checked = expiry::check_relatives(source, &location, age_ms + 1).await;
        checked.unwrap();
        let checked = expiry::check_relatives(source, &location, age_ms).await;
        let error = checked.unwrap_err().to_string();
        assert!(error.contains(&other.cluster_id), "{error}");
    }
    drop((original, copy));
    world.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_segment_that_the_location_rejects_is_not_recorded() {
    let mut world = archived_world().await;
    let source = world.start(0).await;
    unrecorded::record(&source).await.unwrap();
    // The folder looks empty, and cannot be created.
    let folder = world.dir.path().join("backups");
    let log = folder.join(&source.cluster_id).join("log");
    std::fs::remove_dir_all(&log).unwrap();
    std::os::unix::fs::symlink("missing", log).unwrap();

    let error = world.archive_without_report(0).await.unwrap_err();
    assert!(error.to_string().contains("writing log/"), "{error:#}");
    assert!(!world.sites[0].data.join("unrecorded.json").exists());
    drop(source);
    world.stop().await;
}
