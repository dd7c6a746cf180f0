//! What an open case collects from its reports: counts by category, and a copy of each reported version.
use serde::{Deserialize, Serialize};

use super::queue::Queue;
use super::report::{Case, CaseStatus, Category};
use super::{Subject, Target, case_index, first, named, role, set};
use crate::account::alert::Alert;
use crate::account::profile;
use crate::engine::key::{self};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::visibility::Role;
use crate::social::comment;
use crate::time::Timestamp;
use crate::video;
use sha2::{Digest as _, Sha256};

/// The number of reports of each category that a summary names.
const SAMPLES_MAX: u64 = 5;
/// The maximum number of copies or cases that one command visits.
const SWEPT_MAX: usize = 1000;

/// What a flood of reports in one category cannot hide.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaseSummary {
    /// The number of reports, indexed by [`Category`].
    pub counts: [u64; 11],
    /// The ids of the earliest reports of each category.
    pub samples: Vec<u64>,
    /// The number of versions that were copied.
    pub versions: u64,
}

/// The subject as a reporter saw it. It is kept for the erasure deadline, or longer under a legal hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The log time from which the deadline counts.
    pub since: Timestamp,
    pub text: String,
    /// The avatar of a profile. Its file is kept even if it is replaced.
    pub avatar: Option<u64>,
}

impl CaseSummary {
    /// Returns whether any report has an urgent category.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        self.categories().any(|(category, _)| category.is_urgent())
    }

    /// Returns the categories that have reports, with their numbers.
    pub fn categories(&self) -> impl Iterator<Item = (Category, u64)> {
        let all = Category::ALL.into_iter();
        all.zip(self.counts).filter(|(_, count)| *count > 0)
    }

    pub(crate) fn add(&mut self, report: u64, category: Category) {
        self.counts[category as usize] += 1;
        if self.counts[category as usize] <= SAMPLES_MAX && !self.samples.contains(&report) {
            self.samples.push(report);
        }
    }

    /// Computes the summary from all reports of a case.
    pub(crate) fn recount(view: &impl View, case: u64) -> Result<Self, Fault> {
        let mut summary = Self::default();
        for entry in view.list::<key::ReportIn>(case, None) {
            let report = entry?.0.report;
            if let Some(record) = view.read(&key::ReportById { report })? {
                summary.add(report, record.category);
            }
        }
        Ok(summary)
    }
}

/// Returns a hash of what a moderator sees of `target`: its editable content, and the categories and versions in its
/// open case. Further reports of the same kind do not change it.
pub fn version(view: &impl View, Target { user, subject }: Target) -> Result<u64, Fault> {
    let content = match subject {
        Subject::Video(video) => match video::record(view, video)? {
            Some(it) => {
                let is_separated = it.remix.is_some() && it.remix_sources().is_empty();
                let text = video::details::written(view, video, it.title)?;
                let shown = hash(&Some((text, it.access.labels, it.access.state)));
                // The source of a remix may have covered the own sound.
                match is_separated {
                    true => hash(&shown),
                    false => shown,
                }
            }
            None => 0,
        },
        Subject::User(_) => {
            let record = view.read(&key::UserById { user })?;
            if level::of(view)? >= level::V0_13 {
                hash(&record.map(|it| (it.name, it.display_name, it.bio, it.avatar)))
            } else {
                hash(&record.map(|it| (it.display_name, it.bio, it.avatar)))
            }
        }
        Subject::Comment(video, id) => hash(
            &view
                .read(&comment::comment_key(video, id))?
                .map(|it| it.text),
        ),
        Subject::Message(..) => 0,
    };
    let case = view.read(&subject.open_case())?.unwrap_or(0);
    let summary = view
        .read(&key::OpenCaseOf { user, case })?
        .unwrap_or_default();
    Ok(hash(&(
        content,
        case,
        summary.counts.map(|it| it > 0),
        summary.versions,
    )))
}

/// Returns whether any case about `user` is open.
pub(crate) fn is_any_open(view: &impl View, user: UserId) -> Result<bool, Fault> {
    Ok(!first(view.list::<key::OpenCaseOf>(user, None), 1)?.is_empty())
}

/// Returns whether the avatar `tag` is evidence in the open case about the profile of `user`.
pub fn has_avatar(view: &impl View, user: UserId, tag: u64) -> Result<bool, Fault> {
    let case = view.read(&Subject::User(user).open_case())?;
    case.map_or(Ok(false), |case| {
        view.has(&key::EvidenceOf { user, case, tag })
    })
}

/// Copies the subject's `text`, and a profile's avatar, unless the case has them. Returns the number of new copies.
pub(super) fn copy(
    tx: &mut Transaction<'_, impl View>,
    Target { user, subject }: Target,
    case: u64,
    text: String,
) -> Result<u64, Fault> {
    let avatar = named(&tx.db, &key::UserById { user })?
        .avatar
        .filter(|_| subject == Subject::User(user));
    let mut added = 0;
    for (tag, text, avatar) in [(hash(&text), text, None)]
        .into_iter()
        .chain(avatar.map(|tag| (tag, String::new(), avatar)))
    {
        let key = key::EvidenceOf { user, case, tag };
        let since = tx.now;
        if !tx.db.has(&key)? {
            put(
                tx,
                &key,
                &Evidence {
                    since,
                    text,
                    avatar,
                },
            );
            added += 1;
        }
    }
    Ok(added)
}

/// Stores the summary of an open case. If it has become urgent, alerts the staff.
pub(crate) fn store(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    case: u64,
    summary: &CaseSummary,
) -> Result<(), Fault> {
    let key = key::OpenCaseOf { user, case };
    case_index::update(tx, &key, summary)?;
    tx.db.put(&key, summary);
    if summary.is_urgent() && !tx.db.has(&Queue::urgent_key(case))? {
        tx.db.put(&Queue::urgent_key(case), &());
        for member in role::holders(&tx.db, Role::Moderator)? {
            if member != user {
                Alert::UrgentReport.send(tx, member)?;
            }
        }
    }
    Ok(())
}

/// Closes an open case.
pub(crate) fn close(
    tx: &mut Transaction<'_, impl View>,
    case: u64,
    status: CaseStatus,
) -> Result<(), Fault> {
    let record = named(&tx.db, &key::CaseById { case })?;
    let Target { user, subject } = record.target;
    tx.db
        .put(&key::CaseById { case }, &Case { status, ..record });
    tx.db.delete(&subject.open_case());
    tx.db.delete(&Queue::Reports.key(case));
    if tx.has_v0_10() {
        let key = key::OpenCaseOf { user, case };
        case_index::update(tx, &key, &CaseSummary::default())?;
        tx.db.delete(&key);
        set(tx, &Queue::urgent_key(case), false)?;
        release_avatars(tx, user)?;
    }
    Ok(())
}

/// Closes the cases about the comments of `user`, except urgent ones, which may need more than a removal.
pub(super) fn close_comments(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<(), Fault> {
    for (key::OpenCaseOf { case, .. }, summary) in first(tx.db.list(user, None), SWEPT_MAX)? {
        let subject = named(&tx.db, &key::CaseById { case })?.target.subject;
        if matches!(subject, Subject::Comment(..)) && !summary.is_urgent() {
            close(tx, case, CaseStatus::Actioned)?;
        }
    }
    Ok(())
}

/// Removes the evidence from before `due`. Under a legal hold, its deadline starts again.
pub(super) fn sweep(tx: &mut Transaction<'_, impl View>, due: Timestamp) -> Result<(), Fault> {
    let ages = tx.db.list::<key::EvidenceAge>((), None);
    let ages = ages.take_while(|entry| entry.as_ref().map_or(true, |(key, ())| key.since < due));
    for (
        key::EvidenceAge {
            user, case, tag, ..
        },
        (),
    ) in first(ages, SWEPT_MAX)?
    {
        let key = key::EvidenceOf { user, case, tag };
        let evidence = named(&tx.db, &key)?;
        remove(tx, &key, evidence.since);
        if tx.db.has(&key::LegalHold { user })? {
            put(
                tx,
                &key,
                &Evidence {
                    since: tx.now,
                    ..evidence
                },
            );
        } else if evidence.avatar.is_some() {
            release_avatars(tx, user)?;
        }
    }
    Ok(())
}

pub(crate) fn remove(tx: &mut Transaction<'_, impl View>, key: &key::EvidenceOf, since: Timestamp) {
    tx.db.delete(key);
    tx.db.delete(&age_key(key, since));
}

pub(crate) fn age_key(
    &key::EvidenceOf { user, case, tag }: &key::EvidenceOf,
    since: Timestamp,
) -> key::EvidenceAge {
    key::EvidenceAge {
        since,
        user,
        case,
        tag,
    }
}

fn put(tx: &mut Transaction<'_, impl View>, key: &key::EvidenceOf, evidence: &Evidence) {
    tx.db.put(key, evidence);
    tx.db.put(&age_key(key, evidence.since), &());
}

fn release_avatars(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    let current = named(&tx.db, &key::UserById { user })?.avatar;
    profile::release_avatars(tx, user, current)
}

/// A cryptographic hash, because the subject's author chooses the input.
fn hash(value: &impl Serialize) -> u64 {
    let digest = Sha256::digest(postcard::to_vec(value).expect("plain data is always encoded"));
    digest
        .iter()
        .take(8)
        .fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}
