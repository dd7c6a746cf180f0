//! The consistency check behind `yin verify`: recounts every counter, and compares every index with
//! the data it is derived from.
//!
//! All keys of an object are sorted by its id, so the check merges several key ranges in one pass.
//! Point reads are batched, and memory use is bounded regardless of the size of the store.
mod accounts;
mod conversations;
mod cursor;
mod dates;
mod deletion;
mod federation;
mod groups;
mod holds;
mod imports;
mod media;
mod moderation;
mod notifications;
mod pins;
mod post_alerts;
mod privacy;
mod push;
mod ranking;
mod remixes;
mod remote;
mod sessions;
mod site;
mod threads;
mod totals;
mod traffic;
mod uploads;
mod users;
mod videos;
mod viewing;

use std::collections::BTreeMap;
use std::fmt;

use crate::engine::key::{self, Key};
use crate::engine::read::Read;
use crate::engine::record::{Record, Totals};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::VideoId;

/// One mismatch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The object and its count or index, as text: `video 1025 favorite_count`.
    pub what: String,
    pub stored: String,
    pub recounted: String,
}

/// The result of a recount.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// How many objects were recounted, by noun.
    pub users: u64,
    pub videos: u64,
    pub comments: u64,
    pub follows: u64,
    pub favorites: u64,
    pub messages: u64,
    /// The first thousand mismatches.
    pub differences: Vec<Difference>,
    pub difference_count: u64,
}

/// How many mismatches are reported in full.
const DIFFERENCES_MAX: usize = 1000;
/// The number of point reads in one batch.
const LOOKUPS_MAX: usize = 512;

/// Recounts everything in `view`, with bounded memory.
///
/// # Errors
/// [`Fault`] when the state cannot be read, or a record is corrupt.
pub fn recount(view: &impl View) -> Result<Report, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    let mut audit = Audit {
        view,
        totals,
        report: Report::default(),
        lookups: Vec::new(),
        seen: Totals::default(),
        wrong_favorites: BTreeMap::new(),
    };
    videos::recount(&mut audit)?; // first: it finds the wrong like counts, which the others need
    dates::recount(&mut audit)?;
    pins::recount(&mut audit)?;
    remixes::recount(&mut audit)?;
    users::recount(&mut audit)?;
    conversations::recount(&mut audit)?;
    groups::recount(&mut audit)?;
    threads::recount(&mut audit)?;
    viewing::recount(&mut audit)?;
    sessions::recount(&mut audit)?;
    accounts::recount(&mut audit)?;
    push::recount(&mut audit)?;
    remote::recount(&mut audit)?;
    media::recount(&mut audit)?;
    uploads::recount(&mut audit)?;
    privacy::recount(&mut audit)?;
    moderation::recount(&mut audit)?;
    notifications::recount(&mut audit)?;
    post_alerts::recount(&mut audit)?;
    ranking::recount(&mut audit)?;
    deletion::recount(&mut audit)?;
    holds::recount(&mut audit)?;
    imports::recount(&mut audit)?;
    federation::recount(&mut audit)?;
    totals::recount(&mut audit)?;
    traffic::recount(&mut audit)?;
    site::recount(&mut audit)?;
    audit.run_lookups()?;
    Ok(audit.report)
}

/// The text for a missing record.
const NOTHING: &str = "nothing";

type Then<'v, V> = Box<dyn FnOnce(&mut Audit<'v, V>, Option<&[u8]>) -> Result<(), Fault> + 'v>;

/// A running recount.
struct Audit<'v, V> {
    view: &'v V,
    /// The totals as stored.
    totals: Totals,
    /// The totals as counted so far.
    seen: Totals,
    report: Report,
    /// Collected point reads, each with a closure that handles the value.
    lookups: Vec<(Vec<u8>, Then<'v, V>)>,
    /// Videos with a wrong stored like count, and the true count, so that one corrupt count is not
    /// reported for the author too. At most as many as are reported.
    wrong_favorites: BTreeMap<VideoId, u64>,
}

impl<'v, V: View> Audit<'v, V> {
    /// Reports a mismatch if `stored` and `recounted` differ.
    fn compare<T: fmt::Debug + PartialEq>(
        &mut self,
        what: impl FnOnce() -> String,
        stored: &T,
        recounted: &T,
    ) {
        if stored != recounted {
            self.differ(what(), format!("{stored:?}"), format!("{recounted:?}"));
        }
    }

    fn differ(&mut self, what: String, stored: String, recounted: String) {
        self.report.difference_count += 1;
        if self.report.differences.len() < DIFFERENCES_MAX {
            self.report.differences.push(Difference {
                what,
                stored,
                recounted,
            });
        }
    }

    /// Collects a read of `key`. When the reads are done together, `then` gets the record.
    fn lookup<K: Key>(
        &mut self,
        key: &K,
        then: impl FnOnce(&mut Self, Option<K::Value>) -> Result<(), Fault> + 'v,
    ) -> Result<(), Fault> {
        let then: Then<'v, V> = Box::new(move |audit, bytes| {
            let value = bytes.map(K::Value::decode).transpose();
            then(
                audit,
                value.map_err(|Fault(reason)| Fault(format!("{}: {reason}", K::NAME)))?,
            )
        });
        self.lookups.push((key.encode(), then));
        if self.lookups.len() >= LOOKUPS_MAX {
            self.run_lookups()
        } else {
            Ok(())
        }
    }

    /// Checks that `value` is stored under `key`, as `source` says.
    fn expect<K>(&mut self, source: &impl Key, key: &K, value: K::Value) -> Result<(), Fault>
    where
        K: Key,
        K::Value: fmt::Debug + PartialEq + 'v,
    {
        let source = source.encode();
        let target = key.encode();
        self.lookup(key, move |audit, stored| {
            if stored.as_ref() != Some(&value) {
                let what = format!(
                    "{}, expected from {}",
                    key::describe(&target),
                    key::describe(&source)
                );
                let stored = stored.map_or_else(|| NOTHING.to_owned(), |it| format!("{it:?}"));
                audit.differ(what, stored, format!("{value:?}"));
            }
            Ok(())
        })
    }

    /// Checks that `key` has a value that passes `test`, as `source` says.
    fn expect_that<K: Key>(
        &mut self,
        source: &impl Key,
        key: &K,
        claim: &'static str,
        test: impl FnOnce(&K::Value) -> bool + 'v,
    ) -> Result<(), Fault>
    where
        K::Value: fmt::Debug,
    {
        let source = source.encode();
        let target = key.encode();
        self.lookup(key, move |audit, stored| {
            if !stored.as_ref().is_some_and(test) {
                let what = format!(
                    "{}, expected from {}",
                    key::describe(&target),
                    key::describe(&source)
                );
                let stored = stored.map_or_else(|| NOTHING.to_owned(), |it| format!("{it:?}"));
                audit.differ(what, stored, claim.to_owned());
            }
            Ok(())
        })
    }

    fn run_lookups(&mut self) -> Result<(), Fault> {
        while !self.lookups.is_empty() {
            let (keys, thens): (Vec<_>, Vec<_>) =
                std::mem::take(&mut self.lookups).into_iter().unzip();
            let values = self.view.get_many(&keys)?;
            for (value, then) in values.iter().zip(thens) {
                then(self, value.as_deref())?;
            }
        }
        Ok(())
    }
}
