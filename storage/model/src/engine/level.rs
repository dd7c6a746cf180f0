//! Feature levels: the log entry from which a new rule applies.
//!
//! Every replica must apply an entry in the same way, even while some run the previous release. So a new
//! command, a changed rule or a new form of a record begins at a *level*. This is a number in the
//! state. One command raises it, after every member's build supports the new level.
//!
//! Each release has one level. A build has the rules of every level, but serves only from [`PREVIOUS`] on: see
//! [`crate::legacy`]. DESIGN.md describes how to add a level ("Adding a level").
use serde::{Deserialize, Serialize};

use crate::engine::command::{Operation, Reply};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::legacy::migrations;
use crate::privacy::purge::Part;
use crate::social::notification::Kind;

/// The level of an empty state, until the second entry of its log raises it. It is also the level of the first format.
pub const UNSET: u32 = 0;
/// From this level on, the place of a removed like or follow is kept.
pub const LIST_PLACES: u32 = 4;
/// From this level on, invisible characters do not distinguish names.
pub const VISIBLE_NAMES: u32 = 4;
/// The level of the second format, which is the first that has backups.
pub const BACKUPS: u32 = 5;
/// From this level on, a run of white space in a name counts as one space.
pub const SINGLE_SPACES: u32 = 6;
/// From this level on, new messages count as unread.
pub const UNREAD_COUNTS: u32 = 7;
/// From this level on, files can be replaced, and uploads are limited in duration.
pub const RENDITIONS: u32 = 8;
/// From this level on, a site has privacy, deletion, moderation and quotas.
pub const COMMUNITY: u32 = 9;
/// The level of release 0.9.0.
pub const V0_9: u32 = 10;
/// The level of release 0.10.0.
pub const V0_10: u32 = 11;
/// The level of release 0.11.0.
pub const V0_11: u32 = 12;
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
/// If the data is from a later release.
pub fn check(level: u32) -> Result<(), Fault> {
    if level > LATEST {
        return Err(Fault(format!(
            "the cluster is at feature level {level} and this build of yin knows {LATEST} at most: \
             start the newer build again"
        )));
    }
    Ok(())
}

impl Operation {
    /// Returns the level from which the log may contain this command; [`UNSET`] if that was before level 13.
    #[must_use]
    pub fn level(&self) -> u32 {
        // A loop, and no recursion with `max`: rustc 1.95 miscompiles that in release builds. It assumes that
        // the result is never below the constant, even in the cases without recursion.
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
            Self::ChangeSettings(it) => it.level(),
            Self::Administer(it) => it.level(),
            Self::Import(it) => it.level(),
            Self::ReportBackup(it) => it.level(),
            Self::Purge(it) if it.id.part == Part::Kept => V0_14,
            Self::SetNotifications(it) if it.kinds.iter().any(|it| it.0 == Kind::Post) => V0_14,
            _ => UNSET,
        };
        level.max(audience.unwrap_or_default().level()).max(need)
    }
}

impl RaiseLevel {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        check(self.to)?;
        migrations::run(tx, self.to)?;
        Ok(Reply::Done)
    }
}
