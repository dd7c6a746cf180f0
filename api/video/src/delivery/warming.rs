//! Decides which file is warmed next, and when: one at a time, and only while nothing is downloaded for a viewer.
//!
//! This needs no estimate of the bandwidth. `fetch` does the downloads.
use std::collections::BTreeMap;
use std::time::Duration;

use model::id::VideoId;
use model::video::{BlobRef, VideoItem};
use tokio::sync::watch;
use tokio::time;

use crate::delivery::generation::Generation;
use crate::delivery::slice::{MediaFile, Owner, SliceKey};

/// The maximum number of queued files: about two pages of the feed.
pub(super) const QUEUED_MAX: usize = 256;
/// Each request for warming follows this much time without a download. A player's next request usually arrives
/// sooner. It also limits what clients can cause by requesting pages: ten requests, or 5 MiB, per second.
pub(super) const IDLE_MIN: Duration = Duration::from_millis(100);

/// The files whose first slice is to be warmed. Each page keeps its order, and pages take turns.
#[derive(Default)]
pub(super) struct Queue {
    /// Each file with the round in which it is due.
    files: BTreeMap<SliceKey, (u64, MediaFile)>,
    /// The round of the file that was taken last.
    round: u64,
    has_worker: bool,
}

/// Counts the downloads that run for viewers and peers.
#[derive(Default)]
pub(super) struct Demand(watch::Sender<usize>);

/// Counts as one download until it is dropped.
pub(super) struct DemandGuard<'a>(&'a Demand);

impl Queue {
    /// Adds the files of a page. A full queue keeps those that are due first. Returns whether the caller must start
    /// a worker, which calls [`Self::pop`] until that returns `None`.
    pub(super) fn push_page<'a>(
        &mut self,
        page: impl Iterator<Item = (VideoId, &'a BlobRef)>,
        generation: Generation,
    ) -> bool {
        for (round, (video, blob)) in (self.round + 1..).zip(page) {
            let owner = Some(Owner::Video(video));
            let key = SliceKey::new(owner, blob, generation, 0);
            if self.files.contains_key(&key) {
                continue;
            }
            if self.files.len() == QUEUED_MAX {
                let Some((_, last)) = self.rounds().max().filter(|(due, _)| *due > round) else {
                    break;
                };
                self.files.remove(&last);
            }
            let blob = blob.clone();
            let file = MediaFile {
                owner,
                blob,
                generation,
            };
            self.files.insert(key, (round, file));
        }
        let needs_worker = !self.has_worker && !self.files.is_empty();
        self.has_worker |= needs_worker;
        needs_worker
    }

    pub(super) fn pop(&mut self) -> Option<MediaFile> {
        self.has_worker = !self.files.is_empty();
        let (round, key) = self.rounds().min()?;
        self.round = round;
        self.files.remove(&key).map(|(_, file)| file)
    }

    #[cfg(test)]
    pub(super) fn has_worker(&self) -> bool {
        self.has_worker
    }

    fn rounds(&self) -> impl Iterator<Item = (u64, SliceKey)> {
        self.files.iter().map(|(key, (round, _))| (*round, *key))
    }
}

impl Demand {
    pub(super) fn begin(&self) -> DemandGuard<'_> {
        self.0.send_modify(|count| *count += 1);
        DemandGuard(self)
    }

    /// Waits until a download runs.
    pub(super) async fn busy(&self) {
        self.wait_for(|count| *count > 0).await;
    }

    /// Waits until no download has run for [`IDLE_MIN`], counted from this call at the earliest.
    pub(super) async fn idle(&self) {
        while time::timeout(IDLE_MIN, self.busy()).await.is_ok() {
            self.wait_for(|count| *count == 0).await;
        }
    }

    async fn wait_for(&self, condition: fn(&usize) -> bool) {
        let mut count = self.0.subscribe();
        let reached = count.wait_for(condition).await;
        reached.map(drop).expect("`self` has the sender");
    }
}

impl Drop for DemandGuard<'_> {
    fn drop(&mut self) {
        self.0.0.send_modify(|count| *count -= 1);
    }
}

/// Returns the files of a page in the order in which players need them.
pub(super) fn files_of(items: &[VideoItem]) -> impl Iterator<Item = (VideoId, &BlobRef)> {
    // The web app begins with the smallest rendition, and other clients play `play_url`. Then come the other sizes.
    let first = items.iter().flat_map(|item| {
        let media = item.media.as_ref();
        let smallest = media.and_then(|it| it.smallest()).map(|it| &it.file);
        let thumbnail = media.and_then(|it| it.thumbnail.as_ref());
        let files = [
            smallest,
            thumbnail,
            Some(item.playable()),
            Some(&item.cover).filter(|it| !it.key.is_empty()),
        ];
        files.into_iter().flatten().map(|file| (item.id, file))
    });
    let others = items.iter().flat_map(|item| {
        let renditions = item.media.iter().flat_map(|it| &it.renditions);
        renditions.map(|it| (item.id, &it.file))
    });
    first.chain(others)
}
