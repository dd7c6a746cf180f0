//! Tests the decoder's child process: its reports and how it ends.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use media::worker::{CoverOutcome, CoverReport, CoverWorker, CoverWorkerError, run_cover_child};
use media::{CoverError, InvalidVideo};

use crate::{file_of, fixture};

/// Children have a low priority, and get little of a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Less than the `sleep 60` of the scripts, which would end without a kill.
const KILL_TIMEOUT: Duration = Duration::from_secs(40);

pub(crate) fn cover_worker() -> CoverWorker {
    CoverWorker {
        timeout: TIMEOUT,
        ..CoverWorker::new(env!("CARGO_BIN_EXE_cover-child"), [] as [&str; 0])
    }
}

/// Runs a shell script instead of the decoder: `$0` is the input, `$1` the output.
async fn shell(
    script: &str,
    output: &Path,
    timeout: Duration,
) -> Result<CoverReport, CoverWorkerError> {
    let args: [OsString; 2] = ["-c".into(), script.into()];
    run_cover_child(
        Path::new("/bin/sh"),
        &args,
        Path::new("/dev/null"),
        output,
        timeout,
    )
    .await
}

fn output() -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cover.jpg");
    (dir, path)
}

/// Waits until a process has ended.
pub(crate) async fn gone(pid: &str) {
    let deadline = Instant::now() + KILL_TIMEOUT;
    let stat = PathBuf::from(format!("/proc/{pid}/stat"));
    // A zombie has ended, too.
    while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
        assert!(Instant::now() < deadline, "process {pid} still runs");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Waits until a child has written its process id, and returns it.
pub(crate) async fn pid_in(path: &Path) -> String {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match std::fs::read_to_string(path) {
            Ok(pid) if pid.ends_with('\n') => return pid.trim().to_owned(),
            _ => assert!(Instant::now() < deadline, "no process wrote its id"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_video_gets_facts_and_a_cover() {
    let (_dir, output) = output();
    let report = cover_worker()
        .make_cover(&fixture("clip2.mp4"), None, &output)
        .await
        .unwrap();
    let clip = media::inspect(&fixture("clip2.mp4")).unwrap();
    assert_eq!(
        report,
        CoverReport::Clip {
            clip,
            cover: CoverOutcome::Made
        }
    );
    assert_eq!(
        std::fs::read(&output).unwrap(),
        media::cover(&fixture("clip2.mp4")).unwrap().bytes
    );
}

#[tokio::test]
async fn a_file_of_another_type_is_rejected() {
    let (_dir, output) = output();
    let (_other, html) = file_of(b"<html>");
    assert_eq!(
        cover_worker().make_cover(&html, None, &output).await,
        Ok(CoverReport::Rejected(InvalidVideo::Other {
            what: "a web page".into()
        }))
    );
    let nowhere = cover_worker()
        .make_cover(Path::new("/nowhere"), None, &output)
        .await;
    assert!(
        matches!(&nowhere, Err(CoverWorkerError::Crashed { stderr, .. }) if stderr.contains("No such file")),
        "{nowhere:?}"
    );
}

#[tokio::test]
async fn a_dark_cover_stays_unless_ffmpeg_makes_another() {
    let (_dir, output) = output();
    let video = fixture("clip2.mp4");
    let report = |cover| CoverReport::Clip {
        clip: media::inspect(&video).unwrap(),
        cover,
    };
    let dark = serde_json::to_string(&report(CoverOutcome::Dark)).unwrap();
    let jpeg = r"printf '\377\330\377' > $3";
    for (ffmpeg, outcome, picture) in [
        (None, CoverOutcome::Dark, b"dark".as_slice()),
        (Some(": > $3; exit 1"), CoverOutcome::Dark, b"dark"),
        (Some(jpeg), CoverOutcome::Made, b"\xff\xd8\xff"),
    ] {
        // One script replaces the decoder and ffmpeg. Its last argument is the output file.
        let script = format!(
            "if [ $0 = --ffmpeg ]; then {}; else printf dark > $1; echo '{dark}'; fi",
            ffmpeg.unwrap_or(jpeg)
        );
        let worker = CoverWorker {
            ffmpeg: ffmpeg.map(|_| "/ffmpeg".into()),
            ..CoverWorker::new("/bin/sh", ["-c", &script])
        };
        assert_eq!(
            worker.make_cover(&video, None, &output).await,
            Ok(report(outcome))
        );
        assert_eq!(std::fs::read(&output).unwrap(), picture, "{ffmpeg:?}");
    }
}

#[tokio::test]
async fn a_codec_we_do_not_decode_waits_for_ffmpeg() {
    let (_dir, output) = output();
    let hevc = fixture("hevc.mp4");
    let without = cover_worker()
        .make_cover(&hevc, None, &output)
        .await
        .unwrap();
    let clip = media::inspect(&hevc).unwrap();
    let reason = CoverError::Codec {
        codec: "hvc1".into(),
    };
    assert_eq!(
        without,
        CoverReport::Clip {
            clip: clip.clone(),
            cover: CoverOutcome::None(reason)
        }
    );

    let broken = CoverWorker {
        ffmpeg: Some("/nowhere/ffmpeg".into()),
        ..cover_worker()
    };
    let report = broken.make_cover(&hevc, None, &output).await.unwrap();
    let CoverReport::Clip {
        clip: same,
        cover: CoverOutcome::None(CoverError::Undecodable { reason: cause }),
    } = report
    else {
        panic!("{report:?}")
    };
    assert_eq!(same, clip);
    assert!(cause.contains("No such file"), "{cause}");

    let Some(ffmpeg) = crate::recipes::ffmpeg() else {
        return;
    };
    for name in ["hevc.mp4", "vp9.webm"] {
        let with = CoverWorker {
            ffmpeg: Some(ffmpeg.clone()),
            ..cover_worker()
        };
        let report = with
            .make_cover(&fixture(name), None, &output)
            .await
            .unwrap();
        assert!(
            matches!(
                report,
                CoverReport::Clip {
                    cover: CoverOutcome::Made,
                    ..
                }
            ),
            "{name}: {report:?}"
        );
        let cover = image::load_from_memory(&std::fs::read(&output).unwrap())
            .unwrap()
            .to_rgb8();
        assert_eq!(cover.dimensions(), (360, 640), "{name}");
        assert!(
            cover.get_pixel(180, 490).0[0] > 150,
            "{name}: the red square is there"
        );
    }
}

#[tokio::test]
async fn slow_corrupt_frames_never_hang_or_kill_the_caller() {
    let (_dir, output) = output();
    let good = std::fs::read(fixture("clip4.mp4")).unwrap();
    for seed in 0..16_usize {
        let mut bytes = good.clone();
        let half = bytes.len() / 2;
        for step in 0..200 {
            let at = half - 4000 + (seed * 7919 + step * 104_729) % (half + 3900);
            bytes[at] = bytes[at].wrapping_add(u8::try_from(step + seed).unwrap());
        }
        let (_input, path) = file_of(&bytes);
        let start = Instant::now();
        // Any result is fine, even a crash of the child. Only this process must survive.
        let result = cover_worker().make_cover(&path, None, &output).await;
        assert!(
            !matches!(
                result,
                Err(CoverWorkerError::TimedOut { .. } | CoverWorkerError::Start { .. })
            ),
            "{result:?}"
        );
        assert!(start.elapsed() < TIMEOUT);
    }
}

#[tokio::test]
async fn a_child_that_takes_too_long_is_killed() {
    let (_dir, output) = output();
    // On a busy machine, the child may be killed before it has written its id.
    for timeout in [700, 4_000, 20_000].map(Duration::from_millis) {
        let start = Instant::now();
        let result = shell("echo $$ > \"$1\"; exec sleep 60", &output, timeout).await;
        let after_ms = timeout.as_millis();
        assert_eq!(result, Err(CoverWorkerError::TimedOut { after_ms }));
        assert!(start.elapsed() < KILL_TIMEOUT);
        let pid = std::fs::read_to_string(&output).unwrap_or_default();
        if pid.ends_with('\n') {
            gone(pid.trim()).await;
            return;
        }
    }
    panic!("no process wrote its id");
}

#[tokio::test]
async fn ffmpeg_gets_its_turn_after_a_child_that_was_killed() {
    let (_dir, output) = output();
    // `$0` is the input for our decoders. For ffmpeg, its invocation comes first.
    let script = r#"case "$0" in --ffmpeg) printf '\377\330\377' > "$3";; *) kill -KILL $$;; esac"#;
    let worker = CoverWorker {
        ffmpeg: Some("/nowhere/ffmpeg".into()),
        ..CoverWorker::new("/bin/sh", ["-c", script])
    };
    let video = fixture("clip2.mp4");
    let clip = media::inspect(&video).unwrap();
    let report = worker.make_cover(&video, Some(&clip), &output).await;
    let cover = CoverOutcome::Made;
    assert_eq!(report, Ok(CoverReport::Clip { clip, cover }));
    assert_eq!(std::fs::read(&output).unwrap(), [0xff, 0xd8, 0xff]);

    let (_other, html) = file_of(b"<html>");
    let rejected = worker.make_cover(&html, None, &output).await;
    assert!(
        matches!(rejected, Err(CoverWorkerError::Crashed { .. })),
        "{rejected:?}"
    );
}

#[tokio::test]
async fn cancellation_kills_the_child() {
    let (_dir, output) = output();
    let path = output.clone();
    let task =
        tokio::spawn(async move { shell("echo $$ > \"$1\"; exec sleep 60", &path, TIMEOUT).await });
    let pid = pid_in(&output).await;
    task.abort();
    gone(&pid).await;
}

#[tokio::test]
async fn crashes_and_nonsense_are_distinguished() {
    let (_dir, output) = output();
    let crash = shell("echo reason >&2; kill -SEGV $$", &output, TIMEOUT).await;
    assert!(
        matches!(&crash, Err(CoverWorkerError::Crashed { status, stderr }) if status.contains("signal: 11") && stderr == "reason"),
        "{crash:?}"
    );
    let nonsense = shell("echo hello", &output, TIMEOUT).await;
    assert!(
        matches!(nonsense, Err(CoverWorkerError::InvalidReport { .. })),
        "{nonsense:?}"
    );
    let missing = run_cover_child(
        Path::new("/nowhere/yin"),
        &[],
        Path::new("/a"),
        Path::new("/b"),
        TIMEOUT,
    )
    .await;
    assert!(
        matches!(missing, Err(CoverWorkerError::Start { .. })),
        "{missing:?}"
    );
}

#[tokio::test]
async fn endless_child_output_is_truncated() {
    let (_dir, output) = output();
    let talk = shell(
        "head -c 20000000 /dev/zero | tr '\\0' x >&2; exit 3",
        &output,
        TIMEOUT,
    )
    .await;
    let Err(CoverWorkerError::Crashed { status, stderr }) = talk else {
        panic!("{talk:?}")
    };
    assert_eq!(
        (status.as_str(), stderr.len()),
        ("exit status: 3", 16 << 10)
    );
}

#[tokio::test]
async fn a_child_sees_nothing_of_our_environment() {
    let (_dir, output) = output();
    let script = "test -z \"$HOME$CARGO_MANIFEST_DIR$AWS_SECRET_ACCESS_KEY\" && exit 7; exit 8";
    let result = shell(script, &output, TIMEOUT).await;
    assert!(
        matches!(&result, Err(CoverWorkerError::Crashed { status, .. }) if status == "exit status: 7"),
        "{result:?}"
    );
}
