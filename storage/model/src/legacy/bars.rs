//! [Bars](crate::moderation::bar) below level 12, where they have no record, and follow from the state of a video.
use std::collections::BTreeMap;

use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::VideoId;
use crate::moderation::action::{Action, Measure};
use crate::moderation::bar::{self, Bar};
use crate::moderation::queue::Queue;
use crate::moderation::{self, Subject, first, set};
use crate::privacy::deletion;
use crate::privacy::visibility::{Access, Audience, VideoState};
use crate::video;
use crate::video::job::{self, Task};

/// Bars the files of a video that is taken down, and frees those of a restored one.
pub(crate) fn track(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
) -> Result<(), Fault> {
    if record.access.state == VideoState::Deleted {
        return Ok(());
    }
    let is_barred = record.access.state == VideoState::TakenDown;
    if tx.has_v0_10() {
        let key = key::FingerprintOf { video };
        let id = Task::Fingerprint.of(record.author, video);
        match (is_barred, tx.db.has(&key)?) {
            (true, false) if !tx.db.has(&id.key())? => job::enqueue(tx, id, None),
            (true, _) => {}
            (false, true) => tx.db.delete(&key),
            (false, false) => job::cancel(tx, id)?,
        }
    }
    for sha256 in record.sources().map(|file| file.sha256) {
        set(tx, &key::BarredFile { sha256, video }, is_barred)?;
    }
    Ok(())
}

/// Holds a video whose file is barred, without a notice.
pub(crate) fn hold_if_barred(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    mut record: Video,
) -> Result<(), Fault> {
    if bar::against(&tx.db, video)?.is_empty() {
        return Ok(());
    }
    let access = Access {
        state: VideoState::Held,
        ..record.access
    };
    video::set_access(tx, video, &mut record, access)
}

/// At level 11, rejects every new audience but `Private` for a barred file, whoever the takedown was against.
pub(crate) fn check_audience(
    tx: &Transaction<'_, impl View>,
    video: VideoId,
    record: &Video,
    old: Audience,
) -> Result<(), Error> {
    let is_checked = tx.has_v0_10()
        && record.access.state != VideoState::TakenDown
        && ![old, Audience::Private].contains(&record.access.audience);
    if is_checked && !bar::against(&tx.db, video)?.is_empty() {
        return Err(Rejection::FileBarred.into());
    }
    Ok(())
}

/// Applies a decision about a deleted video, and returns whether it had an effect. Only the takedown of a reported one
/// has, at level 11.
pub(crate) fn take_down_deleted(
    tx: &mut Transaction<'_, impl View>,
    action: &Action,
    video: VideoId,
    mut record: Video,
) -> Result<bool, Fault> {
    if !tx.has_v0_10() || action.measure != Measure::TakeDown || action.case.is_none() {
        return Ok(false);
    }
    deletion::delete_video(tx, video)?;
    if record.blobs().next().is_some() {
        record.access.state = VideoState::TakenDown;
        moderation::track(tx, video, &record)?;
    }
    Ok(true)
}

/// Gives each bar its record. Those from a removal as spam end, and videos that a bar has held get their notice.
pub(super) fn migrate(tx: &mut Transaction<'_, impl View>) -> Result<(), Error> {
    let mut bars = BTreeMap::<_, Bar>::new();
    for entry in tx.db.list((), None) {
        let (key::BarredFile { sha256, video }, ()) = entry?;
        bars.entry(video).or_default().files.insert(sha256);
    }
    for video in first(Queue::Review.ids(&tx.db, None), usize::MAX)? {
        bar::check(tx, VideoId(video))?;
    }
    for (video, bar) in bars {
        tx.db.put(&key::BarOf { video }, &bar);
        if let Some(id) = tx.db.read(&Subject::Video(video).in_force())? {
            bar::lift_unless_upheld(tx, video, id)?;
        }
    }
    Ok(())
}
