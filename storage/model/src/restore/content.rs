//! The rules for what others can see. Nobody sees more than in the latest state, and what only widens access is rolled
//! back. Records are built or taken apart field by field, so that a new field needs a decision here.
use super::{copy, has_user, revise};
use crate::account::{self, profile, regain, rename};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::{Comment, User, Video};
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::VideoId;
use crate::privacy::block::{self, Barrier};
use crate::privacy::visibility::{self, Access, Audience, Privacy, Standing, VideoState};
use crate::social::post_alert::announcement;
use crate::social::relation;
use crate::video::job::{self, Task};
use crate::video::media::{Media, Need, Properties, RecordCleaning};
use crate::video::schedule::{self, Schedule};
use crate::video::{self, ladder, remake, remix, viewing};

pub(super) fn user<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::UserById,
) -> Result<(), Error> {
    let user = key.user;
    let records = tx.db.read(&key)?.zip(latest.read(&key)?);
    let (Some((mut record, new)), true) = (records, has_user(tx, latest, user)?) else {
        return Ok(());
    };
    let User {
        name,
        registered: _,
        display_name,
        bio,
        avatar,
        standing,
    } = new;
    let standing = Standing {
        state: record.standing.state,
        role: record.standing.role.min(standing.role),
        privacy: stricter(record.standing.privacy, standing.privacy),
    };
    let is_renamed = record.name != name && !user.is_remote();
    revise(&mut record.display_name, display_name);
    revise(&mut record.bio, bio);
    tx.db.put(&key, &record);
    if record.avatar.is_some() && record.avatar != avatar {
        let image = avatar.map_or(Ok(None), |tag| latest.read(&key::AvatarOf { user, tag }))?;
        profile::SetAvatar { image }.store(tx, user, record)?;
    }
    if is_renamed {
        rename::set_name(tx, user, name)?;
    }
    account::user::set_standing(tx, user, standing)
}

/// Other forms of names are rolled back, so that the users of lost accounts can register again.
pub(super) fn name_history<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::NameHistoryOf,
) -> Result<(), Error> {
    if let Some(history) = latest.read(&key)?
        && has_user(tx, latest, key.user)?
    {
        rename::store(tx, key.user, &history)?;
    }
    Ok(())
}

/// Also bars the names that were both taken and given up after the restored moment.
pub(super) fn barred_name<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::BarredName,
) -> Result<(), Error> {
    if latest.has(&key)? {
        tx.db.put(&key, &());
    }
    Ok(())
}

pub(super) fn reach<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::LimitedReach,
) -> Result<(), Error> {
    if latest.has(&key)? && has_user(tx, latest, key.user)? {
        copy(tx, latest, key)?;
    }
    Ok(())
}

pub(super) fn personalization<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::FeedOf,
) -> Result<(), Error> {
    if viewing::preferences(latest, key.user)?.is_unpersonalized && has_user(tx, latest, key.user)?
    {
        let mut preferences = viewing::preferences(&tx.db, key.user)?;
        preferences.is_unpersonalized = true;
        tx.db.put(&key, &preferences);
    }
    Ok(())
}

pub(super) fn follow<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::Follows,
) -> Result<(), Error> {
    let key::Follows { follower, followee } = key;
    if !latest.has(&key)? && has_user(tx, latest, follower)? && has_user(tx, latest, followee)? {
        relation::end_follow(tx, follower, followee)?;
    }
    Ok(())
}

pub(super) fn follow_request<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::Requested,
) -> Result<(), Error> {
    let key::Requested { follower, followee } = key;
    if !latest.has(&key)? && !latest.has(&key::Follows { follower, followee })? {
        relation::end_request(tx, follower, followee)?;
    }
    Ok(())
}

pub(super) fn barrier<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::BarrierOf,
) -> Result<(), Error> {
    let key::BarrierOf { user, other } = key;
    if has_user(tx, latest, user)? && has_user(tx, latest, other)? {
        let old = block::between(&tx.db, user, other)?;
        let new = block::between(latest, user, other)?;
        let both = Barrier {
            blocks: old.blocks || new.blocks,
            mutes: old.mutes || new.mutes,
            is_blocked: old.is_blocked || new.is_blocked,
            is_muted: old.is_muted || new.is_muted,
        };
        block::store(tx, user, other, both);
    }
    Ok(())
}

/// A later recovery has stopped the covers, approvals and alerts that were queued before the backup.
pub(super) fn recovery<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::RegainedOf,
) -> Result<(), Error> {
    if has_user(tx, latest, key.user)? {
        regain::cancel_covers(tx, key.user)?;
        relation::approval::cancel(tx, key.user)?;
        announcement::cancel(tx, key.user)?;
        copy(tx, latest, key)?;
    }
    Ok(())
}

pub(super) fn video<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::VideoById,
) -> Result<(), Error> {
    super::hold::deleted_video(tx, latest, key.video)?;
    withhold(tx, latest, key.video)?;
    let Some((mut record, new)) = both_videos(tx, latest, key.video)? else {
        return Ok(());
    };
    let chosen_labels = record.chosen_labels().union(new.chosen_labels());
    // Only jobs change the files, and they run again. A trim is chosen once, with the upload.
    let Video {
        author,
        title,
        cover,
        access,
        video: _,
        media: _,
        published: _,
        origin: _,
        schedule: later,
        remix,
    } = new;
    match remix.filter(|_| !record.remix_sources().is_empty()) {
        Some(it) if it.sources.is_empty() => remix::remove_source(tx, key.video, &mut record)?,
        Some(it) if it.awaits_removal => remix::defer_removal(tx, key.video, &mut record)?,
        _ => {}
    }
    // A schedule follows the author's latest choice. If the video was published since, it is published again.
    let Access { audience, link, .. } = access;
    let kept = record.schedule.and_then(|old| match audience {
        Audience::Private => later,
        _ => Some(Schedule {
            audience,
            link,
            ..old
        }),
    });
    schedule::set(tx, key.video, &mut record, kept);
    revise(&mut record.title, title);
    // A remix may have lost its cover with its source.
    if record.cover != cover && !cover.key.is_empty() {
        job::cancel(tx, Task::Cover.of(author, key.video))?;
        ladder::set_cover(tx, key.video, &mut record, cover)?;
        remake::set_cover_frame(tx, key.video, remake::cover_frame(latest, key.video)?)?;
    }
    tx.db.put(&key, &record);
    let is_private = visibility::standing(latest, author)?.privacy.is_private;
    let access = narrower(record.access, access, is_private);
    video::set_access(tx, key.video, &mut record, access)?;
    remix::labels::set_chosen(tx, key.video, &mut record, chosen_labels);
    Ok(account::quota::count(tx, key.video, &record)?)
}

/// Withholds a file again in which hidden parts were found after the restored moment. A later rendition is rolled
/// back, so the video is undecided until its job has run again.
fn withhold<V: View>(tx: &mut Transaction<'_, V>, latest: &V, video: VideoId) -> Result<(), Error> {
    if tx.has_v0_13()
        && let Some((old, new)) = both_videos(tx, latest, video)?
        && video::consent::awaits_examination(&tx.db, tx.totals.level, video, &old)?
        && let Some(media) = new.media.filter(Media::is_withheld)
        && media.original.need
            != (Need::Released {
                was_withheld: false,
            })
    {
        // If the cleaned file was released, no consent may publish the one that still has its metadata.
        let need = match media.is_released() && old.needs_cleaning() {
            true => Need::Withheld,
            false => Need::Undecided,
        };
        let cleaning = RecordCleaning {
            video,
            cleaned: Some(new.video).filter(|it| *it != old.video && !media.is_released()),
            properties: Properties {
                need,
                ..media.original
            },
        };
        cleaning.apply(tx)?;
    }
    Ok(())
}

pub(super) fn details<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::DetailsOf,
) -> Result<(), Error> {
    if let Some((record, _)) = both_videos(tx, latest, key.video)? {
        video::details::repeat_removals(tx, latest, key.video, &record)?;
    }
    Ok(())
}

pub(super) fn comment<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::CommentOn,
) -> Result<(), Error> {
    if let (Some(mut record), Some(Comment { text, edited, .. })) =
        (tx.db.read(&key)?, latest.read(&key)?)
        && revise(&mut record.text, text)
    {
        tx.db.put(&key, &Comment { edited, ..record });
    }
    Ok(())
}

/// Keeps the id of a note that arrived and was deleted after the restored moment, so that it cannot be sent again.
pub(super) fn deleted_note<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::NoteByUrl,
) -> Result<(), Error> {
    if let Some(comment) = latest.read(&key)?
        && !latest.has(&key::NoteOf { comment })?
    {
        tx.db.put(&key, &comment);
    }
    Ok(())
}

pub(super) fn pin<V: View>(
    tx: &mut Transaction<'_, V>,
    latest: &V,
    key: key::PinnedComment,
) -> Result<(), Error> {
    if both_videos(tx, latest, key.video)?.is_some() {
        tx.db.delete(&key);
    }
    Ok(())
}

/// Returns the restored and the latest record, unless one is missing or deleted.
pub(super) fn both_videos<V: View>(
    tx: &Transaction<'_, V>,
    latest: &V,
    id: VideoId,
) -> Result<Option<(Video, Video)>, Fault> {
    let records = [video::record(&tx.db, id)?, video::record(latest, id)?];
    let [old, new] = records.map(|it| it.filter(|it| it.access.state != VideoState::Deleted));
    Ok(old.zip(new))
}

/// `is_private` describes the author's account in the latest state, where a public video then excludes a link's holders.
fn narrower(old: Access, new: Access, is_private: bool) -> Access {
    let chosen = match (old.audience, new.audience) {
        (Audience::Unlisted, Audience::Public) if is_private => new,
        (Audience::Private, _)
        | (_, Audience::Public)
        | (Audience::Friends, Audience::Followers) => old,
        _ => new,
    };
    let is_held = (old.state, new.state) == (VideoState::Live, VideoState::Held);
    Access {
        audience: chosen.audience,
        link: chosen.link,
        state: if is_held { new.state } else { old.state },
        comments_off: old.comments_off || new.comments_off,
        labels: old.labels.union(new.labels),
        // The review that follows a restore decides this.
        is_source_unavailable: old.is_source_unavailable,
    }
}

fn stricter(old: Privacy, new: Privacy) -> Privacy {
    use std::cmp::{max_by_key, min_by_key};
    Privacy {
        is_private: old.is_private || new.is_private,
        hides_likes: old.hides_likes || new.hides_likes,
        // The variants go from the widest to the narrowest.
        messages_from: max_by_key(old.messages_from, new.messages_from, |it| *it as u8),
        default_audience: min_by_key(old.default_audience, new.default_audience, |it| it.width()),
        hidden_labels: old.hidden_labels.union(new.hidden_labels),
    }
}
