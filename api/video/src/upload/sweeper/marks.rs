//! Marks in the bucket, by which a cluster notices that another cluster uses the same folder.
//!
//! Two clusters have the same id when one was started from a copy of the other's data. Each knows only its
//! own later videos, so each would delete the other's. Therefore each sweep makes a random mark: first in the
//! log, then as an empty blob `{cluster}/m/{mark}`. The next cluster that lists the marks finds one that its
//! own log lacks.
//!
//! ```text
//! original   log: 5 8 9      bucket: 9
//! copy       log: 5          finds 9, which it does not know: it deletes nothing
//! ```
//!
//! Both write before they list, so at least one of two that sweep at the same time sees the other.
//!
//! A full bucket may reject marks. The cluster then still looks for foreign ones, and deletes only what its state
//! has released.
//!
//! Not recognised: a copy that starts within a sweep's interval after it was taken, when the original has
//! stopped for good. It is the original's successor then.
use std::time::Duration;

use api_common::runtime;
use futures_util::TryStreamExt;
use model::cluster::bucket::{self, Bucket, Mark, MarkBucket};
use model::engine::command::Operation;
use raft::interface::Consistency;
use storage::blob;

use super::{Error, Sweeper};
use crate::upload::blob_key::{self, BlobKind};

impl Sweeper {
    /// Leaves a new mark, and tries to delete the earlier ones. Returns `None` if the bucket rejects it.
    ///
    /// # Errors
    /// [`Error`] when the log or the bucket does not respond.
    pub async fn renew_mark(&self) -> Result<Option<Mark>, Error> {
        let mark = self.mark().await?;
        match self.check_marks().await {
            // The leader's sweep reports a foreign mark.
            Ok(()) | Err(Error::Shared) => {}
            // The mark is valid, and retries would displace older ones from the state.
            Err(error) => {
                tracing::warn!(%error, "the earlier marks in the bucket were not deleted");
            }
        }
        Ok(mark)
    }

    /// Returns whether the bucket has `mark`.
    ///
    /// # Errors
    /// [`Error`] when the bucket does not respond.
    pub async fn has_mark(&self, mark: Mark) -> Result<bool, Error> {
        match self.blobs.size(&(self.folder() + &name(mark))).await {
            Ok(_) => Ok(true),
            Err(blob::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Leaves a new mark. Returns `None` if the bucket rejects it.
    pub(super) async fn mark(&self) -> Result<Option<Mark>, Error> {
        // The state remembers only the latest marks. Unwritten ones must not displace the one in the bucket.
        if let Some(unwritten) = self.missing_mark().await?
            && !self.put_mark(unwritten).await?
        {
            return Ok(None);
        }
        let mark = Mark(runtime::random(&*self.random));
        self.write(Operation::MarkBucket(MarkBucket { mark }))
            .await?;
        Ok(self.put_mark(mark).await?.then_some(mark))
    }

    async fn put_mark(&self, mark: Mark) -> Result<bool, Error> {
        let key = self.folder() + &name(mark);
        match self.blobs.put(&key, "text/plain", "".into()).await {
            Ok(()) => Ok(true),
            Err(blob::Error::Rejected { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the latest mark in the log, if the bucket lacks it. Then it is not written yet, or it is in
    /// another bucket.
    ///
    /// # Errors
    /// [`Error`] when the log or the bucket does not respond.
    pub async fn missing_mark(&self) -> Result<Option<Mark>, Error> {
        let (known, found) = self.marks().await?;
        let latest = known.marks.last().copied();
        Ok(latest.filter(|mark| !found.contains(&name(*mark))))
    }

    /// Records an operator's word that no other cluster uses this cluster's id: marks that the log lacks are
    /// deleted, and sweeps continue.
    ///
    /// # Errors
    /// [`Error`] when the log or the bucket does not respond.
    pub async fn claim(&self) -> Result<(), Error> {
        self.mark().await?;
        let (known, found) = self.marks().await?;
        self.delete_marks(&known, found).await
    }

    /// Returns how long ago another cluster with this id last left a mark; `None` if there is no such mark.
    ///
    /// # Errors
    /// [`Error`] when the log or the bucket does not respond.
    pub async fn foreign_mark_age(&self) -> Result<Option<Duration>, Error> {
        let folder = self.folder();
        let mut listed: Vec<_> = self.blobs.list(&folder).try_collect().await?;
        let known = bucket::known(&self.read(Consistency::Linearizable).await?.view)?;
        let own: Vec<_> = known.marks.iter().copied().map(name).collect();
        listed.retain(|(key, _)| !own.iter().any(|mark| key.ends_with(mark)));
        let age_s = listed.into_iter().map(|(_, age_s)| age_s).min();
        Ok(age_s.map(Duration::from_secs))
    }

    /// Deletes this cluster's older marks, unless the bucket has a foreign one.
    pub(super) async fn check_marks(&self) -> Result<(), Error> {
        let (known, found) = self.marks().await?;
        let own: Vec<_> = known.marks.iter().copied().map(name).collect();
        if found.iter().any(|mark| !own.contains(mark)) {
            return Err(Error::Shared);
        }
        self.delete_marks(&known, found).await
    }

    /// The marks in the log, and the names of those in the bucket.
    async fn marks(&self) -> Result<(Bucket, Vec<String>), Error> {
        let folder = self.folder();
        let listed: Vec<_> = self.blobs.list(&folder).try_collect().await?;
        let names = listed
            .into_iter()
            .map(|(key, _)| key[folder.len()..].to_owned());
        // Read after the listing, so the log has every mark that a leader of this cluster wrote there.
        let reading = self.read(Consistency::Linearizable).await?;
        Ok((bucket::known(&reading.view)?, names.collect()))
    }

    /// Deletes all marks except the latest, so that the bucket always has one.
    async fn delete_marks(&self, known: &Bucket, found: Vec<String>) -> Result<(), Error> {
        let latest = known.marks.iter().rev().map(|mark| name(*mark));
        let latest = latest.into_iter().find(|mark| found.contains(mark));
        for mark in found.iter().filter(|mark| Some(*mark) != latest.as_ref()) {
            self.blobs.delete(&(self.folder() + mark)).await?;
        }
        Ok(())
    }

    fn folder(&self) -> String {
        blob_key::folder(&self.cluster, BlobKind::Mark)
    }
}

fn name(Mark(mark): Mark) -> String {
    format!("{:032x}", u128::from_be_bytes(mark))
}
