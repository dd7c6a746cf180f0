//! Tests the transcoder with a real ffmpeg: HDR colours, sound, chosen covers, failures, and finding the program.
//! `recipes/renditions.rs` plays renditions in Chromium.

use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use media::worker::{CoverOutcome, CoverReport, CoverWorker};
use media::{Target, TranscodeError, Transcoder};

use crate::fixture;
use crate::recipes::ffmpeg;
use crate::worker::{cover_worker, gone};

pub(crate) fn worker(ffmpeg: &Path) -> CoverWorker {
    CoverWorker {
        ffmpeg: Some(ffmpeg.to_owned()),
        ..cover_worker()
    }
}

pub(crate) fn transcoder(ffmpeg: &Path) -> Transcoder {
    worker(ffmpeg).transcoder().unwrap()
}

/// Runs the ffmpeg on `PATH` in `folder`, and returns its standard output.
pub(crate) fn run(folder: &Path, args: &str) -> Vec<u8> {
    let mut command = Command::new("ffmpeg");
    command.args(["-v", "error", "-nostdin", "-y"]);
    let command = command.args(args.split_whitespace()).current_dir(folder);
    let done = command.output().unwrap();
    assert!(done.status.success(), "{done:?}");
    done.stdout
}

/// Writes a shell script that stands in for ffmpeg.
pub(crate) fn script(folder: &Path, body: &str) -> PathBuf {
    let path = folder.join("ffmpeg");
    // Another thread's child could inherit a descriptor that is open for writing, and prevent execution.
    let mut write = Command::new("/bin/sh");
    let write = write.args(["-c", r#"printf '#!/bin/sh\n%s\n' "$0" > "$1""#, body]);
    assert!(write.arg(&path).status().unwrap().success());
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    path
}

/// The patches of the HDR chart in nits of BT.2020, and the expected SDR colours. ffmpeg's `zscale` and `tonemap`
/// filters give the same values. The last patch is the SDR colour (200, 40, 40).
const CHART: [([f64; 3], [u8; 3]); 5] = [
    ([26.0; 3], [108; 3]),
    ([203.0; 3], [228; 3]),
    ([400.0; 3], [245; 3]),
    ([1000.0; 3], [255; 3]),
    ([71.98, 10.04, 4.20], [199, 38, 38]),
];
const PATCH: u32 = 64;

/// Returns the chart as planar 10-bit YCbCr, encoded by ITU-R BT.2100.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "10-bit values"
)]
fn chart(is_hlg: bool) -> Vec<u8> {
    let luma = |[red, green, blue]: [f64; 3]| 0.2627 * red + 0.678 * green + 0.0593 * blue;
    let pq = |nits: f64| {
        let light = (nits / 10_000.0).powf(2610.0 / 16384.0);
        ((3424.0 + 77_216.0 * light) / (4096.0 + 76_544.0 * light)).powf(2523.0 / 32.0)
    };
    let hlg = |scene: f64| match scene <= 1.0 / 12.0 {
        true => (3.0 * scene).sqrt(),
        false => 0.178_832_77 * (12.0 * scene - 0.284_668_92).ln() + 0.559_910_73,
    };
    let patches = CHART.map(|(nits, _)| {
        let signal = match is_hlg {
            true => nits.map(|it| hlg(it / 1000.0 * (luma(nits) / 1000.0).powf(-1.0 / 6.0))),
            false => nits.map(pq),
        };
        let y = luma(signal);
        let cb = (signal[2] - y) / 1.8814;
        let cr = (signal[0] - y) / 1.4746;
        [64.0 + 876.0 * y, 512.0 + 896.0 * cb, 512.0 + 896.0 * cr].map(|it| it.round() as u16)
    });
    let plane = |plane: usize| {
        let row = patches.map(|it| it[plane].to_le_bytes().repeat(PATCH as usize));
        row.concat().repeat(PATCH as usize)
    };
    [0, 1, 2].map(plane).concat()
}

#[tokio::test]
async fn slow_hdr_charts_have_the_expected_colours() {
    let Some(ffmpeg) = &ffmpeg() else { return };
    // The path of the table is part of a filter graph, in which these characters are special.
    let folder = tempfile::Builder::new().prefix(r"a 'b:[c],;\=").tempdir();
    let folder = folder.unwrap();
    let file = |name| folder.path().join(name);
    for transfer in ["arib-std-b67", "smpte2084"] {
        std::fs::write(file("chart.yuv"), chart(transfer == "arib-std-b67")).unwrap();
        let encode = format!(
            "-f rawvideo -pixel_format yuv444p10le -video_size 320x64 -i chart.yuv \
             -vf format=yuv420p10le,setparams=range=tv:colorspace=bt2020nc:color_primaries=bt2020:color_trc={transfer} \
             -c:v libx265 -x265-params log-level=error:lossless=1 chart.mp4"
        );
        run(folder.path(), &encode);
        let source = file("chart.mp4");
        let rendition = file("rendition");
        let cover = file("cover");
        let transcoder = transcoder(ffmpeg);
        let target = Target::default();
        let made = transcoder.transcode(&source, &target, &rendition, &|_| {});
        made.await.unwrap();
        let mut pictures = vec![("rendition", media::cover(&rendition).unwrap().bytes)];
        worker(ffmpeg)
            .make_cover(&source, None, &cover)
            .await
            .unwrap();
        pictures.push(("cover", std::fs::read(&cover).unwrap()));
        transcoder.cover(&source, Some(10), &cover).await.unwrap();
        pictures.push(("chosen cover", std::fs::read(&cover).unwrap()));
        for (name, jpeg) in pictures {
            let picture = image::load_from_memory(&jpeg).unwrap().to_rgb8();
            let found = [0, 1, 2, 3, 4].map(|at| picture.get_pixel(at * PATCH + 32, 32).0);
            let expected = CHART.map(|(_, expected)| expected);
            println!("{transfer} {name}: {found:?}");
            let mut pairs = found.as_flattened().iter().zip(expected.as_flattened());
            assert!(
                pairs.all(|(a, b)| a.abs_diff(*b) <= 12),
                "{transfer} {name}"
            );
        }
    }
    assert_eq!(
        folder.path().read_dir().unwrap().count(),
        4,
        "no table is left"
    );
}

#[tokio::test]
async fn slow_loud_sound_is_reduced_and_noise_is_not_amplified() {
    let Some(ffmpeg) = &ffmpeg() else { return };
    let folder = tempfile::tempdir().unwrap();
    let file = |name| folder.path().join(name);
    // A stereo sine of 1 kHz has as many LUFS as its peak has dBFS.
    for (source_db, expected_db) in [(-1, -16.0), (-20, -16.0), (-40, -30.0), (-60, -60.0)] {
        let tone = format!("pow(10\\,{source_db}/20)*sin(2000*PI*t)");
        let encode = format!(
            "-f lavfi -i color=gray:32x32 -f lavfi -i aevalsrc={tone}|{tone} -t 1 -c:v libx264 -c:a pcm_s16le tone.mov"
        );
        run(folder.path(), &encode);
        let transcoder = transcoder(ffmpeg);
        let source = file("tone.mov");
        let output = file("out");
        let target = Target::default();
        let made = transcoder.transcode(&source, &target, &output, &|_| {});
        made.await.unwrap();
        let samples = run(folder.path(), "-i out -ss 0.3 -t 0.4 -f f32le -");
        let (samples, _) = samples.as_chunks();
        let samples = samples.iter().map(|it| f32::from_le_bytes(*it));
        let peak_db = 20.0 * samples.fold(0.0, f32::max).log10();
        assert!(
            (peak_db - expected_db).abs() < 1.5,
            "{source_db} dB became {peak_db}"
        );
    }
}

#[tokio::test]
async fn a_chosen_cover_is_the_frame_displayed_at_that_time() {
    let Some(ffmpeg) = &ffmpeg() else { return };
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("steps.mp4");
    let cover = folder.path().join("cover");
    // One frame per second: black, and then brighter by 70 each. Only the first is a keyframe.
    let steps = "-f lavfi -i color=black:32x32:r=1:d=4,geq=16+60*N:128:128 -c:v libx264 -sc_threshold 0 steps.mp4";
    run(folder.path(), steps);
    for (at_ms, expected) in [
        (Some(0), 0),
        (Some(1900), 70),
        (Some(u64::MAX), 210),
        (None, 140),
    ] {
        let transcoder = transcoder(ffmpeg);
        transcoder.cover(&source, at_ms, &cover).await.unwrap();
        let picture = image::load_from_memory(&std::fs::read(&cover).unwrap()).unwrap();
        let found = picture.to_rgb8().get_pixel(16, 16).0[1];
        assert!(found.abs_diff(expected) < 8, "at {at_ms:?}: {found}");
    }
}

#[tokio::test]
async fn a_rendition_is_scaled_down_and_has_no_metadata() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("in.mp4");
    let output = folder.path().join("out");
    let encode = "-f lavfi -i testsrc2=720x1280:d=0.2 -preset ultrafast -metadata location=+12.3456+012.3456/ in.mp4";
    run(folder.path(), encode);
    let transcoder = transcoder(&ffmpeg);
    let reports = Mutex::new(Vec::new());
    let progress = |percent| reports.lock().unwrap().push(percent);
    let target = Target {
        height_max: 360,
        ..Target::default()
    };
    let made = transcoder.transcode(&source, &target, &output, &progress);
    let made = made.await.unwrap();
    let bytes = std::fs::read(&output).unwrap();
    assert_eq!(
        (made.width, made.height, made.source.duration_ms),
        (360, 640, 200)
    );

    let has_place = |bytes: &[u8]| bytes.windows(4).any(|it| it == b"loci");
    assert!(has_place(&std::fs::read(&source).unwrap()) && !has_place(&bytes));
    let reports = reports.into_inner().unwrap();
    assert!(
        reports.is_sorted() && reports.len() > 1 && reports.ends_with(&[100]),
        "{reports:?}"
    );
}

#[tokio::test]
async fn faults_of_the_file_are_final_and_others_are_retried() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let folder = tempfile::tempdir().unwrap();
    let good = fixture("hevc.mp4");
    let mut bytes = std::fs::read(&good).unwrap();
    let samples = bytes.windows(4).position(|it| it == b"mdat").unwrap() + 4;
    bytes[samples..].fill(0);
    let corrupt = folder.path().join("corrupt");
    let output = folder.path().join("out");
    std::fs::write(&corrupt, bytes).unwrap();
    let nowhere = Path::new("/nowhere/file");
    let full = &folder.path().join("full");
    std::os::unix::fs::symlink("/dev/full", full.with_extension("mp4")).unwrap();
    for (ffmpeg, input, output, is_retried) in [
        (&*ffmpeg, &*corrupt, &*output, false),
        (nowhere, &good, &output, true),
        (&ffmpeg, nowhere, &output, true),
        (&ffmpeg, &good, full, true),
    ] {
        let transcoder = transcoder(ffmpeg);
        let error = transcoder
            .transcode(input, &Target::default(), output, &|_| {})
            .await;
        let found = matches!(error.as_ref().unwrap_err(), TranscodeError::Retry { .. });
        assert_eq!(found, is_retried, "{input:?} to {output:?}: {error:?}");
    }
}

#[tokio::test]
async fn a_cover_whose_correction_was_interrupted_reports_it() {
    let folder = tempfile::tempdir().unwrap();
    let body = r#"case "$*" in *lut3d*) exit 255;; esac
        echo "Input #0, mov" >&2
        echo "  Stream #0:0: Video: hevc, yuv420p10le(tv, bt2020nc/bt2020/smpte2084)" >&2; printf '\377\330\377'"#;
    let ffmpeg = script(folder.path(), body);
    let source = fixture("hevc.mp4");
    let cover = folder.path().join("cover");
    let report = worker(&ffmpeg)
        .make_cover(&source, None, &cover)
        .await
        .unwrap();
    let expected = CoverReport::Clip {
        clip: media::inspect(&source).unwrap(),
        cover: CoverOutcome::Uncorrected,
    };
    assert_eq!(report, expected);
    assert_eq!(std::fs::read(&cover).unwrap(), [0xff, 0xd8, 0xff]);
    let job = transcoder(&ffmpeg).cover(&source, None, &cover).await;
    assert!(matches!(job, Err(TranscodeError::Retry { .. })), "{job:?}");
}

#[tokio::test]
async fn ffmpeg_dies_with_the_server() {
    let folder = tempfile::tempdir().unwrap();
    let ffmpeg = script(folder.path(), "echo $$; exec sleep 60");
    let source = fixture("hevc.mp4");
    let cover = folder.path().join("cover");
    // The kernel sends the signal when the parent thread exits. The future is leaked, so it kills nothing.
    let server = || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.unwrap().block_on(async {
            let transcoder = transcoder(&ffmpeg);
            let mut running = Box::pin(transcoder.cover(&source, None, &cover));
            let pid = tokio::select! {
                ended = &mut running => panic!("{ended:?}"),
                pid = crate::worker::pid_in(&cover) => pid,
            };
            std::mem::forget(running);
            pid
        })
    };
    gone(&std::thread::scope(|scope| {
        scope.spawn(server).join().unwrap()
    }))
    .await;
}

#[test]
fn ffmpeg_on_the_path_is_used_only_in_a_sandbox() {
    use crate::sandbox::{LANDLOCK, SECCOMP, has_landlock, without_syscalls};
    let Some(ffmpeg) = ffmpeg() else { return };
    let usual = if has_landlock() {
        ""
    } else {
        "the sandbox lacks Landlock"
    };
    let folder = tempfile::tempdir().unwrap();
    let no_x264 = script(
        folder.path(),
        "echo \"Codec 'libx264' is not recognized\" >&2",
    );
    let path = ffmpeg.parent().unwrap().as_os_str();
    let nowhere = OsStr::new("/nowhere");
    for (rejected, configured, path, makes_covers, problem) in [
        (&[][..], None, path, has_landlock(), usual),
        (&[LANDLOCK], None, path, false, "the sandbox lacks Landlock"),
        (&[SECCOMP], None, path, false, "seccomp ("),
        (&[LANDLOCK, SECCOMP], Some(&*ffmpeg), nowhere, true, ""),
        (&[], None, nowhere, false, "not found on PATH"),
        (&[], Some(Path::new("")), path, false, "disabled"),
        (
            &[],
            Some(Path::new("/nowhere")),
            path,
            false,
            "No such file",
        ),
        (&[], Some(&no_x264), path, true, "lacks the libx264 encoder"),
    ] {
        let mut worker = cover_worker();
        without_syscalls(rejected, || {
            let runtime = tokio::runtime::Runtime::new().unwrap();
            runtime.block_on(worker.find_ffmpeg(configured, path));
        });
        assert_eq!(worker.ffmpeg.is_some(), makes_covers, "{worker:?}");
        assert_eq!(
            worker.transcoder().is_some(),
            problem.is_empty(),
            "{worker:?}"
        );
        assert!(
            worker.ffmpeg_problem.unwrap_or_default().contains(problem),
            "{problem}"
        );
    }
}
