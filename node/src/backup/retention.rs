//! Deletes old backups, and the files that no kept backup needs.
use std::collections::BTreeSet;

use anyhow::Result;

use crate::backup::archive;
use crate::backup::manifest::{self, BACKUPS, BEGUN, BackupManifest, BackupName};
use crate::backup::store::BackupStore;
use crate::backup::stored_file::FILES;

/// A backup that began so long ago and is not complete has broken off.
const BROKEN_OFF_MS: u64 = 24 * 3_600 * 1_000;

/// Keeps the latest `keep` backups in the folder of a cluster, and at least one.
///
/// # Errors
/// When a kept backup is damaged, or the store does not answer. Then nothing more is deleted.
pub(crate) async fn tidy(store: &BackupStore, keep: usize) -> Result<()> {
    let mut kept = manifest::complete(store).await?;
    let old = kept.len().saturating_sub(keep.max(1));
    for name in kept.drain(..old) {
        store.delete(&format!("{BACKUPS}/{name}")).await?;
        tracing::info!(%name, "an old backup was deleted");
    }
    // Another node may count on files that no complete backup has, and a restore on those of an old one.
    if is_in_use(store).await? {
        return Ok(());
    }
    // Clocks differ, so the oldest one by its name may not be the one that ends first.
    if let Some(first) = kept.iter().map(|name| name.index).min() {
        archive::forget(store, first).await?;
    }
    let mut needed = BTreeSet::new();
    for name in &kept {
        let manifest = BackupManifest::read(store, &name.to_string()).await?;
        let blobs = manifest::blobs(store, &manifest).await?;
        let lists = manifest.blob_lists.into_iter().flatten();
        let files = manifest.files.into_iter().chain(lists).chain(blobs);
        needed.extend(files.map(|file| file.sha256));
    }
    if !is_in_use(store).await? {
        store.folder(FILES).delete_unfinished().await?;
    }
    for name in store.folder(FILES).names().await? {
        if needed.contains(&name) {
            continue;
        }
        // Reading the manifests took a while. In this order, since a backup is complete before it is not under
        // way any more.
        if is_in_use(store).await? || manifest::complete(store).await? != kept {
            break;
        }
        store.delete(&format!("{FILES}/{name}")).await?;
    }
    Ok(())
}

/// Returns whether a backup or a restore is under way. Forgets those that broke off long ago.
async fn is_in_use(store: &BackupStore) -> Result<bool> {
    let now = manifest::now_ms();
    let mut is_in_use = false;
    for name in store.folder(BEGUN).names().await? {
        let began = BackupName::parse(&name).and_then(|name| name.made_ms());
        if began.is_some_and(|began| now < began.saturating_add(BROKEN_OFF_MS)) {
            is_in_use = true;
        } else {
            store.delete(&format!("{BEGUN}/{name}")).await?;
        }
    }
    Ok(is_in_use)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::backup::stored_file::Checksum;
    use crate::data::directory::Base64;

    /// Writes a backup whose files contain these texts.
    async fn write_backup(store: &BackupStore, index: u64, texts: [&'static str; 2]) {
        let mut manifest = BackupManifest::new("c", 1, Base64(vec![7; 16]));
        manifest.index = index;
        for text in texts {
            let mut sum = Checksum::default();
            sum.update(text.as_bytes());
            let file = sum.finish(text);
            let (name, bytes) = (file.name(), Bytes::from_static(text.as_bytes()));
            store.write_whole(&name, bytes).await.unwrap();
            manifest.files.push(file);
        }
        let name = format!("{BACKUPS}/{}", manifest.name());
        let manifest = manifest.encode().unwrap();
        store.write_whole(&name, manifest).await.unwrap();
    }

    async fn counts(store: &BackupStore) -> [usize; 3] {
        let mut counts = [0; 3];
        for (count, folder) in counts.iter_mut().zip([BACKUPS, FILES, "log"]) {
            *count = store.folder(folder).names().await.unwrap().len();
        }
        counts
    }

    #[tokio::test]
    async fn old_backups_go_with_what_only_they_need() {
        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::Directory(dir.path().to_owned());
        for (index, texts) in [(10, ["a", "b"]), (20, ["b", "c"]), (30, ["c", "d"])] {
            write_backup(&store, index, texts).await;
        }
        // Entries of the log that only the first backup needs, and later ones.
        for part in ["log/10-20-a", "log/20-30-a", "log/30-35-a"] {
            store.write_whole(part, Bytes::new()).await.unwrap();
        }
        let unfinished = dir.path().join(FILES).join("e.new");
        std::fs::write(&unfinished, "half").unwrap();
        let hold = format!("{BEGUN}/{}-0-0", manifest::time_now());
        store.write_whole(&hold, Bytes::new()).await.unwrap();
        tidy(&store, 2).await.unwrap();
        assert_eq!(counts(&store).await, [2, 4, 3], "a restore may read them");
        assert!(unfinished.exists(), "another node may write it");
        store.delete(&hold).await.unwrap();
        tidy(&store, 2).await.unwrap();
        assert_eq!(counts(&store).await, [2, 3, 2]);
        assert!(!unfinished.exists());
        tidy(&store, 0).await.unwrap();
        assert_eq!(counts(&store).await, [1, 2, 1], "the last one stays");
    }

    #[tokio::test]
    async fn the_log_stays_for_the_backup_that_ends_first() {
        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::Directory(dir.path().to_owned());
        // The clock of the second node was behind.
        for (made_ms, index) in [(2_000, 10), (1_000, 20)] {
            let mut manifest = BackupManifest::new("c", 1, Base64(vec![7; 16]));
            (manifest.made_ms, manifest.index) = (made_ms, index);
            let name = format!("{BACKUPS}/{}", manifest.name());
            let manifest = manifest.encode().unwrap();
            store.write_whole(&name, manifest).await.unwrap();
        }
        store
            .write_whole("log/10-20-a", Bytes::new())
            .await
            .unwrap();
        tidy(&store, 2).await.unwrap();
        assert_eq!(counts(&store).await, [2, 0, 1]);
    }
}
