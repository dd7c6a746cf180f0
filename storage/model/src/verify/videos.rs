//! Checks videos with their counters, likes, comments, blobs and list entries.
use super::cursor::Cursor;
use super::{Audit, DIFFERENCES_MAX, remixes, threads};
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::record::{Video, VideoCounts};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{SLOT_BITS, VideoId};
use crate::privacy::visibility::VideoState;
use crate::video;
use crate::video::job::Task;
use crate::video::media::Status;

pub(super) fn recount<'v, V: View>(audit: &mut Audit<'v, V>) -> Result<(), Fault> {
    let view = audit.view;
    let mut counts = Cursor::new(view, |key: &key::VideoCount| key.video);
    let mut likes = Cursor::new(view, |key: &key::Favorite| key.video);
    let mut comments = Cursor::new(view, |key: &key::CommentOn| key.video);
    let mut remixes = Cursor::new(view, |key: &key::RemixOf| key.source);
    for entry in view.list((), None) {
        let (key, record): (key::VideoById, Video) = entry?;
        let id = key.video;
        audit.report.videos += 1;
        audit.seen.videos += 1;
        audit.seen.newest = audit
            .seen
            .newest
            .max(record.published)
            .max(record.origin.imported().unwrap_or_default());
        one_video(audit, &key, record)?;

        let mut recounted = VideoCounts::default();
        likes.of(&id, audit, |audit, like, sequence| {
            recounted.favorite_count += 1;
            audit.report.favorites += 1;
            audit.seen.sequence = audit.seen.sequence.max(sequence);
            let listed = key::FavoriteBy {
                user: like.user,
                sequence: Newest(sequence),
            };
            audit.expect(&like, &listed, id)
        })?;
        comments.of(&id, audit, |audit, comment, record| {
            recounted.comment_count += 1;
            audit.report.comments += 1;
            let count = comment.comment.0.0 >> SLOT_BITS;
            audit.seen.comments = audit.seen.comments.max(count);
            threads::comment(audit, &comment, &record)?;
            let index = key::CommentBy {
                author: record.author,
                comment: comment.comment.0,
            };
            audit.expect(&comment, &index, id)?;
            let author = key::UserById {
                user: record.author,
            };
            audit.expect_that(&comment, &author, "the author of the comment", |_| true)
        })?;
        remixes.of(&id, audit, |_, key, ()| {
            let remix = video::record(view, key.remix.0)?;
            recounted.remix_count += u64::from(remix.is_some_and(|it| it.access.is_published()));
            Ok(())
        })?;
        let mut stored = VideoCounts::default();
        counts.of(&id, audit, |_, _, value| {
            stored = value;
            Ok(())
        })?;
        compare_counts(audit, id, stored, recounted);
    }
    counts.finish(audit)?;
    likes.finish(audit)?;
    comments.finish(audit)?;
    remixes.finish(audit)?;
    feed(audit)?;
    blobs(audit)
}

fn one_video<'v, V: View>(
    audit: &mut Audit<'v, V>,
    key: &key::VideoById,
    record: Video,
) -> Result<(), Fault> {
    let video = key.video;
    let Video {
        author, published, ..
    } = record;
    if record.access.is_published() {
        let published = Newest(published);
        audit.expect(key, &key::Feed { published }, video)?;
    }
    let is_deleted = record.access.state == VideoState::Deleted;
    if is_deleted {
        super::deletion::video(audit, video, &record)?;
    } else {
        super::dates::video(audit, key, &record)?;
        let video = Newest(video);
        audit.expect(key, &key::PublishedBy { author, video }, ())?;
    }
    if !is_deleted {
        let what = || format!("video {video} has a file");
        audit.compare(what, &!record.source().key.is_empty(), &true);
        if record.remix.is_some() {
            remixes::video(audit, key, &record)?;
        }
    }
    for blob in record.blobs() {
        let blob = blob.key.clone();
        audit.expect(key, &key::UsedBlob { key: blob }, video)?;
    }
    if record
        .media
        .is_some_and(|media| media.status == Status::Processing && !is_deleted)
    {
        let is_postponed = audit.view.has(&Task::Backfill.of(author, video).key())?;
        let job = if is_postponed {
            Task::Backfill
        } else {
            Task::Transcode
        }
        .of(author, video)
        .key();
        audit.expect_that(key, &job, "the job of a processing video", |_| true)?;
    }
    Ok(())
}

fn compare_counts<V: View>(
    audit: &mut Audit<'_, V>,
    video: VideoId,
    stored: VideoCounts,
    recounted: VideoCounts,
) {
    let what = |name: &'static str| move || format!("video {video} {name}");
    audit.compare(
        what("favorite_count"),
        &stored.favorite_count,
        &recounted.favorite_count,
    );
    audit.compare(
        what("comment_count"),
        &stored.comment_count,
        &recounted.comment_count,
    );
    audit.compare(
        what("remix_count"),
        &stored.remix_count,
        &recounted.remix_count,
    );
    if stored.favorite_count != recounted.favorite_count
        && audit.wrong_favorites.len() < DIFFERENCES_MAX
    {
        audit
            .wrong_favorites
            .insert(video, recounted.favorite_count);
    }
}

fn feed<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key, video): (key::Feed, VideoId) = entry?;
        let published = key.published.0;
        let record = key::VideoById { video };
        audit.expect_that(
            &key,
            &record,
            "a live, public video published at that time",
            move |record| record.published == published && record.access.is_published(),
        )?;
    }
    Ok(())
}

fn blobs<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key, video): (key::UsedBlob, VideoId) = entry?;
        let blob = key.key.clone();
        let record = key::VideoById { video };
        audit.expect_that(
            &key,
            &record,
            "a video that references this blob",
            move |record| record.blobs().any(|it| it.key == blob),
        )?;
        let retired = key::RetiredBlob { key: key.key };
        let what = key::describe(&key::Key::encode(&retired));
        audit.lookup(&retired, move |audit, stored| {
            if stored.is_some() {
                audit.differ(what, "retired".to_owned(), format!("used by video {video}"));
            }
            Ok(())
        })?;
    }
    Ok(())
}
