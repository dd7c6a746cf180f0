//! Perceptual hashes of a video's frames.
//!
//! The hash is PDQ (Meta, "The TMK+PDQF video-hashing algorithm and the PDQ image-hashing algorithm", 2019), except
//! that ffmpeg does the downscaling. The hashes are therefore not suitable for exchange with other systems.
use std::array::from_fn;
use std::f32::consts::PI;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::io::AsyncReadExt;

use super::error::TranscodeError;
use super::plan::Target;
use super::probe::open_args;
use super::remix::Remix;
use super::transcoder::{Invocation, OutputAccess, ScratchFile, Transcoder, in_background, words};
use crate::inspect::Input;
use crate::sandbox::ResourceLimits;

const SIDE: usize = 64;
/// Of the smallest rendition, which is what other videos are hashed from.
const RENDERED_HEIGHT: u32 = 240;
const SECONDS_MAX: u32 = 180;
const TIMEOUT: Duration = Duration::from_mins(20);
/// PDQ's quality 50. The hash of a flatter frame is mostly noise.
const GRADIENT_MIN: u32 = 50 * 90;

/// The 16 lowest frequencies of the discrete cosine transform, without the constant one.
#[expect(clippy::cast_precision_loss, reason = "the numbers are small")]
static COSINES: LazyLock<[[f32; SIDE]; 16]> = LazyLock::new(|| {
    from_fn(|row| from_fn(|at| (PI / 128.0 * ((row + 1) * (2 * at + 1)) as f32).cos()))
});

impl Transcoder {
    /// Returns the hashes of `rate` frames per second, at most 30, from the first three minutes. Flat frames are omitted.
    ///
    /// Both paths must be absolute. `scratch` grows by 4 kB per frame. Dropping the future kills ffmpeg.
    pub async fn frame_hashes(
        &self,
        input: &Path,
        rate: u32,
        scratch: &Path,
    ) -> Result<Vec<[u8; 32]>, TranscodeError> {
        let path = input.to_owned();
        let source = open_args(
            &in_background(move || Input::inspect(&path)).await?,
            "-ss 0",
        );
        let filters = format!("fps={rate}:round=up,scale={SIDE}:{SIDE}:flags=bilinear,format=gray");
        let frames = rate * SECONDS_MAX;
        let args =
            format!("{source} -vf {filters} -frames:v {frames} -threads 1 -f rawvideo pipe:1");
        let invocation = Invocation {
            args: words(&args),
            limits: ResourceLimits {
                memory_bytes: 2 << 30,
                cpu_s: TIMEOUT.as_secs(),
                file_bytes: 32 << 20,
                niceness: 19,
            },
            output: OutputAccess::Stdout,
            readable: Vec::new(),
        };
        self.run(&invocation, [input, scratch], TIMEOUT, |_| ())
            .await?;
        hash_file(scratch).await.map_err(TranscodeError::retry)
    }

    /// Like [`Self::frame_hashes`], for the part `span_ms` of an upload. That is rendered first, so it is cut and
    /// tone-mapped exactly like a rendition.
    pub async fn span_hashes(
        &self,
        input: &Path,
        span_ms: Range<u64>,
        rate: u32,
        scratch: &Path,
    ) -> Result<Vec<[u8; 32]>, TranscodeError> {
        let hashed_end = span_ms.start.saturating_add(u64::from(SECONDS_MAX) * 1_000);
        let target = Target {
            height_max: RENDERED_HEIGHT,
            span_ms: span_ms.start..span_ms.end.min(hashed_end),
            is_background: true,
            ..Target::default()
        };
        let silent = Remix {
            own_volume: 0,
            source: None,
        };
        let rendered = ScratchFile::beside(scratch, "span");
        self.remix(input, &silent, &target, &rendered.0, &|_| {})
            .await?;
        self.frame_hashes(&rendered.0, rate, scratch).await
    }
}

async fn hash_file(path: &Path) -> std::io::Result<Vec<[u8; 32]>> {
    let mut file = tokio::fs::File::open(path).await?;
    let mut hashes = Vec::new();
    let mut frame = vec![0; SIDE * SIDE];
    for _ in 0..file.metadata().await?.len() / frame.len() as u64 {
        file.read_exact(&mut frame).await?;
        hashes.extend((gradient(&frame) >= GRADIENT_MIN).then(|| hash(&frame)));
    }
    Ok(hashes)
}

/// Sums the differences of neighbouring pixels, each in whole percent.
fn gradient(frame: &[u8]) -> u32 {
    let across = frame.chunks(SIDE).flat_map(|row| row.iter().zip(&row[1..]));
    let pairs = across.chain(frame.iter().zip(&frame[SIDE..]));
    pairs
        .map(|(a, b)| u32::from(a.abs_diff(*b)) * 100 / 255)
        .sum()
}

/// Sets a bit for each of 16×16 frequencies whose coefficient exceeds the median.
fn hash(frame: &[u8]) -> [u8; 32] {
    let cosines = &*COSINES;
    let rows: [[f32; 16]; SIDE] = from_fn(|y| {
        from_fn(|u| {
            (0..SIDE)
                .map(|x| cosines[u][x] * f32::from(frame[y * SIDE + x]))
                .sum()
        })
    });
    let coefficients: [f32; 256] = from_fn(|at| {
        (0..SIDE)
            .map(|y| cosines[at / 16][y] * rows[y][at % 16])
            .sum()
    });
    let mut sorted = coefficients;
    let median = *sorted.select_nth_unstable_by(127, f32::total_cmp).1;
    from_fn(|byte| {
        (0..8).fold(0, |bits, bit| {
            bits << 1 | u8::from(coefficients[byte * 8 + bit] > median)
        })
    })
}
