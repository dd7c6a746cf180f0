//! Recognizes speech with `whisper-cli` of whisper.cpp 1.8 or later, which runs in the same sandbox as ffmpeg.
//!
//! Voice activity detection (VAD) is always on: without it, Whisper invents text for silence and music.
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::error::TranscodeError;
use super::probe::{invocation, open_args};
use super::transcoder::{
    Invocation, OUTPUT, OutputAccess, ScratchFile, Transcoder, in_background, words,
};
use crate::inspect::Input;
use crate::sandbox::ResourceLimits;

/// The names of the speech recognition model and of the VAD model in their directory.
pub const MODEL_FILES: [&str; 2] = ["whisper.bin", "vad.bin"];
/// Later speech is ignored. The program keeps all of the sound in memory.
const DURATION_MS_MAX: u64 = 3_600_000;
/// At most this many omitted parts of a video are transcribed separately.
const REPEATS_MAX: usize = 4;
/// The header of a WAV file with one second of 16-bit mono sound at 16 kHz.
const WAV_HEADER: &[u8] =
    b"RIFF\x24\x7d\0\0WAVEfmt \x10\0\0\0\x01\0\x01\0\x80\x3e\0\0\0\x7d\0\0\x02\0\x10\0data\0\x7d\0\0";

/// A `whisper-cli` with its models. See [`crate::worker::CoverWorker::find_whisper`].
#[derive(Clone, Debug)]
pub struct Whisper {
    program: Transcoder,
    models: [PathBuf; 2],
    /// The program was built without AVX2, although it runs on x86-64.
    pub lacks_avx2: bool,
    /// The size of the speech recognition model, which the program loads into memory.
    pub model_bytes: u64,
}

/// What was said in a video. Times are in milliseconds from its start, and come from an untrusted process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Speech {
    /// Whisper's code of the language, if it has detected one.
    pub detected: Option<String>,
    /// When somebody speaks, in ascending order. These times are more exact than those of the tokens.
    pub voiced: Vec<Range<u64>>,
    /// Parts of words, Chinese characters and punctuation. One that begins a word begins with a space.
    pub tokens: Vec<(Range<u64>, String)>,
}

impl Speech {
    /// Returns the spans without tokens in which somebody speaks for at least two seconds.
    fn omitted(&self) -> Vec<Range<u64>> {
        let has_token = |part: &Range<u64>| {
            let next = self.tokens.partition_point(|it| it.0.end <= part.start);
            self.tokens
                .get(next)
                .is_some_and(|it| it.0.start < part.end)
        };
        let length = |parts: &[Range<u64>]| {
            parts
                .iter()
                .map(|it| it.end.saturating_sub(it.start))
                .sum::<u64>()
        };
        // If nothing was recognized, a second run would get the same input.
        let runs = self
            .voiced
            .split(has_token)
            .filter(|it| length(it) >= 2_000 && it.len() < self.voiced.len());
        runs.map(|it| it[0].start..it[it.len() - 1].end).collect()
    }
}

impl Whisper {
    pub(crate) fn new(program: Transcoder, models: [PathBuf; 2]) -> Self {
        Self {
            program,
            model_bytes: models[0].metadata().map_or(0, |it| it.len()),
            models,
            lacks_avx2: false,
        }
    }

    /// Returns the path of the program.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.program.ffmpeg
    }

    /// Returns the speech in the first hour of the video `input`. `language` is a code of Whisper's, such as `en`; `None`
    /// detects it, which takes longer. A video without sound or speech, or in a language that Whisper lacks, has no tokens.
    ///
    /// Both paths must be absolute. The sound takes 32 kB per second beside `scratch`. Dropping the future kills the programs.
    pub async fn transcribe(
        &self,
        ffmpeg: &Transcoder,
        [input, scratch]: [&Path; 2],
        language: Option<&str>,
    ) -> Result<Speech, TranscodeError> {
        let files = [input, scratch];
        let mut speech = self
            .run(ffmpeg, files, language, 0..DURATION_MS_MAX)
            .await?;
        // Whisper may stop at a change of speaker, and skip the rest of its 30-second window.
        for span in speech.omitted().into_iter().take(REPEATS_MAX) {
            let language = language.or(speech.detected.as_deref());
            let shift = span.start;
            let tokens = self
                .run(ffmpeg, files, language, span)
                .await?
                .tokens
                .into_iter();
            let at = speech.tokens.partition_point(|it| it.0.start < shift);
            let shifted = tokens.map(|(time, text)| (time.start + shift..time.end + shift, text));
            speech.tokens.splice(at..at, shifted);
        }
        Ok(speech)
    }

    /// Transcribes one part of a video. The times in the result count from the start of that part.
    async fn run(
        &self,
        ffmpeg: &Transcoder,
        [input, scratch]: [&Path; 2],
        language: Option<&str>,
        span_ms: Range<u64>,
    ) -> Result<Speech, TranscodeError> {
        let sound = ScratchFile::beside(scratch, "wav");
        if !extract_sound(ffmpeg, [input, &sound.0], span_ms).await? {
            return Ok(Speech::default());
        }
        let file = tokio::fs::metadata(&sound.0).await;
        let seconds = file.map_err(TranscodeError::retry)?.len() / 32_000;
        let mut invocation = self.invocation(&sound.0, language.unwrap_or("auto"));
        // Enough for a large model, or for a build without AVX2.
        invocation.limits.cpu_s += 60 * seconds;
        invocation.output = OutputAccess::Stdout;
        let mut report = Report::default();
        let on_line = |line: &str| _ = report.read_line(line);
        let ran = self
            .program
            .run_job(&invocation, [&sound.0, scratch], on_line)
            .await;
        if report.lacks_language {
            return Ok(Speech::default());
        }
        // Any sound is valid input. The program also exits with 0 after some errors.
        if ran.is_err() || !report.is_complete {
            let cause = format!("whisper-cli has failed: {}", report.last_line);
            return Err(TranscodeError::Retry { cause });
        }
        let printed = tokio::fs::read(scratch).await;
        report.speech.tokens = tokens(&printed.map_err(TranscodeError::retry)?);
        Ok(report.speech)
    }

    /// Runs the program on silence, which loads both models. The error completes a sentence about the program.
    pub(crate) async fn check(
        mut self,
        is_configured: bool,
        scratch: &Path,
    ) -> Result<Self, String> {
        let sound = ScratchFile::beside(scratch, "wav");
        let written = tokio::fs::write(&sound.0, [WAV_HEADER, &[0; 32_000]].concat()).await;
        written.map_err(|error| format!("could not be tested ({error}): restart the node"))?;
        let mut invocation = self.invocation(&sound.0, "en");
        // The node waits for this check before it starts.
        invocation.limits.niceness = 0;
        let mut report = Report::default();
        let timeout = std::time::Duration::from_secs(60);
        let on_line = |line: &str| _ = report.read_line(line);
        let ran = self
            .program
            .run(&invocation, [&sound.0; 2], timeout, on_line)
            .await;
        let Some(child) = ran.ok().filter(|_| report.is_complete) else {
            return Err(format!(
                "fails in the sandbox ({}): install whisper.cpp 1.8 or later, run `yin models`, and restart the node",
                report.last_line
            ));
        };
        child.check_sandbox(is_configured, "media.whisper")?;
        self.lacks_avx2 = cfg!(target_arch = "x86_64") && !report.has_avx2;
        Ok(self)
    }

    /// Greedy decoding on one thread, with one token per line.
    fn invocation(&self, sound: &Path, language: &str) -> Invocation {
        let mut args = words("-t 1 -bs 1 -bo 1 -ml 1 --vad -l");
        args.push(language.to_owned());
        let [model, vad] = &self.models;
        for (flag, path) in [("-m", &**model), ("-vm", vad), ("-f", sound)] {
            args.extend([flag.to_owned(), path.display().to_string()]);
        }
        Invocation {
            args,
            limits: ResourceLimits {
                memory_bytes: 8 << 30,
                cpu_s: 1_800,
                file_bytes: 8 << 20,
                niceness: 19,
            },
            output: OutputAccess::None,
            readable: self.models.to_vec(),
        }
    }
}

/// Writes a part of the sound of `input`, in milliseconds, to `output` as Whisper needs it. Returns false if it has none.
async fn extract_sound(
    ffmpeg: &Transcoder,
    [input, output]: [&Path; 2],
    Range { start, end }: Range<u64>,
) -> Result<bool, TranscodeError> {
    let path = input.to_owned();
    let source = open_args(&in_background(move || Input::inspect(&path)).await?, "");
    // The filter fills a late start and gaps with silence, which keeps the times of the video.
    let args = format!(
        "{source} -map 0:a:0 -af aresample=16000:async=1:first_pts=0 -ac 1 -ss {start}ms -to {end}ms -f wav -y {OUTPUT}"
    );
    let mut has_sound = true;
    let on_line = |line: &str| has_sound &= !line.contains("matches no streams");
    let mut extraction = invocation(&args, OutputAccess::ByPath);
    extraction.limits.niceness = 19;
    match ffmpeg.run_job(&extraction, [input, output], on_line).await {
        Err(_) if !has_sound => Ok(false),
        ran => ran.map(|()| true),
    }
}

/// What the program prints on its standard error.
#[derive(Default)]
struct Report {
    speech: Speech,
    has_avx2: bool,
    lacks_language: bool,
    has_run_vad: bool,
    is_complete: bool,
    last_line: String,
}

impl Report {
    fn read_line(&mut self, line: &str) -> Option<()> {
        // An older version rejects `--vad`, and then prints its usage.
        if !line.is_empty() && !self.last_line.starts_with("error") {
            line.clone_into(&mut self.last_line);
        }
        self.has_avx2 |= line.contains("AVX2 = 1");
        self.lacks_language |= line.starts_with("error: unknown language");
        self.has_run_vad |= line.contains("Final speech segments");
        self.is_complete |= self.has_run_vad && line.contains("total time =");
        let after = |name| line.split_once(name)?.1.split([' ', ',']).next();
        if let Some(language) = after("auto-detected language: ") {
            self.speech.detected = Some(language.to_owned());
        }
        after("VAD segment ").filter(|_| self.speech.voiced.len() < 100_000)?;
        let voiced = time_ms(after("start = ")?)?..time_ms(after("end = ")?)?;
        self.speech.voiced.push(voiced);
        Some(())
    }
}

/// Parses `1.25` or `00:00:01.250`.
fn time_ms(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once('.')?;
    let add = |sum: u32, part: &str| sum.checked_mul(60)?.checked_add(part.parse().ok()?);
    let millis: u16 = format!("{fraction:0<3.3}").parse().ok()?;
    Some(u64::from(whole.split(':').try_fold(0, add)?) * 1_000 + u64::from(millis))
}

/// Parses lines of the form `[00:00:00.330 --> 00:00:00.680]  TOKEN`. A character may span several tokens.
fn tokens(printed: &[u8]) -> Vec<(Range<u64>, String)> {
    let mut tokens = Vec::new();
    let mut pending = Vec::new();
    let mut start = None;
    for line in printed.split(|it| *it == b'\n') {
        let parsed = line.split_at_checked(33).and_then(|(head, token)| {
            let head = str::from_utf8(head)
                .ok()?
                .strip_prefix('[')?
                .strip_suffix("]  ")?;
            let (start, end) = head.split_once(" --> ")?;
            Some((time_ms(start)?..time_ms(end)?, token))
        });
        let Some((time, token)) = parsed.filter(|it| !it.1.is_empty()) else {
            continue;
        };
        pending.extend_from_slice(token);
        let first = *start.get_or_insert(time.start);
        if !str::from_utf8(&pending).is_err_and(|it| it.error_len().is_none()) {
            let text = String::from_utf8_lossy(&pending).replace('\u{fffd}', "");
            tokens.push((first..time.end, text));
            pending = Vec::new();
            start = None;
        }
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn speech_without_tokens_is_found() {
        let speech = Speech {
            detected: None,
            voiced: vec![
                0..900,
                1_000..1_500,
                2_000..3_000,
                9_000..10_000,
                10_500..12_000,
            ],
            tokens: vec![(0..900, "a".to_owned()), (1_600..2_100, "b".to_owned())],
        };
        assert_eq!(speech.omitted(), Vec::from_iter(Some(9_000..12_000)));
    }

    #[test]
    fn a_character_may_span_two_tokens() {
        let printed =
            b"\n[00:00:00.320 --> 00:00:00.420]  \n[00:00:00.330 --> 00:00:00.680]   And\n\
            [00:01:00.000 --> 00:01:00.100]  \xe7\x8c\n[00:01:00.100 --> 01:01:00.200]  \xab\n";
        let expected = [(330..680, " And"), (60_000..3_660_200, "猫")];
        assert_eq!(tokens(printed), expected.map(|it| (it.0, it.1.to_owned())));
    }
}
