//! Converts HDR to SDR with a 3D lookup table for ffmpeg's `lut3d` filter.
//!
//! ffmpeg's own tone mapping needs `zscale` or `libplacebo`, which many builds lack, and its results differ between
//! versions. A table gives the same colours everywhere, and takes less CPU time.

use std::path::Path;

use super::error::TranscodeError;
use super::transcoder::ScratchFile;

/// HDR reference white (ITU-R BT.2408), which SDR white corresponds to.
const WHITE_NITS: f64 = 203.0;
/// The nominal peak of HLG. Anything brighter is clipped.
const PEAK_NITS: f64 = 1000.0;
/// Light below this fraction of white is unchanged.
const KNEE: f64 = 0.5;
const BT2020_TO_BT709: [[f64; 3]; 3] = [
    [1.6605, -0.5876, -0.0729],
    [-0.1246, 1.1329, -0.0083],
    [-0.0182, -0.1006, 1.1187],
];

/// The HDR transfer functions of ITU-R BT.2100.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transfer {
    Pq,
    Hlg,
}

impl Transfer {
    /// Returns the transfer function that ffmpeg's description of a stream names; `None` for SDR.
    pub(super) fn of(video: &str) -> Option<Self> {
        let names = [("smpte2084", Self::Pq), ("arib-std-b67", Self::Hlg)];
        let found = names.into_iter().find(|(name, _)| video.contains(name));
        found.map(|(_, transfer)| transfer)
    }

    /// Converts a signal from 0 to 1 to displayed light.
    fn nits(self, signal: [f64; 3]) -> [f64; 3] {
        match self {
            Self::Pq => signal.map(|value| {
                let power = value.powf(1.0 / 78.843_75);
                let ratio = (power - 0.835_937_5).max(0.0) / (18.851_562_5 - 18.6875 * power);
                10_000.0 * ratio.powf(1.0 / 0.159_301_757_812_5)
            }),
            Self::Hlg => {
                let scene = signal.map(|value| match value <= 0.5 {
                    true => value * value / 3.0,
                    false => (((value - 0.559_910_73) / 0.178_832_77).exp() + 0.284_668_92) / 12.0,
                });
                // The system gamma of 1.2 applies to luminance, not to each channel.
                let luminance = dot([0.2627, 0.6780, 0.0593], scene);
                scene.map(|value| PEAK_NITS * luminance.powf(0.2) * value)
            }
        }
    }

    /// Converts an HDR signal to a BT.709 signal.
    fn to_sdr(self, signal: [f64; 3]) -> [f64; 3] {
        let nits = self.nits(signal);
        let light = BT2020_TO_BT709.map(|row| dot(row, nits).max(0.0) / WHITE_NITS);
        // Scaling all channels by the same factor preserves the hue.
        let largest = light.into_iter().fold(KNEE, f64::max);
        let factor = mobius(largest).min(1.0) / largest;
        light.map(|value| (value * factor).powf(1.0 / 2.4))
    }

    /// Returns the entries along each axis of the table. PQ needs more, because SDR takes less of its range: with 33,
    /// a colour is off by 4 of 255 on average, and with 49 by 2.6.
    fn table_size(self) -> u32 {
        match self {
            Self::Pq => 49,
            Self::Hlg => 33,
        }
    }

    /// Returns the table in the `.cube` format, in which red changes fastest.
    fn cube(self) -> String {
        let size = self.table_size();
        let rows = (0..size.pow(3)).map(|index| {
            let steps = [index % size, index / size % size, index / size / size];
            let [red, green, blue] =
                self.to_sdr(steps.map(|it| f64::from(it) / f64::from(size - 1)));
            format!("{red:.5} {green:.5} {blue:.5}\n")
        });
        let header = format!("LUT_3D_SIZE {size}\n");
        std::iter::once(header).chain(rows).collect()
    }
}

fn dot(a: [f64; 3], b: [f64; 3]) -> f64 {
    a.into_iter().zip(b).map(|(a, b)| a * b).sum()
}

/// A Möbius curve that continues the identity smoothly at [`KNEE`], and reaches 1 at [`PEAK_NITS`].
fn mobius(light: f64) -> f64 {
    let over = light - KNEE;
    let range = PEAK_NITS / WHITE_NITS - KNEE;
    let space = 1.0 - KNEE;
    KNEE + over / (1.0 + over * (1.0 / space - 1.0 / range))
}

/// A table on disk, which is deleted when this is dropped.
pub(super) struct TableFile {
    pub(super) file: ScratchFile,
}

impl TableFile {
    /// Writes the table to `<output>.cube`. ffmpeg recognizes the format by the extension.
    pub(super) async fn beside(output: &Path, transfer: Transfer) -> Result<Self, TranscodeError> {
        let file = ScratchFile::beside(output, "cube");
        let written = tokio::task::spawn_blocking(move || {
            let table = Self { file };
            std::fs::write(&table.file.0, transfer.cube()).map(|()| table)
        });
        let written = written.await.map_err(TranscodeError::retry)?;
        written.map_err(TranscodeError::retry)
    }

    /// Returns the last options of a `scale` filter, followed by the filters that convert its output to SDR RGB.
    pub(super) fn filters(&self) -> String {
        let escape = |text: &str, special: &str| -> String {
            let escaped = |it: char| special.contains(it).then_some('\\').into_iter().chain([it]);
            text.chars().flat_map(escaped).collect()
        };
        // ffmpeg unescapes twice: the filter graph, and then the option.
        let path = escape(&escape(&self.file.0.to_string_lossy(), r"\':"), r"\'[],;");
        // `lut3d` is fastest with floats. With 10 bits, it has no vector code, and takes several times as long.
        format!("in_color_matrix=bt2020,format=gbrpf32le,lut3d=file={path}")
    }
}
