//! What awaits a moderator: open cases, held videos and open appeals.
use super::action::{self, ActionItem};
use super::report::Report;
use super::{Subject, Target, first, named};
use crate::account::user::{self, Profile};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{UserState, VideoState};
use crate::time::Timestamp;
use crate::video::{self, VideoItem};

/// The maximum number of reports that a [`QueueItem`] contains.
pub const REPORTS_SHOWN_MAX: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Queue {
    /// Ids of cases.
    Reports,
    /// Ids of held videos.
    Review,
    /// Ids of appealed actions.
    Appeals,
}

/// An entry of a queue, with all that a moderator needs in order to decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueItem {
    pub id: u64,
    pub target: Target,
    pub created: Timestamp,
    /// The target's user; a stub if the account was deleted.
    pub user: Profile,
    /// The subject if it is a video and not deleted, whatever its audience.
    pub video: Option<VideoItem>,
    /// The subject's text at its first report, until it expires.
    pub copied_text: Option<String>,
    pub report_count: u64,
    /// The earliest ones.
    pub reports: Vec<Report>,
    pub appealed: Option<ActionItem>,
}

/// The size of the site. Deleted users and videos are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SiteCounts {
    pub users: u64,
    pub videos: u64,
    /// Of videos, renditions and covers.
    pub stored_bytes: u64,
}

impl Queue {
    pub(crate) fn key(self, id: u64) -> key::Waiting {
        let queue = self as u64;
        key::Waiting { queue, id }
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
                let (user, subject) = (record.author, Subject::Video(VideoId(id)));
                let case = view.read(&subject.open_case())?;
                (Target { user, subject }, record.published, case, None)
            }
            Self::Appeals => {
                let created = named(view, &key::AppealOf { action: id })?.created;
                let item = action::get(view, id)?;
                (item.action.target, created, item.action.case, Some(item))
            }
        };
        let user = target.user;
        let profile = user::named_profiles(view, viewer, &[user])?.remove(0);
        let mut item = QueueItem {
            id,
            target,
            created,
            user: profile,
            video: None,
            copied_text: None,
            report_count: 0,
            reports: Vec::new(),
            appealed,
        };
        if let Subject::Video(video) = target.subject
            && named(view, &key::VideoById { video })?.access.state != VideoState::Deleted
            && named(view, &key::UserById { user })?.standing.state != UserState::Deleted
        {
            item.video = video::named_items(view, viewer, &[video])?.pop();
        }
        if let Some(case) = case {
            item.copied_text = view.read(&key::CopiedText { user, case })?;
            item.report_count = named(view, &key::CaseById { case })?.report_count;
            let reports = view.list::<key::ReportIn>(case, None).map(|entry| {
                let report = entry?.0.report;
                named(view, &key::ReportById { report })
            });
            item.reports = first(reports, REPORTS_SHOWN_MAX)?;
        }
        Ok(item)
    }
}

/// Counts users, videos and bytes. Reads every user and video, so it must not run on a request's thread.
pub fn site_counts(view: &impl View) -> Result<SiteCounts, Fault> {
    let mut site_counts = SiteCounts::default();
    for entry in view.list::<key::UserById>((), None) {
        site_counts.users += u64::from(entry?.1.standing.state != UserState::Deleted);
    }
    for entry in view.list::<key::VideoById>((), None) {
        let (_, video) = entry?;
        if video.access.state != VideoState::Deleted {
            site_counts.videos += 1;
            site_counts.stored_bytes += video.blobs().map(|blob| blob.bytes).sum::<u64>();
        }
    }
    Ok(site_counts)
}
