//! HLS playlists (RFC 8216) over the stored renditions, and the names of their files.
//!
//! All names begin with `{id}-hls.`, beside the video's other files, so one prefix purges them all from a CDN. A
//! segment's name contains its byte range, so serving it needs no index. For the other rules, see
//! `docs/decisions/0096-hls-playlists-are-derived-from-the-stored-files.md`.
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use media::Segment;
use model::id::VideoId;
use model::video::details::Track;
use model::video::media::{Fragments, Media, Rendition, tag};
use parking_lot::Mutex;

use crate::delivery::slice::MediaFile;

pub const CONTENT_TYPE: &str = "application/vnd.apple.mpegurl";
const HEADER: &str = "#EXTM3U\n#EXT-X-VERSION:6\n";
/// About 2 MB, or 28 hours of renditions.
const CACHED_SEGMENTS_MAX: usize = 50_000;

/// What follows `{id}-hls.` in a file's name. Renditions are named by their [`tag`], and captions by their language.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Name<'a> {
    Multivariant,
    Media(u64, Content),
    /// A segment or an initialization segment: these bytes of a rendition.
    Part(u64, Range<u64>),
    Subtitles(&'a str),
    Cues(&'a str),
}

/// What the playlist of a rendition lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    Segments,
    /// For previews while the viewer seeks.
    KeyFrames,
}

/// A rendition with its segments, of which there is at least one.
pub struct Variant<'a> {
    pub rendition: &'a Rendition,
    pub fragments: &'a Fragments,
    pub segments: Arc<[Segment]>,
}

/// Writes the playlists of one video. Their URLs are relative, so they work at any node and through a CDN.
pub struct Playlists<'a> {
    pub video: VideoId,
    /// Empty, or a verified signature with its `?`. Players do not pass a playlist's query on.
    pub query: &'a str,
    /// The segments of the largest rendition. All playlists have their durations, or Shaka misses the end.
    pub timeline: &'a [Segment],
}

/// The segments of recently played renditions. It is emptied when it is full.
#[derive(Default)]
pub struct SegmentCache(Mutex<Cached>);

#[derive(Default)]
struct Cached {
    by_version: BTreeMap<[u8; 32], Arc<[Segment]>>,
    segments: usize,
    repairs: u64,
}

/// Returns the renditions that HLS offers, the largest first. Chromium rejects a playlist with both AV1 and H.264.
pub fn renditions(media: Option<&Media>) -> impl Iterator<Item = (&Rendition, &Fragments)> {
    let all = media.into_iter().flat_map(|it| &it.renditions);
    all.filter(|it| !it.is_av1())
        .filter_map(|it| Some((it, it.fragments.as_ref()?)))
}

impl<'a> Name<'a> {
    /// Parses a whole file name, of which it ignores the part before the first dot.
    pub fn parse(file: &'a str) -> Option<Self> {
        let hex = |tag: &str| u64::from_str_radix(tag, 16).ok();
        Some(match Vec::from_iter(file.splitn(4, '.').skip(1))[..] {
            ["m3u8"] => Self::Multivariant,
            ["captions", language, "m3u8"] => Self::Subtitles(language),
            ["captions", language, "vtt"] => Self::Cues(language),
            [tag, "m3u8"] => Self::Media(hex(tag)?, Content::Segments),
            [tag, "keys", "m3u8"] => Self::Media(hex(tag)?, Content::KeyFrames),
            [tag, bytes, "mp4"] => {
                let (start, end) = bytes.split_once('-')?;
                Self::Part(hex(tag)?, start.parse().ok()?..end.parse().ok()?)
            }
            _ => return None,
        })
    }
}

impl Playlists<'_> {
    /// Returns the playlist of playlists. `variants` are in descending order of size.
    pub fn multivariant(&self, variants: &[Variant<'_>], tracks: &[Track]) -> String {
        let mut text = format!("{HEADER}#EXT-X-INDEPENDENT-SEGMENTS\n");
        for Track {
            language,
            is_automatic,
            ..
        } in tracks
        {
            let url = self.url(Name::Subtitles(language));
            let origin = if *is_automatic {
                ",CHARACTERISTICS=\"public.machine-generated\""
            } else {
                ""
            };
            text += &format!(
                "#EXT-X-MEDIA:TYPE=SUBTITLES,GROUP-ID=\"captions\",NAME=\"{language}\",LANGUAGE=\"{language}\",\
                 DEFAULT=NO,AUTOSELECT=YES{origin},URI=\"{url}\"\n"
            );
        }
        let subtitles = if tracks.is_empty() {
            ""
        } else {
            ",SUBTITLES=\"captions\""
        };
        let mut key_frames = String::new();
        // Apple's players start with the first variant, so that is the smallest.
        for variant in variants.iter().rev().filter(|it| self.is_aligned(it)) {
            let url = |content| self.url(Name::Media(tag(&variant.rendition.file), content));
            // The last segment may be a single frame of any duration.
            let whole = &variant.segments[..variant.segments.len().max(2) - 1];
            let frame_rate = thousandths(whole.iter().map(|it| it.millihertz).fold(1, u64::max));
            text += &format!(
                "#EXT-X-STREAM-INF:{},FRAME-RATE={frame_rate},CLOSED-CAPTIONS=NONE{subtitles}\n{}\n",
                self.attributes(variant, Content::Segments),
                url(Content::Segments),
            );
            key_frames += &format!(
                "#EXT-X-I-FRAME-STREAM-INF:{},URI=\"{}\"\n",
                self.attributes(variant, Content::KeyFrames),
                url(Content::KeyFrames),
            );
        }
        text + &key_frames
    }

    /// Returns the playlist of one rendition; `None` if its key frames are not those of the largest.
    pub fn media(&self, variant: &Variant<'_>, content: Content) -> Option<String> {
        let url = |bytes| self.url(Name::Part(tag(&variant.rendition.file), bytes));
        let kind = match content {
            Content::Segments => "#EXT-X-INDEPENDENT-SEGMENTS",
            Content::KeyFrames => "#EXT-X-I-FRAMES-ONLY",
        };
        let init = url(variant.fragments.init_start..variant.fragments.index.start);
        let mut body = format!("{kind}\n#EXT-X-MAP:URI=\"{init}\"\n");
        for (bytes, duration_ms) in self.parts(variant, content) {
            body += &format!("#EXTINF:{},\n{}\n", thousandths(duration_ms), url(bytes));
        }
        self.is_aligned(variant)
            .then(|| complete(self.target_s(), &body))
    }

    /// Returns a playlist with all captions in `language` as one segment.
    pub fn subtitles(&self, language: &str) -> String {
        let duration_ms: u64 = self.durations_ms().sum();
        let duration = thousandths(duration_ms);
        let url = self.url(Name::Cues(language));
        complete(
            duration_ms.div_ceil(1_000),
            &format!("#EXTINF:{duration},\n{url}\n"),
        )
    }

    fn url(&self, name: Name<'_>) -> String {
        let name = match name {
            Name::Multivariant => "m3u8".to_owned(),
            Name::Media(tag, Content::Segments) => format!("{tag:012x}.m3u8"),
            Name::Media(tag, Content::KeyFrames) => format!("{tag:012x}.keys.m3u8"),
            Name::Part(tag, Range { start, end }) => format!("{tag:012x}.{start}-{end}.mp4"),
            Name::Subtitles(language) => format!("captions.{language}.m3u8"),
            Name::Cues(language) => format!("captions.{language}.vtt"),
        };
        format!("{}-hls.{name}{}", self.video, self.query)
    }

    fn is_aligned(&self, variant: &Variant<'_>) -> bool {
        variant.segments.len() == self.timeline.len()
    }

    fn durations_ms(&self) -> impl Iterator<Item = u64> {
        self.timeline.iter().map(|it| it.duration_ms.max(1))
    }

    fn target_s(&self) -> u64 {
        (self.durations_ms().fold(500, u64::max) + 500) / 1_000
    }

    /// Returns the bytes and the milliseconds of each entry of a playlist.
    fn parts(&self, variant: &Variant<'_>, content: Content) -> Vec<(Range<u64>, u64)> {
        let bytes = variant.segments.iter().map(|it| match content {
            Content::Segments => it.bytes.clone(),
            Content::KeyFrames => it.bytes.start..it.key_frame_end,
        });
        bytes.zip(self.durations_ms()).collect()
    }

    fn attributes(&self, variant: &Variant<'_>, content: Content) -> String {
        let parts = self.parts(variant, content);
        let target_s = self.target_s();
        let ms = |run: &[(Range<u64>, u64)]| run.iter().map(|it| it.1).sum::<u64>();
        let rate = |run: &[(Range<u64>, u64)]| {
            let bytes: u64 = run.iter().map(|it| it.0.end - it.0.start).sum();
            (bytes * 8_000).div_ceil(ms(run))
        };
        // As RFC 8216 defines the peak, a short last segment counts only together with its predecessor.
        let runs = parts.windows(1).chain(parts.windows(2));
        let runs = runs.filter(|it| ms(it) >= target_s * 500);
        let average = rate(&parts);
        let peak = runs.map(rate).fold(average, u64::max);
        let codecs = variant.fragments.codecs.as_str();
        let codecs = match content {
            Content::Segments => codecs,
            Content::KeyFrames => codecs.split_once(',').map_or(codecs, |it| it.0),
        };
        let Rendition { width, height, .. } = variant.rendition;
        format!(
            "BANDWIDTH={peak},AVERAGE-BANDWIDTH={average},CODECS=\"{codecs}\",RESOLUTION={width}x{height}"
        )
    }
}

impl SegmentCache {
    /// `repairs` is the node's current count of repaired files. What was read before a repair may be wrong.
    pub fn get(&self, file: &MediaFile, repairs: u64) -> Option<Arc<[Segment]>> {
        let mut cached = self.0.lock();
        if cached.repairs != repairs {
            *cached = Cached {
                repairs,
                ..Cached::default()
            };
        }
        cached.by_version.get(&file.version()).cloned()
    }

    pub fn insert(&self, file: &MediaFile, segments: &Arc<[Segment]>) {
        let mut cached = self.0.lock();
        if cached.segments > CACHED_SEGMENTS_MAX {
            cached.by_version.clear();
            cached.segments = 0;
        }
        cached.segments += segments.len();
        cached
            .by_version
            .insert(file.version(), Arc::clone(segments));
    }
}

fn complete(target_s: u64, body: &str) -> String {
    format!(
        "{HEADER}#EXT-X-TARGETDURATION:{target_s}\n#EXT-X-PLAYLIST-TYPE:VOD\n{body}#EXT-X-ENDLIST\n"
    )
}

fn thousandths(number: u64) -> String {
    format!("{}.{:03}", number / 1_000, number % 1_000)
}

#[cfg(test)]
mod tests {
    use model::video::BlobRef;
    use model::video::media::{Properties, Status};

    use super::*;

    #[test]
    fn variants_have_h264_equal_durations_and_no_peak_from_a_short_end() {
        let rendition = |codecs: Option<&str>| Rendition {
            file: BlobRef::default(),
            width: 16,
            height: 9,
            fragments: codecs.map(|it| Fragments {
                codecs: it.to_owned(),
                init_start: 1,
                index: 5..9,
            }),
        };
        let mut media = Media::new(Properties::default(), Status::Ready);
        media.renditions = [None, Some("avc1,mp4a"), Some("av01")]
            .map(rendition)
            .into();
        let segments = |last_ms| {
            let all = [
                (0..500, 2_000, 29_970),
                (500..1_500, 2_000, 25_000),
                (1_500..2_540, last_ms, 99_000),
            ];
            all.map(
                |(bytes, duration_ms, millihertz): (Range<u64>, u64, u64)| Segment {
                    key_frame_end: bytes.start + 51,
                    bytes,
                    duration_ms,
                    millihertz,
                },
            )
        };
        let variant = |(rendition, fragments)| Variant {
            rendition,
            fragments,
            segments: segments(10).into(),
        };
        let variants = Vec::from_iter(renditions(Some(&media)).map(variant));
        let playlists = Playlists {
            video: VideoId(7),
            query: "?s",
            timeline: &segments(40),
        };
        expect_test::expect![[r#"
            #EXTM3U
            #EXT-X-VERSION:6
            #EXT-X-INDEPENDENT-SEGMENTS
            #EXT-X-STREAM-INF:BANDWIDTH=8000,AVERAGE-BANDWIDTH=5030,CODECS="avc1,mp4a",RESOLUTION=16x9,FRAME-RATE=29.970,CLOSED-CAPTIONS=NONE
            7-hls.000000000000.m3u8?s
            #EXT-X-I-FRAME-STREAM-INF:BANDWIDTH=400,AVERAGE-BANDWIDTH=303,CODECS="avc1",RESOLUTION=16x9,URI="7-hls.000000000000.keys.m3u8?s"
        "#]]
        .assert_eq(&playlists.multivariant(&variants, &[]));
        let text = playlists.media(&variants[0], Content::Segments).unwrap();
        let end = "#EXTINF:0.040,\n7-hls.000000000000.1500-2540.mp4?s\n#EXT-X-ENDLIST\n";
        assert!(text.ends_with(end), "{text}");
    }
}
