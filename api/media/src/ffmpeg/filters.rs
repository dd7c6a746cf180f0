//! The filters for covers, and the colours that ffmpeg's description of a stream implies.

use pixels::{COVER_HEIGHT_MAX, COVER_WIDTH_MAX};

use super::tone_map::TableFile;
use crate::container::Container;

/// The filters of one run. What ffmpeg prints in the first run shows whether others are needed.
#[derive(Clone, Copy)]
pub(super) enum CoverFilters<'a> {
    /// The picture that players show first, or the first light one if the video fades in.
    First,
    /// The same, with the colours that browsers show and ffmpeg would miss.
    Recolored(ColorCorrection),
    /// The same for HDR video.
    ToneMapped(&'a TableFile),
    /// The first picture, with only those filters that every ffmpeg has.
    Plain,
}

/// Corrections of a video's colours. ffmpeg keeps its own value for each `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ColorCorrection {
    matrix: Option<&'static str>,
    range: Option<&'static str>,
    /// The primaries, if they are not those of screens.
    primaries: Option<&'static str>,
}

/// Stretches the longer side of a pixel that is not square, as browsers do; see `stretched` in the MP4
/// reader. The limits keep a false ratio from making a huge picture.
const SQUARE: &str = "scale='round(iw*clip(if(sar,sar,1),1,4))':\
                      'round(ih/clip(if(sar,sar,1),0.25,1))'";

/// Without this, ffmpeg rounds down each of the rows that it mixes into one, if it also changes the matrix. A
/// row in the cover of an 8K video is mixed from 57 rows, and would be 7 of 255 too dark.
pub(super) const ROUNDED: &str = "flags=bicubic+accurate_rnd";

/// A JPEG always has the BT.601 matrix and the full range.
const JPEG: &str = "out_color_matrix=bt601:out_range=pc";

/// Passes the frame that is displayed at time 0, the target of the seek. That frame may have begun much earlier,
/// and may be the last one.
const DISPLAYED: &str = "tpad=stop=-1:stop_mode=clone,fps=1000:start_time=0,";

impl CoverFilters<'_> {
    /// Returns the text for `-vf`. If `is_chosen`, the cover is the frame at the seek position, even if it is dark.
    pub(super) fn text(self, is_chosen: bool) -> String {
        let (seek, light) = match is_chosen {
            true => (DISPLAYED, "null".to_owned()),
            false => ("", light()),
        };
        let fit = |more: &str| {
            format!(
                "{seek}{SQUARE}:{ROUNDED},setsar=1,\
                 scale='min({COVER_WIDTH_MAX},iw)':'min({COVER_HEIGHT_MAX},ih)':{ROUNDED}:\
                 force_original_aspect_ratio=decrease:{more}"
            )
        };
        match self {
            Self::First => format!("{},{light}", fit(JPEG)),
            Self::Recolored(colors) => {
                let input_colors = [
                    colors
                        .matrix
                        .map(|matrix| format!("in_color_matrix={matrix}:")),
                    colors.range.map(|range| format!("in_range={range}:")),
                ];
                let input_colors: String = input_colors.into_iter().flatten().collect();
                let Some(primaries) = colors.primaries else {
                    return format!("{},{light}", fit(&format!("{input_colors}{JPEG}")));
                };
                // `colorspace` needs even sides.
                let small = format!(
                    "{input_colors}out_color_matrix=bt709:out_range=tv:force_divisible_by=2"
                );
                format!(
                    "{},{},scale={JPEG},{light}",
                    fit(&small),
                    to_screen(primaries)
                )
            }
            Self::ToneMapped(table) => {
                let small = fit(&table.filters());
                format!("{small},scale={JPEG},format=yuvj420p,{light}")
            }
            Self::Plain => fit(JPEG),
        }
    }
}

/// Returns the options with which `scale` interprets an SDR stream as its author saw it.
///
/// Browsers ignore a matrix that is declared without primaries and a transfer. That matters only for files that they
/// play. The decoders of other codecs, such as Motion JPEG and DNxHD, often report just the matrix.
pub(super) fn source_colors(video: &str, kind: Container, lines: u32) -> String {
    let corrected = (plays_in_browsers(video, kind) || declared_matrix(video).is_none())
        .then(|| ColorCorrection::better(video, lines).matrix);
    let (matrix, range) = declared(video);
    let matrix = corrected.flatten().unwrap_or(matrix);
    format!("in_color_matrix={matrix}:in_range={range}")
}

/// Returns the primaries of an SDR stream, if they need [`to_screen`]. Browsers ignore incomplete tags here too.
pub(super) fn source_primaries(video: &str, kind: Container) -> Option<&'static str> {
    let is_ignored = plays_in_browsers(video, kind) && color_names(video).contains("unknown");
    other_primaries(video).filter(|_| !is_ignored)
}

fn plays_in_browsers(video: &str, kind: Container) -> bool {
    const CODECS: [&str; 5] = ["h264", "hevc", "vp8", "vp9", "av1"];
    matches!(kind.demuxer(), "mov" | "matroska") && CODECS.iter().any(|it| video.starts_with(it))
}

/// Returns the declared primaries by their name in ffmpeg, if Chromium converts them.
fn other_primaries(video: &str) -> Option<&'static str> {
    const CONVERTED: [&str; 4] = ["bt470bg", "bt2020", "smpte431", "smpte432"];
    let colors = color_names(video);
    let primaries = colors.split('/').nth(1).unwrap_or(colors);
    CONVERTED.into_iter().find(|it| *it == primaries)
}

/// Returns matrix, primaries and transfer, separated by slashes, or one name if all three are the same.
fn color_names(video: &str) -> &str {
    let colors = video.split([' ', '(', ')', ',']).find(|word| {
        let is_one = ["bt709", "smpte170m", "bt470bg", "smpte240m"].contains(word);
        is_one || word.split('/').count() == 3
    });
    colors.unwrap_or("unknown")
}

/// Returns the matrix and the range that a stream declares, or ffmpeg's defaults, as options of `scale`.
fn declared(video: &str) -> (&'static str, &'static str) {
    let matrix = declared_matrix(video).unwrap_or("bt601");
    let is_full_range = video.split([' ', '(', ')', ',']).any(|it| it == "pc");
    (matrix, if is_full_range { "pc" } else { "tv" })
}

/// Returns the matrix that a stream declares, if `scale` has it or a similar one.
fn declared_matrix(video: &str) -> Option<&'static str> {
    match color_names(video).split('/').next()? {
        "bt709" => Some("bt709"),
        "bt470bg" | "smpte170m" => Some("bt601"),
        "bt2020nc" | "bt2020c" => Some("bt2020"),
        "smpte240m" => Some("smpte240m"),
        "fcc" => Some("fcc"),
        _ => None,
    }
}

impl ColorCorrection {
    /// Returns the correction for a stream with so many lines; `None` if ffmpeg and browsers agree.
    pub(super) fn needed(video: &str, lines: u32) -> Option<Self> {
        Some(Self::better(video, lines)).filter(|it| !video.is_empty() && *it != Self::default())
    }

    /// Returns the colours that browsers see differently from ffmpeg, by ffmpeg's description of the video.
    fn better(video: &str, lines: u32) -> Self {
        const HD_LINES: u32 = 720;
        let colors = color_names(video);
        if colors.contains("unknown") {
            // If the file says nothing, ffmpeg uses the matrix of older television.
            let was_hd = declared_matrix(video) == Some("bt709");
            let is_hd = lines >= HD_LINES;
            // For these codecs browsers guess nothing.
            let is_guessed = !video.starts_with("vp9") && !video.starts_with("av1");
            let guess = if is_hd { "bt709" } else { "bt601" };
            return Self {
                matrix: (is_guessed && is_hd != was_hd).then_some(guess),
                ..Self::default()
            };
        }
        // VP8 contains no colours, and ffmpeg's decoder replaces those of the container.
        let is_declared_by_file = video.starts_with("vp8");
        let (matrix, range) = declared(video);
        let is_usual = (matrix, range) == ("bt601", "tv");
        let is_other = is_declared_by_file && !is_usual;
        Self {
            matrix: is_other.then_some(matrix),
            range: is_other.then_some(range),
            primaries: other_primaries(video),
        }
    }
}

/// Returns the filters that convert pictures with these `primaries`, the BT.709 matrix and the limited range to the
/// primaries of screens. Browsers use the curve of sRGB for all ordinary videos.
pub(super) fn to_screen(primaries: &str) -> String {
    // The conversion would amplify the rounding to 8 bits in saturated colours.
    format!(
        "format=yuv420p10le,colorspace=ispace=bt709:irange=tv:iprimaries={primaries}:itrc=srgb:\
         space=bt709:range=tv:primaries=bt709:trc=srgb:format=yuv420p"
    )
}

/// Chooses one picture from the first seconds: the first one if it is not dark, otherwise the first light
/// one, otherwise the first. Three branches get the same pictures, and the first branch with a result wins.
fn light() -> String {
    const FADE_S: u8 = 4;
    const DARK: u8 = 48;
    const LIGHT: u8 = 128;
    let lighter = |than: u8| {
        format!(
            "signalstats,metadata=mode=select:key=lavfi.signalstats.YMAX:value={than}:function=greater"
        )
    };
    let first = lighter(DARK);
    let later = lighter(LIGHT);
    format!(
        "trim=duration={FADE_S},split=3[one][all][rest];\
         [one]trim=end_frame=1,{first}[first];\
         [all]{later}[later];\
         [rest]trim=end_frame=1[else];\
         [first][later][else]concat=n=3"
    )
}

#[cfg(test)]
mod tests {
    use super::{ColorCorrection, source_colors};
    use crate::container::Container;
    use crate::ffmpeg::log::video_stream;

    #[test]
    fn a_matrix_alone_is_ignored_only_in_files_that_browsers_play() {
        let h264 = "h264 (High), yuv420p(tv, smpte170m/unknown/unknown), 8x8";
        let jpeg = "mjpeg, yuv420p16le(12 bpc, pc, bt470bg/unknown/unknown), 8x8";
        let fcc = "mpeg2video (Main), yuv420p(tv, fcc/unknown/unknown), 8x8";
        for (video, kind, expected) in [
            (h264, Container::MP4, "bt709:in_range=tv"),
            (h264, Container::AVI, "bt601:in_range=tv"),
            (jpeg, Container::MP4, "bt601:in_range=pc"),
            (fcc, Container::MATROSKA, "fcc:in_range=tv"),
            ("mpeg4, yuv420p, 8x8", Container::AVI, "bt709:in_range=tv"),
        ] {
            let expected = format!("in_color_matrix={expected}");
            assert_eq!(source_colors(video, kind, 720), expected, "{video}");
        }
    }

    #[test]
    fn colours_are_corrected_where_browsers_differ_from_ffmpeg() {
        let better = |video: &str, lines| {
            let words = format!(
                "Input #0, mov, from 'file:x':\n  Stream #0:0: Video: mjpeg (jpeg), yuvj420p(pc), 8x8\n  \
                 Stream #0:1(eng): Video: {video}, 30 fps\n\
                 Output #0, image2pipe, to 'pipe:1':\n  Stream #0:0: Video: mjpeg, yuvj420p(pc, bt709)"
            );
            ColorCorrection::needed(&words.lines().find_map(video_stream)?, lines)
        };
        let recolored = |matrix, range, primaries| {
            Some(ColorCorrection {
                matrix,
                range,
                primaries,
            })
        };
        let hd = recolored(Some("bt709"), None, None);
        let sd = recolored(Some("bt601"), None, None);
        let none =
            "hevc (Main) (hvc1 / 0x31637668), yuv420p(tv, progressive), 8x8 [SAR 1:1 DAR 1:1]";
        assert_eq!((better(none, 720), better(none, 719)), (hd, None));
        let half = "vp8, yuv420p(tv, bt470bg/unknown/unknown, progressive), 8x8";
        assert_eq!((better(half, 720), better(half, 180)), (hd, None));
        let other = "h264 (High 10), yuv420p10le(tv, bt709/unknown/unknown), 8x8";
        assert_eq!((better(other, 720), better(other, 180)), (None, sd));
        let whole = "h264 (High 10), yuv420p10le(tv, smpte170m/bt709/bt709), 8x8";
        assert_eq!(better(whole, 720), None);
        assert_eq!(better("hevc, yuv420p(tv, bt709), 8x8", 180), None);
        assert_eq!(better("vp9 (Profile 0), yuv420p(tv), 8x8", 720), None);
        let recorder = "vp8, yuv420p(pc, bt709/bt709/iec61966-2-1, progressive), 8x8";
        let input_colors = recolored(Some("bt709"), Some("pc"), None);
        assert_eq!(better(recorder, 180), input_colors, "Chromium's recorder");
        let pal = "hevc (Main), yuv420p(tv, smpte170m/bt470bg/bt709), 8x8";
        assert_eq!(better(pal, 720), recolored(None, None, Some("bt470bg")));
    }
}
