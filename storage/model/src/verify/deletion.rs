//! Checks the queue of purges, the index of comments by author, and that finished purges have left nothing.
use super::Audit;
use crate::engine::key::{self, Key, KeyPart, Newest};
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
        let (stored, claim) = (key::CommentOn { video, comment }, "a comment by this user");
        audit.expect_that(&key, &stored, claim, move |it| it.author == author)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::QueuedPurge { part, owner, video }, _) = entry?;
        if part == Part::Video {
            let claim = "a deleted video of this author";
            audit.expect_that(&key, &key::VideoById { video }, claim, move |it| {
                it.author == owner && it.access.state == VideoState::Deleted
            })?;
        } else {
            let claim = "the user whose data this purge removes";
            audit.expect_that(&key, &key::UserById { user: owner }, claim, move |it| {
                video.0 == 0
                    && (matches!(part, Part::Comments | Part::Spam)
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
    none::<key::FormerFile, V>(audit, video)?;
    none::<key::DetailsOf, V>(audit, video)?;
    none::<key::StatisticsOf, V>(audit, video)?;
    none::<key::CommentLike, V>(audit, video)?;
    none::<key::Favorite, V>(audit, video)?;
    none::<key::FavoriteEnded, V>(audit, video)?;
    none::<key::CommentOn, V>(audit, video)
}

/// Checks a deleted user.
pub(super) fn user<V: View>(
    audit: &mut Audit<'_, V>,
    user: UserId,
    record: &User,
) -> Result<(), Fault> {
    let view = audit.view;
    let is_queued = |part| view.has(&PurgeId::of_user(part, user).key());
    none::<key::SessionOf, V>(audit, user)?;
    if !is_queued(Part::Comments)? {
        none::<key::CommentBy, V>(audit, user)?;
    }
    if is_queued(Part::Account)? {
        let barred = crate::privacy::deletion::barred_name(&record.name);
        // The purge blanks the name first.
        if !record.name.is_empty() {
            audit.expect(&key::UserById { user }, &barred, ())?;
        }
        return Ok(());
    }
    let is_stub = *record == record.stub();
    audit.compare(|| format!("user {user} is a stub"), &is_stub, &true);
    none::<key::RecoveryOf, V>(audit, user)?;
    none::<key::AvatarOf, V>(audit, user)?;
    none::<key::EvidenceOf, V>(audit, user)?;
    none::<key::InvitedWith, V>(audit, user)?;
    none::<key::QueuedMail, V>(audit, user)?;
    none::<key::UploadOf, V>(audit, user)?;
    none::<key::UsedKey, V>(audit, user)?;
    none::<key::PublishedBy, V>(audit, user)?;
    none::<key::FavoriteBy, V>(audit, user)?;
    none::<key::SavedOf, V>(audit, user)?;
    none::<key::CommentLikeBy, V>(audit, user)?;
    none::<key::MutedWordsOf, V>(audit, user)?;
    none::<key::FolderOf, V>(audit, user)?;
    none::<key::DeletedMessage, V>(audit, user)?;
    none::<key::Following, V>(audit, user)?;
    none::<key::Follower, V>(audit, user)?;
    none::<key::FollowEnded, V>(audit, user)?;
    none::<key::Requested, V>(audit, user)?;
    none::<key::FollowRequest, V>(audit, user)?;
    none::<key::BarrierOf, V>(audit, user)?;
    none::<key::NotificationSummary, V>(audit, user)?;
    none::<key::UnreadFrom, V>(audit, user)
}

/// Reports the first key of a kind that begins with `owner`.
fn none<K: Key, V: View>(audit: &mut Audit<'_, V>, owner: impl KeyPart) -> Result<(), Fault> {
    if let Some((key, _)) = audit.view.scan(&K::prefix(owner), &[]).next().transpose()? {
        let expected = "nothing: its owner was deleted".to_owned();
        audit.differ(key::describe(&key), "stored".to_owned(), expected);
    }
    Ok(())
}
