//! Checks the queue of purges, the index of comments by author, and that finished purges have left nothing.
use super::Audit;
use crate::engine::key::{self, Key as _, Newest, Owner};
use crate::engine::read::Read;
use crate::engine::record::{User, Video};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::privacy::purge::{Part, PurgeId};
use crate::privacy::visibility::{UserState, VideoState};

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::CommentBy { author, comment }, video) = entry?;
        let comment = Newest(comment);
        let stored = key::CommentOn { video, comment };
        let claim = "a comment by this user";
        audit.expect_that(&key, &stored, claim, move |it| it.author == author)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::QueuedPurge { part, owner, video }, _) = entry?;
        if part == Part::Video {
            let claim = "a deleted video of this author";
            audit.expect_that(&key, &key::VideoById { video }, claim, move |it| {
                it.author == owner && it.access.state == VideoState::Deleted
            })?;
        } else if part == Part::Remix {
            let claim = "an unavailable remix of this author";
            audit.expect_that(&key, &key::VideoById { video }, claim, move |it| {
                it.author == owner
                    && it.access.is_source_unavailable
                    && !super::remixes::linked(it).is_empty()
            })?;
        } else if part == Part::Group {
            let group = key::GroupById { group: owner };
            audit.expect_that(&key, &group, "a group without members", move |it| {
                video.0 == 0 && it.members.is_empty()
            })?;
        } else {
            let claim = "the user whose data this purge removes";
            audit.expect_that(&key, &key::UserById { user: owner }, claim, move |it| {
                video.0 == 0
                    && (matches!(part, Part::Comments | Part::Spam | Part::Kept)
                        || it.standing.state == UserState::Deleted)
            })?;
        }
    }
    Ok(())
}

/// Checks a deleted video.
pub(super) fn video<V: View>(
    audit: &mut Audit<'_, V>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    let purge = PurgeId::of_video(record.author, video);
    if audit.view.has(&purge.key())? {
        return Ok(());
    }
    let is_stub = *record == record.stub();
    audit.compare(|| format!("video {video} is a stub"), &is_stub, &true);
    none_owned(audit, Owner::Video, video.0)
}

/// Checks a deleted user.
pub(super) fn user<V: View>(
    audit: &mut Audit<'_, V>,
    user: UserId,
    record: &User,
) -> Result<(), Fault> {
    let view = audit.view;
    let is_queued = |part| view.has(&PurgeId::of_user(part, user).key());
    none(audit, &key::SessionOf::prefix(user))?;
    if !is_queued(Part::Comments)? {
        none(audit, &key::CommentBy::prefix(user))?;
    }
    if is_queued(Part::Account)? {
        let barred = crate::privacy::deletion::barred_name(&record.name);
        // The purge blanks the name first.
        if !record.name.is_empty() && !user.is_remote() {
            audit.expect(&key::UserById { user }, &barred, ())?;
        }
        return Ok(());
    }
    let is_stub = *record == record.stub();
    audit.compare(|| format!("user {user} is a stub"), &is_stub, &true);
    none_owned(audit, Owner::User, user.0)
}

/// Reports the keys that the purge of the owner with this id should have removed.
fn none_owned<V: View>(audit: &mut Audit<'_, V>, owner: Owner, id: u64) -> Result<(), Fault> {
    let mut rows = key::TABLE.iter().filter(|row| row.owner == owner);
    rows.try_for_each(|row| none(audit, &[row.tag, &id.to_be_bytes()].concat()))
}

/// Reports the first key that begins with `prefix`.
fn none<V: View>(audit: &mut Audit<'_, V>, prefix: &[u8]) -> Result<(), Fault> {
    if let Some((key, _)) = audit.view.scan(prefix, &[]).next().transpose()? {
        let expected = "nothing: its owner was deleted".to_owned();
        audit.differ(key::describe(&key), "stored".to_owned(), expected);
    }
    Ok(())
}
