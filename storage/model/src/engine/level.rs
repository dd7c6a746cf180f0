//! Feature levels: the log entry from which a new rule applies.
//!
//! Every replica must apply an entry in the same way, even while some run the previous release. So a new
//! command, a changed rule or a new form of a record begins at a *level*. This is a number in the
//! state. One command raises it, after every member's build supports the new level.
//!
//! Each release has one level. A build has the rules of every level from [`OLDEST`] on. DESIGN.md describes how to add
//! one ("Adding a level").
use serde::{Deserialize, Serialize};

use crate::engine::command::{Operation, Reply};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::erasure::ErasureProgress;
use crate::privacy::hold::HoldFilter;
use crate::privacy::purge::Part;

/// The level of an empty state, until the first entries of its log raise it. The rules of [`OLDEST`] apply.
pub const UNSET: u32 = 0;
/// The level of release 0.11.0, the oldest whose rules this build has. No rule tests for it.
pub const OLDEST: u32 = 12;
/// The level of release 0.12.0.
pub const V0_12: u32 = 13;
/// The level of release 0.13.0.
pub const V0_13: u32 = 14;
/// The level of release 0.14.0.
pub const V0_14: u32 = 15;
/// The highest level that this build supports.
pub const LATEST: u32 = V0_14;
/// The level of the previous release, which is the lowest at which a node serves.
pub const PREVIOUS: u32 = V0_13;

/// Begins the error of [`check`] for a level below [`OLDEST`].
pub const TOO_OLD: &str = "this data is too old for this release of yin";

/// Raises the level to `to`. The leader proposes it when every member's build supports that level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    pub to: u32,
}

/// Returns the level in `view`.
pub fn of(view: &impl View) -> Result<u32, Fault> {
    let totals = view.read(&key::Watermarks {})?;
    Ok(totals.unwrap_or_default().level)
}

/// Returns the command that raises the level to `to`.
#[must_use]
pub fn raise(to: u32) -> Operation {
    Operation::RaiseLevel(RaiseLevel { to })
}

/// Checks that this build supports data at `level`.
///
/// # Errors
/// If it does not. The message names the build to use instead.
pub fn check(level: u32) -> Result<(), Fault> {
    if level > LATEST {
        return Err(Fault(format!(
            "the cluster is at feature level {level} and this build of yin knows {LATEST} at most: \
             start the newer build again"
        )));
    }
    Ok(())
}

/// Returns the last release that reads data at `level`; `None` unless that level is too old for this build.
#[must_use]
pub fn upgraded_by(level: u32) -> Option<&'static str> {
    match level {
        UNSET | OLDEST.. => None,
        1..=9 => Some("0.9.0"),
        10 | 11 => Some("0.12.0"),
    }
}

impl Operation {
    /// Returns the level from which the log may contain this command; [`UNSET`] if all supported builds have it.
    #[must_use]
    pub fn level(&self) -> u32 {
        // A loop, and no recursion with `max`: rustc 1.95 miscompiles that in release builds
        // (findings/rustc-recursive-max.sh).
        let mut level = self.own_level();
        let mut operation = self;
        while let Some(inner) = operation.inner() {
            operation = inner;
            level = level.max(operation.own_level());
        }
        if let Self::Receive(it) = operation {
            level = level.max(it.activity.level());
        }
        let audience = match operation {
            Self::Publish(it) => it.sharing.audience,
            Self::EditVideo(it) => it.sharing.audience,
            Self::SetPrivacy(it) => it.default_audience,
            _ => None,
        };
        let need = match operation {
            Self::Publish(it) => it.properties.need.level(),
            Self::RecordCleaning(it) => it.properties.need.level(),
            Self::Import(it) => it.level(),
            Self::ReportBackup(it) => it.level(),
            Self::Purge(it) if it.id.part == Part::Kept => V0_14,
            _ => UNSET,
        };
        level.max(audience.unwrap_or_default().level()).max(need)
    }
}

impl RaiseLevel {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        check(self.to)?;
        if tx.totals.level == UNSET && self.to != UNSET {
            let progress = ErasureProgress::starting(tx.request_time);
            tx.db.put(&key::Erasure {}, &progress);
        }
        let reaches_v0_12 = !tx.has_v0_12() && self.to >= V0_12;
        let reaches_v0_13 = !tx.has_v0_13() && self.to >= V0_13;
        if (OLDEST..V0_14).contains(&tx.totals.level) && self.to >= V0_14 {
            crate::cluster::backup::upgrade(tx)?;
        }
        if !tx.has_v0_14() && self.to >= V0_14 {
            tx.totals.held = HoldFilter::of(&tx.db)?;
        }
        tx.totals.level = tx.totals.level.max(self.to);
        if reaches_v0_13 {
            crate::video::consent::upgrade(tx)?;
        }
        if reaches_v0_12 || reaches_v0_13 {
            // Level 13 withdraws the answers to comments that never left the site, and level 14 withdraws members
            // from search.
            crate::federation::review::enqueue_site(tx)?;
        }
        Ok(Reply::Done)
    }
}
