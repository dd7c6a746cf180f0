//! Checks every element of a file, and derives its metadata.

use std::fs::File;
use std::ops::Range;

use super::ebml::{Block, Elements, float, letters, number, parts, vint};
use super::track::VideoTrack;
use super::{id, parameter_sets};
use crate::clip::{Clip, VideoLimits, check};
use crate::container::Container;
use crate::invalid::InvalidVideo;
use crate::movie::{CodedPicture, Movie};

/// Some seconds: enough to find a picture that is not dark.
const OPENING_PICTURES_MAX: usize = 600;

/// Returns the document type of a Matroska file, such as `webm`; `None` for other files.
pub(crate) fn doc_type(first: &[u8]) -> Option<&[u8]> {
    let (size, header) = vint(first.strip_prefix(&id::HEADER.to_be_bytes())?)?;
    let size = usize::try_from(size).map_or(header.len(), |size| size.min(header.len()));
    let mut parts = parts(&header[..size]).map_while(Result::ok);
    let named = parts.find(|(id, _)| *id == id::DOC_TYPE);
    Some(named.map_or(&b"matroska"[..], |(_, name)| letters(name)))
}

/// Reads the elements of a file, checks that it is complete, and returns the movie.
pub(crate) fn read(
    file: &mut File,
    kind: Container,
    limits: &VideoLimits,
) -> Result<Movie, InvalidVideo> {
    let scan = SegmentScan::read(file, limits)?;
    let duration_ms = scan.duration_ms();
    let opening = scan.opening();
    let track = match (scan.track, scan.rejection) {
        (Some(track), _) => track,
        (None, Some(rejection)) => return Err(rejection),
        (None, None) => return Err(InvalidVideo::NoVideoTrack),
    };
    if scan.pictures == 0 {
        return Err(InvalidVideo::corrupt("its video track is empty"));
    }
    let mut codec = track.codec.to_owned();
    let mut avc = None;
    if codec == "avc1"
        && !track.is_packed
        && let Some(parameters) = parameter_sets::parameters(file, &track.private, opening.first())?
    {
        codec.push_str(&parameters.profile());
        avc = (!scan.is_laced).then(|| parameters.avc()).transpose()?;
    }
    let (width, height) = track.display.turned_size();
    let clip = Clip {
        kind,
        codec,
        width,
        height,
        duration_ms,
        is_faststart: true,
        plays_everywhere: false,
        // Chromium's recorder declares an alpha channel even if no frame has one.
        has_hidden_content: track.has_alpha && scan.has_additions,
    };
    check(&clip, limits)?;
    Ok(Movie {
        clip,
        orientation: track.display.orientation,
        shown: track.display.shown,
        avc,
        color: track.display.color,
        opening,
    })
}

/// Visits the body of each `Tags` element, up to where the file is truncated or corrupt.
pub(crate) fn visit_tags(
    file: &mut File,
    limits: &VideoLimits,
    mut visit: impl FnMut(Range<u64>),
) -> Result<(), InvalidVideo> {
    let mut elements = Elements::new(file, limits)?;
    let mut walk = || {
        while let Some((id, size)) = elements.next()? {
            match (id, size) {
                (id::SEGMENT, _) | (id::CLUSTER, None) => continue,
                (id::TAGS, _) => visit(elements.at..elements.end(size)?),
                _ => {}
            }
            elements.skip(size)?;
        }
        Ok(())
    };
    match walk() {
        Err(error @ InvalidVideo::Unreadable { .. }) => Err(error),
        _ => Ok(()),
    }
}

#[derive(Default)]
pub(super) struct SegmentScan {
    pub(super) tick_ns: u64,
    /// In ticks; 0 if the file does not say, as in browsers' live recordings.
    pub(super) duration: f64,
    pub(super) track: Option<VideoTrack>,
    /// The body of the `Tracks` element that contains `track`.
    pub(super) tracks_body: Vec<u8>,
    /// Why a video track was skipped.
    rejection: Option<InvalidVideo>,
    /// Time of the open cluster, in ticks.
    cluster: u64,
    /// Times of the earliest and the latest picture, in ticks.
    pub(super) times: Option<(u64, u64)>,
    /// Time of the latest picture or piece of sound, in ticks.
    pub(super) last: u64,
    pub(super) pictures: u64,
    /// Some blocks hold more than one picture.
    pub(super) is_laced: bool,
    /// Some blocks have additions, where VP8 and VP9 store an alpha channel.
    has_additions: bool,
    /// The first pictures and their times in ticks.
    opening: Vec<(u64, Block)>,
}

impl SegmentScan {
    fn new() -> Self {
        Self {
            tick_ns: 1_000_000,
            ..Self::default()
        }
    }

    pub(super) fn read(file: &mut File, limits: &VideoLimits) -> Result<Self, InvalidVideo> {
        let mut scan = Self::new();
        let mut elements = Elements::new(file, limits)?;
        let mut segment_end = u64::MAX;
        while let Some((id, size)) = elements.next()? {
            if id == id::SEGMENT {
                segment_end = elements.open_end(size)?;
            } else {
                scan.element(&mut elements, id, size)?;
            }
            // Bytes behind a complete video are harmless.
            if elements.at >= segment_end && scan.pictures > 0 {
                break;
            }
        }
        Ok(scan)
    }

    /// Handles an element that was just opened.
    fn element(
        &mut self,
        elements: &mut Elements<'_>,
        id: u32,
        size: Option<u64>,
    ) -> Result<(), InvalidVideo> {
        match id {
            id::CLUSTER => {
                elements.open_end(size)?;
            }
            id::INFO => self.info(&elements.body(size)?)?,
            id::TRACKS if self.track.is_none() => {
                let body = elements.body(size)?;
                self.tracks(&body)?;
                self.tracks_body = body;
            }
            id::CLUSTER_TIME => self.cluster = number(&elements.body(size)?),
            id::SIMPLE_BLOCK => {
                if let Some(block) = elements.block(size)? {
                    self.block(block);
                }
            }
            id::BLOCK_GROUP => {
                if let Some(block) = self.group(elements, size)? {
                    self.block(block);
                }
            }
            _ => elements.skip(size)?,
        }
        Ok(())
    }

    fn info(&mut self, body: &[u8]) -> Result<(), InvalidVideo> {
        for part in parts(body) {
            match part? {
                (id::TICK_NS, value) => self.tick_ns = number(value),
                (id::DURATION, value) => self.duration = float(value),
                _ => {}
            }
        }
        Ok(())
    }

    /// Players show the first video track that they can play, and ignore its flags.
    fn tracks(&mut self, body: &[u8]) -> Result<(), InvalidVideo> {
        for part in parts(body) {
            let (id::TRACK, entry) = part? else {
                continue;
            };
            if self.track.is_some() {
                break;
            }
            match VideoTrack::parse(entry) {
                Ok(track) => self.track = track,
                Err(codec @ InvalidVideo::Codec { .. }) => {
                    self.rejection.get_or_insert(codec);
                }
                Err(other) => return Err(other),
            }
        }
        Ok(())
    }

    /// Returns the block of a group. It is a keyframe if the group refers to no other block.
    fn group(
        &mut self,
        elements: &mut Elements<'_>,
        size: Option<u64>,
    ) -> Result<Option<Block>, InvalidVideo> {
        let end = elements.end(size)?;
        let mut block = None;
        let mut is_key = true;
        while elements.at < end
            && let Some((id, size)) = elements.next()?
        {
            match id {
                id::BLOCK => block = elements.block(size)?,
                id::REFERENCE => {
                    is_key = false;
                    elements.skip(size)?;
                }
                id::BLOCK_ADDITIONS => {
                    self.has_additions = true;
                    elements.skip(size)?;
                }
                _ => elements.skip(size)?,
            }
        }
        Ok(block.map(|block| Block { is_key, ..block }))
    }

    fn block(&mut self, block: Block) {
        let time = self.cluster.saturating_add_signed(block.time.into());
        self.last = self.last.max(time);
        let number = self.track.as_ref().map(|track| track.number);
        if number != Some(block.track) {
            return;
        }
        self.pictures += 1;
        self.is_laced |= block.is_laced;
        let (first, last) = self.times.unwrap_or((time, time));
        self.times = Some((first.min(time), last.max(time)));
        let is_wanted = block.bytes > 0 && (block.is_key || !self.opening.is_empty());
        if is_wanted && self.opening.len() < OPENING_PICTURES_MAX {
            self.opening.push((time, block));
        }
    }

    fn duration_ms(&self) -> u64 {
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "floats saturate"
        )]
        let ticks = if self.duration > 0.0 {
            self.duration as u64
        } else {
            self.times.map_or(0, |(first, last)| last - first)
        };
        let duration_ms = u128::from(ticks) * u128::from(self.tick_ns) / 1_000_000;
        u64::try_from(duration_ms).unwrap_or(u64::MAX)
    }

    fn opening(&self) -> Vec<CodedPicture> {
        let first = self.opening.iter().map(|(time, _)| *time).min();
        let shown_us = |time: u64| {
            let ticks = u128::from(time - first.unwrap_or(time));
            i64::try_from(ticks * u128::from(self.tick_ns) / 1000).unwrap_or(i64::MAX)
        };
        let coded = |(time, block): &(u64, Block)| CodedPicture {
            at: block.at,
            bytes: block.bytes,
            shown_us: shown_us(*time),
            is_key: block.is_key,
        };
        self.opening.iter().map(coded).collect()
    }
}
