//! The slower encodes that a video gets once it is watched often: [`Task::Refine`] and [`Task::Av1`].
//!
//! From level 15 on, each runs once for a video, and its file is kept only if it is smaller than the largest rendition.
use crate::cluster::site;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::VideoId;
use crate::video::job::Task;
use crate::video::media::{self, Rendition};
use crate::video::replaced;

/// Returns a video's view count.
pub fn views(view: &impl View, video: VideoId) -> Result<u64, Fault> {
    Ok(view
        .read(&key::VideoCount { video })?
        .map_or(0, |it| it.view_count))
}

/// Returns the rendition that [`Task::Refine`] has replaced, until its blob is retired. It is still served, because the
/// replacement happens while many viewers are playing the video.
pub fn superseded(view: &impl View, video: VideoId) -> Result<Option<Rendition>, Fault> {
    match predecessor(view, video)? {
        Some(old) if replaced::since(view, &old.file.key)?.is_some() => Ok(Some(old)),
        _ => Ok(None),
    }
}

/// Like [`superseded`], even if its blob is retired.
pub(crate) fn predecessor(view: &impl View, video: VideoId) -> Result<Option<Rendition>, Fault> {
    let task = Task::Refine;
    Ok(view.read(&key::Optimized { video, task })?.flatten())
}

/// Returns whether a video needs `task`, which is one of the two.
pub(super) fn is_needed(
    view: &impl View,
    video: VideoId,
    record: &Video,
    task: Task,
) -> Result<bool, Fault> {
    let Some(media) = record.media.as_ref().filter(|it| it.is_current) else {
        return Ok(false);
    };
    let can_gain = match task {
        // H.264 that is encoded from a rendition is worse than that rendition.
        Task::Refine => !media.is_released(),
        _ => !media.renditions.iter().any(Rendition::is_av1),
    };
    // A video with one rendition is too small to gain, or still waits for the others. Both tasks encode the upload,
    // which in a remix lacks the source and may have a muted microphone.
    Ok(can_gain
        && record.remix.is_none()
        && media.renditions.len() > 1
        && views(view, video)? >= site::limit(view, &site::AV1_VIEWS)?.unwrap_or(u64::MAX)
        && !view.has(&key::Optimized { video, task })?)
}

/// Stores the result of one of the two tasks: one rendition, or none. A file that is not kept is left to the sweep.
pub(super) fn store(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut Video,
    task: Task,
    mut made: Vec<Rendition>,
) -> Result<(), Error> {
    let renditions = &mut record.media.as_mut().ok_or(Rejection::JobTaken)?.renditions;
    let largest = renditions.first_mut().ok_or(Rejection::JobTaken)?;
    let mut superseded = None;
    if let Some(new) = made.pop().filter(|it| it.file.bytes < largest.file.bytes) {
        media::attach(tx, video, &new.file)?;
        match task {
            Task::Refine => superseded = Some(std::mem::replace(largest, new)),
            _ => renditions.push(new),
        }
    }
    tx.db.put(&key::Optimized { video, task }, &superseded);
    let Some(old) = superseded else {
        return Ok(());
    };
    // The CDN is not purged, because the content is unchanged.
    media::disown(tx, video, old.file)?;
    let bytes_max = renditions[0].file.bytes;
    if let Some(av1) = renditions.pop_if(|it| it.is_av1() && it.file.bytes >= bytes_max) {
        let task = Task::Av1;
        tx.db.put(&key::Optimized { video, task }, &None);
        media::disown(tx, video, av1.file)?;
    }
    Ok(())
}
