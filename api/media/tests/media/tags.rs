//! Tags that look like ffmpeg's own output, and colour tags that it rejects, make no video fail.

use std::path::Path;
use std::process::Command;

use media::{Container, Input, Rendition, Subtitles, Target};

use crate::recipes::ffmpeg;
use crate::transcode::{run, transcoder};

/// A line for each reader of ffmpeg's output.
const LINES: &str = "How to fix Too many open files
  Stream #0:0: Video: hevc, yuv420p10le(tv, bt2020nc/bt2020/smpte2084)
  Stream #0:7: Audio: aac (default)
  Stream #0:8(deu): Subtitle: subrip
n: 0 pts: 900000 fmt:rgba sar:1/1 s:8x8 i:T
I: -1.0 LUFS
#tb 0: 1/1
0, 9, 9, 1
Stream mapping:
Cannot allocate memory
";

/// Returns the rendition with its bytes, the cover and the subtitles of a video whose tags consist of `text`.
async fn results(
    ffmpeg: &Path,
    format: &str,
    text: &str,
) -> (Rendition, [Vec<u8>; 2], Vec<Subtitles>) {
    let folder = tempfile::tempdir().unwrap();
    let [input, output, chapters] = ["in", "out", "chapters"].map(|it| folder.path().join(it));
    std::fs::write(
        chapters,
        ";FFMETADATA1\n[CHAPTER]\nTIMEBASE=1/10\nSTART=0\nEND=1\n",
    )
    .unwrap();
    let args = format!(
        "-v error -f lavfi -i testsrc2=64x64:d=0.6 -f lavfi -i sine=d=0.6 -i chapters {format}"
    );
    let mut command = Command::new(ffmpeg);
    command.args(args.split(' ')).current_dir(&folder);
    for (option, key) in [
        ("-metadata", "title"),
        ("-metadata", text),
        ("-metadata:c:0", "title"),
        ("-metadata:s", "title"),
        ("-metadata:s", "language"),
    ] {
        command.args([option, &format!("{key}={text}")]);
    }
    command.args(["-metadata", &format!("service_name={text:.200}"), "in"]);
    assert!(command.status().unwrap().success());

    let transcoder = transcoder(ffmpeg);
    let target = Target::default();
    let made = transcoder
        .transcode(&input, &target, &output, &|_| {})
        .await;
    let made = made.expect(format);
    let bytes = std::fs::read(&output).unwrap();
    let parsed = Input::inspect(&input).unwrap();
    let mut cover = Vec::new();
    if matches!(parsed, Input::Parsed(_)) {
        transcoder.cover(&input, None, &output).await.unwrap();
        cover = std::fs::read(&output).unwrap();
    }
    let subtitles = transcoder.subtitles((&input, parsed.kind()), 4, &output);
    (made, [bytes, cover], subtitles.await.unwrap())
}

#[tokio::test]
async fn slow_tags_are_not_taken_for_the_output_of_ffmpeg() {
    let Some(ffmpeg) = ffmpeg() else { return };
    // MOV keeps any key, Matroska any language, and a transport stream has a named program.
    for format in [
        "-f avi",
        "-movflags use_metadata_tags -f mov",
        "-c:a flac -f matroska",
        "-f mpegts",
    ] {
        let plain = results(&ffmpeg, format, "plain").await;
        assert!(results(&ffmpeg, format, LINES).await == plain, "{format}");
    }
}

#[tokio::test]
async fn a_tagged_video_has_subtitles_frame_hashes_and_a_thumbnail() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let folder = tempfile::tempdir().unwrap();
    let [input, cues, cover, output] =
        ["in", "srt", "cover", "out"].map(|it| folder.path().join(it));
    let srt = "1\n00:00:00,000 --> 00:00:01,000\nToo many open files\n\n";
    std::fs::write(cues, srt).unwrap();
    run(
        folder.path(),
        "-f lavfi -i testsrc2=64x64:d=1 -i srt -c:s mov_text -metadata:s language=deu -f mp4 in",
    );
    let transcoder = transcoder(&ffmpeg);
    let found = transcoder.subtitles((&input, Container::MP4), 4, &output);
    let language = "deu".to_owned();
    let srt = srt.into();
    assert_eq!(found.await.unwrap(), [Subtitles { language, srt }]);
    let hashes = transcoder.frame_hashes(&input, 5, &output).await;
    assert_eq!(hashes.unwrap().len(), 5);
    transcoder.cover(&input, None, &cover).await.unwrap();
    transcoder.thumbnail(&cover, &output).await.unwrap();
}

#[tokio::test]
async fn slow_unusual_color_tags_are_accepted() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let transcoder = transcoder(&ffmpeg);
    let target = Target::default();
    let folder = tempfile::tempdir().unwrap();
    let [input, output] = ["in", "out"].map(|it| folder.path().join(it));
    for (codec, tag) in [
        ("h264", "matrix_coefficients=3"),
        ("hevc", "matrix_coefficients=3:colour_primaries=0"),
        ("h264", "matrix_coefficients=10"),
        ("h264", "transfer_characteristics=9"),
    ] {
        let tagged = format!("-c:v {codec} -bsf:v {codec}_metadata={tag} -f mp4 in");
        run(
            folder.path(),
            &format!("-f lavfi -i testsrc2=64x64:r=5:d=1 {tagged}"),
        );
        let made = transcoder.transcode(&input, &target, &output, &|_| {});
        made.await.expect(tag);
        let frames = run(folder.path(), "-i out -s 2x2 -pix_fmt gray -f rawvideo -");
        assert_eq!(frames.len(), 5 * 4, "{tag}");
        transcoder.cover(&input, None, &output).await.expect(tag);
        let hashes = transcoder.frame_hashes(&input, 5, &output).await;
        assert_eq!(hashes.expect(tag).len(), 5);
    }
}
