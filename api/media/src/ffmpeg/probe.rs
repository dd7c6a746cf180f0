//! Examines a source with ffmpeg: its streams and first frame, and then the times of all its packets.
//!
//! All that ffmpeg prints is untrusted. Times are in microseconds.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::error::TranscodeError;
use super::jitter::{AudioFrames, Timing};
use super::log::ALPHA_TAG;
use super::sound::{Loudness, extraction_args};
use super::timeline::{ROUNDING, SECOND};
use super::transcoder::{Invocation, OutputAccess, Transcoder, in_background, input_args, words};
use crate::clip::VideoLimits;
use crate::inspect::Input;
use crate::invalid::InvalidVideo;
use crate::sandbox::ResourceLimits;

/// The filters that print what [`Frame::parse`] reads.
pub(super) const SHOW_FRAMES: &str = "settb=AVTB,showinfo=checksum=0";
/// No time in a video is further from zero: a week.
pub(super) const TIME_MAX: i64 = 7 * 86_400 * SECOND;
/// Bounds the memory for lists of frames.
pub(super) const FRAMES_MAX: usize = 4_000_000;
/// Of all audio streams together. Each takes up to 50 bytes of an argument, which Linux limits to 128 KiB.
const STRETCHES_MAX: usize = 2_000;
/// The decoders that may read a file which our parsers have not checked. An AVI file could name hundreds of others.
const DECODERS: &str = "h264,hevc,vp8,vp9,libvpx,libvpx-vp9,libdav1d,libaom-av1,mpeg1video,mpeg2video,mpeg4,msmpeg4,\
    msmpeg4v2,h263,mjpeg,gif,prores,dnxhd,dvvideo,rawvideo,qtrle,aac,aac_latm,ac3,eac3,mp2,mp2float,mp3,mp3float,\
    dca,wmav2,opus,libopus,vorbis,flac,alac,amrnb,amrwb,adpcm_ima_wav,adpcm_ima_qt,adpcm_ms,pcm_u8,pcm_s8,pcm_s16le,pcm_s16be,\
    pcm_s24le,pcm_s24be,pcm_s32le,pcm_s32be,pcm_f32le,pcm_f32be,pcm_f64le,pcm_f64be,pcm_alaw,pcm_mulaw,pcm_bluray";

/// The size, in pixels as displayed, and the duration of a video.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dimensions {
    pub width: u32,
    pub height: u32,
    pub duration_ms: u64,
}

/// A decoded, upright frame.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frame {
    pub(super) time: i64,
    /// With square pixels.
    pub(super) size: (u32, u32),
    pub(super) is_interlaced: bool,
    pub(super) has_alpha: bool,
}

/// A source, and what ffmpeg's description says about it.
pub(super) struct Source {
    pub(super) path: PathBuf,
    pub(super) input: Input,
    /// The description of the video stream.
    pub(super) video: String,
    /// The index and the description of each audio stream that is heard.
    pub(super) audio: Vec<(u32, String)>,
    pub(super) first: Frame,
    /// The picture is turned by a quarter before any filter sees it.
    pub(super) is_sideways: bool,
    /// Of the video stream and of each audio stream; see [`crate::mp4::pauses_us`].
    pauses: Vec<Vec<Range<i64>>>,
    pub(super) has_alpha: bool,
    /// If set, only the packets around this part are read, and their times count from its start.
    pub(super) window: Option<Range<i64>>,
}

#[derive(Default)]
struct Description {
    video: Option<String>,
    audio: Vec<(u32, String)>,
    has_alpha: bool,
    is_sideways: bool,
    /// What follows describes the output.
    is_complete: bool,
    first: Option<Frame>,
}

/// The packets of the video stream, which has the number 0, and of [`Source::audio`].
pub(super) struct Packets {
    time_bases: BTreeMap<u8, (i64, i64)>,
    /// The time of the first key frame. Earlier frames cannot be decoded.
    first_key: Option<i64>,
    /// The times of the frames that are shown, in ascending order.
    pub(super) frames: Vec<i64>,
    pub(super) spans: BTreeMap<u8, Range<i64>>,
    pub(super) loudness: Loudness,
    /// Of each of [`Source::audio`], if it was decoded.
    audio_frames: Vec<AudioFrames>,
}

impl Frame {
    pub(super) fn parse(line: &str) -> Option<Self> {
        let field = |name| line.split_once(name)?.1.split_whitespace().next();
        let pair = |name, separator| {
            let (first, second) = field(name)?.split_once(separator)?;
            Some((first.parse::<u32>().ok()?, second.parse::<u32>().ok()?))
        };
        let coded = pair(" s:", 'x')?;
        let pixel = pair(" sar:", '/')?;
        let format = field(" fmt:")?;
        Some(Self {
            time: field(" pts:")?
                .parse::<i64>()
                .ok()?
                .clamp(-TIME_MAX, TIME_MAX),
            size: crate::mp4::stretched(coded, (pixel.0.into(), pixel.1.into())).unwrap_or(coded),
            is_interlaced: field(" i:")? != "P",
            has_alpha: ["yuva", "gbrap", "argb", "rgba", "bgra"]
                .iter()
                .any(|it| format.starts_with(it)),
        })
    }
}

impl Description {
    fn read_line(&mut self, line: &str) -> Option<()> {
        self.first = self.first.or_else(|| Frame::parse(line));
        self.add_frame_colors(line);
        self.is_complete |= line.starts_with("Stream mapping");
        let line = (!self.is_complete).then(|| line.trim_start())?;
        self.has_alpha |=
            line == ALPHA_TAG && self.video.as_ref().is_some_and(|it| it.starts_with("vp"));
        self.is_sideways |= line.contains("rotation of") && line.ends_with("90.00 degrees");
        let stream = line.strip_prefix("Stream #0:")?;
        if let Some((_, video)) = stream
            .split_once(": Video: ")
            .filter(|it| !it.1.contains("(attached pic)"))
        {
            self.video.get_or_insert_with(|| video.to_owned());
        }
        let (_, audio) = stream.split_once(": Audio: ")?;
        // A transport stream may declare a stream without packets. One with another codec looks the same, and must fail.
        if audio.contains(" 0 channels") && has_decoder(audio) {
            return None;
        }
        let index = stream
            .split(|it: char| !it.is_ascii_digit())
            .next()?
            .parse()
            .ok()?;
        (self.audio.len() < 8).then(|| self.audio.push((index, audio.to_owned())))
    }

    /// ffmpeg 6.1 and 7.1 leave the colours that `ProRes` frames declare out of the description.
    fn add_frame_colors(&mut self, line: &str) -> Option<()> {
        let field = |name| line.split_once(name)?.1.split_whitespace().next();
        let matrix = field(" color_space:")?;
        let primaries = field(" color_primaries:")?;
        let transfer = field(" color_trc:")?;
        let video = self.video.as_mut()?;
        if video.starts_with("prores") && !video.contains("(tv, ") {
            *video = format!("{video} (tv, {matrix}/{primaries}/{transfer})");
        }
        Some(())
    }
}

impl Packets {
    /// Reads a line of the `framecrc` format.
    fn read_line(&mut self, line: &str) -> Option<()> {
        const DISCARDED: u8 = 4;
        self.loudness.read_line(line);
        AudioFrames::read_line(&mut self.audio_frames, line);
        if let Some(header) = line.strip_prefix("#tb ") {
            let (stream, base) = header.split_once(": ")?;
            let (numerator, denominator) = base.split_once('/')?;
            self.time_bases.insert(
                stream.parse().ok()?,
                (numerator.parse().ok()?, denominator.parse().ok()?),
            );
        }
        let mut fields = line.split(',').map(str::trim);
        let stream = fields.next()?.parse().ok()?;
        let (numerator, denominator) = *self.time_bases.get(&stream)?;
        let mut next = || {
            let ticks: i64 = fields.next()?.parse().ok()?;
            let time = ticks
                .checked_mul(numerator)?
                .checked_mul(SECOND)?
                .checked_div(denominator);
            time.filter(|it| (-TIME_MAX..TIME_MAX).contains(it))
        };
        let decoded = next();
        let shown = next();
        let duration = next().unwrap_or(0);
        let time = shown.or(decoded)?;
        let flags = fields.find_map(|it| u8::from_str_radix(it.strip_prefix("F=0x")?, 16).ok());
        let is_early = stream == 0 && time < *self.first_key.get_or_insert(time);
        if !is_early && flags.unwrap_or(0) & DISCARDED == 0 {
            let span = self.spans.entry(stream).or_insert(time..time);
            *span = span.start.min(time)..span.end.max(time + duration);
            self.frames
                .extend((stream == 0 && self.frames.len() < FRAMES_MAX).then_some(time));
        }
        Some(())
    }
}

impl Source {
    /// Returns the arguments that open the source, with `options` applied to it.
    pub(super) fn args(&self, options: &str) -> String {
        // ffmpeg's own decoders ignore the alpha channel of WebM.
        let decoder = match self.video.get(..3).filter(|_| self.has_alpha) {
            Some("vp8") => "-c:v libvpx",
            Some("vp9") => "-c:v libvpx-vp9",
            _ => "",
        };
        open_args(&self.input, &format!("{decoder} {options}"))
    }

    fn pauses(&self, stream: usize) -> &[Range<i64>] {
        self.pauses.get(stream).map_or(&[], Vec::as_slice)
    }

    /// Returns an expression that is not zero during a stream's pauses, which begin and end later by `offsets`.
    pub(super) fn is_paused(&self, stream: usize, offsets: [i64; 2]) -> String {
        let term = |it: &Range<i64>| {
            format!(
                "+between(t*{SECOND},{},{})",
                it.start + offsets[0],
                it.end + offsets[1]
            )
        };
        self.pauses(stream)
            .iter()
            .fold("0".to_owned(), |sum, it| sum + &term(it))
    }

    /// Returns when the source ends.
    pub(super) fn end(&self, packets: &Packets) -> Result<i64, TranscodeError> {
        // Some recorders give the last frame no duration.
        let last = packets.frames.last().map_or(0, |it| it + 2_000);
        let end = match &self.input {
            // The last packets may outlast the edit list.
            Input::Parsed(clip) if !clip.kind.is_matroska() => {
                clip.duration_ms.max(2).cast_signed() * 1_000
            }
            _ => packets.spans.values().map(|it| it.end).fold(last, i64::max),
        };
        let hours_max = VideoLimits::default().duration_ms_max / 3_600_000;
        match end.unsigned_abs() > hours_max * 3_600_000_000 {
            true => Err(InvalidVideo::TooLong { hours_max }.into()),
            false => Ok(end),
        }
    }

    /// Returns how much later the decoder's frames are than their packets, in a run without the audio streams. AVI has
    /// no presentation times, and a transport stream begins with the first of the streams in use.
    pub(super) fn decoder_shift(&self, packets: &Packets) -> i64 {
        let first = packets
            .frames
            .first()
            .filter(|_| matches!(self.input.kind().demuxer(), "avi" | "mpegts"));
        first.map_or(0, |packet| self.first.time - packet)
    }
}

/// Returns whether one of [`DECODERS`] reads the audio stream with this description.
fn has_decoder(description: &str) -> bool {
    let decoder = match description.split([' ', ',']).next().unwrap_or_default() {
        "dts" => "dca",
        "amr_nb" => "amrnb",
        "amr_wb" => "amrwb",
        codec => codec,
    };
    DECODERS.split(',').any(|it| it == decoder)
}

async fn pauses(path: &Path, input: &Input) -> Result<Vec<Vec<Range<i64>>>, TranscodeError> {
    if input.kind().is_matroska() || matches!(input, Input::Unparsed { .. }) {
        return Ok(Vec::new());
    }
    let path = path.to_owned();
    let pauses = in_background(move || crate::mp4::pauses_us(&path)).await?;
    pauses.ok_or_else(|| {
        TranscodeError::mismatch("an editor has changed its speed without encoding it")
    })
}

pub(super) fn open_args(input: &Input, options: &str) -> String {
    let pixels_max = VideoLimits::default().side_px_max.pow(2);
    match input {
        Input::Parsed(clip) => input_args(clip.kind, options),
        Input::Unparsed { kind, .. } => input_args(
            *kind,
            &format!("-codec_whitelist {DECODERS} -max_pixels {pixels_max} {options}"),
        ),
    }
}

/// Returns an invocation that decodes at most one group of frames, and sound.
pub(super) fn invocation(args: &str, output: OutputAccess) -> Invocation {
    let limits = ResourceLimits {
        memory_bytes: 4 << 30,
        cpu_s: 900,
        file_bytes: 2 << 30,
        niceness: 10,
    };
    Invocation {
        args: words(args),
        limits,
        output,
        readable: Vec::new(),
    }
}

async fn inspect_input(path: &Path) -> Result<Input, TranscodeError> {
    let path = path.to_owned();
    in_background(move || Input::inspect(&path)).await
}

impl Transcoder {
    /// Checks that ffmpeg can decode the first frame of `input`, an absolute path, and returns its dimensions.
    pub async fn examine(&self, input: &Path) -> Result<Dimensions, TranscodeError> {
        self.examine_as(input, inspect_input(input).await?).await
    }

    /// Like [`Self::examine`], for a file that is inspected already. This process does not parse it again.
    pub async fn examine_as(
        &self,
        path: &Path,
        input: Input,
    ) -> Result<Dimensions, TranscodeError> {
        let source = self.open_as(path, input).await?;
        let end = source.end(&self.packets(&source, None).await?)?;
        let (width, height) = source.first.size;
        Ok(Dimensions {
            width,
            height,
            duration_ms: end.unsigned_abs() / 1_000,
        })
    }

    pub(super) async fn open(&self, path: &Path) -> Result<Source, TranscodeError> {
        self.open_as(path, inspect_input(path).await?).await
    }

    async fn open_as(&self, path: &Path, input: Input) -> Result<Source, TranscodeError> {
        // Without `-map`, ffmpeg prefers the largest track.
        let args = format!(
            "{} -map 0:V:0 -vf {SHOW_FRAMES} -frames:v 1 -f null -",
            open_args(&input, "")
        );
        let mut found = Description::default();
        let invocation = invocation(&args, OutputAccess::None);
        let ran = self
            .run_job(&invocation, [path; 2], |line| _ = found.read_line(line))
            .await;
        let (video, first) = match (ran, found.video, found.first) {
            (Err(transient @ TranscodeError::Retry { .. }), ..) => return Err(transient),
            (Ok(()), Some(video), Some(first)) => (video, first),
            (_, None, _) if !found.audio.is_empty() => {
                return Err(InvalidVideo::NoVideoTrack.into());
            }
            _ => {
                return Err(match input {
                    Input::Unparsed { reason, .. } => reason.into(),
                    Input::Parsed(_) => TranscodeError::undecodable(),
                });
            }
        };
        let mut audio = found.audio;
        // Cleaning has dropped such tracks from a parsed file. If no other track remains, the transcode must fail.
        if matches!(input, Input::Unparsed { .. }) && audio.iter().any(|it| has_decoder(&it.1)) {
            audio.retain(|it| has_decoder(&it.1));
        }
        // ffmpeg calls the enabled tracks of a MOV default. In other containers, audio tracks are alternatives.
        let is_default = |it: &(u32, String)| it.1.contains("(default)");
        audio.sort_by_key(|it| !is_default(it));
        let mixed = audio
            .iter()
            .filter(|it| input.kind().demuxer() == "mov" && is_default(it))
            .count();
        audio.truncate(mixed.max(1));
        let pauses = pauses(path, &input).await?;
        // Chromium's recorder declares an alpha channel even if no frame has one.
        let is_opaque = matches!(&input, Input::Parsed(clip) if !clip.has_hidden_content);
        Ok(Source {
            is_sideways: found.is_sideways,
            pauses,
            path: path.to_owned(),
            input,
            video,
            audio,
            first,
            has_alpha: (found.has_alpha && !is_opaque) || first.has_alpha,
            window: None,
        })
    }

    /// Lists the packets. With `sound`, also writes that part of the audio, in that channel layout, to that file.
    pub(super) async fn packets(
        &self,
        source: &Source,
        sound: Option<(&Range<i64>, &str, &Path)>,
    ) -> Result<Packets, TranscodeError> {
        let exact = vec![Timing::Exact; source.audio.len()];
        let tracks = AudioFrames::tracks(source.audio.len());
        let mut packets = self.list_packets(source, sound, &exact, tracks).await?;
        let tracks = std::mem::take(&mut packets.audio_frames);
        let timings: Vec<_> = in_background(move || {
            let timing = |it: &AudioFrames| it.timing(STRETCHES_MAX / tracks.len());
            Ok(tracks.iter().map(timing).collect())
        })
        .await?;
        // Only decoding all sound shows whether its timestamps have gaps, jitter or drift.
        if timings == exact {
            return Ok(packets);
        }
        drop(packets);
        self.list_packets(source, sound, &timings, Vec::new()).await
    }

    /// Runs ffmpeg once. The decoded frames of a track are collected only if it is among `audio_frames`.
    async fn list_packets(
        &self,
        source: &Source,
        sound: Option<(&Range<i64>, &str, &Path)>,
        timings: &[Timing],
        audio_frames: Vec<AudioFrames>,
    ) -> Result<Packets, TranscodeError> {
        let audio: String = source
            .audio
            .iter()
            .map(|(index, _)| format!(" -map 0:{index}"))
            .collect();
        let seek = |it: &Range<i64>| format!("-ss {}us -t {}us", it.start, it.end - it.start);
        let seek = source.window.as_ref().map(seek).unwrap_or_default();
        let listing = format!(
            "{} -map 0:V:0 {audio} -c copy -f framecrc pipe:1",
            source.args(&seek)
        );
        let (invocation, output) = match sound.filter(|_| !audio.is_empty()) {
            Some((span, layout, file)) => {
                // A packet that begins before a pause can reach into it.
                let muted =
                    (1..=source.audio.len()).map(|it| source.is_paused(it, [-SECOND / 20, 0]));
                let extraction = extraction_args(span, layout, timings.iter().zip(muted));
                let args = format!("{listing} {audio} {extraction}");
                (invocation(&args, OutputAccess::ByPath), file)
            }
            None => (invocation(&listing, OutputAccess::None), &*source.path),
        };
        let mut packets = Packets {
            time_bases: BTreeMap::new(),
            first_key: None,
            frames: Vec::new(),
            spans: BTreeMap::new(),
            loudness: Loudness::SILENT,
            audio_frames,
        };
        self.run_job(&invocation, [&source.path, output], |line| {
            _ = packets.read_line(line);
        })
        .await?;
        packets.frames.sort_unstable();
        packets.frames.dedup();
        packets.frames.retain(|time| {
            !source
                .pauses(0)
                .iter()
                .any(|it| it.contains(&(time + ROUNDING)))
        });
        Ok(packets)
    }
}
