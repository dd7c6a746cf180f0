//! Compares the blobs that videos refer to with the blobs in the bucket.
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use model::cluster::bucket::{self, BlobOwner};
use raft::interface::Consistency;
use storage::blob;
use storage::state::SharedView;

use super::{Error, Sweeper};

/// How many keys are read from the state at a time.
const PAGE: usize = 1_000;
/// How many blobs are checked at once.
const PARALLEL: usize = 32;
/// How many missing blobs are listed by key.
const NAMED_MAX: usize = 100;

/// The result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlobAudit {
    /// Videos and covers that the state names.
    pub named: u64,
    /// How many of them are not in the bucket: these videos don't play, or have no cover.
    pub missing: u64,
    /// The first hundred of those, in the order of their keys.
    pub missing_keys: Vec<(String, BlobOwner)>,
    /// Blobs in this cluster's folders that no video or unfinished upload names. Sweeps delete them once they are old enough.
    pub orphaned: u64,
}

impl Sweeper {
    /// Compares this node's state with the bucket, in both directions. Changes nothing.
    ///
    /// It lists the bucket once. Only if blobs are missing, it checks each one that a video names.
    ///
    /// # Errors
    /// [`Error`] when the bucket does not respond, or this machine cannot read its state.
    pub async fn audit(&self) -> Result<BlobAudit, Error> {
        let view = self.read(Consistency::Local).await?.view;

        let mut found = 0;
        let mut orphaned = 0;
        let shared = self.shared_folders(&view)?;
        for folder in self.folders().iter().chain(&shared) {
            let is_exclusive = self.blobs.on_disk().is_none() && !shared.contains(folder);
            let mut keys = self.blobs.list(folder);
            while let Some((key, age_s)) = keys.try_next().await? {
                if bucket::is_used(&view, &key)? {
                    found += 1;
                } else if (is_exclusive || bucket::is_known(&view, &key)?)
                    && !self.is_needed(&view, &key, Duration::from_secs(age_s))?
                {
                    orphaned += 1;
                }
            }
        }
        let mut pieces = self.ended_pieces();
        while pieces.try_next().await?.is_some() {
            orphaned += 1;
        }
        let mut audit = BlobAudit {
            orphaned,
            ..BlobAudit::default()
        };
        let mut pages = Pages::new(&view);
        while let Some(page) = pages.next().await? {
            audit.named += page.len() as u64;
        }
        if audit.named > found {
            let mut pages = Pages::new(&view);
            while let Some(page) = pages.next().await? {
                self.request_of(page, &mut audit).await?;
            }
        }
        Ok(audit)
    }

    /// Records which of these blobs are missing.
    async fn request_of(
        &self,
        named: Vec<(String, BlobOwner)>,
        audit: &mut BlobAudit,
    ) -> Result<(), Error> {
        let mut requested = stream::iter(named)
            .map(|(key, owner)| async move { (self.blobs.size(&key).await, key, owner) })
            .buffered(PARALLEL);
        while let Some((response, key, owner)) = requested.next().await {
            match response {
                Ok(_) => {}
                Err(blob::Error::NotFound { .. }) => {
                    audit.missing += 1;
                    if audit.missing_keys.len() < NAMED_MAX {
                        audit.missing_keys.push((key, owner));
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

/// Goes through all blobs that videos name, a page at a time.
struct Pages<'a> {
    view: &'a SharedView,
    last: Option<String>,
}

impl<'a> Pages<'a> {
    fn new(view: &'a SharedView) -> Self {
        Self { view, last: None }
    }

    async fn next(&mut self) -> Result<Option<Vec<(String, BlobOwner)>>, Error> {
        // Lets other tasks run.
        tokio::task::yield_now().await;
        let page = bucket::used(self.view, self.last.as_deref(), PAGE)?;
        let Some((last, _)) = page.last() else {
            return Ok(None);
        };
        self.last = Some(last.clone());
        Ok(Some(page))
    }
}
