//! The sound of a rendition follows gaps and overlaps in the timestamps of its source, but not their jitter.
//! It follows the drift of a clock without cuts.

use std::path::Path;

use media::Target;

use crate::recipes::ffmpeg;
use crate::transcode::{run, transcoder};

/// The clicks belong at `FIRST_MS` and then every `PERIOD_MS`.
const FIRST_MS: f64 = 110.0;
const PERIOD_MS: f64 = 250.0;
const ERROR_MAX_MS: f64 = 10.0;
/// Chromium 156 records packets of this duration.
const PACKET_MS: u32 = 60;

/// A recording of clicks.
struct Recording {
    /// The packets that follow a gap, and its length in milliseconds. A negative length is an overlap.
    gaps: &'static [(u32, i32)],
    /// An expression for the error in milliseconds of the timestamp of the packet `K`.
    jitter: &'static str,
    rate: u32,
}

impl Recording {
    fn write(&self, folder: &Path) {
        let Self { gaps, jitter, rate } = self;
        let samples = rate * PACKET_MS / 1_000;
        let delay = |sample: &str| -> String {
            let term = |(packet, ms)| format!("+gte({sample},{packet}*{samples})*({ms})/1000");
            gaps.iter().copied().map(term).collect()
        };
        let phase = format!("mod(1000*(t{})-{FIRST_MS},{PERIOD_MS})", delay("n"));
        let clicks = format!("aevalsrc='lt({phase},3)*sin(4000*PI*t)':s={rate}:n={samples}:d=6");
        let jitter = jitter.replace('K', &format!("(N/{samples})"));
        let times = format!("asetpts='PTS+(({jitter})/1000{})/TB'", delay("N"));
        let inputs = format!("-f lavfi -i color=gray:32x32:r=5:d=6 -f lavfi -i {clicks},{times}");
        run(
            folder,
            &format!("{inputs} -c:v libx264 -c:a pcm_s16le -f matroska in"),
        );
    }

    /// Asserts that the rendition's clicks are on time, and that they move only at the gaps.
    async fn check(&self, ffmpeg: &Path) {
        let folder = tempfile::tempdir().unwrap();
        let [input, output] = ["in", "out"].map(|it| folder.path().join(it));
        self.write(folder.path());
        let transcoder = transcoder(ffmpeg);
        let target = Target::default();
        let made = transcoder.transcode(&input, &target, &output, &|_| {});
        made.await.unwrap();
        let errors = errors_ms(&run(folder.path(), "-i out -ac 1 -f u8 -"));
        println!("{:?}, jitter {}: {errors:.1?}", self.gaps, self.jitter);
        assert!(errors.len() >= 22, "clicks are missing");
        assert!(errors.iter().all(|it| it.abs() <= ERROR_MAX_MS));
        let cuts = errors.windows(2).filter(|it| (it[0] - it[1]).abs() > 1.0);
        assert!(cuts.count() <= self.gaps.len(), "steady sound was cut");
    }
}

/// Returns how late each click is in `samples`, which have a rate of 48 kHz.
fn errors_ms(samples: &[u8]) -> Vec<f64> {
    let loud = (0..).zip(samples).filter(|it| it.1.abs_diff(128) > 30);
    let mut times: Vec<_> = loud.map(|(at, _)| f64::from(at) / 48.0).collect();
    times.dedup_by(|later, first| *later - *first < 8.0);
    let error = |ms: &f64| (ms - FIRST_MS + PERIOD_MS / 2.0) % PERIOD_MS - PERIOD_MS / 2.0;
    times.iter().map(error).collect()
}

#[tokio::test]
async fn slow_sound_follows_gaps_and_overlaps() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let recording = Recording {
        gaps: &[(4, 80), (20, 12), (35, -30), (50, 330), (65, -12), (80, 40)],
        jitter: "0",
        rate: 44_100,
    };
    recording.check(&ffmpeg).await;
}

#[tokio::test]
async fn slow_jitter_neither_cuts_the_sound_nor_hides_gaps() {
    let Some(ffmpeg) = ffmpeg() else { return };
    for (gaps, jitter, rate) in [
        (&[][..], "25*sin(K*K)", 48_000),
        (&[(30, 80), (60, -30)], "12*sin(K*K)", 44_100),
        (&[(50, 25)], "45*eq(mod(K,9),4)", 48_000),
    ] {
        Recording { gaps, jitter, rate }.check(&ffmpeg).await;
    }
}

/// Returns the times in seconds at which a tone of 443 Hz is interrupted in `samples`, which have a rate of 48 kHz.
fn cuts_s(samples: &[f64]) -> Vec<f64> {
    // In a sine wave, two samples determine the next one.
    let factor = 2.0 * (std::f64::consts::TAU * 443.0 / 48_000.0).cos();
    let is_cut = |it: &[f64]| (it[0] - factor * it[1] + it[2]).abs() > 150.0;
    let cuts = (0..).zip(samples.windows(3)).filter(|it| is_cut(it.1));
    let mut times: Vec<_> = cuts.map(|it| f64::from(it.0) / 48_000.0).collect();
    times.dedup_by(|later, first| *later - *first < 0.3);
    times
}

#[tokio::test]
async fn slow_a_drifting_clock_does_not_cut_a_tone() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let transcoder = transcoder(&ffmpeg);
    let target = Target::default();
    let mut cut_counts = Vec::new();
    for (drift, jitter_ms, rate) in [
        (0.001, 0, 48_000),
        (-0.001, 8, 44_100),
        (0.000_4, 0, 48_000),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let [input, output] = ["in", "out"].map(|it| folder.path().join(it));
        // The tone lasts a minute, and has a pause of 60 ms after 40 s.
        let delay = format!("T*({drift})+gte(T,40)*0.06+{jitter_ms}*sin(N*N)/1000");
        let tone = format!("sine=443:r={rate}:d=60,asetpts='PTS+({delay})/TB'");
        let inputs = format!("-f lavfi -i color=gray:32x32:r=1:d=61 -f lavfi -i {tone}");
        let args = format!("{inputs} -c:v libx264 -c:a pcm_s16le -f matroska in");
        run(folder.path(), &args);
        let made = transcoder.transcode(&input, &target, &output, &|_| {});
        made.await.unwrap();
        let bytes = run(folder.path(), "-i out -ac 1 -f s16le -");
        let sample = |it: &[u8]| f64::from(i16::from_le_bytes([it[0], it[1]]));
        let samples: Vec<_> = bytes.chunks(2).map(sample).collect();
        let loud = (0..).zip(&samples).filter(|it| it.1.abs() > 1_000.0);
        let end_ms = f64::from(loud.last().unwrap().0) / 48.0;
        let error_ms = end_ms - 60_060.0 - 60_000.0 * drift;
        let mut cuts = cuts_s(&samples);
        cuts.retain(|it| (0.3..59.7).contains(it));
        println!("drift {drift}: cuts at {cuts:.3?}, ends {error_ms:.1} ms late");
        assert!(error_ms.abs() <= ERROR_MAX_MS);
        assert!(cuts.iter().any(|it| (it - 40.0).abs() < 0.1), "no pause");
        cut_counts.push(cuts.len());
    }
    assert_eq!(cut_counts, [1; 3]);
}
