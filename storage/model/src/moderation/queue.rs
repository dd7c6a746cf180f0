//! What awaits a moderator: open cases, held videos and open appeals.
use std::collections::BTreeSet;
use std::hash::{Hash as _, Hasher};

use super::action::{self, ActionItem};
use super::case::{CaseSummary, Evidence};
use super::case_index::{self, NOT_URGENT};
use super::group::{self, ReportedGroup};
use super::report::{Category, Report};
use super::{Subject, Target, first, named, reversal, role};
use crate::account::user::{self, Profile};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::federation::remote;
use crate::id::{UserId, VideoId};
use crate::page::Page;
use crate::privacy::visibility::{self, Context, Role, UserState, VideoState};
use crate::social::comment;
use crate::time::{self, Timestamp};
use crate::video::{self, VideoItem, original};

/// A [`QueueItem`] contains this many of the earliest reports.
pub const REPORTS_SHOWN_MAX: usize = 20;
pub const EVIDENCE_SHOWN_MAX: usize = 200;
/// A [`digest`] reads this many entries of each queue.
const DIGESTED_MAX: usize = 200;

crate::named! {
    pub enum Queue {
        /// Ids of cases.
        Reports = "reports",
        /// Ids of held videos.
        Review = "review",
        /// Ids of appealed actions.
        Appeals = "appeals",
    }
}

crate::named! {
    /// Who can decide an entry.
    pub enum Decider {
        Moderator = "moderator",
        Admin = "admin": "it is about staff",
        Operator = "operator": "it is about the only admin: see `yin user cases`",
    }
}

/// Restricts a queue to the entries about one user, or with a report of one category.
#[derive(Clone, Copy, Debug, Default)]
pub struct Filter {
    pub user: Option<UserId>,
    pub category: Option<Category>,
}

/// An entry of a queue, with all that a moderator needs in order to decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueItem {
    pub id: u64,
    pub target: Target,
    pub created: Timestamp,
    /// The target's user; a stub if the account was deleted.
    pub user: Profile,
    /// The subject if it is a video that the viewer may play.
    pub video: Option<VideoItem>,
    /// The subject is a video that has been deleted, alone or with its account.
    pub is_video_deleted: bool,
    /// Set if the subject is a message in a group.
    pub group: Option<ReportedGroup>,
    /// The subject's text at its first report, until it expires.
    pub copied_text: Option<String>,
    /// The present text of a reported comment, if the viewer may open its video and its author is not hidden from guests.
    pub current_text: Option<String>,
    /// The reported versions, oldest first, up to [`EVIDENCE_SHOWN_MAX`].
    pub evidence: Vec<Evidence>,
    pub summary: CaseSummary,
    /// See [`super::case::version`].
    pub version: u64,
    pub report_count: u64,
    /// The earliest ones, and the earliest of each category, except those of hidden remote accounts.
    pub reports: Vec<Report>,
    pub appealed: Option<ActionItem>,
    /// Another takedown, hold or suspension stays in force if the appeal is accepted.
    pub leaves_another: bool,
    pub decider: Decider,
}

/// The size of the site. Deleted users and videos are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SiteCounts {
    pub users: u64,
    pub videos: u64,
    /// Of videos, renditions and covers.
    pub stored_bytes: u64,
    /// Of the originals that are [releasable](original::is_releasable).
    pub releasable_bytes: u64,
}

impl Queue {
    pub(crate) fn key(self, id: u64) -> key::Waiting {
        let queue = self as u64;
        key::Waiting { queue, id }
    }

    /// Returns the key that marks a case of [`Queue::Reports`] as urgent.
    pub(crate) fn urgent_key(id: u64) -> key::Waiting {
        key::Waiting { queue: 3, id }
    }

    /// Returns the key that lets the appeal against the action `id` be filed again.
    pub(crate) fn renewable_key(id: u64) -> key::Waiting {
        key::Waiting { queue: 4, id }
    }

    /// Returns the entries for the moderator `viewer`, or for an operator: urgent cases first, and otherwise the oldest.
    pub fn page(
        self,
        view: &impl View,
        viewer: Option<UserId>,
        filter: Filter,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Page<QueueItem>, Fault> {
        let keys = self.sort_keys(view, filter, after)?;
        Page::collect(keys.map(|it| it.map(|key| (key, key))), limit, |keys| {
            let mut items = Vec::new();
            for key in keys {
                let id = key % NOT_URGENT;
                let is_repeat =
                    self == Self::Reports && key != id && view.has(&Self::urgent_key(id))?;
                if !is_repeat && self.shows(view, viewer, filter, id)? {
                    items.push(self.item(view, viewer, id)?);
                }
            }
            Ok(items)
        })
    }

    /// Returns the sort keys after `after` of the entries that may pass `filter`. An urgent case may come twice.
    fn sort_keys(
        self,
        view: &impl View,
        filter: Filter,
        after: Option<u64>,
    ) -> Result<case_index::SortKeys<'_>, Fault> {
        let from = after.map_or(0, |it| it.saturating_add(1));
        if self == Self::Reports && (filter.user.is_some() || filter.category.is_some()) {
            return case_index::matching(view, filter.user, filter.category, from);
        }
        let from = Self::urgent_key(from);
        let urgent = view.list_from::<key::Waiting>(from.queue, key::Key::encode(&from));
        let urgent = urgent
            .take_while(move |_| self == Self::Reports)
            .map(|entry| entry.map(|(key, ())| key.id));
        let others = self
            .ids(view, after.and_then(|it| it.checked_sub(NOT_URGENT)))
            .map(|id| Ok(id? + NOT_URGENT));
        Ok(Box::new(urgent.chain(others)))
    }

    /// Returns whether the entry `id` passes `filter`, is not about `viewer`, and is not a held video that its author
    /// keeps private. A case that only hidden remote accounts have reported needs a filter for its user.
    pub fn shows(
        self,
        view: &impl View,
        viewer: Option<UserId>,
        filter: Filter,
        id: u64,
    ) -> Result<bool, Fault> {
        // A case has the id of its first report.
        if self == Self::Reports
            && filter.user.is_none()
            && shown_report(view, id)?.is_none()
            && earliest_reports(view, id, 1)?.is_empty()
        {
            return Ok(false);
        }
        let Target { user, subject } = match self {
            Self::Reports => named(view, &key::CaseById { case: id })?.target,
            Self::Appeals => action::get(view, id)?.action.target,
            Self::Review => {
                let record = named(view, &key::VideoById { video: VideoId(id) })?;
                if !visibility::is_reviewable(view, VideoId(id), &record)? {
                    return Ok(false);
                }
                Target {
                    user: record.author,
                    subject: Subject::Video(VideoId(id)),
                }
            }
        };
        let has_category = |category: Category| {
            let case = view.read(&subject.open_case())?.unwrap_or(0);
            Ok::<_, Fault>(
                view.read(&key::OpenCaseOf { user, case })?
                    .is_some_and(|it| it.counts[category as usize] > 0),
            )
        };
        Ok(viewer != Some(user)
            && filter.user.is_none_or(|it| it == user)
            && filter.category.map_or(Ok(true), has_category)?)
    }

    /// Counts the entries that `viewer` is shown, up to `limit`.
    pub fn length(
        self,
        view: &impl View,
        viewer: Option<UserId>,
        limit: usize,
    ) -> Result<u64, Fault> {
        // A case can be hidden only if it is about the viewer, or a remote account has reported it.
        let mut doubtful = BTreeSet::new();
        if self == Self::Reports {
            for entry in viewer.iter().flat_map(|it| view.list(*it, None)) {
                let (key::OpenCaseOf { case, .. }, _) = entry?;
                doubtful.insert(case);
            }
            for entry in remote::entries::<key::ReportBy>(view) {
                doubtful.insert(entry?.0.case.0);
            }
        }
        let shown = self.ids(view, None).map(|id| {
            let id = id?;
            let is_certain = self == Self::Reports && !doubtful.contains(&id);
            Ok(is_certain || self.shows(view, viewer, Filter::default(), id)?)
        });
        let shown = shown.filter(|it: &Result<bool, Fault>| !matches!(it, Ok(false)));
        shown
            .take(limit)
            .try_fold(0, |count, it| it.map(|_| count + 1))
    }

    /// Returns the ids in the queue after `after`, in ascending order, and so the oldest object first.
    pub fn ids(
        self,
        view: &impl View,
        after: Option<u64>,
    ) -> impl Iterator<Item = Result<u64, Fault>> {
        let from = self.key(after.map_or(0, |id| id.saturating_add(1)));
        let listed = view.list_from::<key::Waiting>(self as u64, key::Key::encode(&from));
        listed.map(|entry| entry.map(|(key, ())| key.id))
    }

    /// Reads the entry `id`, which [`Queue::ids`] returned. The caller has checked that `viewer` is a moderator.
    pub fn item(
        self,
        view: &impl View,
        viewer: Option<UserId>,
        id: u64,
    ) -> Result<QueueItem, Fault> {
        let (target, created, case, appealed) = match self {
            Self::Reports => {
                let created = named(view, &key::ReportById { report: id })?.created;
                let target = named(view, &key::CaseById { case: id })?.target;
                (target, created, Some(id), None)
            }
            Self::Review => {
                let record = named(view, &key::VideoById { video: VideoId(id) })?;
                let user = record.author;
                let subject = Subject::Video(VideoId(id));
                let case = view.read(&subject.open_case())?;
                let arrived = record.origin.imported().unwrap_or(record.published);
                (Target { user, subject }, arrived, case, None)
            }
            Self::Appeals => {
                let created = named(view, &key::AppealOf { action: id })?.created;
                let item = action::get(view, id)?;
                (item.action.target, created, item.action.case, Some(item))
            }
        };
        let user = target.user;
        let profile = user::named_profiles(view, viewer, &[user])?.remove(0);
        let leaves_another = match &appealed {
            Some(item) => reversal::leaves_another(view, item, time::log_time(view)?)?,
            None => false,
        };
        let mut item = QueueItem {
            id,
            target,
            created,
            user: profile,
            video: None,
            is_video_deleted: is_video_deleted(view, target)?,
            group: group::of(view, target.subject)?,
            copied_text: None,
            current_text: None,
            evidence: Vec::new(),
            summary: CaseSummary::default(),
            version: action::version(view, target, (self == Self::Appeals).then_some(id))?,
            report_count: 0,
            reports: Vec::new(),
            appealed,
            leaves_another,
            decider: decider(view, user)?,
        };
        if let Subject::Video(video) = target.subject
            && visibility::video(view, viewer, video, Context::Media)?.is_some()
        {
            item.video = video::named_items(view, viewer, &[video])?.pop();
        }
        // Read as a guest, because a block must not hide an edit from a moderator.
        if let Subject::Comment(video, id) = target.subject
            && visibility::video(view, viewer, video, Context::Direct)?.is_some()
        {
            item.current_text = comment::visible(view, None, video, id)?.map(|it| it.text);
        }
        if let Some(case) = case {
            item.read_case(view, case)?;
        }
        Ok(item)
    }
}

impl QueueItem {
    fn read_case(&mut self, view: &impl View, case: u64) -> Result<(), Fault> {
        let user = self.target.user;
        self.copied_text = view.read(&key::CopiedText { user, case })?;
        self.report_count = named(view, &key::CaseById { case })?.report_count;
        self.summary = view
            .read(&key::OpenCaseOf { user, case })?
            .unwrap_or_default();
        let evidence = view
            .list::<key::EvidenceOf>((user, case), None)
            .map(|entry| Ok(entry?.1));
        self.evidence = first(evidence, EVIDENCE_SHOWN_MAX)?;
        self.evidence.sort_by_key(|it| it.since);
        let mut ids = earliest_reports(view, case, REPORTS_SHOWN_MAX)?;
        ids.extend(&self.summary.samples);
        for report in ids {
            self.reports.extend(shown_report(view, report)?);
        }
        Ok(())
    }
}

/// Returns a number that changes with the entries that `viewer` is shown, their reports and appeals. Compare it only
/// within one process.
pub fn digest(view: &impl View, viewer: UserId, mut hasher: impl Hasher) -> Result<u64, Fault> {
    for queue in Queue::ALL {
        let ids = first(queue.ids(view, None), DIGESTED_MAX)?;
        if ids.len() == DIGESTED_MAX {
            // Any report or decision may concern the rest.
            let progress = view.read(&key::Moderated {})?.unwrap_or_default();
            progress.last.hash(&mut hasher);
        }
        for id in ids {
            if !queue.shows(view, Some(viewer), Filter::default(), id)? {
                continue;
            }
            (queue.name(), id).hash(&mut hasher);
            if queue == Queue::Reports {
                let case = named(view, &key::CaseById { case: id })?;
                case.report_count.hash(&mut hasher);
            } else if queue == Queue::Appeals {
                named(view, &key::AppealOf { action: id })?
                    .text
                    .hash(&mut hasher);
            }
        }
    }
    Ok(hasher.finish())
}

fn decider(view: &impl View, user: UserId) -> Result<Decider, Fault> {
    if visibility::standing(view, user)?.role == Role::User {
        return Ok(Decider::Moderator);
    }
    let admins = role::holders(view, Role::Admin)?;
    Ok(match admins.iter().any(|it| *it != user) {
        true => Decider::Admin,
        false => Decider::Operator,
    })
}

fn is_video_deleted(view: &impl View, target: Target) -> Result<bool, Fault> {
    let Subject::Video(id) = target.subject else {
        return Ok(false);
    };
    Ok(
        video::record(view, id)?.is_none_or(|it| it.access.state == VideoState::Deleted)
            || visibility::standing(view, target.user)?.state == UserState::Deleted,
    )
}

/// Counts members, videos and bytes. Reads every user and video, so it must not run on a request's thread.
pub fn site_counts(view: &impl View) -> Result<SiteCounts, Fault> {
    let mut site_counts = SiteCounts::default();
    for entry in view.list::<key::UserById>((), None) {
        let (key, record) = entry?;
        site_counts.users +=
            u64::from(!key.user.is_remote() && record.standing.state != UserState::Deleted);
    }
    for entry in view.list::<key::VideoById>((), None) {
        let (key, video) = entry?;
        if original::is_releasable(view, key.video, &video)? {
            site_counts.releasable_bytes += video.video.bytes;
        }
        if video.access.state != VideoState::Deleted {
            site_counts.videos += 1;
            site_counts.stored_bytes += video.blobs().map(|blob| blob.bytes).sum::<u64>();
        }
    }
    Ok(site_counts)
}

/// Returns the ids of the first `limit` reports of a case that are shown.
fn earliest_reports(view: &impl View, case: u64, limit: usize) -> Result<BTreeSet<u64>, Fault> {
    let mut ids = BTreeSet::new();
    let mut listed = view.list::<key::ReportIn>(case, None);
    while ids.len() < limit
        && let Some(entry) = listed.next()
    {
        let id = entry?.0.report;
        ids.extend(shown_report(view, id)?.map(|_| id));
    }
    Ok(ids)
}

/// Returns a report, unless it comes from a hidden remote account.
fn shown_report(view: &impl View, report: u64) -> Result<Option<Report>, Fault> {
    let record = named(view, &key::ReportById { report })?;
    match record.reporter {
        Some(user) if remote::is_hidden(view, user)? => Ok(None),
        _ => Ok(Some(record)),
    }
}
