//! Estimates the memory and the disk space that a media job needs.
//!
//! The constants are a little above the anonymous memory of ffmpeg 5.1 with 10-bit HEVC. A file can lie about its size,
//! so running jobs are also measured.
use model::engine::record::Video;
use model::video::job::Task;
use model::video::remix::Kind;

use super::hashes::hashed_rendition;
use super::{cover_rendition, remix};

const MIB: u64 = 1 << 20;
const PROGRAM_BYTES: u64 = 20 * MIB;
/// For each pixel of the source: the reference frames, and one more frame and its copies for each further thread.
const DECODER_BYTES: u64 = 26;
const DECODER_THREAD_BYTES: u64 = 6;
/// For each pixel of the result: mostly the frames that the encoder looks ahead.
const ENCODER_BYTES: u64 = 168;
const ENCODER_THREAD_BYTES: u64 = 20;
const SLOW_ENCODER_BYTES: u64 = 250;
const AV1_ENCODER_BYTES: u64 = 340;
/// For the frames from which a cover is chosen.
const COVER_BYTES: u64 = 100 * MIB;
/// Whisper needs this much besides its model, and more for each millisecond of sound.
const WHISPER_BYTES: u64 = 300 * MIB;
const WHISPER_BYTES_PER_MS: u64 = 100;
/// On disk, for losslessly compressed sound.
const SOUND_BYTES_PER_MS: u64 = 130;
/// The size that is assumed if it is unknown.
const UHD: (u32, u32) = (3840, 2160);
const FULL_HD: (u32, u32) = (1920, 1080);

/// An amount of memory and of disk space: what a job needs, or what all jobs of a node may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Room {
    pub memory_bytes: u64,
    pub disk_bytes: u64,
}

/// What a job needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint {
    /// With one thread.
    pub least: Room,
    /// The memory for each further thread.
    pub thread_bytes: u64,
}

fn pixels((width, height): (u32, u32)) -> u64 {
    u64::from(width) * u64::from(height)
}

/// `height_max` is that of the largest rendition, and `model_bytes` the size of the model for captions.
pub(super) fn estimate(task: Task, video: &Video, height_max: u32, model_bytes: u64) -> Footprint {
    let upload = video
        .media
        .as_ref()
        .map(|it| it.original)
        .unwrap_or_default();
    let largest = video.media.as_ref().and_then(|it| it.renditions.first());
    let kind = remix::recipe_with_source(video).map(|it| it.kind);
    let joins_pictures = matches!(kind, Some(Kind::Duet | Kind::Stitch));
    let input = match task {
        Task::Downscale | Task::Transcribe => largest,
        Task::Fingerprint | Task::Compare => hashed_rendition(video),
        Task::Cover => cover_rendition(video),
        _ => largest.filter(|it| video.source() == &it.file),
    };
    let (size, input_bytes) = match (task, input) {
        (Task::Thumbnail, _) => (
            (media::COVER_WIDTH_MAX, media::COVER_HEIGHT_MAX),
            video.cover.bytes,
        ),
        (_, Some(it)) => ((it.width, it.height), it.file.bytes),
        _ if upload.width == 0 => (UHD, video.video.bytes),
        _ => ((upload.width, upload.height), video.video.bytes),
    };
    let size = match joins_pictures && task != Task::Downscale {
        true => std::cmp::max_by_key(size, FULL_HD, |it| pixels(*it)),
        false => size,
    };
    let decoded = pixels(size);
    let encoded = pixels(media::fit(size, height_max));
    let duration_ms = upload.duration_ms;
    let sound = duration_ms * SOUND_BYTES_PER_MS;
    let rendition_max = media::rendition_bytes_max(height_max, duration_ms);
    let rendition = match duration_ms {
        0 => 2 * input_bytes,
        _ => rendition_max.min(2 * input_bytes),
    };
    // A rendition exists twice, as ffmpeg wrote it and packaged. A remix adds tiles at a high bit rate.
    let files = match kind {
        None => sound + 2 * rendition,
        Some(Kind::Sound) => 2 * sound + 2 * rendition,
        Some(Kind::Duet) => 2 * sound + 3 * rendition_max,
        Some(Kind::Stitch) => 2 * sound + 3 * rendition_max + 4 * rendition,
    };
    let (memory_bytes, files) = match task {
        Task::Transcode | Task::Backfill => (ENCODER_BYTES * encoded, files),
        Task::Refine => (SLOW_ENCODER_BYTES * encoded, files + rendition),
        Task::Av1 => (AV1_ENCODER_BYTES * encoded, files + rendition),
        Task::Downscale => (ENCODER_BYTES * decoded / 2, input_bytes),
        Task::Transcribe => (
            WHISPER_BYTES + model_bytes + duration_ms.min(3_600_000) * WHISPER_BYTES_PER_MS,
            sound / 4,
        ),
        Task::Cover => (COVER_BYTES, 0),
        Task::Thumbnail | Task::Fingerprint | Task::Compare => (0, 0),
    };
    let decoder = if task == Task::Transcribe {
        0
    } else {
        PROGRAM_BYTES + DECODER_BYTES * decoded
    };
    Footprint {
        least: Room {
            memory_bytes: decoder + memory_bytes,
            disk_bytes: input_bytes + files,
        },
        // Only the first frames may be small.
        thread_bytes: DECODER_THREAD_BYTES * decoded.max(pixels(FULL_HD))
            + ENCODER_THREAD_BYTES * encoded,
    }
}

#[cfg(test)]
mod tests {
    use model::id::UserId;
    use model::time::Timestamp;
    use model::video::BlobRef;
    use model::video::media::{Media, Need, Properties, Rendition, Status};

    use super::*;

    fn upload((width, height): (u32, u32), need: Need) -> Video {
        let properties = Properties {
            width,
            height,
            duration_ms: 1,
            need,
        };
        Video {
            author: UserId(1),
            title: String::new(),
            video: Default::default(),
            cover: Default::default(),
            published: Timestamp(0),
            media: Some(Media::new(properties, Status::Processing)),
            access: Default::default(),
            origin: Default::default(),
            schedule: None,
            remix: None,
        }
    }

    fn mib(task: Task, video: &Video) -> u64 {
        estimate(task, video, 720, 0).least.memory_bytes / MIB
    }

    /// The budget of a node reserves this much for a job.
    #[test]
    fn a_transcode_of_4k_or_of_an_unknown_size_fits_into_384_mib() {
        let sizes = [(1920, 1080), UHD, (0, 0), (7680, 4320)];
        let found = sizes.map(|size| mib(Task::Transcode, &upload(size, Need::Playable)));
        assert_eq!(found, [219, 373, 373, 990]);
    }

    #[test]
    fn a_job_that_reads_a_rendition_needs_no_room_for_the_upload() {
        let mut video = upload((7680, 4320), Need::Withheld);
        let renditions = [(1280, 720), (426, 240)].map(|(width, height)| Rendition {
            file: BlobRef {
                key: height.to_string(),
                ..BlobRef::default()
            },
            width,
            height,
            fragments: None,
        });
        video.media.as_mut().unwrap().renditions = renditions.into();
        let tasks = [Task::Fingerprint, Task::Compare, Task::Cover];
        assert_eq!(tasks.map(|task| mib(task, &video)), [22, 22, 142]);
    }
}
