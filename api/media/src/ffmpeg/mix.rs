//! Mixes decoded sounds into the audio track of a rendition. Times are in microseconds.

use std::ops::Range;
use std::path::PathBuf;

use super::jitter::OFFSET_ERROR_MAX;
use super::ladder::AUDIO_KBPS;
use super::sound::{Loudness, resampler};
use super::timeline::SECOND;
use super::transcoder::{ScratchFile, words};

/// The coder `twoloop` takes several times as long, and is no better at this bit rate.
const AAC: &str = "-c:a aac -aac_coder fast";
const SAMPLE_RATE: i64 = 48_000;

/// How loud a sound becomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    /// As loud as it is.
    Unchanged,
    /// This percentage of the amplitude that it has after [`Loudness::gain_db`].
    Volume(u8),
}

/// The decoded sound of one file, and its place in a [`Mix`].
pub(super) struct Sound {
    pub(super) file: ScratchFile,
    /// The tracks of `file` that have samples.
    pub(super) tracks: Vec<usize>,
    /// The part of `file` that is heard.
    pub(super) span: Range<i64>,
    /// When that part begins in the mix.
    pub(super) delay: i64,
    pub(super) loudness: Loudness,
    pub(super) level: Level,
}

/// The sounds of a rendition. Without any, it has no audio track.
#[derive(Default)]
pub(super) struct Mix {
    sounds: Vec<Sound>,
}

impl Level {
    pub(super) const MUTED: Self = Self::Volume(0);
    pub(super) const FULL: Self = Self::Volume(100);

    /// Returns the factor for the amplitude, from 0 to 1.
    fn factor(self) -> f64 {
        match self {
            Self::Unchanged => 1.0,
            Self::Volume(percent) => f64::from(percent.min(100)) / 100.0,
        }
    }
}

impl Mix {
    pub(super) fn new(sounds: impl IntoIterator<Item = Option<Sound>>) -> Self {
        Self {
            sounds: sounds.into_iter().flatten().collect(),
        }
    }

    pub(super) fn has_sound(&self) -> bool {
        !self.sounds.is_empty()
    }

    /// Returns the files that ffmpeg must be allowed to read.
    pub(super) fn files(&self) -> impl Iterator<Item = PathBuf> {
        self.sounds.iter().map(|it| it.file.0.clone())
    }

    /// Returns the arguments that open the files.
    pub(super) fn input_args(&self) -> Vec<String> {
        let mut args = Vec::new();
        for file in self.files() {
            // With this option, ffmpeg does not subtract the file's start time.
            args.extend(words("-threads 1 -seek_timestamp 1 -f matroska -i"));
            args.push(format!("file:{}", file.display()));
        }
        args
    }

    /// Returns the output options for a track of exactly `duration`. The first file is the input `first_input`.
    pub(super) fn output_args(&self, first_input: usize, duration: i64) -> String {
        if !self.has_sound() {
            return String::new();
        }
        let mut chains = Vec::new();
        let mut names = Vec::new();
        for (input, sound) in (first_input..).zip(&self.sounds) {
            for track in &sound.tracks {
                let name = format!("[a{}]", names.len());
                chains.push(format!("[{input}:{track}]{}{name};", self.filters(sound)));
                names.push(name);
            }
        }
        format!(
            "-filter_complex {}{}amix=inputs={}:normalize=0,\
             alimiter=limit=0.84:level=0:latency=1,asetpts=N/SR/TB,atrim=end={duration}us[sound] \
             -map [sound] {AAC} -b:a {AUDIO_KBPS}k",
            chains.concat(),
            names.concat(),
            names.len(),
        )
    }

    /// Returns whether a result with the loudness `found` has lost its sound. The quietest sound is the measure,
    /// because a loud one may be too brief to affect the average.
    pub(super) fn is_missing_in(&self, found: Loudness) -> bool {
        let is_missing = |it: &Sound| it.loudness.is_missing_in(found, self.gain_db(it));
        self.has_sound() && self.sounds.iter().all(is_missing)
    }

    /// Returns the filters that give a track of `sound` its place and its gain, followed by endless silence.
    fn filters(&self, sound: &Sound) -> String {
        let Range { start, end } = sound.span;
        format!(
            "asetpts=PTS-({start}/{SECOND}/TB),{}:first_pts=0,atrim=end={}us,volume={:.1}dB,adelay={}S:all=1,apad",
            resampler(OFFSET_ERROR_MAX),
            end - start,
            self.gain_db(sound),
            (sound.delay * SAMPLE_RATE + SECOND / 2) / SECOND,
        )
    }

    /// Sounds that begin together are at most as loud as one at full volume: two at 100 % lose 3 dB each.
    fn gain_db(&self, sound: &Sound) -> f64 {
        if sound.level == Level::Unchanged {
            return 0.0;
        }
        let together = self.sounds.iter().filter(|it| it.delay == sound.delay);
        let audible = together.filter(|it| it.loudness.is_audible());
        let power: f64 = audible.map(|it| it.level.factor().powi(2)).sum();
        sound.loudness.gain_db() + 20.0 * sound.level.factor().log10()
            - 10.0 * power.max(1.0).log10()
    }
}
