//! What raising the level does to the state.
//!
//! One entry can pass several levels. Their migrations run in order, each under the rules of its own level. Like any
//! rule, the result of a raise that a release could log must never change.
use std::collections::BTreeSet;

use super::{bars, indexes, names};
use crate::cluster::{backup, setting, site};
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::level::{
    BACKUPS, COMMUNITY, LATEST, RENDITIONS, UNSET, V0_10, V0_11, V0_12, V0_13, V0_14,
};
use crate::engine::overlay::Overlay;
use crate::engine::read::Read;
use crate::engine::record::SettingChange;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::moderation::action::Measure;
use crate::moderation::case::{self, CaseSummary};
use crate::moderation::queue::Queue;
use crate::moderation::{self, first, role};
use crate::privacy::erasure::ErasureProgress;
use crate::privacy::hold::HoldFilter;
use crate::privacy::{purge, visibility};
use crate::time::Timestamp;
use crate::verify::{self, Report};
use crate::video::replaced::{BEFORE_UPGRADE, Holds};
use crate::video::{self, consent};

/// The setting that limits the duration of uploads.
const DURATION_LIMIT: &str = "api.upload.duration_s_max";
/// The reason for its change in the migration to level 8. It also marks the sites that began below that level.
const WAS_UNLIMITED: &str = "the duration was unlimited before feature level 8";

/// Checks the state that `view` will be once it has reached the current level, with its repairs.
pub fn recount_upgraded(view: &impl View) -> Result<Report, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    if totals.level >= LATEST {
        return verify::recount(view);
    }
    let stamp = totals.stamped;
    let mut tx = Transaction::new(Overlay::new(view), totals, stamp, None);
    match run(&mut tx, LATEST) {
        Ok(()) => verify::recount(&tx.commit(&mut Vec::new())),
        Err(Error::Fault(fault)) => Err(fault),
        Err(Error::Rejected(reason)) => Err(Fault(format!("the upgrade is rejected: {reason}"))),
    }
}

/// Raises the level to `to`, unless it is that high already.
pub(crate) fn run(tx: &mut Transaction<'_, impl View>, to: u32) -> Result<(), Error> {
    let from = tx.totals.level;
    let has_users = tx.totals.users > 0;
    let passes = |level| from < level && level <= to;
    if passes(RENDITIONS) && has_users {
        // Release 0.9.0 also holds the files of a site that cannot have a backup.
        if from >= BACKUPS || to < V0_13 {
            let holds = [((BEFORE_UPGRADE.to_owned(), None), Timestamp(0))];
            tx.db.put(&key::BlobHolds {}, &Holds(holds.into()));
        }
        keep_duration_unlimited(tx)?;
    }
    if passes(COMMUNITY) {
        let progress = ErasureProgress::starting(tx.request_time);
        tx.db.put(&key::Erasure {}, &progress);
        if tx.totals.comments > 0 {
            purge::enqueue(tx, indexes::COMMENT_INDEX)?;
        }
    }
    if passes(V0_10) {
        tx.totals.level = V0_10;
        index_moderation(tx)?;
    }
    if passes(V0_11) {
        // Release 0.12.0 runs these under its own rules.
        tx.totals.level = to.min(V0_12);
        bars::migrate(tx)?;
        limit_imports(tx)?;
    }
    tx.totals.level = to.max(from);
    if passes(V0_13) {
        consent::upgrade(tx)?;
    }
    if passes(V0_12) || passes(V0_13) {
        // Level 13 withdraws the answers to comments that never left the site, and level 14 withdraws members
        // from search.
        crate::federation::review::enqueue_site(tx)?;
    }
    if passes(V0_14) {
        tx.totals.held = HoldFilter::of(&tx.db)?;
        crate::social::relation::approval::upgrade(tx)?;
        crate::social::comment::ranking::upgrade(tx)?;
        crate::social::post_alert::announcement::upgrade(tx)?;
        moderation::case_index::upgrade(tx)?;
        if from != UNSET || has_users {
            backup::upgrade(tx)?;
        }
    }
    // No earlier release logs a raise from below 12 to 14, so that one may repair too. Its cluster is stopped anyway.
    let skips_releases = has_users && from < V0_11 && to >= V0_13;
    if skips_releases || passes(V0_14) {
        repair(tx, skips_releases)?;
    }
    Ok(())
}

/// Repairs what levels 11 to 14 overlook on a site that began below level 8. Unless `is_forced`, other sites are spared
/// the scans, which a rolling upgrade would notice.
fn repair(tx: &mut Transaction<'_, impl View>, is_forced: bool) -> Result<(), Fault> {
    let mut reasons = Vec::new();
    for entry in tx.db.list::<key::ConfiguredAt>((), None) {
        let (_, change) = entry?;
        reasons.extend((change.name == DURATION_LIMIT).then_some(change.reason));
    }
    if is_forced || reasons.iter().any(|it| it == WAS_UNLIMITED) {
        indexes::complete(tx)?;
    }
    // This scan is short, so it also runs where an operator has set the limit before the migration could.
    if is_forced || !reasons.is_empty() {
        names::migrate(tx)?;
    }
    Ok(())
}

fn keep_duration_unlimited(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let name = DURATION_LIMIT.to_owned();
    if !tx.db.has(&key::Configured { name })? {
        set(tx, DURATION_LIMIT, "0", "yin", WAS_UNLIMITED);
    }
    Ok(())
}

/// Limits imports on a site that limits uploads, because from level 12 on imports can bypass that quota.
fn limit_imports(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let name = site::IMPORTS.name;
    if site::limit(&tx.db, &site::UPLOADS)?.is_some() && !setting::is_set(&tx.db, name)? {
        set(
            tx,
            name,
            "1000",
            "the upgrade to 0.11",
            "the site limits uploads",
        );
    }
    Ok(())
}

/// Sets a setting that has no value.
fn set(tx: &mut Transaction<'_, impl View>, name: &str, value: &str, author: &str, reason: &str) {
    let change = SettingChange {
        name: name.to_owned(),
        old: None,
        new: value.to_owned(),
        changed: tx.stamp,
        author: author.to_owned(),
        reason: reason.to_owned(),
    };
    setting::store(tx, change);
    tx.emit(Event::SettingsChanged);
}

/// Builds the indexes of level 11. It reads the audit log, which has every change of role, and the open reports.
fn index_moderation(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let mut users = BTreeSet::new();
    for entry in tx.db.list::<key::ActionById>((), None) {
        let (_, action) = entry?;
        users.extend(matches!(action.measure, Measure::SetRole(_)).then_some(action.target.user));
    }
    for user in users {
        role::track(tx, user, visibility::standing(&tx.db, user)?)?;
    }
    for (key::BarredFile { video, .. }, ()) in first(tx.db.list((), None), usize::MAX)? {
        if let Some(record) = video::record(&tx.db, video)? {
            moderation::track(tx, video, &record)?;
        }
    }
    for case in first(Queue::Reports.ids(&tx.db, None), usize::MAX)? {
        let user = moderation::named(&tx.db, &key::CaseById { case })?
            .target
            .user;
        case::store(tx, user, case, &CaseSummary::recount(&tx.db, case)?)?;
    }
    Ok(())
}
