//! Checks cases, reports, the audit log, appeals and the moderators' queues.
use super::Audit;
use crate::engine::key::{self, Key, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record::User;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::moderation::Subject;
use crate::moderation::action::AppealStatus;
use crate::moderation::action::Measure;
use crate::moderation::case::{self, CaseSummary};
use crate::moderation::case_index::{self, FIRST_LIST, NOT_URGENT};
use crate::moderation::queue::Queue;
use crate::moderation::report::CaseStatus;
use crate::privacy::visibility::{Role, UserState, VideoState};
use crate::video::job::Task;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let last = reports(audit)?.max(actions(audit)?);
    let stored = audit.view.read(&key::Moderated {})?.unwrap_or_default();
    audit.compare(|| "latest id of moderation".to_owned(), &stored.last, &last);
    report_indexes(audit)?;
    action_indexes(audit)?;
    cases(audit)?;
    categories(audit)?;
    staff(audit)?;
    references(audit)?;
    bars(audit)?;
    queues(audit)
}

/// Checks that each index has what the records require. Returns the latest id.
fn reports<V: View>(audit: &mut Audit<'_, V>) -> Result<u64, Fault> {
    let view = audit.view;
    let mut last = 0;
    for entry in view.list::<key::CaseById>((), None) {
        let (key, case) = entry?;
        let mut reports = view.list::<key::ReportIn>(key.case, None);
        let count = reports.try_fold(0, |count, entry| entry.map(|_| count + 1))?;
        let what = || format!("case {} report_count", key.case);
        audit.compare(what, &case.report_count, &count);
        if case.status == CaseStatus::Open {
            audit.expect(&key, &case.target.subject.open_case(), key.case)?;
            audit.expect(&key, &Queue::Reports.key(key.case), ())?;
        }
    }
    for entry in view.list::<key::ReportById>((), None) {
        let (key, record) = entry?;
        let case = record.case;
        let report = key.report;
        audit.expect_that(&key, &key::CaseById { case }, "a case", |_| true)?;
        audit.expect(&key, &key::ReportIn { case, report }, ())?;
        if let Some(user) = record.reporter {
            let case = Newest(case);
            audit.expect(&key, &key::ReportBy { user, case }, report)?;
        }
        last = report;
    }
    Ok(last)
}

/// Like [`reports`].
fn actions<V: View>(audit: &mut Audit<'_, V>) -> Result<u64, Fault> {
    let view = audit.view;
    let mut last = 0;
    for entry in view.list::<key::ActionById>((), None) {
        let (key, record) = entry?;
        let user = record.target.user;
        let action = key.action;
        audit.expect(&key, &key::ActionOn { user, action }, ())?;
        let owner = view.read(&key::UserById { user })?;
        if record.has_notice() && owner.is_none_or(|it| it.standing.state != UserState::Deleted) {
            audit.expect(&key, &key::Notice { user, action }, ())?;
        }
        last = last.max(action.0);
    }
    for entry in view.list::<key::AppealOf>((), None) {
        let (key, appeal) = entry?;
        let action = Newest(key.action);
        audit.expect_that(&key, &key::ActionById { action }, "an action", |_| true)?;
        if appeal.status == AppealStatus::Open {
            audit.expect(&key, &Queue::Appeals.key(key.action), ())?;
        }
    }
    Ok(last)
}

/// Checks that each index has nothing else.
fn report_indexes<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::OpenCase>((), None) {
        let (key, case) = entry?;
        refers(audit, key, &key::CaseById { case }, |key, it| {
            it.status == CaseStatus::Open && it.target.subject.open_case() == *key
        })?;
    }
    for entry in audit.view.list::<key::CopiedText>((), None) {
        let (key, _) = entry?;
        let case = key::CaseById { case: key.case };
        refers(audit, key, &case, |key, it| it.target.user == key.user)?;
    }
    for entry in audit.view.list::<key::ReportIn>((), None) {
        let (key, ()) = entry?;
        let report = key::ReportById { report: key.report };
        refers(audit, key, &report, |key, it| it.case == key.case)?;
    }
    for entry in audit.view.list::<key::ReportBy>((), None) {
        let (key, report) = entry?;
        refers(audit, key, &key::ReportById { report }, |key, it| {
            (it.reporter, it.case) == (Some(key.user), key.case.0)
        })?;
    }
    Ok(())
}

/// Like [`report_indexes`].
fn action_indexes<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let view = audit.view;
    for entry in view.list::<key::ActionOn>((), None) {
        let (key, ()) = entry?;
        let action = key::ActionById { action: key.action };
        refers(audit, key, &action, |key, it| it.target.user == key.user)?;
    }
    for entry in view.list::<key::Notice>((), None) {
        let (key, ()) = entry?;
        let action = key::ActionById { action: key.action };
        refers(audit, key, &action, |key, it| {
            it.target.user == key.user && it.has_notice()
        })?;
    }
    for entry in view.list::<key::InForce>((), None) {
        let (key, id) = entry?;
        let action = key::ActionById { action: Newest(id) };
        if let Some(record) = view.read(&action)?
            && let Some(expires) = record.expires
        {
            let user = record.target.user;
            audit.expect(&key, &key::SuspensionEnd { expires, user }, ())?;
        }
        refers(audit, key, &action, |key, it| {
            it.in_force().as_ref() == Some(key)
        })?;
    }
    for entry in view.list::<key::SuspensionEnd>((), None) {
        let (key, ()) = entry?;
        let id = view.read(&Subject::User(key.user).in_force())?;
        let action = Newest(id.unwrap_or_default());
        refers(audit, key, &key::ActionById { action }, |key, it| {
            it.expires == Some(key.expires)
        })?;
    }
    for entry in view.list::<key::LegalHold>((), None) {
        let (key, _) = entry?;
        audit.expect_that(&key, &key::UserById { user: key.user }, "a user", |_| true)?;
    }
    for entry in view.list::<key::ServiceAccount>((), None) {
        let (key, ()) = entry?;
        audit.expect_that(&key, &key::UserById { user: key.user }, "a user", |_| true)?;
    }
    Ok(())
}

/// Checks the summaries and the evidence of cases.
fn cases<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let view = audit.view;
    for entry in view.list::<key::CaseById>((), None) {
        let (key @ key::CaseById { case }, record) = entry?;
        if record.status == CaseStatus::Open {
            let user = record.target.user;
            let summary = CaseSummary::recount(view, case)?;
            if summary.is_urgent() {
                audit.expect(&key, &Queue::urgent_key(case), ())?;
            }
            refers(audit, key, &key::OpenCaseOf { user, case }, move |_, it| {
                it.counts == summary.counts
            })?;
        }
    }
    for entry in view.list::<key::OpenCaseOf>((), None) {
        let (key @ key::OpenCaseOf { case, .. }, _) = entry?;
        refers(audit, key, &key::CaseById { case }, |key, it| {
            it.status == CaseStatus::Open && it.target.user == key.user
        })?;
    }
    for entry in view.list::<key::EvidenceOf>((), None) {
        let (key, evidence) = entry?;
        audit.expect(&key, &case::age_key(&key, evidence.since), ())?;
    }
    for entry in view.list::<key::EvidenceAge>((), None) {
        let (
            key @ key::EvidenceAge {
                user, case, tag, ..
            },
            (),
        ) = entry?;
        refers(
            audit,
            key,
            &key::EvidenceOf { user, case, tag },
            |key, it| it.since == key.since,
        )?;
    }
    for entry in view.list::<key::BeforeAction>((), None) {
        let (key @ key::BeforeAction { action }, _) = entry?;
        refers(
            audit,
            key,
            &key::ActionById {
                action: Newest(action),
            },
            |_, it| {
                it.measure.is_takedown()
                    || matches!(it.measure, Measure::Label(_) | Measure::Suspend(_))
            },
        )?;
    }
    Ok(())
}

/// Checks that each open case is in the lists of its categories.
fn categories<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    if level::of(audit.view)? < level::V0_14 {
        return Ok(());
    }
    for entry in audit.view.list::<key::OpenCaseOf>((), None) {
        let (key, summary) = entry?;
        for listed in case_index::entries(key.case, &summary) {
            audit.expect(&key, &listed, ())?;
        }
    }
    Ok(())
}

/// Checks the owners of invitations and mails, and that each removed video has a fingerprint or awaits one.
fn references<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::InvitedWith { user }, _) = entry?;
        refers(audit, key, &key::UserById { user }, |_, _| true)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::QueuedMail { user, .. }, mail) = entry?;
        refers(audit, key, &key::UserById { user }, move |key, _| {
            key.tag == mail.tag()
        })?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::BarredFile { video, .. }, ()) = entry?;
        if let Some(it) = audit.view.read(&key::VideoById { video })?
            && it.access.state == VideoState::TakenDown
            && !audit.view.has(&key::FingerprintOf { video })?
        {
            refers(
                audit,
                key,
                &Task::Fingerprint.of(it.author, video).key(),
                |_, _| true,
            )?;
        }
    }
    Ok(())
}

/// Checks that lifting a bar would remove all of it.
fn bars<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::BarOf { video }, bar) = entry?;
        for sha256 in bar.files {
            audit.expect(&key, &key::BarredFile { sha256, video }, ())?;
        }
    }
    for entry in audit.view.list((), None) {
        let (key @ key::BarredFile { video, .. }, ()) = entry?;
        refers(audit, key, &key::BarOf { video }, |key, it| {
            it.files.contains(&key.sha256)
        })?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::FingerprintOf { video }, _) = entry?;
        refers(audit, key, &key::BarOf { video }, |_, _| true)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::Approved { video }, _) = entry?;
        refers(audit, key, &key::VideoById { video }, |_, it| {
            it.access.state != VideoState::Deleted
        })?;
    }
    Ok(())
}

fn staff<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let is_staff =
        |it: &User| it.standing.role > Role::User && it.standing.state != UserState::Deleted;
    for entry in audit.view.list::<key::UserById>((), None) {
        let (key, record) = entry?;
        if is_staff(&record) {
            audit.expect(&key, &key::Staff { user: key.user }, ())?;
        }
    }
    for entry in audit.view.list::<key::Staff>((), None) {
        let (key @ key::Staff { user }, ()) = entry?;
        refers(audit, key, &key::UserById { user }, move |_, it| {
            is_staff(it)
        })?;
    }
    Ok(())
}

fn queues<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::Waiting>((), None) {
        let (key @ key::Waiting { id, .. }, ()) = entry?;
        if key == Queue::Reports.key(id) {
            let case = key::CaseById { case: id };
            refers(audit, key, &case, |_, it| it.status == CaseStatus::Open)?;
        } else if key == Queue::urgent_key(id) {
            let is_urgent = CaseSummary::recount(audit.view, id)?.is_urgent();
            refers(audit, key, &Queue::Reports.key(id), move |_, ()| is_urgent)?;
        } else if key.queue >= FIRST_LIST {
            let case = id % NOT_URGENT;
            let record = audit.view.read(&key::CaseById { case })?;
            let user = record.map_or(UserId(0), |it| it.target.user);
            refers(
                audit,
                key,
                &key::OpenCaseOf { user, case },
                move |key, it| case_index::entries(case, it).contains(key),
            )?;
        } else if key == Queue::renewable_key(id) {
            refers(audit, key, &key::AppealOf { action: id }, |_, _| true)?;
        } else if key == Queue::Review.key(id) {
            let video = key::VideoById { video: VideoId(id) };
            refers(audit, key, &video, |_, it| {
                it.access.state == VideoState::Held
            })?;
        } else {
            refers(audit, key, &key::AppealOf { action: id }, |key, it| {
                *key == Queue::Appeals.key(key.id) && it.status == AppealStatus::Open
            })?;
        }
    }
    for entry in audit.view.list::<key::VideoById>((), None) {
        let (key @ key::VideoById { video }, record) = entry?;
        let sha256 = record.video.sha256;
        match record.access.state {
            VideoState::Held => audit.expect(&key, &Queue::Review.key(video.0), ())?,
            VideoState::TakenDown if !audit.view.has(&key::BarOf { video })? => {}
            VideoState::TakenDown => audit.expect(&key, &key::BarredFile { sha256, video }, ())?,
            VideoState::Live | VideoState::Deleted => {}
        }
    }
    for entry in audit.view.list::<key::BarredFile>((), None) {
        let (key, ()) = entry?;
        let video = key::VideoById { video: key.video };
        refers(audit, key, &video, |_, it| {
            matches!(it.access.state, VideoState::TakenDown | VideoState::Deleted)
        })?;
    }
    Ok(())
}

/// Checks that the index entry `source` names a record that `fits` it. The report never quotes the record,
/// which may contain a reporter's text.
fn refers<'v, V: View, S: Key + 'v, K: Key>(
    audit: &mut Audit<'v, V>,
    source: S,
    record: &K,
    fits: impl FnOnce(&S, &K::Value) -> bool + 'v,
) -> Result<(), Fault> {
    audit.lookup(record, move |audit, stored| {
        let is_valid = stored.is_some_and(|stored| fits(&source, &stored));
        let what = || {
            format!(
                "{} matches its {}",
                key::describe(&source.encode()),
                K::NAME
            )
        };
        audit.compare(what, &is_valid, &true);
        Ok(())
    })
}
