//! Renditions show what the author saw and heard, and nothing else. The brightness of the inputs counts their frames.

use std::ops::Range;
use std::path::{Path, PathBuf};

use media::{Codec, Groups, Input, Rendition, Target, TranscodeError, Transcoder};

use crate::recipes::ffmpeg;
use crate::transcode::{run, script, transcoder};

const H264: &str = "-c:v libx264 -preset veryfast -crf 5 -sc_threshold 0";
const TONE: &str = "-f lavfi -i sine=1000:r=48000";
/// What [`set_edits`] expects.
const TIMESCALES: &str = "-movie_timescale 1000 -video_track_timescale 48000";
/// Frame numbers repeat after this many.
const CYCLE: usize = 40;

/// A folder, in which `in` is transcoded to `out`.
struct Case {
    folder: tempfile::TempDir,
    transcoder: Transcoder,
}

/// Each half of the picture is an octal digit. Lossy encoding shifts a level by far less than the 28 between two.
fn counter(rate: u32) -> String {
    let digit = format!("if(lt(X,32),floor(mod(N,{CYCLE})/8),mod(N,8))").replace(',', "\\,");
    format!("-f lavfi -i color=black:64x64:r={rate},geq=20+28*{digit}:128:128")
}

fn numbers(frames: impl Iterator<Item = usize>) -> Vec<usize> {
    frames.map(|it| it % CYCLE).collect()
}

impl Case {
    fn new(ffmpeg: &Path) -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            transcoder: transcoder(ffmpeg),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn run(&self, args: &str) -> Vec<u8> {
        println!("ffmpeg {args}");
        run(self.folder.path(), args)
    }

    fn edit(&self, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = std::fs::read(self.path("in")).unwrap();
        change(&mut bytes);
        std::fs::write(self.path("in"), bytes).unwrap();
    }

    fn join(&self, parts: [String; 2]) {
        self.run(&format!("{} a.mkv", parts[0]));
        self.run(&format!("{} b.mkv", parts[1]));
        std::fs::write(self.path("list"), "file a.mkv\nfile b.mkv").unwrap();
        self.run("-f concat -i list -c copy -f matroska in");
    }

    fn clip(&self) -> media::Clip {
        media::clean_file(&self.path("in"), &self.path("clean")).unwrap();
        media::compare_samples(&self.path("in"), &self.path("clean")).unwrap();
        media::inspect(&self.path("clean")).unwrap()
    }

    async fn attempt(&self, target: Target) -> Result<Rendition, TranscodeError> {
        let is_parsed = matches!(Input::inspect(&self.path("in")).unwrap(), Input::Parsed(_));
        let input = is_parsed.then(|| self.clip()).map_or("in", |_| "clean");
        self.transcoder
            .transcode(&self.path(input), &target, &self.path("out"), &|_| {})
            .await
    }

    async fn transcode(&self) -> Rendition {
        self.trim(0..u64::MAX).await
    }

    async fn trim(&self, span_ms: Range<u64>) -> Rendition {
        self.attempt(Target {
            span_ms,
            ..Target::default()
        })
        .await
        .unwrap()
    }

    /// Returns the brightness of the top left corner of each stored frame, after `filter`.
    fn corner(&self, file: &str, filter: &str) -> Vec<u8> {
        self.run(&format!("-ignore_editlist 1 -i {file} -vf {filter},extractplanes=y,crop=1:1:8:8 -fps_mode passthrough -f rawvideo -"))
    }

    /// Returns the numbers of a rendition's frames, and asserts that players show them all.
    fn frames(&self, file: &str) -> Vec<usize> {
        let clip = media::inspect(&self.path(file)).unwrap();
        assert!(!clip.has_hidden_content, "{file}: {clip:?}");
        self.stored_frames(file)
    }

    fn stored_frames(&self, file: &str) -> Vec<usize> {
        let halves = "-vf extractplanes=y,scale=2:1:flags=area:in_range=pc:out_range=pc -fps_mode passthrough";
        let levels = self.run(&format!(
            "-ignore_editlist 1 -i {file} {halves} -f rawvideo -"
        ));
        let digit = |level: u8| usize::from(level.saturating_sub(6)) / 28;
        let frames = levels.chunks(2);
        frames.map(|it| 8 * digit(it[0]) + digit(it[1])).collect()
    }

    /// Returns a character for the middle of each half second: `#` for sound, `.` for silence.
    fn sound(&self) -> String {
        let samples = self.run("-i out -ac 1 -ar 8000 -f u8 -");
        let parts = samples.chunks(4_000).filter_map(|it| it.get(1_000..3_000));
        parts
            .map(|it| {
                if it.iter().any(|it| *it > 131) {
                    '#'
                } else {
                    '.'
                }
            })
            .collect()
    }
}

/// Returns the positions of the bodies of the boxes with this name.
fn boxes(bytes: &[u8], name: &[u8; 4]) -> Vec<usize> {
    (4..bytes.len())
        .filter(|at| bytes[at - 4..*at] == *name)
        .collect()
}

/// Replaces the edit lists of a file whose index is last, and whose tracks have 48,000 ticks per second.
fn set_edits(bytes: &mut Vec<u8>, parts_ms: &[(u32, u32)]) {
    let entries = parts_ms
        .iter()
        .flat_map(|(start, end)| [end - start, start * 48, 1 << 16]);
    let list: Vec<_> = entries.flat_map(u32::to_be_bytes).collect();
    for at in boxes(bytes, b"elst").into_iter().rev() {
        for name in [b"moov", b"trak", b"edts", b"elst"] {
            let start = boxes(&bytes[..=at], name).pop().unwrap() - 8;
            let size = bytes[start..].first_chunk_mut().unwrap();
            *size =
                (u32::from_be_bytes(*size) + u32::try_from(list.len() - 12).unwrap()).to_be_bytes();
        }
        bytes[at + 7] = parts_ms.len().try_into().unwrap();
        bytes.splice(at + 8..at + 20, list.clone());
    }
}

#[tokio::test]
async fn slow_frames_keep_their_times() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    let jitter = "-vf settb=1/1000,setpts=PTS+gt(N\\,0)*(15+2*mod(N\\,3))";
    for (rate, filter, step) in [(24, "", 1), (50, "", 1), (240, "", 4), (30, jitter, 1)] {
        case.run(&format!(
            "{} -frames {rate} {filter} -fps_mode vfr -enc_time_base 1/1000 {H264} -f matroska in",
            counter(rate)
        ));
        assert!(case.transcode().await.layout.codecs.as_str() < "avc1.640020");
        assert_eq!(
            case.frames("out"),
            numbers((0..rate as usize).step_by(step))
        );
    }
    case.run(&format!(
        "{} -t 2 -vf select=gte(n\\,120)+not(mod(n\\,4)) -fps_mode vfr {H264} -f mp4 in",
        counter(120)
    ));
    assert!(!case.clip().plays_everywhere);
    case.transcode().await;
    assert_eq!(
        case.frames("out"),
        numbers((0..120).step_by(4).chain((120..240).step_by(2)))
    );
    case.transcoder
        .downscale(&case.path("out"), false, 240, &case.path("small"))
        .await
        .unwrap();
    assert_eq!(case.frames("small"), numbers((0..240).step_by(4)));
}

#[tokio::test]
async fn slow_pauses_are_filled() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    case.run(&format!(
        "-itsoffset 1 -t 1 {} -t 3 {TONE} -fps_mode vfr {H264} -c:a flac -f matroska in",
        counter(25)
    ));
    case.transcode().await;
    assert_eq!(
        case.frames("out"),
        numbers((0..75).map(|it| it.clamp(25, 49) - 25))
    );
    case.run(&format!("{} -t 4 {H264} -f mp4 in", counter(1)));
    case.trim(1_500..2_500).await;
    assert_eq!(case.frames("out"), [[1; 10], [2; 10]].concat());
    case.run(&format!("{} -frames 1 {H264} -f mp4 in", counter(83)));
    case.transcode().await;
    assert_eq!(case.frames("out"), [0]);
}

#[tokio::test]
async fn slow_removed_parts_are_gone() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    let bursts = "-af volume=0:enable=between(t\\,0.95\\,2.05)";
    case.run(&format!(
        "{} {TONE} -t 13 {bursts} {H264} -f mp4 in",
        counter(30)
    ));
    assert!(
        case.clip().plays_everywhere,
        "priming and reordering hide nothing"
    );
    for (span_ms, frames, sound) in [
        (1_033..2_000, 31..60, ".."),
        (12_010..99_000, 361..390, "##"),
    ] {
        case.trim(span_ms).await;
        assert_eq!(
            (case.frames("out"), &*case.sound()),
            (numbers(frames), sound)
        );
    }
    let edits = [
        (&[(1_000, 2_000)][..], ".."),
        (&[(0, 1_000)], "##"),
        (&[(2_000, 3_000), (0, 2_000)], "####.."),
    ];
    for (parts, sound) in edits {
        case.run(&format!(
            "{} {TONE} -t 3 {bursts} {H264} -bf 0 -c:a alac {TIMESCALES} -f mov in",
            counter(10)
        ));
        case.edit(|bytes| set_edits(bytes, parts));
        assert!(case.clip().has_hidden_content);
        case.transcode().await;
        let frames = parts
            .iter()
            .flat_map(|it| it.0 as usize / 100..it.1 as usize / 100);
        assert_eq!(
            (case.frames("out"), &*case.sound()),
            (numbers(frames), sound)
        );
    }
}

#[tokio::test]
async fn slow_edits_that_ffmpeg_misreads_reveal_nothing() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    // The second edit becomes a pause, or gets half the speed.
    for (field, value) in [(24, u32::MAX), (28, 1 << 15)] {
        case.run(&format!(
            "{} {TONE} -t 4 {H264} -bf 0 {TIMESCALES} -f mov in",
            counter(10)
        ));
        case.edit(|bytes| {
            set_edits(bytes, &[(2_000, 3_000), (0, 1_000), (3_000, 4_000)]);
            for at in boxes(bytes, b"elst") {
                bytes[at + field..][..4].copy_from_slice(&value.to_be_bytes());
            }
        });
        assert_eq!(
            case.attempt(Target::default()).await.is_ok(),
            value == u32::MAX
        );
    }
    let mut frames = case.frames("out");
    frames.dedup();
    assert_eq!((frames, &*case.sound()), (numbers(20..40), "##..##"));
}

#[tokio::test]
async fn slow_the_sound_is_what_the_author_heard() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    // The flag that enables each audio track, and their alternate group.
    for (flags, group, sound) in [
        ([3, 3], 0, "##..##"),
        ([3, 3], 1, "##...."),
        ([2, 3], 0, "....##"),
        ([2, 2], 0, ""),
    ] {
        case.run(&format!(
            "-t 3 {} -t 1 {TONE} -itsoffset 2 -t 1 {TONE} -map 0 -map 1 -map 2 {H264} -f mov in",
            counter(10)
        ));
        case.edit(|bytes| {
            for (at, flag) in boxes(bytes, b"tkhd").into_iter().skip(1).zip(flags) {
                bytes[at + 3] = flag;
                bytes[at + 35] = group;
            }
        });
        assert_eq!(case.clip().plays_everywhere, sound != "##..##");
        let has_sound = case.transcode().await.layout.codecs.contains("mp4a");
        assert_eq!(
            if has_sound {
                case.sound()
            } else {
                String::new()
            },
            sound
        );
    }
    case.join([2, 6].map(|channels| {
        format!(
            "{} {TONE} -t 1 -ac {channels} -c:v libvpx -c:a ac3",
            counter(10)
        )
    }));
    case.transcode().await;
    assert_eq!(case.sound(), "####");
    case.run(&format!(
        "{} {TONE} -t 1 {H264} -c:a libmp3lame -f mp4 in",
        counter(10)
    ));
    assert!(!case.clip().plays_everywhere);
    case.attempt(Target {
        is_alternative: true,
        ..Target::default()
    })
    .await
    .unwrap();
    let peak = |file| {
        case.run(&format!("-i {file} -ss 0.3 -t 0.4 -f u8 -"))
            .into_iter()
            .max()
            .unwrap()
    };
    assert!(peak("in").abs_diff(peak("out")) <= 1);
}

#[test]
fn the_priming_of_tiktoks_encoder_is_not_a_removed_part() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    case.run(&format!(
        "{} {TONE} -t 1 -ar 44100 {H264} -f mp4 in",
        counter(10)
    ));
    for (skipped_samples, is_hidden) in [(7_106_u32, false), (9_000, true)] {
        case.edit(|bytes| {
            let at = boxes(bytes, b"elst")[1];
            bytes[at + 12..][..4].copy_from_slice(&skipped_samples.to_be_bytes());
        });
        let clip = case.clip();
        assert_eq!(clip.has_hidden_content, is_hidden);
        assert_eq!(clip.plays_everywhere, !is_hidden);
    }
}

/// Describes the little-endian mono sound of a MOV as ffmpeg 9 does in an MP4, which older versions cannot write.
fn set_iso_pcm(bytes: &mut [u8], codec: &[u8; 4], bits: u8, rate: u32) {
    let at = boxes(bytes, b"stsd")[1] + 8;
    let size = u32::from_be_bytes(*bytes[at..].first_chunk().unwrap()) as usize;
    let mut entry = codec.to_vec();
    // One channel with 16 bits at 48 kHz, whatever the real format is.
    entry.extend(
        [0, 1, 0, 0, 0x1_0010, 0, 48_000 << 16]
            .map(u32::to_be_bytes)
            .concat(),
    );
    entry.extend(b"\0\0\0\x10srat\0\0\0\0");
    entry.extend(rate.to_be_bytes());
    entry.extend(b"\0\0\0\x0epcmC\0\0\0\0\x01");
    entry.push(bits);
    entry.resize(size - 4, 0);
    bytes[at + 4..at + size].copy_from_slice(&entry);
}

#[tokio::test]
async fn slow_pcm_in_mp4_keeps_its_pitch() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    for (options, codec, bits, rate) in [
        ("libx264 -c:a pcm_s24le", b"ipcm", 24, 96_000),
        ("libx264 -c:a pcm_f32le", b"fpcm", 32, 48_000),
        ("mpeg4 -c:a pcm_s32le", b"ipcm", 32, 48_000),
    ] {
        case.run(&format!(
            "{} {TONE} -t 0.6 -c:v {options} -ar {rate} -f mov in",
            counter(10)
        ));
        case.edit(|bytes| set_iso_pcm(bytes, codec, bits, rate));
        case.transcode().await;
        let samples = case.run("-i out -ss 0.2 -t 0.2 -ac 1 -f u8 -");
        let rises = samples.windows(2).filter(|it| it[0] < 128 && it[1] >= 128);
        let hertz = 5 * rises.count();
        assert!(hertz.abs_diff(1_000) <= 10, "{options}: {hertz} Hz");
    }
}

#[tokio::test]
async fn slow_undecodable_sound_is_skipped_unless_there_is_no_other() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    case.run(&format!(
        "{} {TONE} -t 0.6 -map 0 -map 1 -map 1 -c:v prores -c:a pcm_s16le -disposition:a default -f mov in",
        counter(10)
    ));
    let rename_first_track = |bytes: &mut Vec<u8>| {
        let at = boxes(bytes, b"sowt")[0];
        bytes[at - 4..at].copy_from_slice(b"apac");
    };
    case.edit(rename_first_track);
    case.transcode().await;
    assert_eq!(case.sound(), "#");
    case.edit(rename_first_track);
    let result = case.attempt(Target::default()).await;
    assert!(matches!(result, Err(TranscodeError::Unsupported { .. })));
}

#[tokio::test]
async fn slow_the_picture_is_what_the_author_saw() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    case.join(
        ["90x160:d=0.4", "320x180:d=1"]
            .map(|it| format!("-f lavfi -i color=white:{it} -c:v libvpx")),
    );
    let made = case.transcode().await;
    let is_bar: Vec<_> = case
        .corner("out", "null")
        .iter()
        .map(|it| *it < 30)
        .collect();
    assert_eq!(
        (made.width, made.height, is_bar),
        (320, 180, [&[true; 10][..], &[false; 25]].concat())
    );

    case.run(&format!("-f lavfi -i color=black:64x64:d=0.4,geq=20+20*N:128:128,interlace=lowpass=0 -flags +ildct {H264} -f mp4 in"));
    assert!(!case.clip().plays_everywhere);
    case.transcode().await;
    assert!(case.corner("out", "field=0")[2].abs_diff(case.corner("out", "field=1")[2]) < 5);

    case.run("-f lavfi -i color=black@0:64x64:d=0.2,format=rgba,split[a][b];[a]palettegen[p];[b][p]paletteuse -f gif in");
    case.transcode().await;
    assert!(case.corner("out", "null")[0] > 230);
    for codec in ["libvpx -auto-alt-ref 0", "libvpx-vp9"] {
        case.run(&format!(
            "-f lavfi -i color=lime@0:64x64:d=0.2,format=yuva420p -c:v {codec} -f webm in"
        ));
        assert!(case.clip().has_hidden_content);
        case.transcode().await;
        assert!(case.corner("out", "null")[0] < 20);
    }
}

#[tokio::test]
async fn slow_other_formats_are_converted() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    for format in [
        &format!("{H264} -c:a ac3 -mpegts_m2ts_mode 1 -f mpegts"),
        &format!("{H264} -c:a pcm_s16le -f avi"),
        "-c:v mjpeg -q:v 1 -c:a libmp3lame -f avi",
        "-c:v h263 -g 1 -s 128x96 -c:a aac -f 3gp",
        "-c:v prores -c:a pcm_s24le -f mov",
        "-pix_fmt gray -f gif",
        &format!("{H264} -c:a dca -strict -2 -f mpegts"),
    ] {
        case.run(&format!("{} {TONE} -t 1 {format} in", counter(25)));
        let made = case.transcode().await;
        assert_eq!(case.frames("out"), numbers(0..25));
        assert_eq!(made.layout.codecs.contains("mp4a"), format.contains("-c:a"));
    }
    for format in [
        "-live 1 -f matroska",
        "-movflags empty_moov -frag_duration 500000 -f mp4",
    ] {
        case.run(&format!(
            "{} {TONE} -t 4 {H264} -bf 0 -c:a aac {format} in",
            counter(10)
        ));
        case.edit(|bytes| bytes.truncate(bytes.len() * 4 / 5));
        case.transcode().await;
        assert_eq!(case.frames("out")[..25], numbers(0..25));
    }
    for (input, reason) in [
        (TONE.to_owned(), "no video frames"),
        (counter(10) + " -c:v ffv1", "export it"),
    ] {
        case.run(&format!("{input} -t 1 -f avi in"));
        assert!(
            case.transcoder
                .examine(&case.path("in"))
                .await
                .unwrap_err()
                .to_string()
                .contains(reason)
        );
    }
}

#[tokio::test]
async fn slow_all_renditions_have_fragments_with_the_key_frames_of_the_largest() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let case = Case::new(&ffmpeg);
    case.run(&format!("{} {TONE} -t 6.6 {H264} -f mp4 in", counter(50)));
    for (groups, keys) in [
        (Groups::Long, &[0, 2_000, 6_000][..]),
        (Groups::Short, &[0, 2_000, 4_000, 6_000]),
    ] {
        let first = Target {
            groups,
            threads: 3,
            ..Target::default()
        };
        assert_fragments(&case, "out", &case.attempt(first).await.unwrap(), keys, 50);
        let [input, largest, other] = ["clean", "out", "other"].map(|it| case.path(it));
        let small = case.transcoder.downscale(&largest, true, 240, &other).await;
        assert_fragments(&case, "other", &small.unwrap(), keys, 25);
        for (codec, name) in [(Codec::H264, "avc1."), (Codec::Av1, "av01.0.")] {
            // The size of the largest rendition counts, and not today's limit.
            let target = Target {
                codec,
                height_max: 32,
                ..Target::default()
            };
            // Space at its end makes sure that the new file is smaller.
            let file = std::fs::File::options().write(true).open(&largest).unwrap();
            file.set_len(1 << 20).unwrap();
            let refining = case.transcoder.refine([&input, &largest], &target, &other);
            let refined = refining.await.unwrap().unwrap();
            assert!(refined.layout.codecs.starts_with(name) && refined.width == 64);
            assert_fragments(&case, "other", &refined, keys, 50);
        }
    }
}

/// `keys` are in milliseconds, and the last of them is 6,000.
fn assert_fragments(case: &Case, file: &str, made: &Rendition, keys: &[u32], frame_rate: usize) {
    let layout = &made.layout;
    let bytes = std::fs::read(case.path(file)).unwrap();
    let [init, index, mut at] = [layout.init_start, layout.index.start, layout.index.end]
        .map(|it| usize::try_from(it).unwrap());
    let mut time_ms = 0;
    let mut found = Vec::new();
    let mut last_key = 0;
    for entry in bytes[index + 32..at].as_chunks::<4>().0.as_chunks::<3>().0 {
        let [size, duration_ms, flags] = entry.map(u32::from_be_bytes);
        assert!(bytes[at + 4..].starts_with(b"moof") && duration_ms < 800);
        if flags != 0 {
            found.push(time_ms);
            last_key = at;
        }
        at += size as usize;
        time_ms += duration_ms;
    }
    assert_eq!((&found[..], at), (keys, bytes.len()), "{layout:?}");
    let init = &bytes[init..index];
    std::fs::write(case.path("tail"), [init, &bytes[last_key..]].concat()).unwrap();
    let expected = &case.frames(file)[6 * frame_rate..];
    assert_eq!(case.stored_frames("tail"), expected, "{layout:?}");

    // RFC 8216, section 3.3. The offsets count from a box's name.
    let word = |name: &[u8], offset: usize| {
        let boxes = memchr::memmem::find_iter(init, name);
        Vec::from_iter(
            boxes.map(|it| u32::from_be_bytes(init[it + offset..][..4].try_into().unwrap())),
        )
    };
    assert_eq!(
        (word(b"mvhd", 20), word(b"tkhd", 24)),
        (vec![0], vec![0; 2])
    );
    let length_ms = u64::from(word(b"mehd", 12)[0]) * 1_000 / u64::from(word(b"mvhd", 16)[0]);
    assert!(length_ms.abs_diff(6_600) < 50, "{length_ms}");
    assert_eq!(media::conforming_initialization(init).unwrap(), init);
}

#[tokio::test]
async fn slow_an_output_that_differs_from_its_input_is_a_failure() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let mut case = Case::new(&ffmpeg);
    case.run(&format!("{} {TONE} -t 2 {H264} -f mp4 in", counter(10)));
    // The sandbox lets a program execute what is in the `lib` beside it.
    let program = ffmpeg.canonicalize().unwrap();
    std::os::unix::fs::symlink(program.ancestors().nth(2).unwrap(), case.path("lib")).unwrap();
    for (fault, reason) in [
        ("-bsf:v noise=drop=gt(n\\,9)", "instead of 2000 ms"),
        ("-s 32x32", "shape"),
        ("-bsf:a noise=drop=gt(n\\,2)", "sound"),
    ] {
        let body = format!(
            r#"fault='{fault}'; for it; do shift; [ "$it" = -video_track_timescale ] && set -- "$@" $fault; set -- "$@" "$it"; done
            exec {} "$@""#,
            ffmpeg.display()
        );
        case.transcoder = transcoder(&script(case.folder.path(), &body));
        let error = case.attempt(Target::default()).await.expect_err(fault);
        assert!(
            matches!(&error, TranscodeError::Unsupported { reason: it } if it.contains(reason)),
            "{error}"
        );
    }
}

#[tokio::test]
#[ignore = "needs real recordings in YIN_VIDEOS"]
async fn real_recordings_are_transcoded() {
    let (Some(ffmpeg), Some(folder)) = (ffmpeg(), std::env::var_os("YIN_VIDEOS")) else {
        return;
    };
    let case = Case::new(&ffmpeg);
    let mut failed = Vec::new();
    for path in std::fs::read_dir(folder)
        .unwrap()
        .map(|it| it.unwrap().path())
    {
        std::fs::copy(&path, case.path("in")).unwrap();
        let made = case
            .attempt(Target {
                height_max: 240,
                ..Target::default()
            })
            .await;
        println!(
            "{}: {:?}\n  {made:?}",
            path.display(),
            media::inspect(&path)
        );
        failed.extend(made.err());
    }
    assert_eq!(failed, []);
}
