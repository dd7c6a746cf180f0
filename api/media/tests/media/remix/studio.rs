//! Generates the inputs of remixes, renders them, and measures the results.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use media::{Remix, RemixKind, RemixSource, Remixed, Target, TranscodeError, Transcoder};

use crate::recipes::ffmpeg;
use crate::transcode::{run, transcoder};

pub(super) const H264: &str = "-c:v libx264 -preset ultrafast -crf 10";
const SOUND_ERROR_MAX_MS: f64 = 10.0;
const PICTURE_ERROR_MAX_MS: f64 = 35.0;

/// A folder, in which `own` and `source` are rendered as `out`.
pub(super) struct Studio {
    folder: tempfile::TempDir,
    pub(super) transcoder: Transcoder,
    pub(super) target: Target,
    pub(super) own_volume: u8,
    pub(super) source_volume: u8,
    is_rendition: bool,
}

/// Returns an input that is black, and white for 200 ms from each of `times_ms`.
pub(super) fn flashes(size: &str, rate: u32, seconds: f64, times_ms: &[u32]) -> String {
    let term = |ms: &u32| format!("+between(t*1000,{ms}-0.5,{ms}+199)");
    let terms: String = times_ms.iter().map(term).collect();
    format!("-f lavfi -i color=black:{size}:r={rate}:d={seconds},negate=enable='0{terms}'")
}

/// Returns an input with a click of 5 ms at each of `times_ms`.
pub(super) fn clicks(rate: u32, seconds: f64, times_ms: &[u32]) -> String {
    let term = |ms: &u32| format!("+between(t*1000,{ms},{ms}+5)");
    let terms: String = times_ms.iter().map(term).collect();
    format!("-f lavfi -i aevalsrc='(0{terms})*0.8*sin(4000*PI*t)':s={rate}:d={seconds}")
}

impl Studio {
    /// Returns `None` without ffmpeg.
    pub(super) fn new() -> Option<Self> {
        // These characters are special in a filter graph.
        let folder = tempfile::Builder::new().prefix("a 'b:[c],;").tempdir();
        Some(Self {
            folder: folder.unwrap(),
            transcoder: transcoder(&ffmpeg()?),
            target: Target {
                height_max: 64,
                ..Target::default()
            },
            own_volume: 100,
            source_volume: 100,
            is_rendition: false,
        })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn run(&self, args: &str) -> Vec<u8> {
        run(self.folder.path(), args)
    }

    /// Replaces `source` with its rendition.
    pub(super) async fn transcode_source(&mut self) {
        let [input, output] = ["source", "out"].map(|it| self.path(it));
        let target = Target::default();
        let made = self.transcoder.transcode(&input, &target, &output, &|_| {});
        made.await.unwrap();
        std::fs::rename(output, input).unwrap();
        self.is_rendition = true;
    }

    /// Renders the remix with a source of this kind and start, and checks its progress and its temporary files.
    pub(super) async fn attempt(
        &self,
        source: Option<(RemixKind, u64)>,
    ) -> Result<Remixed, TranscodeError> {
        println!("rendering {source:?} with {:?}", self.target.span_ms);
        let [own, path, output] = ["own", "source", "out"].map(|it| self.path(it));
        let remix = Remix {
            own_volume: self.own_volume,
            source: source.map(|(kind, start_ms)| RemixSource {
                path: &path,
                is_rendition: self.is_rendition,
                kind,
                start_ms,
                volume: self.source_volume,
            }),
        };
        let reports = Mutex::new(Vec::new());
        let progress = |percent| reports.lock().unwrap().push(percent);
        let rendering = self
            .transcoder
            .remix(&own, &remix, &self.target, &output, &progress);
        let made = rendering.await;
        let reports = reports.into_inner().unwrap();
        assert!(reports.is_sorted_by(|a, b| a < b), "{reports:?}");
        assert_eq!(reports.last() == Some(&100), made.is_ok(), "{made:?}");
        let files = self.folder.path().read_dir().unwrap();
        let mut paths = files.map(|it| it.unwrap().path());
        assert_eq!(paths.find(|it| it.extension().is_some()), None);
        made
    }

    pub(super) async fn render(&self, kind: RemixKind, start_ms: u64) -> Remixed {
        let made = self.attempt(Some((kind, start_ms))).await.unwrap();
        assert_playable(&self.path("out"), &made.rendition);
        made
    }

    /// Returns the left channel of the result at 48 kHz. Samples above 1 would clip.
    pub(super) fn samples(&self) -> Vec<f64> {
        let bytes = self.run("-i out -af pan=mono|c0=c0 -f f32le -");
        let samples = bytes.as_chunks().0.iter();
        samples.map(|it| f32::from_le_bytes(*it).into()).collect()
    }

    /// Asserts that the result has clicks at these times, and no others.
    pub(super) fn assert_clicks(&self, expected_ms: &[u32]) {
        let samples = (0..).zip(self.samples());
        let loud = samples.filter(|it| it.1.abs() > 0.1);
        let mut found: Vec<_> = loud.map(|it| f64::from(it.0) / 48.0).collect();
        found.dedup_by(|later, first| *later - *first < 30.0);
        assert_times("clicks", &found, expected_ms, SOUND_ERROR_MAX_MS);
    }

    /// Asserts when the middles of the left and the right half turn white, in a result with 30 frames per second.
    pub(super) fn assert_flashes(&self, expected_ms: [&[u32]; 2]) {
        let frames = self.run("-i out -vf scale=6:9:flags=area,format=gray,crop=4:1 -f rawvideo -");
        for (column, expected_ms) in [0, 3].into_iter().zip(expected_ms) {
            let is_white = frames.chunks(4).map(|it| it[column] > 100);
            let mut states: Vec<_> = (0..).zip(is_white).collect();
            states.dedup_by_key(|it| it.1);
            let onsets = states.iter().filter(|it| it.1);
            let found: Vec<_> = onsets.map(|it| f64::from(it.0) / 0.03).collect();
            assert_times("flashes", &found, expected_ms, PICTURE_ERROR_MAX_MS);
        }
    }

    /// Returns the colour in the frame at `time_ms`, at these percentages of its width and height, as its tags imply.
    pub(super) fn color(&self, file: &str, time_ms: u64, (x, y): (u32, u32)) -> Vec<u8> {
        self.run(&format!(
            "-ss {time_ms}ms -i {file} -frames 1 \
             -vf scale=flags=accurate_rnd,format=rgb24,crop=1:1:iw*{x}/100:ih*{y}/100 -f rawvideo -"
        ))
    }
}

/// Returns the level in dBFS of the tone with this frequency during `span_ms` of `samples`.
pub(super) fn level_db(samples: &[f64], hertz: f64, span_ms: Range<usize>) -> f64 {
    let part = &samples[span_ms.start * 48..span_ms.end * 48];
    let mean = |wave: fn(f64) -> f64| {
        let phase = |at: u32| std::f64::consts::TAU * hertz * f64::from(at) / 48_000.0;
        let sum: f64 = (0..).zip(part).map(|(at, it)| it * wave(phase(at))).sum();
        sum / f64::from(u32::try_from(part.len()).unwrap())
    };
    20.0 * (2.0 * mean(f64::sin).hypot(mean(f64::cos))).log10()
}

fn assert_times(what: &str, found: &[f64], expected: &[u32], error_max: f64) {
    println!("{what} at {found:.1?}, expected at {expected:?}");
    let is_near =
        |(found, expected): (&f64, &u32)| (found - f64::from(*expected)).abs() <= error_max;
    assert!(found.len() == expected.len() && found.iter().zip(expected).all(is_near));
}

fn assert_playable(path: &Path, rendition: &media::Rendition) {
    let clip = media::inspect(path).unwrap();
    assert!(
        clip.plays_everywhere && !clip.has_hidden_content,
        "{clip:?}"
    );
    assert_eq!(
        (clip.width, clip.height),
        (rendition.width, rendition.height)
    );
    let error_ms = clip.duration_ms.abs_diff(rendition.source.duration_ms);
    assert!(error_ms <= 50, "{clip:?} {rendition:?}");
}
