//! Feature levels: the log entry from which a new rule applies.
//!
//! Every replica must apply an entry in the same way, even while some run the previous release. So a new
//! command, a changed rule or a new form of a record begins at a *level*. This is a number in the
//! state. One command raises it, after every member's build supports the new level.
//!
//! Each release has one level. DESIGN.md describes how to add one ("Adding a level").
use serde::{Deserialize, Serialize};

use crate::engine::command::{Operation, Reply};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::erasure::ErasureProgress;

/// The level of an empty state, until the first entries of its log raise it. The rules of [`OLDEST`] apply.
pub const UNSET: u32 = 0;
/// The level of release 0.9.0, which is the oldest that this build can read.
pub const OLDEST: u32 = 10;
/// The level of release 0.10.0.
pub const V0_10: u32 = 11;
/// The level of release 0.11.0.
pub const V0_11: u32 = 12;
/// The level of release 0.12.0.
pub const V0_12: u32 = 13;
/// The level of release 0.13.0.
pub const V0_13: u32 = 14;
/// The highest level that this build supports.
pub const LATEST: u32 = V0_13;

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
    match level {
        UNSET | OLDEST..=LATEST => Ok(()),
        1..OLDEST => Err(Fault(
            "this data is from a build before 0.9.0, and was not changed: upgrade or restore it with yin 0.9.0 first"
                .to_owned(),
        )),
        _ => Err(Fault(format!(
            "the cluster is at feature level {level} and this build of yin knows {LATEST} at most: \
             start the newer build again"
        ))),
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
        let is_upgrade = !tx.has_v0_10() && self.to >= V0_10;
        let reaches_v0_11 = !tx.has_v0_11() && self.to >= V0_11;
        let reaches_v0_12 = !tx.has_v0_12() && self.to >= V0_12;
        let reaches_v0_13 = !tx.has_v0_13() && self.to >= V0_13;
        if is_upgrade {
            tx.totals.level = V0_10;
            crate::moderation::upgrade(tx)?;
        }
        tx.totals.level = tx.totals.level.max(self.to);
        if reaches_v0_11 {
            crate::moderation::bar::upgrade(tx)?;
            crate::cluster::setting::limit_imports(tx)?;
        }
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
