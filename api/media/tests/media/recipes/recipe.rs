//! Makes the files that `table.txt` describes. The format of a recipe is explained there.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::edit::edit;
use super::picture::{Coding, SourceVideo, seen};

/// How to make a file, and the expected result.
pub(crate) struct Recipe {
    /// The name of the file.
    pub(crate) name: String,
    /// Also made in short test runs.
    pub(crate) is_common: bool,
    pub(crate) outcome: Outcome,
    source_video: SourceVideo,
    steps: Vec<String>,
}

pub(crate) enum Outcome {
    /// Rejected, with a text that contains these words.
    Rejected(Vec<String>),
    Shown(Shown),
}

/// What players show, and so the cover must show too.
pub(crate) struct Shown {
    /// After turning, with square pixels.
    pub(crate) size: (u32, u32),
    /// In the corners; `None` if only a player can tell.
    pub(crate) colors: Option<[[u8; 3]; 4]>,
    pub(crate) needs_ffmpeg: bool,
    pub(crate) has_sound: bool,
    /// The cover may be any picture of the first second except a dark one.
    pub(crate) fades_in: bool,
    /// Chromium shows it differently from what is meant.
    pub(crate) is_other_in_chromium: bool,
}

/// Returns the recipes of the table, and one for each way to code colours and to describe them.
pub(crate) fn recipes() -> Vec<Recipe> {
    let table = include_str!("table.txt").lines();
    let table = table.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines = table.map(str::to_owned).chain(colors());
    lines.map(|line| Recipe::parse(&line)).collect()
}

/// The colours are described in the stream, in the container, or nowhere. In the last case players guess
/// by the number of lines.
fn colors() -> Vec<String> {
    let mut lines = Vec::new();
    for (size, usual) in [
        ("320x180", "601"),
        ("720x576", "601"),
        ("1280x720", "709"),
        ("1920x1080", "709"),
    ] {
        for coding in ["601", "709", "2020", "601-full", "709-full", "2020-full"] {
            let source_video = format!("{size} {coding} still*2 | x264");
            let shown = format!("=> RGBY {size}");
            let is_full = coding.ends_with("-full");
            let by_file = if is_full { " as-601-full" } else { "" };
            lines.extend([
                format!(
                    "vui-{coding}-{size}.mp4: {source_video} h264-says-{coding} | colr none {shown}"
                ),
                format!(
                    "colr-{coding}-{size}.mp4: {source_video} | colr {coding} {shown}{by_file}"
                ),
                format!(
                    "untold-{coding}-{size}.mp4: {source_video} | colr none {shown} as-{usual}"
                ),
            ]);
        }
    }
    lines
}

impl Recipe {
    fn parse(line: &str) -> Self {
        Self::try_parse(line).unwrap_or_else(|| panic!("this recipe can't be read: {line}"))
    }

    fn try_parse(line: &str) -> Option<Self> {
        let common = line.strip_prefix("* ");
        let (name, rest) = common.unwrap_or(line).split_once(": ")?;
        let (steps, outcome) = rest.split_once(" => ")?;
        let mut steps: Vec<String> = steps.split(" | ").map(str::to_owned).collect();
        let source_video = match SourceVideo::parse(&steps[0]) {
            Some(source_video) => {
                steps.remove(0);
                source_video
            }
            None => SourceVideo::parse("320x180")?,
        };
        Some(Self {
            name: name.to_owned(),
            is_common: common.is_some(),
            outcome: Outcome::parse(outcome, source_video.coding)?,
            source_video,
            steps,
        })
    }

    /// Makes the file in `folder`, or returns the error of ffmpeg.
    pub(crate) fn make(&self, ffmpeg: &Path, folder: &Path) -> Result<PathBuf, String> {
        let scratch = tempfile::tempdir_in(folder).unwrap();
        let mut file = scratch.path().join("film.yuv");
        std::fs::write(&file, self.source_video.frames()).unwrap();
        let (width, height) = self.source_video.size;
        let mut input = format!(
            "-f rawvideo -pixel_format yuv420p -video_size {width}x{height} -framerate 25 -i film.yuv"
        );
        let (_, kind) = self.name.rsplit_once('.').unwrap();
        for (number, step) in self.steps.iter().enumerate() {
            if number > 0 && edit(step, &file) {
                continue;
            }
            let (step, kind) = step.rsplit_once(" .").unwrap_or((step.as_str(), kind));
            let output = format!("{number}.{kind}");
            run(ffmpeg, &words(step, &input), &output, scratch.path())?;
            file = scratch.path().join(&output);
            input = format!("-i {output}");
        }
        let finished = folder.join(&self.name);
        std::fs::rename(file, &finished).unwrap();
        Ok(finished)
    }
}

impl Outcome {
    fn parse(text: &str, coded: Coding) -> Option<Self> {
        let mut words = text.split_whitespace();
        let colors = words.next()?;
        if colors == "refused" {
            return Some(Outcome::Rejected(words.map(str::to_owned).collect()));
        }
        let (width, height) = words.next()?.split_once('x')?;
        let size = (width.parse().ok()?, height.parse().ok()?);
        let words: Vec<&str> = words.collect();
        let has = |word: &str| words.contains(&word);
        let read = words.iter().find_map(|word| word.strip_prefix("as-"));
        let read = read.map_or(Some(coded), Coding::named)?;
        Some(Outcome::Shown(Shown {
            size,
            colors: (colors != "----").then(|| seen(colors, coded, read, has("grey"))),
            needs_ffmpeg: has("needs-ffmpeg"),
            has_sound: has("with-sound"),
            fades_in: has("fades-in"),
            is_other_in_chromium: has("other-in-chromium"),
        }))
    }
}

/// Returns ffmpeg's arguments for a step.
fn words(step: &str, input: &str) -> Vec<String> {
    let is_placed = step.split_whitespace().any(|word| word == "IN");
    let first = if is_placed { "" } else { "IN" };
    let long = first.split_whitespace().chain(step.split_whitespace());
    let long: Vec<String> = long.map(|word| in_full(word, input)).collect();
    long.join(" ").split(' ').map(str::to_owned).collect()
}

fn in_full(word: &str, input: &str) -> String {
    let words = match word {
        "IN" => input,
        "x264" => "-c:v libx264 -preset ultrafast",
        "x265" => "-c:v libx265 -preset ultrafast -x265-params log-level=error",
        "vp8" => "-c:v libvpx -deadline realtime -cpu-used 8 -b:v 1M",
        "vp9" => "-c:v libvpx-vp9 -deadline realtime -cpu-used 8",
        "av1" => "-c:v libaom-av1 -cpu-used 8",
        "tone" => "-f lavfi -i sine=duration=0.2",
        "copy" => "-c copy",
        "fragmented" => "-movflags +frag_keyframe+empty_moov+default_base_moof",
        // Adds a white frame, which the stream tells players to cut off.
        "framed" => {
            "-vf pad=iw+64:ih+64:32:32:white \
             -bsf:v h264_metadata=crop_left=32:crop_right=32:crop_top=32:crop_bottom=32"
        }
        // Makes two tracks: first one upside down, then the right one.
        "twice" => "-filter_complex [0:v]split[a][b];[b]vflip[c] -map [c] -map [a]",
        "told-by-recorder" => {
            "-color_range pc -colorspace bt709 -color_primaries bt709 -color_trc iec61966-2-1"
        }
        "told-european" => {
            "-color_range tv -colorspace bt470bg -color_primaries bt470bg -color_trc bt709"
        }
        "hdr10" => return hdr("smpte2084"),
        "hlg" => return hdr("arib-std-b67"),
        word => {
            if let Some(primaries) = word.strip_prefix("h264-primaries-") {
                return format!(
                    "-bsf:v h264_metadata=colour_primaries={primaries}:transfer_characteristics=1:\
                     matrix_coefficients=6"
                );
            }
            let declared = word.split_once("-says-");
            let declared =
                declared.and_then(|(codec, coding)| Some((codec, Coding::named(coding)?)));
            return declared.map_or_else(
                || word.to_owned(),
                |(codec, coding)| color_flags(codec, coding),
            );
        }
    };
    words.to_owned()
}

/// Converts BT.709 to a high dynamic range. White gets 203 candelas per square metre, as in television.
/// The formulas are those of ITU-R BT.2087 and BT.2100, because many builds lack `zscale`.
fn hdr(transfer: &str) -> String {
    const TO_BT2020: &str = "0.6274:0.3293:0.0433:0:0.0691:0.9195:0.0114:0:0.0164:0.088:0.8956";
    let each = |value: &str| {
        ["r", "g", "b"]
            .map(|it| format!("{it}='65535*({value})'"))
            .join(":")
    };
    let linear = each("pow(val/65535,2.4)");
    let signal = each(match transfer {
        "smpte2084" => {
            "st(0,pow(p(X,Y)/65535*0.0203,2610/16384));pow((3424+77216*ld(0))/(4096+76544*ld(0)),2523/32)"
        }
        _ => {
            "st(0,0.203/65535*p(X,Y)*pow(0.203/65535*(1+0.2627*r(X,Y)+0.678*g(X,Y)+0.0593*b(X,Y)),-1/6));\
             if(lt(ld(0),1/12),sqrt(3*ld(0)),0.17883277*log(12*ld(0)-0.28466892)+0.55991073)"
        }
    });
    format!(
        "-vf scale=in_color_matrix=bt709,format=gbrp16le,lutrgb={linear},colorchannelmixer={TO_BT2020},\
         geq=i=n:{signal},scale=out_color_matrix=bt2020:out_range=tv,format=yuv420p10le,\
         setparams=range=tv:colorspace=bt2020nc:color_primaries=bt2020:color_trc={transfer}"
    )
}

/// Writes a description of colours into an H.264 (`h264`) or H.265 (`hevc`) stream.
fn color_flags(codec: &str, coding: Coding) -> String {
    let matrix = coding.matrix;
    let range = u8::from(coding.is_full_range);
    format!(
        "-bsf:v {codec}_metadata=colour_primaries=1:transfer_characteristics=1:\
         matrix_coefficients={matrix}:video_full_range_flag={range}"
    )
}

fn run(ffmpeg: &Path, words: &[String], output: &str, folder: &Path) -> Result<(), String> {
    let mut command = Command::new(ffmpeg);
    // No recipe needs more than a few seconds of CPU time.
    command.args(["-v", "error", "-nostdin", "-timelimit", "60"]);
    let command = command.args(words).arg(output).current_dir(folder);
    let done = command.stdin(Stdio::null()).output().unwrap();
    match done.status.success() {
        true => Ok(()),
        false => Err(format!(
            "{command:?}: {}",
            String::from_utf8_lossy(&done.stderr)
        )),
    }
}
