//! Bars: a takedown of *content* prevents uploads of the video's files, and holds other copies for review.
//!
//! A bar outlives its video. It is a record of its own, so a takedown need not have one, and it can be
//! lifted whatever has become of the video.
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::action::{self, Action, AppealStatus, Measure};
use super::reversal::Prior;
use super::{FileHash, Subject, copies, first, named, set};
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::VideoId;
use crate::legacy;
use crate::privacy::visibility::{self, Audience, VideoState};
use crate::video::job::{self, Task};
use crate::video::popular;

/// The bar on the files of one video.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bar {
    /// The upload and its renditions. Each has a key `BarredFile`.
    pub files: BTreeSet<FileHash>,
    /// The latest id of moderation when the bar began; zero if that was below level 12.
    pub since: u64,
}

/// Returns the videos whose bars include a file, oldest first.
pub fn on_file(view: &impl View, sha256: FileHash) -> impl Iterator<Item = Result<VideoId, Fault>> {
    let listed = view.list::<key::BarredFile>(sha256, None);
    listed.map(|entry| Ok(entry?.0.video))
}

/// Returns whether a person has approved or restored `video` since the bar of `original` began.
pub fn is_exempt(view: &impl View, video: VideoId, original: VideoId) -> Result<bool, Fault> {
    let Some(approved) = view.read(&key::Approved { video })? else {
        return Ok(false);
    };
    let bar = view.read(&key::BarOf { video: original })?;
    Ok(bar.is_some_and(|it| it.since <= approved))
}

/// Returns the videos whose bars apply to the file of `video`.
pub(crate) fn against(view: &impl View, video: VideoId) -> Result<Vec<VideoId>, Fault> {
    let record = named(view, &key::VideoById { video })?;
    let mut found = Vec::new();
    for original in first(on_file(view, record.video.sha256), usize::MAX)? {
        found.extend((!is_exempt(view, video, original)?).then_some(original));
    }
    Ok(found)
}

/// Holds a shared video if its file is barred.
pub(crate) fn check(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Error> {
    let originals = against(&tx.db, video)?;
    originals
        .first()
        .map_or(Ok(()), |it| copies::hold(tx, video, *it))
}

/// Checks a video whose author has changed its audience from `old`.
///
/// If the audience is wider and the file is barred, the author must be able to appeal. So the change is rejected only if
/// the takedown was against this author. Otherwise the video is held.
pub(crate) fn check_audience(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
    old: Audience,
) -> Result<(), Error> {
    if !tx.has_v0_11() {
        return legacy::bars::check_audience(tx, video, record, old);
    }
    let author = visibility::standing(&tx.db, record.author)?;
    let is_wider = record.access.audience.widens(old, &author);
    if !is_wider || record.access.state == VideoState::TakenDown {
        return Ok(());
    }
    for video in against(&tx.db, video)? {
        if named(&tx.db, &key::VideoById { video })?.author == record.author {
            return Err(Rejection::FileBarred.into());
        }
    }
    check(tx, video)
}

/// Bars the present files of a video, and queues its fingerprint. Does nothing if it has been purged.
pub(crate) fn impose(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    if record.blobs().next().is_none() {
        return Ok(());
    }
    let earlier = tx.db.read(&key::BarOf { video })?;
    let since = match &earlier {
        Some(bar) => bar.since,
        None => latest_id(&tx.db)?,
    };
    let mut files = BTreeSet::from_iter(record.sources().map(|it| it.sha256));
    files.extend(popular::predecessor(&tx.db, video)?.map(|it| it.file.sha256));
    // The renditions that a remix has lost with its source stay barred, and so do those that were made again.
    for sha256 in earlier.into_iter().flat_map(|it| it.files) {
        if record.remix.is_some()
            || (tx.has_v0_14() && tx.db.has(&key::BarredFile { sha256, video })?)
        {
            files.insert(sha256);
        }
    }
    for &sha256 in &files {
        set(tx, &key::BarredFile { sha256, video }, true)?;
    }
    tx.db.put(&key::BarOf { video }, &Bar { files, since });
    let id = Task::Fingerprint.of(record.author, video);
    if !tx.db.has(&key::FingerprintOf { video })? && !tx.db.has(&id.key())? {
        job::enqueue(tx, id, None);
    }
    Ok(())
}

/// Imposes or lifts the bar of a removed video, and returns whether that was a change.
pub(super) fn change(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    is_barred: bool,
) -> Result<bool, Fault> {
    let record = named(&tx.db, &key::VideoById { video })?;
    let key = key::BarOf { video };
    let was_barred = tx.db.has(&key)?;
    match is_barred {
        true => impose(tx, video, &record)?,
        false => lift(tx, video, &record)?,
    }
    let is_changed = was_barred != tx.db.has(&key)?;
    if is_changed {
        tx.emit(Event::BarChanged { video });
    }
    Ok(is_changed)
}

/// Repeats a [`change`] after a restore, if the restored state has the video.
pub(crate) fn repeat(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    is_barred: bool,
) -> Result<(), Fault> {
    let record = tx.db.read(&key::VideoById { video })?;
    let state = record.map(|it| it.access.state);
    if matches!(state, Some(VideoState::TakenDown | VideoState::Deleted)) {
        change(tx, video, is_barred)?;
    }
    Ok(())
}

/// Updates the bar after the state or the files of its video changed.
pub(super) fn track(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    match record.access.state {
        VideoState::Live | VideoState::Held => lift(tx, video, record)?,
        VideoState::TakenDown if tx.db.has(&key::BarOf { video })? => impose(tx, video, record)?,
        VideoState::Deleted if tx.db.has(&key::Approved { video })? => {
            tx.db.delete(&key::Approved { video });
        }
        VideoState::TakenDown | VideoState::Deleted => {}
    }
    Ok(())
}

/// Applies the effect on bars of an action that is about to be recorded.
pub(super) fn follow(
    tx: &mut Transaction<'_, impl View>,
    action: &Action,
    has_effect: bool,
) -> Result<(), Error> {
    let Subject::Video(video) = action.target.subject else {
        return Ok(());
    };
    match (action.measure, action.appeal) {
        (Measure::TakeDown, _) => drop(change(tx, video, true)?),
        // A classifier does not know why the file was barred.
        (Measure::Approve, _) if action.is_automated && !against(&tx.db, video)?.is_empty() => {
            return Err(Rejection::RoleRequired.into());
        }
        (Measure::Approve | Measure::Restore, _) if has_effect && !action.is_automated => {
            let state = named(&tx.db, &key::VideoById { video })?.access.state;
            if state == VideoState::Live && copies::is_any_barred(&tx.db)? {
                let latest = latest_id(&tx.db)?;
                tx.db.put(&key::Approved { video }, &latest);
            }
        }
        (Measure::Restore, Some(appealed)) => lift_unless_upheld(tx, video, appealed)?,
        _ => {}
    }
    Ok(())
}

/// Lifts a bar that the action `cause` may have imposed, unless a takedown of content that imposed it still stands.
pub(crate) fn lift_unless_upheld(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    cause: u64,
) -> Result<(), Fault> {
    let is_takedown = action::get(&tx.db, cause)?.action.measure.is_takedown();
    let bar = tx.db.read(&key::BarOf { video })?;
    let Some(Bar { since, .. }) = bar.filter(|it| is_takedown && it.since < cause) else {
        return Ok(());
    };
    let mut next = tx.db.read(&Subject::Video(video).in_force())?;
    while let Some(id) = next.filter(|id| *id > since) {
        let item = action::get(&tx.db, id)?;
        let stands = item
            .appeal
            .is_none_or(|it| it.status != AppealStatus::Overturned);
        if stands && item.action.forbids_content() {
            return Ok(());
        }
        next = Prior::of(&tx.db, next)?.action;
    }
    change(tx, video, false).map(drop)
}

fn lift(tx: &mut Transaction<'_, impl View>, video: VideoId, record: &Video) -> Result<(), Fault> {
    let Some(bar) = tx.db.read(&key::BarOf { video })? else {
        return Ok(());
    };
    for sha256 in bar.files {
        tx.db.delete(&key::BarredFile { sha256, video });
    }
    tx.db.delete(&key::BarOf { video });
    tx.db.delete(&key::FingerprintOf { video });
    job::cancel(tx, Task::Fingerprint.of(record.author, video))
}

fn latest_id(view: &impl View) -> Result<u64, Fault> {
    Ok(view.read(&key::Moderated {})?.unwrap_or_default().last)
}
