//! Extracts a cover with ffmpeg.

use std::path::Path;
use std::time::{Duration, Instant};

use tokio::io::AsyncReadExt;

use super::error::TranscodeError;
use super::filters::{ColorCorrection, CoverFilters};
use super::log::video_stream;
use super::tone_map::{TableFile, Transfer};
use super::transcoder::{
    INPUT, Invocation, OutputAccess, Transcoder, input_args, inspect_in_background, words,
};
use crate::clip::Clip;
use crate::cover_outcome::CoverOutcome;
use crate::sandbox::ResourceLimits;

/// The timeout of a cover that no request is waiting for.
const JOB_TIMEOUT: Duration = Duration::from_secs(300);

struct CoverRequest<'a> {
    clip: &'a Clip,
    at_ms: Option<u64>,
    files: [&'a Path; 2],
    deadline: Instant,
}

impl Transcoder {
    /// Writes a JPEG of at most 540x960 to `output`, within five minutes. Both paths must be absolute.
    ///
    /// The cover is the frame that is displayed at `at_ms`, or the last frame if the video is shorter. For `None`,
    /// it is the first frame, or the first bright one if the video fades in. Dropping the future kills ffmpeg.
    pub async fn cover(
        &self,
        input: &Path,
        at_ms: Option<u64>,
        output: &Path,
    ) -> Result<(), TranscodeError> {
        let clip = inspect_in_background(input).await?;
        let made = self.cover_within(&clip, at_ms, [input, output], JOB_TIMEOUT);
        match made.await? {
            CoverOutcome::Made => Ok(()),
            _ => Err(TranscodeError::retry(
                "the colour correction did not finish",
            )),
        }
    }

    /// Writes the JPEG or PNG `cover` as a JPEG of at most 270x480, or 480 pixels
    /// wide in landscape. Both paths must be absolute.
    pub async fn thumbnail(&self, cover: &Path, output: &Path) -> Result<(), TranscodeError> {
        let format = if is_jpeg(cover).await {
            "jpeg_pipe"
        } else {
            "png_pipe"
        };
        let invocation = Invocation {
            args: words(&format!(
                "-nostdin -hide_banner -nostats -filter_threads 1 -threads 1 -f {format} -i {INPUT} \
                 -vf scale='min(if(gt(a,1),480,270),iw)':'min(480,ih)':force_original_aspect_ratio=decrease \
                 -pix_fmt yuvj420p -frames:v 1 -threads 1 -q:v 8 -f image2pipe -c:v mjpeg pipe:1"
            )),
            limits: ResourceLimits {
                memory_bytes: 2 << 30,
                ..ResourceLimits::default()
            },
            output: OutputAccess::Stdout,
            readable: Vec::new(),
        };
        self.run(&invocation, [cover, output], JOB_TIMEOUT, |_| {})
            .await?;
        is_jpeg(output)
            .await
            .then_some(())
            .ok_or_else(TranscodeError::undecodable)
    }

    /// Returns `Made` or `Uncorrected`. ffmpeg runs a second time if the first run fails (then with the simplest
    /// filters), or if it shows that the colours need a correction.
    pub(crate) async fn cover_within(
        &self,
        clip: &Clip,
        at_ms: Option<u64>,
        files: [&Path; 2],
        timeout: Duration,
    ) -> Result<CoverOutcome, TranscodeError> {
        let request = CoverRequest {
            clip,
            at_ms: at_ms.map(|at_ms| at_ms.min(clip.duration_ms)),
            files,
            deadline: Instant::now() + timeout,
        };
        let video = match self.extract(&request, CoverFilters::First).await {
            Ok(video) => video,
            Err(TranscodeError::Unsupported { .. }) => {
                let plain = self.extract(&request, CoverFilters::Plain).await;
                return plain.map(|_| CoverOutcome::Made);
            }
            Err(transient) => return Err(transient),
        };
        let output = files[1];
        let table = match Transfer::of(&video) {
            Some(transfer) => Some(TableFile::beside(output, transfer).await?),
            None => None,
        };
        let filters = match (&table, ColorCorrection::needed(&video, clip.height)) {
            (Some(table), _) => CoverFilters::ToneMapped(table),
            (None, Some(colors)) => CoverFilters::Recolored(colors),
            (None, None) => return Ok(CoverOutcome::Made),
        };
        let first = tokio::fs::read(output).await;
        let first = first.map_err(TranscodeError::retry)?;
        let outcome = match self.extract(&request, filters).await {
            Ok(_) => return Ok(CoverOutcome::Made),
            // This ffmpeg lacks a filter, so a retry would not help.
            Err(TranscodeError::Unsupported { .. }) => CoverOutcome::Made,
            Err(TranscodeError::Retry { .. }) => CoverOutcome::Uncorrected,
        };
        let restored = tokio::fs::write(output, first).await;
        restored.map(|()| outcome).map_err(TranscodeError::retry)
    }

    /// Runs ffmpeg once, and returns its description of the video stream.
    async fn extract(
        &self,
        request: &CoverRequest<'_>,
        filters: CoverFilters<'_>,
    ) -> Result<String, TranscodeError> {
        let timeout = request.deadline.saturating_duration_since(Instant::now());
        let seek = match request.at_ms {
            Some(at_ms) => format!("-noaccurate_seek -ss {at_ms}ms"),
            None => "-ss 0".to_owned(),
        };
        // Without `-map`, ffmpeg takes the track that players show.
        let mut args = words(&input_args(request.clip.kind, &seek));
        args.extend(["-vf".to_owned(), filters.text(request.at_ms.is_some())]);
        args.extend(words(
            "-frames:v 1 -threads 1 -q:v 4 -f image2pipe -c:v mjpeg pipe:1",
        ));
        let invocation = Invocation {
            args,
            limits: ResourceLimits {
                // ffmpeg maps much more memory than it uses.
                memory_bytes: 2 << 30,
                cpu_s: timeout.as_secs() + 1,
                ..ResourceLimits::default()
            },
            output: OutputAccess::Stdout,
            readable: match filters {
                CoverFilters::ToneMapped(table) => vec![table.file.0.clone()],
                _ => Vec::new(),
            },
        };
        let mut video = None;
        let on_line = |line: &str| video = video.take().or_else(|| video_stream(line));
        self.run(&invocation, request.files, timeout, on_line)
            .await?;
        match is_jpeg(request.files[1]).await {
            true => Ok(video.unwrap_or_default()),
            false => Err(TranscodeError::undecodable()),
        }
    }
}

async fn is_jpeg(path: &Path) -> bool {
    let mut first = [0; 3];
    match tokio::fs::File::open(path).await {
        Ok(mut file) => file.read_exact(&mut first).await.is_ok() && first == [0xff, 0xd8, 0xff],
        Err(_) => false,
    }
}
