//! A video's top-level comments, most liked first.
//!
//! Likes change while a client pages. The first page therefore fixes the *leading* comments: the pinned one, and the
//! [`TOP_MAX`] with the most likes. The cursor carries their ids. All other comments follow by time, which never changes.
use super::{CommentItem, comment_key, items, pinned, referenced};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Comment;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{CommentId, UserId, VideoId};
use crate::page::filter::{Filter, Rule, Subject};
use crate::page::{Page, SKIPPED_MAX};
use crate::privacy::visibility::{self, Context, VideoRef};

/// The number of comments that are ordered by their likes.
pub const TOP_MAX: usize = 50;
/// The sort keys from this one on are those of the leading comments. That of another comment is its id.
const LEADING: u64 = 1 << 63;

/// Where a later page of [`page`] begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// The sort key of the previous page's last entry.
    pub after: u64,
    /// At most [`TOP_MAX`] ids and that of the pinned comment, in their order.
    pub leading: Vec<CommentId>,
}

/// The items of a page, and where the next one begins.
pub type TopPage = (Vec<CommentItem>, Option<Cursor>);

type Entry = Result<(u64, (CommentId, Comment)), Fault>;

/// One viewer's list of the comments under a video.
struct List<'v, V> {
    view: &'v V,
    viewer: Option<UserId>,
    video: VideoId,
    is_host: bool,
}

/// Returns the page at `from`, or the first one; `None` if the video is missing or hidden. Comments with equally many
/// likes are ordered newest first.
pub fn page(
    view: &impl View,
    viewer: Option<UserId>,
    video: impl Into<VideoRef>,
    from: Option<Cursor>,
    limit: usize,
) -> Result<Option<TopPage>, Fault> {
    let video = video.into();
    let Some(record) = visibility::video(view, viewer, video, Context::Direct)? else {
        return Ok(None);
    };
    let list = List {
        view,
        viewer,
        video: video.id,
        is_host: viewer == Some(record.author),
    };
    let pinned = pinned(view, video.id)?;
    let (after, leading) = match from {
        Some(it) => (Some(it.after), it.leading),
        None => (None, list.choose_leading(pinned)?),
    };
    // The scan by time begins only once a page reaches it.
    let others = std::iter::once_with(|| list.by_time(&leading, after, limit)).flatten();
    let entries = list.leading(&leading, after).chain(others);
    let mut page = Page::collect(entries, limit, |mut batch| {
        batch.retain(|(_, comment)| comment.reply_to.is_none());
        items(view, viewer, list.is_host, batch)
    })?;
    for item in &mut page.items {
        item.is_pinned = pinned == Some(item.id);
    }
    let next = page.next.map(|after| Cursor { after, leading });
    Ok(Some((page.items, next)))
}

impl<V: View> List<'_, V> {
    fn filter(&self, limit: usize) -> Filter {
        let rule = Rule::Comments {
            is_host: self.is_host,
            with_replies: false,
        };
        Filter::new(self.viewer, rule, limit)
    }

    /// Returns the leading comments. Hidden ones take no place among them.
    fn choose_leading(&self, pinned: Option<CommentId>) -> Result<Vec<CommentId>, Fault> {
        let mut leading = Vec::with_capacity(TOP_MAX + 1);
        if let Some(id) = pinned {
            let first = vec![(id, referenced(self.view, self.video, id)?)];
            let shown = items(self.view, self.viewer, self.is_host, first)?;
            leading.extend(shown.iter().map(|it| it.id));
        }
        let filter = Filter {
            unchecked: 0,
            ..self.filter(TOP_MAX)
        };
        let author = |_: &key::TopComment, author: &UserId| Subject::User(*author);
        let ranked = filter.scan(self.view, self.video, None, author);
        let ids = ranked.map(|entry| entry.map(|(key, _)| key.comment.0));
        let others = ids.filter(|id| !id.as_ref().is_ok_and(|id| pinned == Some(*id)));
        for id in others.take(TOP_MAX) {
            leading.push(id?);
        }
        Ok(leading)
    }

    /// Returns the leading comments after the sort key `after` that still exist.
    fn leading(&self, ids: &[CommentId], after: Option<u64>) -> impl Iterator<Item = Entry> {
        let keyed = (LEADING..).zip(ids.iter().copied());
        let remaining =
            keyed.filter(move |(key, _)| after.is_none_or(|it| (LEADING..*key).contains(&it)));
        remaining.filter_map(|(key, id)| {
            let stored = self.view.read(&comment_key(self.video, id)).transpose()?;
            Some(stored.map(|comment| (key, (id, comment))))
        })
    }

    /// Returns the other comments after the sort key `after`, newest first. Some replies get through.
    fn by_time(
        &self,
        leading: &[CommentId],
        after: Option<u64>,
        limit: usize,
    ) -> impl Iterator<Item = Entry> {
        let after = after.filter(|it| *it < LEADING);
        let after = after.map(|id| comment_key(self.video, CommentId(id)));
        let subject = |_: &key::CommentOn, comment: &Comment| match comment.reply_to {
            None => Subject::User(comment.author),
            Some(_) => Subject::Listed(false),
        };
        let listed = self
            .filter(limit)
            .scan(self.view, self.video, after, subject);
        let entries = listed.map(|it| it.map(|(key, it)| (key.comment.0.0, (key.comment.0, it))));
        // Also skips some of their replies. If only those remained, the last page would have a needless cursor.
        let mut replies = 0;
        entries.filter(move |entry| match entry {
            Ok((
                _,
                (
                    _,
                    Comment {
                        reply_to: Some(parent),
                        ..
                    },
                ),
            )) if leading.contains(parent) => {
                replies += 1;
                replies > SKIPPED_MAX
            }
            Ok((_, (id, _))) => !leading.contains(id),
            Err(_) => true,
        })
    }
}
