//! Finds ffmpeg, and runs it in a sandbox. Versions 5.1 and later are supported.
//!
//! The server starts its own executable with an [`Invocation`]. That child limits its resources, enters the
//! sandbox and executes ffmpeg. `rendition` and `cover` build the invocations. `whisper` runs its program likewise.

mod cover;
mod filters;
mod frames;
mod ladder;
mod probe;
mod rendition;
mod sound;
mod subtitles;
mod timeline;
mod tone_map;
mod whisper;

use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::ladder::{Codec, DEFAULT_HEIGHT_MAX, smaller_heights};
pub use self::probe::Dimensions;
pub use self::rendition::{Rendition, Target};
pub use self::subtitles::Subtitles;
pub use self::whisper::{MODEL_FILES, Speech, Whisper};
use crate::process::{self, ChildOutput};
use crate::sandbox::{ResourceLimits, limit_process, sandbox_program};
use crate::worker::{CoverWorker, EXIT_CHILD_FAILED, print_missing};
use crate::{Clip, Container, InvalidVideo, inspect};

/// Precedes the [`Invocation`] in the child's arguments.
pub(crate) const FLAG: &str = "--ffmpeg";
/// In an invocation's arguments, the child replaces these with the paths of the two files.
const INPUT: &str = "INPUT";
const OUTPUT: &str = "OUTPUT";

/// Produces renditions and covers with ffmpeg. See [`CoverWorker::transcoder`].
#[derive(Clone, Debug)]
pub struct Transcoder {
    program: PathBuf,
    args: Vec<OsString>,
    ffmpeg: PathBuf,
}

/// Why ffmpeg produced no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TranscodeError {
    /// The file is at fault, so another attempt would fail too. `reason` is written for the uploader.
    #[error("{reason}")]
    Unsupported { reason: String },
    /// The machine may be at fault. Retry a limited number of times. `cause` is for the log, and may contain paths.
    #[error("{cause}")]
    Retry { cause: String },
}

impl TranscodeError {
    fn retry(cause: impl std::fmt::Display) -> Self {
        let cause = format!("ffmpeg: {cause}");
        Self::Retry { cause }
    }

    fn undecodable() -> Self {
        let reason = "the video or its audio cannot be decoded: export it as H.264 with AAC audio, and upload it again";
        Self::Unsupported {
            reason: reason.to_owned(),
        }
    }

    fn mismatch(what: impl std::fmt::Display) -> Self {
        let reason = format!(
            "the converted video differs from the upload, because {what}: export it again as MP4"
        );
        Self::Unsupported { reason }
    }

    /// Classifies a run by its status and its last lines of output. ffmpeg 5.1 may exit with 0 after a write error.
    fn check(status: ExitStatus, printed: &str) -> Result<(), Self> {
        const MACHINE_FAULTS: [&str; 9] = [
            "Cannot allocate memory",
            "Disk quota exceeded",
            "Input/output error",
            "No space left on device",
            "Read-only file system",
            "Resource temporarily unavailable",
            "Stale file handle",
            "Structure needs cleaning",
            "Too many open files",
        ];
        let is_transient = match (status.signal(), status.code()) {
            // A limit on CPU time, the OOM killer, or an operator.
            (Some(libc::SIGKILL | libc::SIGTERM | libc::SIGINT), _) => true,
            // 127: a library is missing. 255: ffmpeg was asked to stop.
            (_, Some(code)) if [EXIT_CHILD_FAILED.into(), 127, 255].contains(&code) => true,
            _ => MACHINE_FAULTS.iter().any(|fault| printed.contains(fault)),
        };
        if is_transient {
            return Err(Self::retry(format!("{status}: {printed}")));
        }
        if status.success() {
            return Ok(());
        }
        tracing::info!(%status, printed, "ffmpeg rejected a video");
        Err(Self::undecodable())
    }
}

/// How ffmpeg accesses the output file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum OutputAccess {
    None,
    /// The file is its standard output, so it needs no right to open files for writing.
    Stdout,
    /// It opens the file itself, because it must seek in an MP4 file and read it back.
    ByPath,
}

/// One run of ffmpeg.
#[derive(Debug, Serialize, Deserialize)]
struct Invocation {
    args: Vec<String>,
    limits: ResourceLimits,
    output: OutputAccess,
    /// The files that ffmpeg may read besides the input.
    readable: Vec<PathBuf>,
}

/// Returns the arguments that open the input, with `options` applied to it.
fn input_args(kind: Container, options: &str) -> String {
    // With a fixed container format and protocol, ffmpeg cannot follow a playlist that is disguised as a video.
    let format = kind.demuxer();
    format!(
        "-nostdin -hide_banner -nostats -filter_threads 1 -protocol_whitelist file -threads 1 {options} \
         -f {format} -i {INPUT}"
    )
}

/// Splits a command line in which no argument contains a space.
fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

async fn inspect_in_background(path: &Path) -> Result<Clip, TranscodeError> {
    let path = path.to_owned();
    in_background(move || inspect(&path)).await
}

/// A file beside an output, which is deleted when this is dropped.
struct ScratchFile(PathBuf);

impl ScratchFile {
    fn beside(output: &Path, extension: &str) -> Self {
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

async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, InvalidVideo> + Send + 'static,
) -> Result<T, TranscodeError> {
    Ok(tokio::task::spawn_blocking(work)
        .await
        .map_err(TranscodeError::retry)??)
}

impl From<InvalidVideo> for TranscodeError {
    fn from(invalid: InvalidVideo) -> Self {
        match invalid {
            InvalidVideo::Unreadable { reason } => Self::retry(reason),
            invalid => Self::Unsupported {
                reason: invalid.to_string(),
            },
        }
    }
}

impl Transcoder {
    pub(crate) fn new(worker: &CoverWorker, ffmpeg: &Path) -> Self {
        Self {
            program: worker.program.clone(),
            args: worker.args.clone(),
            ffmpeg: ffmpeg.to_owned(),
        }
    }

    /// Like [`Self::run`], for work that no request awaits. Four times its CPU time may pass, or more at a low priority.
    async fn run_job(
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

    /// Runs ffmpeg, and fails unless it succeeds. `on_line` receives each line that it prints.
    async fn run(
        &self,
        invocation: &Invocation,
        files: [&Path; 2],
        timeout: Duration,
        mut on_line: impl FnMut(&str),
    ) -> Result<ChildOutput, TranscodeError> {
        const LAST_LINES: usize = 48;
        let message = (std::process::id(), &self.ffmpeg, invocation);
        let message = serde_json::to_string(&message).map_err(TranscodeError::retry)?;
        let args = [&self.args[..], &[FLAG.into(), message.into()]].concat();
        let mut last = VecDeque::new();
        let on_line = |line: &str| {
            on_line(line);
            // Progress reports have the form `key=value`.
            let is_progress = line
                .split_once('=')
                .is_some_and(|(key, _)| !key.contains(' '));
            // Lists of packets and frames would displace the errors.
            let is_listing = line.starts_with(|it: char| it.is_ascii_digit())
                || line.starts_with("[Parsed_showinfo");
            if !is_progress && !is_listing {
                last.push_back(line.to_owned());
                last.drain(..last.len().saturating_sub(LAST_LINES));
            }
        };
        let child = process::run(&self.program, &args, files, timeout, on_line).await;
        let child = child.map_err(TranscodeError::retry)?;
        TranscodeError::check(child.status, &last.make_contiguous().join("\n"))?;
        Ok(child)
    }
}

impl CoverWorker {
    /// Returns the transcoder, or `None` if this worker has no ffmpeg that can encode H.264.
    pub fn transcoder(&self) -> Option<Transcoder> {
        let ffmpeg = self.ffmpeg.as_ref()?;
        let is_usable = self.ffmpeg_problem.is_none();
        is_usable.then(|| Transcoder::new(self, ffmpeg))
    }

    /// Sets `ffmpeg` and `ffmpeg_problem`, after running the program once in its sandbox.
    ///
    /// `configured` is the operator's choice, which is used even without a sandbox; an empty path disables ffmpeg.
    /// Without a choice, the directories in `search_path` are searched, and the result is used only if both
    /// Landlock and seccomp are enforced.
    pub async fn find_ffmpeg(&mut self, configured: Option<&Path>, search_path: &OsStr) {
        let found = match configured {
            Some(path) if path.as_os_str().is_empty() => Err("disabled by `media.ffmpeg`"),
            Some(path) if path.is_relative() => Err("`media.ffmpeg` must be an absolute path"),
            Some(path) => Ok(path.to_owned()),
            None => search("ffmpeg", search_path)
                .ok_or("not found on PATH: install it or set `media.ffmpeg`, and restart the node"),
        };
        (self.ffmpeg, self.ffmpeg_problem) = match found {
            Err(problem) => (None, Some(problem.to_owned())),
            Ok(path) => match self.check_ffmpeg(&path, configured.is_some()).await {
                Ok(encoders) if encoders.contains(&Codec::H264) => {
                    self.encodes_av1 = encoders.contains(&Codec::Av1);
                    (Some(path), None)
                }
                Ok(_) => {
                    let problem = format!(
                        "{} lacks the libx264 encoder: install a build that has it, and restart the node",
                        path.display()
                    );
                    (Some(path), Some(problem))
                }
                Err(problem) => (None, Some(format!("{} {problem}", path.display()))),
            },
        };
    }

    /// Returns which codecs ffmpeg encodes, or why it must not be used at all.
    async fn check_ffmpeg(&self, path: &Path, is_configured: bool) -> Result<Vec<Codec>, String> {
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
        let (ffmpeg, mut last) = (Transcoder::new(self, path), String::new());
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
        let child = ffmpeg.run(&invocation, files, TIMEOUT, on_line).await;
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

/// Returns the first executable `name` in the absolute directories of a `PATH` value.
fn search(name: &str, search_path: &OsStr) -> Option<PathBuf> {
    let is_executable = |path: &PathBuf| {
        let metadata = path.metadata();
        metadata.is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
    };
    let directories = std::env::split_paths(search_path).filter(|it| it.is_absolute());
    directories.map(|it| it.join(name)).find(is_executable)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_faults_of_the_machine_are_retried() {
        let exit = |code: i32| ExitStatus::from_raw(code << 8);
        for (status, printed, is_retried) in [
            (exit(1), "Invalid data found when processing input", false),
            (ExitStatus::from_raw(libc::SIGSEGV), "", false),
            (ExitStatus::from_raw(libc::SIGXFSZ), "", false),
            (
                exit(0),
                "Error writing trailer: No space left on device",
                true,
            ),
            (exit(1), "Error writing: Read-only file system", true),
            (exit(127), "error while loading shared libraries", true),
            (ExitStatus::from_raw(libc::SIGKILL), "", true),
        ] {
            let error = TranscodeError::check(status, printed).unwrap_err();
            let found = matches!(error, TranscodeError::Retry { .. });
            assert_eq!(found, is_retried, "{status}: {printed}");
        }
    }
}
