//! Reports. All reports about one subject form a *case*, which one decision closes. A later report opens a new case.
use serde::{Deserialize, Serialize};

use super::case;
use super::queue::Queue;
use super::{Subject, Target, below, named, next_id};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction, down, up};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{MessageId, UserId};
use crate::privacy::visibility::{self, Context, UserState, VideoRef};
use crate::social::message::{self, ConversationId, MessageKind};
use crate::social::{comment, group, participation};
use crate::time::Timestamp;
use crate::video::details;

/// The number of texts that the report of a remote account collects.
const TEXTS_MAX: usize = 10;
/// No received text contains two empty lines in a row.
const TEXT_SEPARATOR: &str = "\n\n\n";

crate::named! {
    #[derive(Serialize, Deserialize)]
    pub enum Category {
        Spam = "spam",
        Harassment = "harassment",
        Hate = "hate",
        Violence = "violence",
        Sexual = "sexual",
        ChildSafety = "child_safety",
        IntimateImage = "intimate_image",
        SelfHarm = "self_harm",
        Copyright = "copyright",
        Illegal = "illegal",
        Other = "other",
    }
}

crate::named! {
    #[derive(Serialize, Deserialize)]
    pub enum CaseStatus {
        Open = "open",
        Actioned = "actioned",
        Dismissed = "dismissed",
    }
}

/// The reports about one subject. Its id is that of its first report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Case {
    pub report_count: u64,
    pub target: Target,
    pub status: CaseStatus,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub case: u64,
    /// `None` for a guest or a deleted account.
    pub reporter: Option<UserId>,
    pub category: Category,
    /// May be empty.
    pub text: String,
    pub created: Timestamp,
}

/// The actor or a guest reports something that they can see. If the actor already has a report in the open case,
/// the reply names that one. The text is already validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileReport {
    pub subject: Subject,
    /// The secret in the link of an unlisted video.
    pub link: Option<u64>,
    pub category: Category,
    pub text: String,
    pub is_guest: bool,
    /// The group in which a reported message was sent.
    #[serde(skip)]
    pub group: Option<UserId>,
}

/// A report as its reporter sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportItem {
    pub id: u64,
    pub report: Report,
    pub target: Target,
    pub status: CaseStatus,
}

impl Category {
    /// Returns whether a person may be in danger, so that the case comes first and staff is alerted.
    #[must_use]
    pub fn is_urgent(self) -> bool {
        matches!(
            self,
            Self::ChildSafety | Self::IntimateImage | Self::SelfHarm
        )
    }
}

/// Returns the report `id`.
pub fn get(view: &impl View, id: u64) -> Result<Option<ReportItem>, Fault> {
    let report = view.read(&key::ReportById { report: id })?;
    report.map(|report| item(view, id, report)).transpose()
}

/// Returns the reports of `user`, latest case first, after the case `after`.
pub fn by_user(
    view: &impl View,
    user: UserId,
    after: Option<u64>,
) -> impl Iterator<Item = Result<ReportItem, Fault>> {
    let listed = view.list_from::<key::ReportBy>(user, below::<key::ReportBy>(user, after));
    listed.map(|entry| {
        let (_, report) = entry?;
        item(view, report, named(view, &key::ReportById { report })?)
    })
}

/// Appends a text to a report. Returns false if it is empty or a repeat, or the report has [`TEXTS_MAX`] already.
pub(crate) fn add_text(
    tx: &mut Transaction<'_, impl View>,
    report: u64,
    text: &str,
) -> Result<bool, Fault> {
    let mut record = named(&tx.db, &key::ReportById { report })?;
    let mut texts = Vec::from_iter(record.text.split_terminator(TEXT_SEPARATOR));
    if text.is_empty() || texts.contains(&text) || texts.len() >= TEXTS_MAX {
        return Ok(false);
    }
    texts.push(text);
    record.text = texts.join(TEXT_SEPARATOR);
    tx.db.put(&key::ReportById { report }, &record);
    let target = named(&tx.db, &key::CaseById { case: record.case })?.target;
    tx.emit(Event::ReportFiled { report, target });
    Ok(true)
}

fn item(view: &impl View, id: u64, report: Report) -> Result<ReportItem, Fault> {
    let Case { target, status, .. } = named(view, &key::CaseById { case: report.case })?;
    Ok(ReportItem {
        id,
        report,
        target,
        status,
    })
}

impl FileReport {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let reporter = (!self.is_guest).then(|| tx.actor()).transpose()?;
        let subject = self.subject;
        let (user, text) = self.visible_subject(&tx.db, reporter)?;
        if let (Some(group), Subject::Message(_, message)) = (self.group, subject) {
            super::group::record(tx, group, message)?;
        }
        let open = tx.db.read(&subject.open_case())?;
        let target = Target { user, subject };
        if let Some((user, case)) = reporter.zip(open.map(Newest))
            && let Some(id) = tx.db.read(&key::ReportBy { user, case })?
        {
            if tx.has_v0_10() {
                self.amend(tx, id, target, text)?;
            }
            return Ok(Reply::Recorded { id });
        }

        let report = next_id(tx)?;
        let case = open.unwrap_or(report);
        let mut record = tx.db.read(&key::CaseById { case })?.unwrap_or(Case {
            report_count: 0,
            target,
            status: CaseStatus::Open,
        });
        up(&mut record.report_count)?;
        tx.db.put(&key::CaseById { case }, &record);
        if open.is_none() {
            tx.db.put(&subject.open_case(), &case);
            tx.db.put(&Queue::Reports.key(case), &());
            tx.db.put(&key::CopiedText { user, case }, &text);
        }
        if tx.has_v0_10() {
            let mut summary = tx
                .db
                .read(&key::OpenCaseOf { user, case })?
                .unwrap_or_default();
            summary.add(report, self.category);
            summary.versions += case::copy(tx, target, case, text)?;
            case::store(tx, user, case, &summary)?;
        }
        let record = Report {
            case,
            reporter,
            category: self.category,
            text: self.text,
            created: tx.stamp,
        };
        tx.db.put(&key::ReportById { report }, &record);
        tx.db.put(&key::ReportIn { case, report }, &());
        if let Some(user) = reporter {
            let case = Newest(case);
            tx.db.put(&key::ReportBy { user, case }, &report);
        }
        tx.emit(Event::ReportFiled { report, target });
        Ok(Reply::Recorded { id: report })
    }

    /// Adds what is new in a repeated report: another version of the subject, or an urgent category.
    fn amend(
        self,
        tx: &mut Transaction<'_, impl View>,
        report: u64,
        target: Target,
        text: String,
    ) -> Result<(), Fault> {
        let mut record = named(&tx.db, &key::ReportById { report })?;
        let user = target.user;
        let case = record.case;
        let mut summary = named(&tx.db, &key::OpenCaseOf { user, case })?;
        summary.versions += case::copy(tx, target, case, text)?;
        if self.category.is_urgent() && !record.category.is_urgent() {
            down(&mut summary.counts[record.category as usize])?;
            summary.add(report, self.category);
            record.category = self.category;
            record.text = [record.text, self.text].join("\n").trim().to_owned();
            tx.db.put(&key::ReportById { report }, &record);
            tx.emit(Event::ReportFiled { report, target });
        }
        case::store(tx, user, case, &summary)
    }

    /// Returns the author and the text of the subject, if `reporter` can see it. Whatever guests can see
    /// can always be reported, so that a block does not prevent it.
    fn visible_subject(
        &self,
        view: &impl View,
        reporter: Option<UserId>,
    ) -> Result<(UserId, String), Error> {
        let video = |id| {
            let link = self.link;
            let find =
                |viewer| visibility::video(view, viewer, VideoRef { id, link }, Context::Direct);
            let found = match find(reporter)? {
                None if level::of(view)? >= level::V0_10 => find(None)?,
                found => found,
            };
            found.ok_or(Error::from(Rejection::VideoNotFound))
        };
        match self.subject {
            Subject::User(user) => {
                let it =
                    visibility::user(view, reporter, user)?.or(visibility::user(view, None, user)?);
                let it = it.ok_or(Rejection::UserNotFound)?;
                let text = [it.name, it.display_name, it.bio].join("\n");
                Ok((user, text.trim_end().to_owned()))
            }
            Subject::Video(id) => {
                let it = video(id)?;
                Ok((it.author, details::written(view, id, it.title)?))
            }
            Subject::Comment(id, comment) => {
                video(id)?;
                let it = comment::visible(view, reporter, id, comment)?;
                let it = it.or(comment::visible(view, None, id, comment)?);
                let it = it.ok_or(Rejection::CommentNotFound)?;
                Ok((it.author, it.text))
            }
            Subject::Message(sender, id) => {
                let text = reporter.map(|to| received(view, sender, to, self.group, id));
                let text = text.transpose()?.flatten();
                Ok((sender, text.ok_or(Rejection::MessageNotFound)?))
            }
        }
    }
}

/// Returns the text of a message that `to` has received, with the path of a shared video. Blocks, a removal from the
/// group and a recent deletion are ignored, so that a sender cannot prevent a report. The message that has announced
/// the group's current name can be reported too, and its text is that name: see [`group::of_reporter`].
fn received(
    view: &impl View,
    from: UserId,
    to: UserId,
    group: Option<UserId>,
    id: MessageId,
) -> Result<Option<String>, Fault> {
    let peer = group.unwrap_or(from);
    if from == to || peer.is_group() != group.is_some() {
        return Ok(None);
    }
    let Some((stored, found)) = message::find(view, ConversationId::of(to, peer), id)? else {
        return Ok(None);
    };
    if found.from != from || visibility::standing(view, from)?.state == UserState::Deleted {
        return Ok(None);
    }
    let has_received = participation::has_received(view, to, peer, stored.number)?;
    if found.kind != MessageKind::Ordinary {
        let record = group::named(view, peer)?;
        let knows_name = has_received || group::of_reporter(view, to, peer)?.is_some();
        let is_naming = record.naming == Some(stored.number);
        return Ok((is_naming && knows_name).then_some(record.name));
    }
    let copy = view.read(&key::DeletedMessage {
        user: from,
        message: id,
    })?;
    let found = copy.unwrap_or(found);
    Ok(has_received.then(|| match found.video {
        Some(VideoRef { id, link }) => {
            format!("{} /v/{id}?key={:x}", found.text, link.unwrap_or(0))
        }
        None => found.text,
    }))
}
