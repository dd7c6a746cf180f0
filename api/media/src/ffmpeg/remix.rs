//! Renders a remix: an upload, its *own part*, with the sound of another video, beside that video, or after it.
//!
//! Both files are read as for an ordinary transcode, and their sounds are mixed in the last encode. A remix of a sound
//! needs no other. For a duet or a stitch, the pictures of each file first become a tile, which `collage` joins.
//!
//! Times are in microseconds unless their names say otherwise.

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU8, Ordering};

use super::collage::{self, Collage, Joint, Tile};
use super::error::TranscodeError;
use super::ladder::{Codec, Purpose};
use super::mix::{Level, Mix, Sound};
use super::part::{Extent, Part, micros};
use super::plan::{Plan, Target};
use super::rendition::Rendition;
use super::timeline::{ROUNDING, Timeline};
use super::transcoder::{ScratchFile, Transcoder};

/// How an upload is combined with its source.
#[derive(Clone, Copy, Debug)]
pub struct Remix<'a> {
    /// In percent of the normalised amplitude, at most 100. At 0, the sound is not even decoded.
    pub own_volume: u8,
    /// Without one, the result has only the own part.
    pub source: Option<RemixSource<'a>>,
}

/// The video that a [`Remix`] uses.
#[derive(Clone, Copy, Debug)]
pub struct RemixSource<'a> {
    /// An absolute path.
    pub path: &'a Path,
    /// The file is a [`Rendition`] with H.264, so its pictures need no conversion.
    pub is_rendition: bool,
    pub kind: RemixKind,
    /// Where the used part begins. In a sound or a duet, this coincides with the start of [`Target::span_ms`].
    pub start_ms: u64,
    /// Like [`Remix::own_volume`].
    pub volume: u8,
}

/// What a [`Remix`] takes from its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemixKind {
    /// Only its sound, for as long as the own part lasts.
    Sound,
    /// Also its pictures, to the right of the own part. A shorter source freezes in silence.
    Duet,
    /// The part until `end_ms` or its end, but at least one frame. The own part follows, and sets the size.
    Stitch { end_ms: u64 },
}

/// The result of [`Transcoder::remix`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remixed {
    /// Its `source` has the duration of the result. In a duet or a stitch, it also has the size of the result.
    pub rendition: Rendition,
    /// When the own part begins. This is 0 except in a stitch.
    pub own_start_ms: u64,
}

/// One of the two files, and the frames that are used.
struct Side {
    part: Part,
    timeline: Timeline,
}

/// What all steps of a remix share.
struct Job<'a> {
    transcoder: &'a Transcoder,
    target: &'a Target,
    output: &'a Path,
    progress: &'a (dyn Fn(u8) + Sync),
    reported: AtomicU8,
}

impl Transcoder {
    /// Like [`Self::transcode`] for `input`, the own part of `remix`. [`Target::span_ms`] selects from `input`.
    ///
    /// # Errors
    /// As for [`Self::transcode`]. If the source is at fault, the reason says so.
    pub async fn remix(
        &self,
        input: &Path,
        remix: &Remix<'_>,
        target: &Target,
        output: &Path,
        progress: &(dyn Fn(u8) + Sync),
    ) -> Result<Remixed, TranscodeError> {
        let job = Job {
            transcoder: self,
            target,
            output,
            progress,
            reported: AtomicU8::new(0),
        };
        let span = micros(target.span_ms.start)..micros(target.span_ms.end);
        let level = Level::Volume(remix.own_volume);
        let part = self
            .read_part(input, &span, Extent::Whole, level, output)
            .await?;
        let timeline = part.timeline(&span)?;
        let own = Side { part, timeline };
        let is_used = |it: &RemixSource<'_>| it.kind != RemixKind::Sound || it.volume > 0;
        let Some(source) = remix.source.filter(is_used) else {
            return job.with_sound(own, None).await;
        };
        let start = micros(source.start_ms);
        // The own part may begin a little later than requested, with its next frame.
        let moved = (start + own.timeline.span.start - span.start).max(0);
        let simultaneous = moved..moved + own.timeline.duration();
        match source.kind {
            RemixKind::Sound => {
                let mut part = job.read_source(&source, &simultaneous).await?;
                job.with_sound(own, part.take_sound(&simultaneous)).await
            }
            RemixKind::Duet => job.duet(own, &source, simultaneous).await,
            RemixKind::Stitch { end_ms } => {
                let end = micros(end_ms).max(start + ROUNDING);
                job.stitch(own, &source, start..end).await
            }
        }
    }
}

impl Job<'_> {
    async fn with_sound(
        &self,
        mut own: Side,
        sound: Option<Sound>,
    ) -> Result<Remixed, TranscodeError> {
        let mix = Mix::new([own.take_sound(), sound]);
        let target = self.target.clone();
        let plan = Plan::new(
            own.part,
            own.timeline,
            target,
            Purpose::Largest,
            self.output,
        )
        .await?;
        let rendering = self
            .transcoder
            .render(plan, &mix, self.output, self.progress);
        Ok(Remixed {
            rendition: rendering.await?,
            own_start_ms: 0,
        })
    }

    async fn duet(
        &self,
        mut own: Side,
        source: &RemixSource<'_>,
        span: Range<i64>,
    ) -> Result<Remixed, TranscodeError> {
        let mut part = self.read_source(source, &span).await?;
        let mix = Mix::new([own.take_sound(), part.take_sound(&span)]);
        let size = collage::duet_tile_size(self.target.height_max);
        let left = self.own_tile(own, size.0).await?;
        let right = self.source_tile(part, source, &span, size.0).await?;
        let collage = Collage {
            tiles: [left, right],
            tile_size: size,
            joint: Joint::SideBySide,
        };
        Ok(Remixed {
            rendition: self.join(&collage, &mix).await?,
            own_start_ms: 0,
        })
    }

    async fn stitch(
        &self,
        mut own: Side,
        source: &RemixSource<'_>,
        span: Range<i64>,
    ) -> Result<Remixed, TranscodeError> {
        let mut part = self.read_source(source, &span).await?;
        // The own part begins with a frame of the result, so its sound must begin there too.
        let delay = collage::whole_frames(span.end.min(part.end) - span.start);
        let span = span.start..span.start + delay;
        let own_sound = own.take_sound().map(|it| Sound { delay, ..it });
        let mix = Mix::new([part.take_sound(&span), own_sound]);
        let second = self.own_tile(own, self.target.height_max).await?;
        let size = second.size;
        let height_max = self.target.height_max;
        let first = self.source_tile(part, source, &span, height_max).await?;
        let collage = Collage {
            tiles: [first, second],
            tile_size: size,
            joint: Joint::InTurn,
        };
        Ok(Remixed {
            rendition: self.join(&collage, &mix).await?,
            own_start_ms: delay.unsigned_abs().div_ceil(1_000),
        })
    }

    async fn read_source(
        &self,
        source: &RemixSource<'_>,
        span: &Range<i64>,
    ) -> Result<Part, TranscodeError> {
        let level = Level::Volume(source.volume);
        let extent = match source.is_rendition {
            true => Extent::Span,
            false => Extent::Whole,
        };
        let beside = self.output.with_added_extension("other");
        let reading = self
            .transcoder
            .read_part(source.path, span, extent, level, &beside);
        reading.await.map_err(blame_source)
    }

    async fn own_tile(&self, own: Side, height_max: u32) -> Result<Tile, TranscodeError> {
        self.convert(own, height_max, "own", 0..30).await
    }

    /// Returns the pictures of the source in `span`.
    async fn source_tile(
        &self,
        part: Part,
        source: &RemixSource<'_>,
        span: &Range<i64>,
        height_max: u32,
    ) -> Result<Tile, TranscodeError> {
        let start = span.start.min(part.end);
        let duration = span.end - span.start;
        if source.is_rendition {
            return Ok(Tile {
                path: source.path.to_owned(),
                _scratch: None,
                size: part.source.first.size,
                start,
                duration,
            });
        }
        // From the frame that is displayed at the start, which may be the last one.
        let frames = &part.packets.frames;
        let displayed = frames.partition_point(|it| *it <= span.start);
        let first = frames.get(displayed.saturating_sub(1)).copied();
        let first = first.ok_or_else(|| blame_source(TranscodeError::undecodable()))?;
        let needed = first.min(start)..span.end.max(first + 2 * ROUNDING);
        let timeline = part.timeline(&needed).map_err(blame_source)?;
        let start = start - timeline.span.start;
        let tile = self.convert(Side { part, timeline }, height_max, "other", 30..45);
        Ok(Tile {
            start,
            duration,
            ..tile.await.map_err(blame_source)?
        })
    }

    /// Encodes the pictures of `side` to a temporary file with the extension `name`, as `share` of the progress.
    async fn convert(
        &self,
        side: Side,
        height_max: u32,
        name: &str,
        share: Range<u8>,
    ) -> Result<Tile, TranscodeError> {
        let file = ScratchFile::beside(self.output, name);
        let target = Target {
            height_max,
            codec: Codec::H264,
            is_alternative: false,
            ..self.target.clone()
        };
        let mut plan = Plan::new(side.part, side.timeline, target, Purpose::Tile, &file.0).await?;
        let progress = |percent| self.report(&share, percent);
        self.transcoder
            .encode(&mut plan, &Mix::default(), &file.0, &progress)
            .await?;
        Ok(Tile {
            path: file.0.clone(),
            _scratch: Some(file),
            size: plan.size(),
            start: 0,
            duration: plan.timeline.duration(),
        })
    }

    async fn join(&self, collage: &Collage, mix: &Mix) -> Result<Rendition, TranscodeError> {
        let share = self.reported.load(Ordering::Relaxed)..100;
        let progress = |percent| self.report(&share, percent);
        self.transcoder
            .join(collage, mix, self.target, self.output, &progress)
            .await
    }

    /// Reports that `percent` of the step with this `share` of the work is done.
    fn report(&self, share: &Range<u8>, percent: u8) {
        let done = u16::from(share.end - share.start) * u16::from(percent) / 100;
        let total = u8::try_from(done).map_or(share.end, |it| share.start + it);
        if self.reported.fetch_max(total, Ordering::Relaxed) < total {
            (self.progress)(total);
        }
    }
}

impl Side {
    fn take_sound(&mut self) -> Option<Sound> {
        self.part.take_sound(&self.timeline.span)
    }
}

/// Replaces advice about the upload, which would not help.
fn blame_source(error: TranscodeError) -> TranscodeError {
    match error {
        TranscodeError::Unsupported { reason } => {
            tracing::info!(reason, "the source of a remix cannot be used");
            let reason = "the video that this remix uses cannot be decoded: remove it from the remix to keep your own part";
            TranscodeError::Unsupported {
                reason: reason.to_owned(),
            }
        }
        transient @ TranscodeError::Retry { .. } => transient,
    }
}
