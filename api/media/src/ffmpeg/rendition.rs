//! Decides which renditions a video needs, and encodes them.
//!
//! The *height* of a rendition is its shorter side, as in "720p", for portrait videos too.

use std::path::Path;
use std::time::Duration;

use super::filters::{ROUNDED, source_colors, video_stream};
use super::tone_map::{TableFile, Transfer};
use super::{
    Invocation, OUTPUT, OutputAccess, TranscodeError, Transcoder, input_args,
    inspect_in_background, words,
};
use crate::Clip;
use crate::sandbox::ResourceLimits;

/// The default height of the largest rendition.
pub const DEFAULT_HEIGHT_MAX: u32 = 720;
/// The height of the rendition for slow connections.
const SMALL_HEIGHT: u32 = 360;
/// Up to this height, the small rendition would save too little.
const SMALL_ENOUGH_HEIGHT: u32 = 480;
const AUDIO_KBPS: u64 = 128;

/// An H.264/AAC MP4 file: upright, SDR, with the index first and without the source's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rendition {
    /// In pixels, as displayed.
    pub width: u32,
    /// In pixels, as displayed.
    pub height: u32,
    pub duration_ms: u64,
    pub size_bytes: u64,
}

impl Clip {
    /// Returns whether a file of `size_bytes` is unsuitable for playback as it is: some clients cannot play it, or
    /// its resolution or bit rate is too high for a phone.
    pub fn needs_transcoding(&self, size_bytes: u64, height_max: u32) -> bool {
        let (short, long) = (self.width.min(self.height), self.width.max(self.height));
        !self.plays_everywhere
            || short > height_max
            || long > height_max.saturating_mul(3)
            || size_bytes > self.size_bytes_at(height_max).saturating_mul(3) / 2
    }

    /// Returns the heights to pass to [`Transcoder::transcode`], largest first. It may be none.
    pub fn renditions(&self, size_bytes: u64, height_max: u32) -> Vec<u32> {
        let main = self.needs_transcoding(size_bytes, height_max);
        let small = self.width.min(self.height).min(height_max) > SMALL_ENOUGH_HEIGHT;
        let heights = [main.then_some(height_max), small.then_some(SMALL_HEIGHT)];
        heights.into_iter().flatten().collect()
    }

    /// Returns the size of a rendition at its highest bit rate, including the encoder's buffer of two seconds.
    fn size_bytes_at(&self, height: u32) -> u64 {
        let kbps = video_kbps(height) + AUDIO_KBPS;
        kbps.saturating_mul(self.duration_ms.saturating_add(2000)) / 8
    }
}

/// Returns the highest bit rate: 3 Mbit/s at 720p, and otherwise in proportion to the pixels.
fn video_kbps(height: u32) -> u64 {
    3000 * u64::from(height.clamp(240, 4320)).pow(2) / (720 * 720)
}

/// What a first pass of ffmpeg, which decodes only the audio, reports about the source.
#[derive(Debug, Default)]
struct Probe {
    video: Option<String>,
    /// Integrated loudness; `None` without audio.
    lufs: Option<f64>,
}

impl Probe {
    fn read_line(&mut self, line: &str) {
        self.video = self.video.take().or_else(|| video_stream(line));
        if let ["I:", lufs, "LUFS"] = line.split_whitespace().collect::<Vec<_>>()[..] {
            self.lufs = lufs.parse().ok();
        }
    }

    /// Returns the gain towards -16 LUFS. Quiet recordings get at most 10 dB, and near silence gets none, because
    /// more would only amplify noise. ffmpeg's `loudnorm` does that, and fails on silence.
    fn gain_db(&self) -> f64 {
        match self.lufs {
            Some(lufs) if lufs >= -50.0 => (-16.0 - lufs).clamp(-30.0, 10.0),
            _ => 0.0,
        }
    }

    /// Returns the `-vf` argument.
    fn video_filters(&self, clip: &Clip, height: u32, table: Option<&TableFile>) -> String {
        const BT709: &str = "out_color_matrix=bt709:out_range=tv";
        let video = self.video.as_deref().unwrap_or_default();
        let source_rate = video
            .split(", ")
            .find_map(|it| it.strip_suffix(" fps")?.parse::<f64>().ok());
        let is_fast = height > SMALL_ENOUGH_HEIGHT && source_rate.is_some_and(|rate| rate > 45.0);
        let rate = if is_fast { 60 } else { 30 };
        let long = u64::from(height) * 16 / 9;
        let factor = format!("min(1,min({height}/min(iw*sar,ih),{long}/max(iw*sar,ih)))");
        let colors = match table {
            Some(table) => format!("{},scale={BT709}", table.filters()),
            None => format!("{}:{BT709}", source_colors(video, clip.height)),
        };
        // `setparams` replaces output options that newer versions ignore. `sidedata` drops HDR metadata.
        format!(
            "fps={rate}:start_time=0,\
             scale=w='2*max(1,round(iw*sar*{factor}/2))':h='2*max(1,round(ih*{factor}/2))':{ROUNDED}:{colors},\
             format=yuv420p,setsar=1,\
             setparams=range=tv:colorspace=bt709:color_primaries=bt709:color_trc=bt709,sidedata=delete"
        )
    }
}

/// Returns the limits for encoding `clip`. The CPU time is about four times what HDR HEVC needs on a slow core.
fn limits(clip: &Clip, height: u32) -> ResourceLimits {
    const CPU_S_MAX: u64 = 6 * 3600;
    let full_hd_frames = (u64::from(clip.width) * u64::from(clip.height)).div_ceil(1920 * 1080);
    ResourceLimits {
        // Address space, which is much more than ffmpeg uses. 8K with 10 bits needs it.
        memory_bytes: 4 << 30,
        cpu_s: (60 + 15 * full_hd_frames * clip.duration_ms / 1000).min(CPU_S_MAX),
        file_bytes: clip.size_bytes_at(height).saturating_mul(2),
        // A tenth of a core that requests also want.
        niceness: 10,
    }
}

impl Transcoder {
    /// Encodes `input` as a [`Rendition`] at `output`, on one core. Both paths must be absolute.
    ///
    /// The shorter side is at most `height`, and the longer one at most 16/9 of that; a video is never enlarged.
    /// `progress` receives increasing percentages. ffmpeg is killed when the future is dropped or this process
    /// dies. After an error, the caller deletes `output`.
    pub async fn transcode(
        &self,
        input: &Path,
        height: u32,
        output: &Path,
        progress: &(dyn Fn(u8) + Sync),
    ) -> Result<Rendition, TranscodeError> {
        const STEREO: &str = "aresample=48000:async=1:first_pts=0,aformat=channel_layouts=stereo";
        let clip = inspect_in_background(input).await?;
        let limits = limits(&clip, height);
        let timeout = Duration::from_secs(limits.cpu_s * 4);
        // Without `-t`, the last frame may outlast the edit list. Without `-map`, ffmpeg prefers the largest track.
        let duration_ms = clip.duration_ms.max(40);
        let source = input_args(&clip, "");
        let source = format!("{source} -t {duration_ms}ms -map 0:V:0 -map 0:a:0?");

        let mut probe = Probe::default();
        let mut invocation = Invocation {
            args: words(&format!(
                "{source} -c:v copy -af {STEREO},ebur128=framelog=verbose -f null -"
            )),
            limits,
            output: OutputAccess::None,
            table: None,
        };
        let on_line = |line: &str| probe.read_line(line);
        self.run(&invocation, [input, output], timeout, on_line)
            .await?;

        let table = match probe.video.as_deref().and_then(Transfer::of) {
            Some(transfer) => Some(TableFile::beside(output, transfer).await?),
            None => None,
        };
        let (kbps, gain) = (video_kbps(height), probe.gain_db());
        let filters = probe.video_filters(&clip, height, table.as_ref());
        invocation.args = words(&format!("{source} -v error -progress pipe:2 -vf"));
        invocation.args.push(filters);
        invocation.args.extend(words(&format!(
            "-c:v libx264 -threads 1 -preset veryfast -crf 23 -maxrate {kbps}k -bufsize {}k \
             -force_key_frames expr:gte(t,n_forced*2) \
             -af {STEREO},volume={gain:.1}dB,alimiter=limit=0.84:level=0:latency=1 -c:a aac -b:a {AUDIO_KBPS}k \
             -map_metadata -1 -map_chapters -1 -max_muxing_queue_size 4096 -movflags +faststart -f mp4 -y {OUTPUT}",
            2 * kbps
        )));
        invocation.output = OutputAccess::ByPath;
        invocation.table = table.as_ref().map(|table| table.path.clone());
        let mut reported = 0;
        let on_line = |line: &str| {
            if let Some(percent) = percent(line, duration_ms).filter(|it| *it > reported) {
                reported = percent;
                progress(percent);
            }
        };
        self.run(&invocation, [input, output], timeout, on_line)
            .await?;
        let rendition = verify(output).await?;
        progress(100);
        Ok(rendition)
    }
}

/// Parses a line of ffmpeg's progress report. The result is at most 99.
fn percent(line: &str, duration_ms: u64) -> Option<u8> {
    let done_us: u64 = line.strip_prefix("out_time_us=")?.parse().ok()?;
    u8::try_from((done_us / 10 / duration_ms).min(99)).ok()
}

/// Inspects ffmpeg's output, which is untrusted. ffmpeg also succeeds if it could not decode a single frame.
async fn verify(output: &Path) -> Result<Rendition, TranscodeError> {
    let clip = match inspect_in_background(output).await {
        Ok(clip) if clip.plays_everywhere && clip.is_faststart => clip,
        Err(transient @ TranscodeError::Retry { .. }) => return Err(transient),
        _ => return Err(TranscodeError::undecodable()),
    };
    let metadata = tokio::fs::metadata(output).await;
    Ok(Rendition {
        width: clip.width,
        height: clip.height,
        duration_ms: clip.duration_ms,
        size_bytes: metadata.map_err(TranscodeError::retry)?.len(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Container;

    #[test]
    fn only_unplayable_heavy_or_large_videos_get_renditions() {
        for (plays_everywhere, (width, height), megabytes, height_max, expected) in [
            (true, (464, 848), 2, 720, &[][..]),
            (false, (464, 848), 2, 720, &[720]),
            (true, (464, 848), 20, 720, &[720]),
            (true, (720, 1280), 4, 720, &[360]),
            (true, (1920, 1080), 4, 720, &[720, 360]),
            (true, (1920, 1080), 4, 1080, &[360]),
            (true, (1920, 1080), 4, 480, &[480]),
            (true, (4000, 200), 1, 720, &[720]),
        ] {
            let clip = Clip {
                kind: Container::MP4,
                codec: String::new(),
                width,
                height,
                duration_ms: 10_000,
                is_faststart: true,
                plays_everywhere,
            };
            let found = clip.renditions(megabytes * 1_000_000, height_max);
            assert_eq!(found, expected, "{clip:?}, {megabytes} MB, {height_max}p");
        }
    }
}
