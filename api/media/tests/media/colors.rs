//! A rendition has the colours of its SDR source, whichever matrix, range and primaries that has.

use std::path::Path;

use media::Target;

use crate::recipes::ffmpeg;
use crate::transcode::{run, transcoder};

/// BT.601 and BT.709 differ by over 20 in this colour.
const GREEN: [u8; 3] = [40, 180, 60];
const ERROR_MAX: u8 = 5;
const SD: u32 = 64;
/// From this height, players take a video without tags for BT.709.
const HD: u32 = 720;

/// Writes the video `in`, converted with the options `colors` of `scale`, and encoded with `output`.
fn write_green(folder: &Path, lines: u32, colors: &str, output: &str) {
    write_color(folder, "28b43c", lines, colors, output);
}

fn write_color(folder: &Path, rgb: &str, lines: u32, colors: &str, output: &str) {
    let source = format!("-f lavfi -i color=0x{rgb}:64x{lines}:d=0.08,format=rgba");
    let filters = format!("scale=flags=accurate_rnd:out_color_matrix={colors}");
    run(folder, &format!("{source} -vf {filters}{output} in"));
}

/// Returns the colour of the rendition of `in`, unless it is [`GREEN`].
async fn wrong_color(ffmpeg: &Path, folder: &Path) -> Option<Vec<u8>> {
    let [input, output] = ["in", "out"].map(|it| folder.join(it));
    let transcoder = transcoder(ffmpeg);
    let target = Target::default();
    let made = transcoder.transcode(&input, &target, &output, &|_| {});
    made.await.unwrap();
    let pixel = "scale=in_color_matrix=bt709:flags=accurate_rnd,format=rgb24,crop=1:1";
    let found = run(
        folder,
        &format!("-i out -vf {pixel} -frames 1 -f rawvideo -"),
    );
    let is_green = (0..3).all(|at| found[at].abs_diff(GREEN[at]) <= ERROR_MAX);
    (!is_green).then_some(found)
}

#[tokio::test]
async fn slow_renditions_have_the_declared_or_the_usual_colours() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let folder = tempfile::tempdir().unwrap();
    let mjpeg = "mjpeg -q:v 1 -f avi";
    let mpeg2 = "mpeg2video -q:v 1 -f mpegts";
    let prores = "prores_ks -f mov";
    let vp8 = "libvpx -auto-alt-ref 0 -f webm";
    let mut wrong = Vec::new();
    // The matrix and range of the pixels, and the tags that the file has.
    for (lines, colors, tags, format, codec) in [
        (HD, "bt601:out_range=pc", "bt470bg", "yuvj420p", mjpeg),
        (SD, "bt709", "bt709", "yuv422p10", prores),
        (HD, "bt2020", "bt2020nc", "yuv420p", mpeg2),
        (HD, "bt709", "unknown", "yuv420p", mpeg2),
        (HD, "bt709", "unknown", "yuva444p10", prores),
        (
            SD,
            "bt709:out_range=pc",
            "bt709:color_primaries=bt709:color_trc=iec61966-2-1",
            "yuva420p",
            vp8,
        ),
    ] {
        let output = format!(",format={format},setparams=colorspace={tags} -c:v {codec}");
        write_green(folder.path(), lines, colors, &output);
        let found = wrong_color(&ffmpeg, folder.path()).await;
        wrong.extend(found.map(|it| format!("{output}: {it:?}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The values are [`GREEN`] in other primaries, by the matrices of ITU-R BT.2087 and SMPTE EG 432-1.
#[tokio::test]
async fn slow_wide_primaries_are_converted() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let folder = tempfile::tempdir().unwrap();
    let h264 = "yuv420p10 -c:v libx264 -qp 0 -f mp4";
    let prores = "yuv422p10 -c:v prores_ks -f mov";
    for (rgb, matrix, tags, codec) in [
        (
            "71ae50",
            "bt2020",
            "bt2020nc:color_primaries=bt2020:color_trc=bt2020-10",
            h264,
        ),
        (
            "58b14d",
            "bt709",
            "bt709:color_primaries=smpte432:color_trc=bt709",
            h264,
        ),
        (
            "71ae50",
            "bt2020",
            "bt2020nc:color_primaries=bt2020",
            prores,
        ),
    ] {
        let output = format!(",setparams=colorspace={tags},format={codec}");
        write_color(folder.path(), rgb, SD, matrix, &output);
        assert_eq!(wrong_color(&ffmpeg, folder.path()).await, None, "{output}");
    }
}

/// Chromium 156 records a canvas like this.
#[tokio::test]
async fn a_recording_that_only_declares_an_alpha_channel_keeps_its_colours() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let folder = tempfile::tempdir().unwrap();
    let output = ",format=yuv420p,setparams=colorspace=bt709:color_primaries=bt709:color_trc=iec61966-2-1 \
                  -c:v libvpx -metadata:s:v alpha_mode=1 -f webm";
    write_green(folder.path(), SD, "bt709:out_range=pc", output);
    assert_eq!(wrong_color(&ffmpeg, folder.path()).await, None);
}
