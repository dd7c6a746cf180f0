//! Runs ffmpeg in the sandbox: the side of the server, and that of the child.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::color_tags;
use super::error::TranscodeError;
use super::ladder::Codec;
use super::log::{Log, video_stream};
use crate::clip::Clip;
use crate::container::Container;
use crate::inspect::inspect;
use crate::invalid::InvalidVideo;
use crate::process::{self, ChildOutput, print_missing};
use crate::sandbox::{ResourceLimits, limit_process, restricts_memory, sandbox_program};

/// Precedes the [`Invocation`] in the child's arguments.
pub(crate) const FLAG: &str = "--ffmpeg";
/// In an invocation's arguments, the child replaces these with the paths of the two files.
pub(super) const INPUT: &str = "INPUT";
pub(super) const OUTPUT: &str = "OUTPUT";

/// Produces renditions and covers with ffmpeg. See [`crate::worker::CoverWorker::transcoder`].
#[derive(Clone, Debug)]
pub struct Transcoder {
    program: PathBuf,
    args: Vec<OsString>,
    pub(super) ffmpeg: PathBuf,
    /// Whether `args` give it less memory than a valid video may need.
    is_short_of_memory: bool,
}

/// How ffmpeg accesses the output file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum OutputAccess {
    None,
    /// The file is its standard output, so it needs no right to open files for writing.
    Stdout,
    /// It opens the file itself, because it must seek in an MP4 file and read it back.
    ByPath,
}

/// One run of ffmpeg.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Invocation {
    pub(super) args: Vec<String>,
    pub(super) limits: ResourceLimits,
    pub(super) output: OutputAccess,
    /// The files that ffmpeg may read besides the input.
    pub(super) readable: Vec<PathBuf>,
}

/// Returns the arguments that open the input, with `options` applied to it.
pub(super) fn input_args(kind: Container, options: &str) -> String {
    // With a fixed container format and protocol, ffmpeg cannot follow a playlist that is disguised as a video.
    let format = kind.demuxer();
    format!(
        "-nostdin -hide_banner -nostats -filter_threads 1 -protocol_whitelist file -threads 1 {options} \
         -f {format} -i {INPUT}"
    )
}

/// Splits a command line in which no argument contains a space.
pub(super) fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

pub(super) async fn inspect_in_background(path: &Path) -> Result<Clip, TranscodeError> {
    let path = path.to_owned();
    in_background(move || inspect(&path)).await
}

/// A file beside an output, which is deleted when this is dropped.
pub(super) struct ScratchFile(pub(super) PathBuf);

impl ScratchFile {
    pub(super) fn beside(output: &Path, extension: &str) -> Self {
        Self(output.with_added_extension(extension))
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_file(&self.0)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %self.0.display(), "a temporary file could not be deleted");
        }
    }
}

pub(super) async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, InvalidVideo> + Send + 'static,
) -> Result<T, TranscodeError> {
    Ok(tokio::task::spawn_blocking(work)
        .await
        .map_err(TranscodeError::retry)??)
}

impl Transcoder {
    pub(crate) fn new(
        program: &Path,
        args: &[OsString],
        ffmpeg: &Path,
        is_short_of_memory: bool,
    ) -> Self {
        Self {
            program: program.to_owned(),
            args: args.to_vec(),
            ffmpeg: ffmpeg.to_owned(),
            is_short_of_memory,
        }
    }

    /// Like [`Self::run`], for work that no request awaits. Four times its CPU time may pass, or more at a low priority.
    pub(super) async fn run_job(
        &self,
        invocation: &Invocation,
        files: [&Path; 2],
        on_line: impl FnMut(&str),
    ) -> Result<(), TranscodeError> {
        let factor = if invocation.limits.niceness > 10 {
            16
        } else {
            4
        };
        let timeout = Duration::from_secs(invocation.limits.cpu_s * factor);
        self.run(invocation, files, timeout, on_line)
            .await
            .map(drop)
    }

    /// Runs ffmpeg, and fails unless it succeeds. `on_line` receives the lines that [`Log`] passes on.
    ///
    /// If ffmpeg rejects the [`color_tags`] of the video, it runs once more with others, and lines can repeat.
    pub(super) async fn run(
        &self,
        invocation: &Invocation,
        files: [&Path; 2],
        timeout: Duration,
        mut on_line: impl FnMut(&str),
    ) -> Result<ChildOutput, TranscodeError> {
        let began = Instant::now();
        let mut video = None;
        let first = self.run_once(invocation, files, timeout, |line| {
            video = video.take().or_else(|| video_stream(line));
            on_line(line);
        });
        let (mut child, mut errors) = first.await?;
        if !child.status.success()
            && let Some(args) =
                video.and_then(|it| color_tags::replace(&invocation.args, &it, &errors))
        {
            let second = Invocation {
                args,
                ..invocation.clone()
            };
            let timeout = timeout.saturating_sub(began.elapsed());
            (child, errors) = self.run_once(&second, files, timeout, on_line).await?;
        }
        // Decoders report a failed allocation in their own words, or crash.
        let has_crashed = child.status.signal().is_some_and(|it| it != libc::SIGXFSZ);
        let may_lack_memory = errors.contains("get_buffer") || has_crashed;
        if self.is_short_of_memory && may_lack_memory {
            return Err(TranscodeError::retry("too little memory is free"));
        }
        TranscodeError::check(child.status, &errors, || {
            self.is_short_of_memory || restricts_memory(&invocation.limits)
        })?;
        Ok(child)
    }

    /// Returns the child's output and [`Log::errors`], whatever its exit status.
    async fn run_once(
        &self,
        invocation: &Invocation,
        files: [&Path; 2],
        timeout: Duration,
        on_line: impl FnMut(&str),
    ) -> Result<(ChildOutput, String), TranscodeError> {
        let message = (std::process::id(), &self.ffmpeg, invocation);
        let message = serde_json::to_string(&message).map_err(TranscodeError::retry)?;
        let args = [&self.args[..], &[FLAG.into(), message.into()]].concat();
        let mut log = Log::new(invocation.args.iter().any(|it| it == INPUT), on_line);
        let child = process::run(&self.program, &args, files, timeout, |it| log.read(it)).await;
        Ok((child.map_err(TranscodeError::retry)?, log.errors()))
    }

    /// Returns which codecs ffmpeg encodes, or why it must not be used at all.
    pub(crate) async fn encoders(&self, is_configured: bool) -> Result<Vec<Codec>, String> {
        const TIMEOUT: Duration = Duration::from_secs(60);
        let invocation = Invocation {
            args: words("-hide_banner -encoders"),
            limits: ResourceLimits {
                memory_bytes: 2 << 30,
                // The node waits for this check before it starts.
                niceness: 0,
                ..ResourceLimits::default()
            },
            output: OutputAccess::None,
            readable: Vec::new(),
        };
        let mut last = String::new();
        let files = [Path::new("/dev/null"); 2];
        let mut encoders = Vec::new();
        let on_line = |line: &str| {
            let name = line.split_whitespace().nth(1);
            encoders.extend(
                [Codec::H264, Codec::Av1]
                    .into_iter()
                    .find(|it| Some(it.encoder()) == name),
            );
            line.clone_into(&mut last);
        };
        let child = self.run(&invocation, files, TIMEOUT, on_line).await;
        let child = child.map_err(|error| match error {
            TranscodeError::Retry { cause } => cause,
            TranscodeError::Unsupported { .. } => last,
        });
        let child = child.map_err(|cause| {
            format!("does not run in the sandbox ({cause}): set `media.ffmpeg` to another build")
        })?;
        child.check_sandbox(is_configured, "media.ffmpeg")?;
        Ok(encoders)
    }
}

/// The child's side: sandboxes this process and executes ffmpeg. Returns only if that fails.
pub(crate) fn exec(message: &OsStr, input: &Path, output: &Path) -> std::io::Result<()> {
    let (server, ffmpeg, invocation): (u32, PathBuf, Invocation) =
        serde_json::from_slice(message.as_encoded_bytes())?;
    // A transcode can take hours, so it must not outlive a server that is killed.
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    if std::os::unix::process::parent_id() != server {
        return Err(std::io::Error::other("the server has exited"));
    }
    // When memory runs out, the kernel should kill ffmpeg rather than the server. Without /proc, this is skipped.
    drop(std::fs::write("/proc/self/oom_score_adj", "1000"));
    limit_process(&invocation.limits)?;
    let mut command = std::process::Command::new(&ffmpeg);
    for argument in &invocation.args {
        // No output gets the upload's tags. ffmpeg would also print them again.
        if [OUTPUT, "pipe:1", "-"].contains(&argument.as_str()) {
            command.args(["-map_metadata", "-1", "-map_chapters", "-1"]);
        }
        let url = |path: &Path| [OsStr::new("file:"), path.as_os_str()].join(OsStr::new(""));
        command.arg(match argument.as_str() {
            INPUT => url(input),
            OUTPUT => url(output),
            other => other.into(),
        });
    }
    // A file that cannot be opened is the machine's fault. ffmpeg's exit code would not show that.
    File::open(input)?;
    let mut writable = None;
    match invocation.output {
        OutputAccess::None => {}
        OutputAccess::Stdout => drop(command.stdout(File::create(output)?)),
        OutputAccess::ByPath => writable = File::create(output).map(|_| Some(output))?,
    }
    let readable: Vec<&Path> = [input]
        .into_iter()
        .chain(invocation.readable.iter().map(PathBuf::as_path))
        .collect();
    print_missing(&sandbox_program(&ffmpeg, &readable, writable));
    Err(command.exec())
}
