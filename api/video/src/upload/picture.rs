//! Validates and cleans uploaded videos, extracts their covers, and generates default user images. All calls to
//! the `media` crate are here.
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api_common::http::error::{ApiError, Code};
use api_common::http::log_throttle::is_new_cause;
use api_common::limits::memory::MemoryLimit;
use api_common::limits::queue::{COVERS, QueueTimer};
use api_common::limits::scheduler::parallel;
use api_common::options::UploadOptions;
use api_common::runtime;
use api_common::runtime::BlockingExecutor;
use bytes::Bytes;
use media::worker::{CoverOutcome, CoverReport, CoverWorker, CoverWorkerError};
use media::{Cleaned, Clip, Dimensions, Input, InvalidVideo, Picture, Subtitles, TranscodeError};
use model::id::UserId;
use model::video::details::Cues;
use model::video::media::Trim;
use tokio::io::AsyncReadExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::{fs, time};

use crate::captions;

pub use media::{Container, SNIFF_BYTES};

/// How long an upload waits for a decoder before it gets a generated poster. Other waits are multiples of it.
const DECODER_WAIT: Duration = Duration::from_secs(10);
/// The largest cover that a child process may make from untrusted bytes.
const COVER_BYTES_MAX: u64 = 4 << 20;
/// How many uploaded videos this process parses concurrently, and how many caption files. A video may need 50 MB of
/// memory, and disk space for a copy.
const PARSERS_MAX: usize = 4;
/// One file of each kind is parsed at a time for each such part of the memory budget.
const BYTES_PER_PARSER: usize = 256 << 20;
/// The number of default pictures of each kind: a few megabytes in all.
const DEFAULTS: u64 = 256;

/// A video's cover, or a user's default picture.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cover {
    pub content_type: &'static str,
    pub(crate) extension: &'static str,
    pub bytes: Bytes,
}

/// Inspects videos, a few at a time, and draws pictures.
pub struct Pictures {
    cover_worker: CoverWorker,
    turns: Semaphore,
    /// The number of `turns`.
    decoders: usize,
    memory: MemoryLimit,
    video_parsers: Arc<Semaphore>,
    caption_parsers: Arc<Semaphore>,
    wait: Duration,
    avatars: DefaultPictures,
    backgrounds: DefaultPictures,
    blocking: Arc<dyn BlockingExecutor>,
}

impl Pictures {
    pub fn new(
        cover_worker: CoverWorker,
        options: &UploadOptions,
        memory: MemoryLimit,
        blocking: Arc<dyn BlockingExecutor>,
    ) -> Self {
        let decoders = parallel(options.covers_parallel_max);
        let parsers = (memory.bytes / BYTES_PER_PARSER).clamp(1, PARSERS_MAX);
        Self {
            cover_worker,
            turns: Semaphore::new(decoders),
            decoders,
            memory,
            video_parsers: Arc::new(Semaphore::new(parsers)),
            caption_parsers: Arc::new(Semaphore::new(parsers)),
            wait: DECODER_WAIT,
            avatars: DefaultPictures::new(media::avatar),
            backgrounds: DefaultPictures::new(media::background),
            blocking,
        }
    }

    /// Checks that `video` can be played, and returns its properties. This needs no decoding.
    pub(crate) async fn inspect(&self, video: &Path) -> Result<Clip, ApiError> {
        let path = video.to_owned();
        self.parse(move || media::inspect(&path)).await
    }

    /// Like [`Self::inspect`], for a file as it was uploaded.
    pub(crate) async fn classify(&self, video: &Path) -> Result<Input, ApiError> {
        let path = video.to_owned();
        self.parse(move || Input::inspect(&path)).await
    }

    /// Returns whether an upload declares itself AI-generated; see [`media::declares_ai`].
    pub(crate) async fn declares_ai(
        &self,
        video: &Path,
        kind: Container,
    ) -> Result<bool, ApiError> {
        let path = video.to_owned();
        self.parse(move || media::declares_ai(&path, kind)).await
    }

    /// Reads an uploaded caption file; see [`captions::parse`].
    pub async fn parse_captions(&self, file: Bytes) -> Result<Cues, ApiError> {
        let slot = time::timeout(3 * self.wait, acquire(&self.caption_parsers)).await;
        let slot = slot.map_err(|_| self.overloaded())?;
        self.run_parser(slot, move || captions::parse(&file))
            .await?
    }

    /// Reads a subtitle track of an upload; see [`captions::embedded`].
    pub(crate) async fn parse_track(&self, srt: Vec<u8>, trim: Trim) -> Result<Cues, ApiError> {
        self.parse(move || Ok(captions::embedded(&srt, trim))).await
    }

    /// Runs a parser that reads a part of a video, such as its index, into this process's memory.
    async fn parse<T: Send + 'static>(
        &self,
        parser: impl FnOnce() -> Result<T, InvalidVideo> + Send + 'static,
    ) -> Result<T, ApiError> {
        let slot = acquire(&self.video_parsers).await;
        let parsed = self.run_parser(slot, parser).await?;
        parsed.map_err(|reason| rejected(&reason))
    }

    /// Holds `slot` until `parser` ends, even if the caller leaves.
    async fn run_parser<T: Send + 'static>(
        &self,
        slot: OwnedSemaphorePermit,
        parser: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let parse = move || {
            let _slot = slot;
            parser()
        };
        Ok(runtime::run(&self.blocking, parse).await?)
    }

    fn overloaded(&self) -> ApiError {
        ApiError::after(Code::Overloaded, self.wait)
    }

    /// Returns the worker for one of the `turns`, with its share of the memory that is free now.
    fn decoder(&self) -> CoverWorker {
        let bytes = self.memory.decoder_bytes(self.decoders);
        self.cover_worker.within(bytes as u64)
    }

    /// Checks a file that only ffmpeg reads. Returns `None` if this node cannot do that now: the transcoder then does.
    pub(crate) async fn examine(
        &self,
        video: &Path,
        input: &Input,
    ) -> Result<Option<Dimensions>, ApiError> {
        let Some(transcoder) = self.decoder().transcoder() else {
            return Ok(None);
        };
        let examined = time::timeout(2 * self.wait, async {
            let _turn = self.turns.acquire().await;
            transcoder.examine_as(video, input.clone()).await
        });
        match examined.await {
            Ok(Ok(dimensions)) => Ok(Some(dimensions)),
            Ok(Err(TranscodeError::Unsupported { reason })) => {
                Err(ApiError::new(Code::NotAVideo, reason))
            }
            Ok(Err(TranscodeError::Retry { .. })) | Err(_) => Ok(None),
        }
    }

    /// Returns up to `count` subtitle tracks; none if this node has no ffmpeg. Fails if it cannot read them now, because
    /// the stored file will not have them.
    pub(crate) async fn subtitles(
        &self,
        video: (&Path, Container),
        count: usize,
        scratch: &Path,
    ) -> Result<Vec<Subtitles>, ApiError> {
        let Some(demuxer) = self.decoder().demuxer() else {
            return Ok(Vec::new());
        };
        let read = time::timeout(6 * self.wait, async {
            let _turn = self.turns.acquire().await;
            demuxer.subtitles(video, count, scratch).await
        });
        let read = read.await.map_err(|it| it.to_string());
        read.and_then(|it| it.map_err(|it| it.to_string()))
            .map_err(|error| {
                if is_new_cause("subtitles") {
                    tracing::warn!(error, "the subtitles of an upload could not be read");
                }
                self.overloaded()
            })
    }

    /// Makes the cover of `video` at `output`: its first bright frame, or a drawn poster if that fails or takes too
    /// long. Also returns whether the cover is provisional, so that a job should try again.
    pub(crate) async fn make_cover(
        &self,
        video: &Path,
        clip: &Clip,
        output: &Path,
        seed: u64,
    ) -> Result<(Cover, bool), ApiError> {
        let waiting = QueueTimer::start(COVERS);
        let turn = time::timeout(self.wait, self.turns.acquire()).await;
        drop(waiting);
        if let Ok(turn) = turn {
            let report = self.decoder().make_cover(video, Some(clip), output).await;
            drop(turn);
            match report {
                Ok(CoverReport::Rejected(reason)) => return Err(rejected(&reason)),
                Ok(CoverReport::Clip {
                    cover: CoverOutcome::None(reason),
                    ..
                }) => {
                    tracing::debug!(%reason, "a video has no frame for a cover");
                }
                Ok(CoverReport::Clip { cover: outcome, .. }) => match read_cover(output).await {
                    Ok(cover) => return Ok((cover, !matches!(outcome, CoverOutcome::Made))),
                    Err(error) => tracing::warn!(%error, "a cover could not be read"),
                },
                Err(failure) if is_new_cause("covers") => {
                    tracing::warn!(%failure, "a cover could not be made");
                }
                Err(_) => {}
            }
        }
        Ok((self.poster(seed, clip.width, clip.height).await?, true))
    }

    /// Re-encodes the image at `input` as an avatar, using `output` as scratch space.
    pub(crate) async fn make_avatar(
        &self,
        input: &Path,
        output: &Path,
        icon_side: Option<u64>,
    ) -> Result<Cover, ApiError> {
        let waiting = QueueTimer::start(COVERS);
        let slot = time::timeout(self.wait, self.turns.acquire()).await;
        drop(waiting);
        let _slot = slot.map_err(|_| self.overloaded())?;
        let rejected = |reason: String| ApiError::invalid(Code::NotAnImage, "body", reason);
        match self.decoder().make_avatar(input, output, icon_side).await {
            Ok(Ok(())) => Ok(read_cover(output).await?),
            Ok(Err(invalid)) => Err(rejected(invalid.to_string())),
            // The limit of CPU time is below the timeout, so the decoder was waiting for a processor.
            Err(failure @ CoverWorkerError::TimedOut { .. }) => {
                if is_new_cause("avatars") {
                    tracing::warn!(%failure, "this machine is too busy to decode an avatar");
                }
                Err(Code::Overloaded.into())
            }
            Err(failure) if failure.is_due_to_input() => {
                if is_new_cause("avatars") {
                    tracing::warn!(%failure, "an avatar could not be decoded");
                }
                Err(rejected(
                    "the image could not be decoded: send a smaller JPEG or PNG".to_owned(),
                ))
            }
            Err(failure) => Err(std::io::Error::other(failure).into()),
        }
    }

    /// Validates the video at `input` and writes it to `output` without metadata; see [`media::clean_file`].
    pub(crate) async fn clean(&self, input: &Path, output: &Path) -> Result<Cleaned, ApiError> {
        let input = input.to_owned();
        let output = output.to_owned();
        self.parse(move || media::clean_file(&input, &output)).await
    }

    pub async fn avatar(&self, user: UserId) -> Result<Cover, ApiError> {
        self.avatars.get(user, &self.blocking).await
    }

    pub async fn background(&self, user: UserId) -> Result<Cover, ApiError> {
        self.backgrounds.get(user, &self.blocking).await
    }

    pub(crate) async fn poster(
        &self,
        seed: u64,
        width: u32,
        height: u32,
    ) -> Result<Cover, ApiError> {
        let draw = move || Cover::from(media::poster(seed, width, height));
        Ok(runtime::run(&self.blocking, draw).await?)
    }
}

impl From<Picture> for Cover {
    fn from(picture: Picture) -> Self {
        Self {
            content_type: picture.content_type,
            extension: picture.extension,
            bytes: picture.bytes.into(),
        }
    }
}

async fn acquire(parsers: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    let slot = Arc::clone(parsers).acquire_owned().await;
    slot.expect("the semaphore is never closed")
}

/// Rejects a file whose first [`SNIFF_BYTES`] show that it cannot become a video.
pub fn sniff(first: &[u8], can_convert: bool) -> Result<(), ApiError> {
    match media::sniff(first) {
        Err(reason) if !can_convert || Container::convertible(first, &reason).is_none() => {
            Err(rejected(&reason))
        }
        _ => Ok(()),
    }
}

pub(crate) fn rejected(reason: &InvalidVideo) -> ApiError {
    if let InvalidVideo::Unreadable { reason } = reason {
        tracing::error!(
            reason,
            "an upload cannot be read or written in the spool directory"
        );
        return Code::Internal.into();
    }
    ApiError::new(Code::NotAVideo, reason.to_string())
}

pub(crate) async fn read_cover(path: &Path) -> std::io::Result<Cover> {
    let mut bytes = Vec::new();
    let file = fs::File::open(path).await?;
    file.take(COVER_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .await?;
    if bytes.is_empty() || bytes.len() as u64 > COVER_BYTES_MAX {
        return Err(std::io::Error::other(format!(
            "a cover of {} bytes",
            bytes.len()
        )));
    }
    Ok(Cover {
        content_type: "image/jpeg",
        extension: "jpg",
        bytes: bytes.into(),
    })
}

/// Default pictures of one kind, each drawn when it is first requested.
struct DefaultPictures {
    draw: fn(u64) -> Picture,
    drawn: Arc<[OnceLock<Cover>]>,
}

impl DefaultPictures {
    fn new(draw: fn(u64) -> Picture) -> Self {
        Self {
            draw,
            drawn: (0..DEFAULTS).map(|_| OnceLock::new()).collect(),
        }
    }

    async fn get(
        &self,
        user: UserId,
        blocking: &Arc<dyn BlockingExecutor>,
    ) -> Result<Cover, ApiError> {
        // The low bits of an id are its slot, the others count. Both tell users apart.
        let seed = (user.0 ^ (user.0 >> model::id::SLOT_BITS)) % DEFAULTS;
        let place = usize::try_from(seed).expect("there are only a few");
        if let Some(cover) = self.drawn[place].get() {
            return Ok(cover.clone());
        }
        let draw = self.draw;
        let drawn = Arc::clone(&self.drawn);
        let cover = move || drawn[place].get_or_init(|| draw(seed).into()).clone();
        Ok(runtime::run(blocking, cover).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has one parser of each kind. `script` replaces all child processes.
    fn small(script: &str) -> Pictures {
        let worker = CoverWorker {
            ffmpeg: Some("/ffmpeg".into()),
            ffmpeg_problem: Some("the memory budget allows no media job".to_owned()),
            ..CoverWorker::new("/bin/sh", ["-c", script])
        };
        let memory = MemoryLimit {
            bytes: BYTES_PER_PARSER,
            ..MemoryLimit::NONE
        };
        let pool = Arc::new(runtime::ThreadPool);
        Pictures {
            wait: Duration::from_millis(100),
            ..Pictures::new(worker, &UploadOptions::default(), memory, pool)
        }
    }

    #[tokio::test]
    async fn caption_files_and_uploads_do_not_wait_for_each_other() {
        let pictures = small("exit 1");
        let file = Bytes::from("00:01,000 --> 00:02,000\na");
        let track = || pictures.parse_track(file.to_vec(), Trim::default());
        let upload = acquire(&pictures.video_parsers).await;
        let cues = pictures.parse_captions(file.clone()).await.unwrap();
        assert!(time::timeout(pictures.wait, track()).await.is_err());
        drop(upload);

        let _other = acquire(&pictures.caption_parsers).await;
        assert_eq!(track().await.unwrap(), cues);
        let error = pictures.parse_captions(file.clone()).await.unwrap_err();
        assert_eq!(error.code, Code::Overloaded);
    }

    #[tokio::test]
    async fn subtitles_that_cannot_be_read_now_are_not_lost() {
        for script in ["kill -9 $$", "exit 127", "exec sleep 600"] {
            let file = Path::new("/dev/null");
            let read = small(script)
                .subtitles((file, Container::MP4), 1, file)
                .await;
            assert_eq!(read.unwrap_err().code, Code::Overloaded, "{script}");
        }
    }

    #[tokio::test]
    async fn an_image_is_not_rejected_for_a_fault_of_the_machine() {
        for (script, timeout_ms, code) in [
            ("exec sleep 600", 10, Code::Overloaded),
            ("exit 71", 60_000, Code::Internal),
            ("kill -9 $$", 60_000, Code::NotAnImage),
        ] {
            let worker = CoverWorker {
                timeout: Duration::from_millis(timeout_ms),
                ..CoverWorker::new("/bin/sh", ["-c", script])
            };
            let pool = Arc::new(runtime::ThreadPool);
            let pictures =
                Pictures::new(worker, &UploadOptions::default(), MemoryLimit::NONE, pool);
            let file = Path::new("/dev/null");
            let made = pictures.make_avatar(file, file, None).await;
            assert_eq!(made.unwrap_err().code, code, "{script}");
        }
    }
}
