//! Feature levels: the log entry from which a new rule applies.
//!
//! Every replica must apply an entry in the same way, even while some run an older build. So a new
//! command, a changed rule or a new form of a record begins at a *level*. This is a number in the
//! state. One command raises it, after every member's build knows the new level.
//!
//! Example: entry 5,000 raises the level to 1. Every replica applies the entries up to 5,000 by the
//! rules of level 0, today and in ten years. Later entries follow the rules of level 1.
//!
//! DESIGN.md says how to add one ("Adding a level").
use serde::{Deserialize, Serialize};

use crate::command::{Operation, Reply};
use crate::erasure::ErasureProgress;
use crate::error::Fault;
use crate::event::Event;
use crate::key;
use crate::purge::{self, PurgeId};
use crate::read::Read;
use crate::record::SettingChange;
use crate::replaced::{BEFORE_UPGRADE, Holds};
use crate::setting;
use crate::time::Timestamp;
use crate::transaction::{RuleResult, Transaction};
use crate::view::View;

/// The highest level that this build knows.
pub const LATEST: u32 = FINGERPRINTS;

/// The level of a new cluster, and of the commands that every build knows.
pub const INITIAL: u32 = 0;

/// From this level on no wall clock makes a request expire, and a dedicated command moves log
/// time.
pub const CLOCKS: u32 = 1;

/// From this level on the leader marks the bucket. It deletes blobs only if the log knows all marks
/// there.
pub const BUCKET_MARKS: u32 = 1;

/// From this level on nodes renew their certificates, and join tokens can be withdrawn.
pub const RENEWALS: u32 = 2;

/// From this level on idempotency keys are supported.
pub const IDEMPOTENCY_KEYS: u32 = 3;

/// From this level on, invisible characters do not distinguish names: see [`crate::text`].
pub const VISIBLE_NAMES: u32 = 4;

/// From this level on the position of a removed like or follow is kept, so that paging can continue
/// after it.
pub const LIST_PLACES: u32 = 4;

/// From this level on every node knows session leases, so the leader grants them. Commands do not
/// change.
pub const SESSION_LEASES: u32 = 4;

/// From this level on nodes report feed requests by hour and location.
pub const TRAFFIC: u32 = 5;

/// From this level on operators change the settings of the whole cluster.
pub const CLUSTER_SETTINGS: u32 = 5;

/// From this level on, records of other systems can be imported.
pub const IMPORTS: u32 = 5;

/// From this level on, histories have timelines, and the state records the results of backups.
pub const TIMELINES: u32 = 6;

/// From this level on, a run of white space in a name counts as one space.
pub const SINGLE_SPACES: u32 = 6;

/// From this level on, users can edit their profiles, manage their sessions and recover their accounts.
pub const ACCOUNTS: u32 = 7;

/// From this level on, comments can have replies.
pub const REPLIES: u32 = 7;

/// From this level on, authors can edit their videos.
pub const VIDEO_EDITING: u32 = 7;

/// From this level on, new messages count as unread until their recipient marks them.
pub const UNREAD_COUNTS: u32 = 7;

/// From this level on, videos have renditions and jobs, and replaced blobs are swept.
pub const RENDITIONS: u32 = 8;

/// From this level on, users can restrict, block and delete, and the site can be moderated.
pub const COMMUNITY: u32 = 9;

/// From this level on, views are recorded, and users can tune their feed.
pub const VIEWS: u32 = 10;
/// From this level on, users get notifications and push messages, and can share videos in messages.
pub const NOTIFICATIONS: u32 = 10;
/// From this level on, an upload can be sent in several requests, to any nodes.
pub const RESUMABLE_UPLOADS: u32 = 10;
/// From this level on, an invitation can create the first admin.
pub const FIRST_ADMIN: u32 = 10;
/// From this level on, the cluster can order its HTTPS certificate by ACME.
pub const ACME: u32 = 10;

/// From this level on, a write with an idempotency key can carry the fingerprint of the client's request.
pub const FINGERPRINTS: u32 = 11;

/// The cluster setting that limits the duration of uploads from [`RENDITIONS`] on.
const DURATION_LIMIT: &str = "api.upload.duration_s_max";

/// Raises the level to `to`. The leader proposes it when every member's build knows that level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    pub to: u32,
}

/// Returns the level that holds in `view`; 0 if it was never raised.
///
/// # Errors
/// [`Fault`] when the state cannot be read.
pub fn of(view: &impl View) -> Result<u32, Fault> {
    let totals = view.read(&key::Watermarks {})?;
    Ok(totals.unwrap_or_default().level)
}

/// Returns the command that raises the level to `to`.
#[must_use]
pub fn raise(to: u32) -> Operation {
    Operation::RaiseLevel(RaiseLevel { to })
}

/// Checks that this build knows `level`.
///
/// # Errors
/// [`Fault`] if not. It tells the operator to start the newer build.
pub fn check(level: u32) -> Result<(), Fault> {
    if level <= LATEST {
        return Ok(());
    }
    Err(Fault(format!(
        "the cluster is at feature level {level} and this build of yin knows {LATEST} at most: \
         start the newer build again"
    )))
}

impl Operation {
    /// Returns the level from which on the log may hold this command. `RaiseLevel` has level 0: it
    /// is proposed only when all members run a build that knows it.
    #[must_use]
    pub fn level(&self) -> u32 {
        // A loop, and no recursion with `max`: rustc 1.95 compiles that wrongly for releases
        // (findings/rustc-recursive-max.sh).
        let (mut level, mut operation) = (self.own_level(), self);
        while let Some(inner) = operation.inner() {
            operation = inner;
            level = level.max(operation.own_level());
        }
        level
    }
}

impl RaiseLevel {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        check(self.to)?;

        if at.totals.level < RENDITIONS && self.to >= RENDITIONS && at.totals.users > 0 {
            upgrade_to_renditions(at)?;
        }
        if at.totals.level < COMMUNITY && self.to >= COMMUNITY {
            let progress = ErasureProgress::starting(at.request_time);
            at.db.put(&key::Erasure {}, &progress);
        }
        if at.totals.level < COMMUNITY && self.to >= COMMUNITY && at.totals.comments > 0 {
            purge::enqueue(at, PurgeId::COMMENT_INDEX)?;
        }
        at.totals.level = at.totals.level.max(self.to);
        Ok(Reply::Done)
    }
}

/// Keeps the earlier backups of a cluster with users restorable, and its uploads unlimited in duration.
fn upgrade_to_renditions(at: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let earlier = (BEFORE_UPGRADE.to_owned(), None);
    at.db
        .put(&key::BlobHolds {}, &Holds([(earlier, Timestamp(0))].into()));
    let name = DURATION_LIMIT.to_owned();
    if !at.db.has(&key::Configured { name: name.clone() })? {
        let change = SettingChange {
            name,
            old: None,
            new: "0".to_owned(),
            changed: at.stamp,
            author: "yin".to_owned(),
            reason: "the duration was unlimited before feature level 8".to_owned(),
        };
        setting::store(at, change);
        at.emit(Event::SettingsChanged);
    }
    Ok(())
}
