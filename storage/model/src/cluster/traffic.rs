//! Feed request counts by hour and location, kept for 30 days. No IP address is stored.
//!
//! Each node counts in memory and reports its running totals for the hour. A report replaces the
//! previous one, so duplicated and lost reports are harmless. Example, for one hour:
//!
//! ```text
//! node 1 reports       Jinan 3            stored: node 1, part a: Jinan 3
//! node 1 reports       Jinan 5, Lyon 1    stored: node 1, part a: Jinan 5, Lyon 1
//!   (node 1 restarts, and counts from zero)
//! node 1 reports       Jinan 2            stored beside it: node 1, part b: Jinan 2
//! the hour's sum       Jinan 7, Lyon 1
//! ```
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::key::{self, Key};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::NodeId;
use crate::time::Timestamp;

/// How many hours are kept, the current one included: 30 days.
pub const KEPT_HOURS: u64 = 30 * 24;

/// The maximum number of locations in one report. Further ones are counted together.
pub const PLACES_MAX: usize = 100;

const HOUR_MS: u64 = 60 * 60 * 1000;

/// Stores one node's running count of feed requests for one hour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportTraffic {
    /// Hours since the Unix epoch.
    pub hour: u64,
    pub node: NodeId,
    /// A random number. The node makes a new one whenever it begins to count from zero.
    pub part: u64,
    pub traffic: Traffic,
}

/// Feed request counts by location.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// The sum of all other fields.
    pub total: u64,
    /// From addresses with an unknown location.
    pub unknown: u64,
    /// From locations beyond the limit per report.
    pub other: u64,
    pub places: BTreeMap<Place, u64>,
}

/// Where a client is, as a city database names it. Each part may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    /// Two letters (ISO 3166-1), e.g. `CN`.
    pub country: String,
    pub region: String,
    pub city: String,
}

/// The traffic of several hours and all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficSummary {
    /// Feed request counts by hour since the Unix epoch. Hours without requests are omitted.
    pub hours: BTreeMap<u64, u64>,
    pub traffic: Traffic,
}

/// Returns the hour of `time`, counted from the Unix epoch.
#[must_use]
pub fn hour_of(time: Timestamp) -> u64 {
    time.0 / HOUR_MS
}

/// Returns the traffic from the hour `first` on.
pub fn since(view: &impl View, first: u64) -> Result<TrafficSummary, Fault> {
    let mut summary = TrafficSummary::default();
    let from = key::FeedTraffic::prefix(first);
    for entry in view.list_from::<key::FeedTraffic>((), from) {
        let (key, traffic) = entry?;
        *summary.hours.entry(key.hour).or_default() += traffic.total;
        summary.traffic.add(traffic);
    }
    Ok(summary)
}

impl Traffic {
    /// Counts one feed for a client at `place`. If there are `places_max` places already, a new one
    /// is counted as other.
    pub fn count(&mut self, place: Option<&Place>, places_max: usize) {
        self.total += 1;
        let Some(place) = place else {
            self.unknown += 1;
            return;
        };
        if let Some(count) = self.places.get_mut(place) {
            *count += 1;
        } else if self.places.len() < places_max {
            self.places.insert(place.clone(), 1);
        } else {
            self.other += 1;
        }
    }

    /// Returns the same totals with only the `places_max` most frequent locations. The rest is
    /// counted as other.
    #[must_use]
    pub fn at_most(mut self, places_max: usize) -> Self {
        if self.places.len() <= places_max {
            return self;
        }
        let mut ranked: Vec<(Place, u64)> = self.places.into_iter().collect();
        // A stable sort: places with equal counts stay in the order of their names, on every replica.
        ranked.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let rest = ranked.split_off(places_max);
        self.other += rest.iter().map(|(_, count)| count).sum::<u64>();
        self.places = ranked.into_iter().collect();
        self
    }

    /// Returns the sum of all places, of the unknown and of the others. It must equal the total.
    #[must_use]
    pub fn recount(&self) -> u64 {
        let places = self.places.values().copied();
        let parts = places.chain([self.unknown, self.other]);
        parts.fold(0, u64::saturating_add)
    }

    fn add(&mut self, more: Self) {
        self.total += more.total;
        self.unknown += more.unknown;
        self.other += more.other;
        for (place, count) in more.places {
            *self.places.entry(place).or_default() += count;
        }
    }
}

impl ReportTraffic {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {
            hour,
            node,
            part,
            traffic,
        } = self;
        if !kept_hours(tx.now).contains(&hour) {
            return Err(Rejection::RequestExpired.into());
        }

        let key = key::FeedTraffic { hour, node, part };
        let before = tx.db.read(&key)?.map_or(0, |before| before.total);
        // Totals only grow, so a smaller one comes from a delayed, earlier report.
        if traffic.total > before {
            tx.db.put(&key, &traffic.at_most(PLACES_MAX));
        }
        Ok(Reply::Done)
    }
}

/// Removes at most `limit` reports that are too old, and returns how many it removed.
pub(crate) fn sweep(tx: &mut Transaction<'_, impl View>, limit: usize) -> Result<usize, Fault> {
    let first = *kept_hours(tx.now).start();
    let due = tx
        .db
        .list::<key::FeedTraffic>((), None)
        .map(|entry| entry.map(|(key, _)| key))
        .take_while(|key| key.as_ref().map_or(true, |key| key.hour < first))
        .take(limit)
        .collect::<Result<Vec<_>, _>>()?;
    for key in &due {
        tx.db.delete(key);
    }
    Ok(due.len())
}

/// Returns the hours that may be stored at log time `now`. A node's clock may be a little ahead.
pub(crate) fn kept_hours(now: Timestamp) -> RangeInclusive<u64> {
    let present = hour_of(now);
    (present + 1).saturating_sub(KEPT_HOURS)..=present + 1
}
