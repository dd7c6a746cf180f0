//! Checks media jobs, captions, former files and replaced blobs.
use super::Audit;
use crate::engine::key::{self, Key};
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::visibility::VideoState;
use crate::video::details::Track;
use crate::video::job::{ATTEMPTS_MAX, Job, Task};
use crate::video::media::{Media, Status};

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (
            key @ key::QueuedJob {
                task,
                author,
                video,
            },
            job,
        ): (_, Job) = entry?;
        let is_valid = job.queued <= audit.totals.request_time
            && job.attempts <= ATTEMPTS_MAX
            && job.lease.is_some() == (job.attempts > 0);
        audit.compare(
            || key::describe(&key.encode()) + " is valid",
            &is_valid,
            &true,
        );
        let claim = "a video of this author that needs the job";
        audit.expect_that(&key, &key::VideoById { video }, claim, move |record| {
            let pending = record.media.as_ref().filter(|it| !it.is_current);
            let current = record.media.as_ref().filter(|it| it.is_current);
            let status = pending.map(|it| &it.status);
            record.author == author
                && (record.access.state != VideoState::Deleted || task == Task::Fingerprint)
                && match task {
                    Task::Transcode => status == Some(&Status::Processing),
                    Task::Backfill => {
                        status == Some(&Status::Ready) || pending.is_some_and(Media::is_unavailable)
                    }
                    Task::Downscale | Task::Av1 | Task::Transcribe => current.is_some(),
                    Task::Refine => current.is_some_and(|it| !it.is_released()),
                    Task::Thumbnail => current.is_some_and(|it| it.thumbnail.is_none()),
                    Task::Cover | Task::Compare => true,
                    Task::Fingerprint => record.blobs().next().is_some(),
                }
        })?;
    }
    for entry in audit.view.list::<key::FingerprintOf>((), None) {
        let (key, _) = entry?;
        let video = key::VideoById { video: key.video };
        audit.expect_that(&key, &video, "a removed video", |it| {
            matches!(it.access.state, VideoState::TakenDown | VideoState::Deleted)
        })?;
    }
    for entry in audit.view.list::<key::FailedJob>((), None) {
        let (key, _) = entry?;
        let video = key::VideoById { video: key.video };
        let is_repeatable = key.task.is_repeatable() || key.task == Task::Cover;
        audit.expect_that(&key, &video, "a video that can repeat the job", move |it| {
            is_repeatable && it.access.state != VideoState::Deleted
        })?;
    }
    for entry in audit.view.list::<key::FormerFile>((), None) {
        let (key, ()) = entry?;
        let video = key::VideoById { video: key.video };
        audit.expect_that(&key, &video, "a video", |_| true)?;
    }
    for entry in audit.view.list::<key::ReplacedBlob>((), None) {
        let (key::ReplacedBlob { key }, _) = entry?;
        absent(audit, &key::UsedBlob { key: key.clone() })?;
        absent(audit, &key::UsedAvatar { key: key.clone() })?;
        absent(audit, &key::RetiredBlob { key })?;
    }
    lost_blobs(audit)?;
    cover_frames(audit)?;
    examined(audit)?;
    optimized(audit)?;
    verified(audit)?;
    captions(audit)
}

fn lost_blobs<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::LostBlob>((), None) {
        let (lost, ()) = entry?;
        let key = lost.key.clone();
        audit.expect_that(&lost, &key::UsedBlob { key }, "a video", |_| true)?;
    }
    Ok(())
}

fn cover_frames<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::CoverFrame { video }, _) = entry?;
        let claim = "a video with a cover";
        audit.expect_that(&key, &key::VideoById { video }, claim, |it| {
            !it.cover.key.is_empty() && it.access.state != VideoState::Deleted
        })?;
    }
    Ok(())
}

fn examined<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::Examined { video }, ()) = entry?;
        let claim = "a video that no transcoder has examined";
        audit.expect_that(
            &key,
            &key::VideoById { video },
            claim,
            Video::may_be_exposed,
        )?;
    }
    Ok(())
}

fn optimized<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::Optimized { video, task }, _) = entry?;
        let claim = "a video that has had the job";
        audit.expect_that(&key, &key::VideoById { video }, claim, move |it| {
            matches!(task, Task::Refine | Task::Av1)
                && it.access.state != VideoState::Deleted
                && it.media.as_ref().is_some_and(|it| it.is_current)
        })?;
    }
    Ok(())
}

fn verified<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::RenditionsVerified { video }, _) = entry?;
        let claim = "a video with renditions and its original";
        audit.expect_that(&key, &key::VideoById { video }, claim, |it| {
            it.has_redundant_original() && it.access.state != VideoState::Deleted
        })?;
    }
    Ok(())
}

fn captions<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::DetailsOf { video }, details) = entry?;
        audit.expect_that(&key, &key::VideoById { video }, "a video", |_| true)?;
        for Track { language, tag, .. } in details.tracks {
            let cues = key::CaptionsOf { video, language };
            audit.expect_that(&key, &cues, "the listed cues", move |it| it.tag() == tag)?;
        }
    }
    for entry in audit.view.list::<key::CaptionsOf>((), None) {
        let (key, _) = entry?;
        let details = key::DetailsOf { video: key.video };
        let language = key.language.clone();
        audit.expect_that(&key, &details, "a list with this language", move |it| {
            it.tracks.iter().any(|it| it.language == language)
        })?;
    }
    Ok(())
}

fn absent<V: View>(audit: &mut Audit<'_, V>, key: &impl Key) -> Result<(), Fault> {
    let what = key::describe(&key.encode());
    audit.lookup(key, move |audit, stored| {
        if stored.is_some() {
            audit.differ(
                what,
                "stored".to_owned(),
                "nothing: the blob was replaced".to_owned(),
            );
        }
        Ok(())
    })
}
