//! Timelines: the branches of a cluster's history.
//!
//! After `yin recover` or `yin restore`, log indexes that an abandoned history already used are assigned
//! again. As in PostgreSQL, each such event starts a new timeline that records where it branched from its
//! parent. Backups and archived log segments name their timeline, so that a restore never mixes two histories.
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::overlay::Overlay;
use crate::engine::read::Read;
use crate::engine::record::Totals;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;

/// Ids of each kind that a new timeline skips. The abandoned history may have assigned them, and clients may
/// remember them.
pub const IDS_SKIPPED: u64 = 1_000_000_000;
/// Node ids that a new timeline of the same cluster skips. Their certificates may still be valid.
const NODE_IDS_SKIPPED: u64 = 1_000;
/// Ids are skipped once for each timeline number that is passed, up to this many times. There is space for
/// about 2,200 skips, after which the ids of groups would be exhausted.
const SKIPS_MAX: u32 = 16;
/// The number of ancestors that a timeline records.
const ANCESTORS_MAX: usize = 64;

/// Identifies a timeline; written as `2.9f3c01ab`. A higher number supersedes a lower one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TimelineId {
    pub number: u32,
    /// Random. Distinguishes timelines that were started independently with the same number.
    pub tag: u32,
}

/// The event that started a timeline. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    Init,
    Recover,
    Restore,
    /// `yin backup claim`.
    Claim,
}

/// An earlier timeline, and how much of it belongs to the history of its descendant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    /// Differs from the descendant's cluster if a restore lies between them.
    pub cluster_id: String,
    pub id: TimelineId,
    /// Backups and archived entries of this timeline are shared up to and including this log index.
    pub shared_index: u64,
}

/// A timeline and its origin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    pub id: TimelineId,
    pub cause: Cause,
    /// The parent comes first.
    pub ancestors: Vec<Ancestor>,
    /// A timeline number and a log index. This timeline may take over a backup location whose contents end
    /// there or earlier. Later contents show that another cluster still writes to the location.
    pub supersedes: (u32, u64),
}

/// Starts a new timeline, and skips the ids that an abandoned history may have assigned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartTimeline {
    /// Its number is raised if it does not exceed the current one.
    pub id: TimelineId,
    pub cause: Cause,
    /// See [`Ancestor::shared_index`].
    pub shared_index: u64,
    /// See [`Timeline::supersedes`].
    pub supersedes: (u32, u64),
}

impl Default for Timeline {
    /// Returns the first timeline of every cluster.
    fn default() -> Self {
        Self {
            id: TimelineId { number: 1, tag: 0 },
            cause: Cause::Init,
            ancestors: Vec::new(),
            supersedes: (0, u64::MAX),
        }
    }
}

/// Returns the timeline of `view`.
pub fn current(view: &impl View) -> Result<Timeline, Fault> {
    Ok(view.read(&key::CurrentTimeline {})?.unwrap_or_default())
}

impl StartTimeline {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        self.start(&mut tx.db, &mut tx.totals)?;
        tx.totals.nodes += NODE_IDS_SKIPPED;
        Ok(Reply::Done)
    }

    /// Stores the timeline in `db`, and skips ids in `totals`.
    pub(crate) fn start(
        self,
        db: &mut Overlay<'_, impl View>,
        totals: &mut Totals,
    ) -> Result<(), Fault> {
        // The lost part of the history may have deleted their pieces.
        crate::video::upload::forget(db, ())?;
        let parent = current(db)?;
        let cluster = db.read(&key::ClusterIdentity {})?;

        let number = self.id.number.max(parent.id.number.saturating_add(1));
        // Timelines with the numbers in between may have branched from the same parent.
        let skips = (number - parent.id.number).clamp(1, SKIPS_MAX);
        for count in [
            &mut totals.users,
            &mut totals.videos,
            &mut totals.comments,
            &mut totals.messages,
            &mut totals.sequence,
        ] {
            *count += IDS_SKIPPED * u64::from(skips);
        }
        let mut ancestors = vec![Ancestor {
            cluster_id: cluster.map(|it| it.cluster_id).unwrap_or_default(),
            id: parent.id,
            shared_index: self.shared_index,
        }];
        ancestors.extend(parent.ancestors.into_iter().take(ANCESTORS_MAX - 1));
        let timeline = Timeline {
            id: TimelineId { number, ..self.id },
            cause: self.cause,
            ancestors,
            supersedes: self.supersedes,
        };
        db.put(&key::CurrentTimeline {}, &timeline);
        Ok(())
    }
}

impl fmt::Display for TimelineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.tag {
            0 => write!(f, "{}", self.number),
            tag => write!(f, "{}.{tag:08x}", self.number),
        }
    }
}

impl FromStr for TimelineId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (number, tag) = text.split_once('.').unwrap_or((text, "0"));
        Ok(Self {
            number: number.parse()?,
            tag: u32::from_str_radix(tag, 16)?,
        })
    }
}
