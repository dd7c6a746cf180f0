//! Remixes keep both parts in step, at the chosen volumes and in their colours. Clicks and flashes mark the times.

mod studio;

use media::RemixKind::{Duet, Sound, Stitch};
use media::{Dimensions, Remixed, TranscodeError};

use self::studio::{H264, Studio, clicks, flashes, level_db};

const HLG: &str = "format=yuv420p10le,setparams=range=tv:colorspace=bt2020nc:color_primaries=bt2020:color_trc=arib-std-b67";
const HEVC: &str = "-c:v libx265 -preset ultrafast -x265-params log-level=error:pools=none";
const OWN_HZ: f64 = 1_000.0;
const SOURCE_HZ: f64 = 700.0;

fn dimensions(made: &Remixed) -> (u32, u32, u64) {
    let Dimensions {
        width,
        height,
        duration_ms,
    } = made.rendition.source;
    (width, height, duration_ms)
}

fn has_sound(made: &Remixed) -> bool {
    made.rendition.layout.codecs.contains("mp4a")
}

/// Writes an input of one second with this wave.
fn write_wave(studio: &Studio, name: &str, wave: &str) {
    let inputs = format!("-f lavfi -i color=gray:32x32:r=10 -f lavfi -i aevalsrc='{wave}':s=48000");
    studio.run(&format!(
        "{inputs} -t 1 {H264} -c:a pcm_s16le -f mov {name}"
    ));
}

fn assert_color(found: &[u8], expected: [u8; 3]) {
    let is_near = (0..3).all(|at| found[at].abs_diff(expected[at]) <= 8);
    assert!(is_near, "{found:?} instead of {expected:?}");
}

#[tokio::test]
async fn slow_each_kind_keeps_a_trimmed_part_in_step_with_a_rendition() {
    let Some(mut studio) = Studio::new() else {
        return;
    };
    let own = [100, 800, 1_600];
    let source = [400, 2_400, 3_200];
    let inputs = [flashes("36x64", 10, 2.0, &own), clicks(16_000, 2.0, &own)];
    studio.run(&format!("{} {H264} -f mp4 own", inputs.join(" ")));
    let inputs = [
        flashes("64x36", 60, 3.6, &source),
        clicks(44_100, 3.6, &source),
    ];
    studio.run(&format!("{} {H264} -f mp4 source", inputs.join(" ")));
    studio.transcode_source().await;
    // The next frame is at 400 ms, so the source begins at 2,207 ms. It ends before the own part does.
    studio.target.span_ms = 320..2_000;
    let made = studio.render(Sound, 2_127).await;
    assert_eq!(dimensions(&made), (36, 64, 1_600));
    studio.assert_clicks(&[193, 400, 993, 1_200]);

    let made = studio.render(Duet, 2_127).await;
    assert_eq!(dimensions(&made), (72, 64, 1_600));
    studio.assert_clicks(&[193, 400, 993, 1_200]);
    studio.assert_flashes([&[400, 1_200], &[193, 993]]);

    let made = studio.render(Stitch { end_ms: 3_150 }, 2_127).await;
    assert_eq!(
        (dimensions(&made), made.own_start_ms),
        ((36, 64, 2_600), 1_000)
    );
    studio.assert_clicks(&[273, 1_400, 2_200]);
    studio.assert_flashes([&[273, 1_400, 2_200]; 2]);
}

#[tokio::test]
async fn slow_rotated_hdr_and_variable_rate_inputs_stay_in_step() {
    let Some(studio) = Studio::new() else { return };
    // Rotated HDR, with two tracks of sound.
    let inputs = [
        flashes("64x36", 25, 2.0, &[520, 1_400]),
        clicks(48_000, 2.0, &[520]),
        clicks(44_100, 2.0, &[1_400]),
    ];
    let tracks = "-map 0 -map 1 -map 2 -disposition:a default";
    studio.run(&format!(
        "{} {tracks} -vf {HLG} {HEVC} -f mov own",
        inputs.join(" ")
    ));
    rotate(&studio, "own");
    // Frames of 20 to 700 ms, and sound that begins late.
    let kept = "select='lt(t,0.3)+between(t,0.89,1.2)*not(mod(n,3))+gte(t,1.89)'";
    studio.run(&format!(
        "{} -itsoffset 0.279 {} -vf {kept} -fps_mode vfr {H264} -c:a flac -f matroska source",
        flashes("36x64", 50, 2.5, &[900, 1_900]),
        clicks(48_000, 2.2, &[900 - 279, 1_900 - 279]),
    ));
    studio.render(Duet, 110).await;
    studio.assert_clicks(&[520, 790, 1_400, 1_790]);
    studio.assert_flashes([&[520, 1_400], &[790, 1_790]]);
    let bar = studio.color("out", 600, (25, 5));
    assert!(bar[0] > 200, "the own part is not upright");

    for [from, to] in [["own", "out"], ["source", "own"], ["out", "source"]] {
        std::fs::rename(studio.path(from), studio.path(to)).unwrap();
    }
    studio.render(Stitch { end_ms: 1_710 }, 210).await;
    studio.assert_clicks(&[310, 1_190, 2_400, 3_400]);
    studio.assert_flashes([&[310, 1_190, 2_400, 3_400]; 2]);
}

/// Turns the first track by a quarter. The options for that differ between versions of ffmpeg.
fn rotate(studio: &Studio, name: &str) {
    let mut bytes = std::fs::read(studio.path(name)).unwrap();
    let matrix = bytes.windows(4).position(|it| it == b"tkhd").unwrap() + 44;
    let turned = [0, 1 << 16, 0, -1 << 16, 0].map(i32::to_be_bytes);
    bytes[matrix..matrix + 20].copy_from_slice(turned.as_flattened());
    std::fs::write(studio.path(name), bytes).unwrap();
}

#[tokio::test]
async fn slow_a_source_freezes_before_its_first_frame_and_after_its_last() {
    let Some(mut studio) = Studio::new() else {
        return;
    };
    let own = flashes("34x18", 30, 1.0, &[500]);
    studio.run(&format!("{own} -vf scale=33:17 -c:v libvpx -f webm own"));
    studio.run(&format!(
        "-itsoffset 0.08 {} {} -fps_mode vfr {H264} -c:a flac -f matroska source",
        flashes("32x32", 25, 0.92, &[800 - 80]),
        clicks(48_000, 1.0, &[800]),
    ));
    studio.render(Duet, 0).await;
    studio.assert_flashes([&[500], &[800]]);
    // The source is 10 ms from its end.
    assert!(!has_sound(&studio.render(Duet, 990).await));
    studio.assert_flashes([&[500], &[0]]);
    studio.transcode_source().await;
    // The rendition begins with the first frame, so it lasts 920 ms.
    let made = studio.render(Stitch { end_ms: 5_000 }, 520).await;
    assert_eq!(dimensions(&made), (34, 18, 1_400));
    studio.assert_clicks(&[200]);
    studio.render(Duet, 60_000).await;
    assert_color(&studio.color("out", 900, (75, 50)), [255; 3]);

    std::fs::write(studio.path("source"), "not a video").unwrap();
    let error = studio.attempt(Some((Duet, 0))).await.unwrap_err();
    assert!(
        matches!(error, TranscodeError::Unsupported { reason } if reason.contains("remix uses"))
    );
}

#[tokio::test]
async fn slow_volumes_apply_after_normalisation_and_a_muted_part_is_absent() {
    let Some(mut studio) = Studio::new() else {
        return;
    };
    write_wave(&studio, "own", &format!("0.9*sin(2*PI*{OWN_HZ}*t)"));
    write_wave(&studio, "source", &format!("0.1*sin(2*PI*{SOURCE_HZ}*t)"));
    // A stereo tone at -16 LUFS has about -16 dBFS.
    for (kind, volumes, expected_db) in [
        (Some(Sound), [100, 100], [Some(-19.0), Some(-19.0)]),
        (Some(Sound), [0, 50], [None, Some(-22.0)]),
        (Some(Duet), [10, 0], [Some(-36.0), None]),
        (None, [25, 100], [Some(-28.0), None]),
    ] {
        [studio.own_volume, studio.source_volume] = volumes;
        studio.attempt(kind.map(|it| (it, 0))).await.unwrap();
        let samples = studio.samples();
        let found = [OWN_HZ, SOURCE_HZ].map(|it| level_db(&samples, it, 200..800));
        println!("{volumes:?}: {found:.1?} dB");
        for (found, expected) in found.into_iter().zip(expected_db) {
            assert!(expected.map_or(found < -75.0, |it: f64| (found - it).abs() < 1.0));
        }
    }
    [studio.own_volume, studio.source_volume] = [0, 0];
    for source in [None, Some((Stitch { end_ms: 500 }, 0))] {
        assert!(!has_sound(&studio.attempt(source).await.unwrap()));
    }
}

#[tokio::test]
async fn peaks_that_coincide_do_not_clip() {
    let Some(studio) = Studio::new() else { return };
    // Brief peaks hardly add to the loudness, so normalisation does not lower them.
    let wave = "if(lt(mod(t,0.5),0.004),0.99,0.03)*sin(1000*PI*t)";
    write_wave(&studio, "own", wave);
    std::fs::copy(studio.path("own"), studio.path("source")).unwrap();
    studio.render(Sound, 0).await;
    let peak = studio
        .samples()
        .into_iter()
        .map(f64::abs)
        .fold(0.0, f64::max);
    assert!((0.7..1.0).contains(&peak), "{peak}");
}

#[tokio::test]
async fn a_photo_post_gets_its_sound() {
    let Some(studio) = Studio::new() else { return };
    studio.run("-f lavfi -i color=0x28b43c:36x64:r=1/3:d=6 -c:v mjpeg -q:v 1 -f avi own");
    let inputs = [
        flashes("32x32", 5, 7.0, &[]),
        clicks(8_000, 7.0, &[200, 1_000, 6_300]),
    ];
    studio.run(&format!("{} {H264} -f mp4 source", inputs.join(" ")));
    assert_eq!(
        dimensions(&studio.render(Sound, 500).await),
        (36, 64, 6_000)
    );
    studio.assert_clicks(&[500, 5_800]);
}

#[tokio::test]
async fn slow_a_duet_keeps_its_colours_and_has_smaller_sizes_but_no_tags() {
    const GREEN: [u8; 3] = [40, 180, 60];
    const RED: [u8; 3] = [200, 40, 40];
    let Some(mut studio) = Studio::new() else {
        return;
    };
    std::fs::write(
        studio.path("cues"),
        "1\n00:00:00,000 --> 00:00:00,200\nprivate\n",
    )
    .unwrap();
    let tags =
        "-f srt -i cues -c:s mov_text -metadata title=private -metadata:s:v handler_name=private";
    for (name, color, matrix) in [
        ("own", "28b43c", "smpte170m"),
        ("source", "c82828", "bt709"),
    ] {
        studio.run(&format!(
            "-f lavfi -i color=0x{color}:64x36:d=0.2,format=rgb24 {tags} {H264} \
             -vf scale=out_color_matrix={matrix}:flags=accurate_rnd,format=yuv420p,\
             setparams=colorspace={matrix}:color_primaries=bt709:color_trc=bt709 -f mp4 {name}"
        ));
    }
    studio.target.height_max = 1_080;
    assert_eq!(dimensions(&studio.render(Duet, 0).await), (720, 640, 200));
    let [output, small, cover, thumbnail] =
        ["out", "small", "cover", "thumbnail"].map(|it| studio.path(it));
    let bytes = std::fs::read(&output).unwrap();
    assert!(!bytes.windows(7).any(|it| it == b"private"));
    let transcoder = &studio.transcoder;
    let made = transcoder
        .downscale(&output, false, 360, &small)
        .await
        .unwrap();
    assert_eq!((made.width, made.height), (406, 360));
    transcoder.cover(&output, None, &cover).await.unwrap();
    transcoder.thumbnail(&cover, &thumbnail).await.unwrap();
    for file in ["out", "small"] {
        assert_color(&studio.color(file, 0, (25, 50)), GREEN);
        assert_color(&studio.color(file, 0, (75, 50)), RED);
    }
    let picture = image::load_from_memory(&std::fs::read(thumbnail).unwrap())
        .unwrap()
        .to_rgb8();
    assert_eq!(picture.width(), 480);
    for (x, y, expected) in [(120, 213, GREEN), (360, 213, RED), (120, 40, [0; 3])] {
        assert_color(&picture.get_pixel(x, y).0, expected);
    }
}
