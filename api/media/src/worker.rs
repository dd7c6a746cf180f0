//! Decodes in a separate process, so that a crash, an infinite loop or a decompression bomb affects only one cover.
//!
//! This file contains both sides. The server calls [`CoverWorker::make_cover`], which runs its own executable as
//! `<program> <args> <in> <out>`. The child calls [`child_main`]: it opens the two files, drops all other access
//! ([`enter_sandbox`]), decodes, writes the JPEG, and prints a [`CoverReport`] as JSON.
//!
//! ffmpeg, if there is one, runs when the built-in decoder produces no frame, or a dark one.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::Write;
use std::num::ParseIntError;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

use pixels::InvalidImage;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::clip::{Clip, VideoLimits};
use crate::cover::inspect_with_cover;
use crate::cover_outcome::CoverError;
pub use crate::cover_outcome::CoverOutcome;
use crate::ffmpeg;
use crate::ffmpeg::{Transcoder, Whisper};
use crate::invalid::InvalidVideo;
pub use crate::process::CoverWorkerError;
use crate::process::{self, EXIT_CHILD_FAILED, print_missing};
use crate::sandbox::{ResourceLimits, limit_data, limit_process, sandbox_decoder};

/// Tells the child that its input is an image.
const AVATAR: &str = "--avatar";
/// The same for an icon. Its size follows.
const ICON: &str = "--icon";
/// Precedes the bytes of memory that the child may use, and all other arguments.
const MEMORY: &str = "--memory";
/// What a child maps without using it: its stack, and the allocator's reserve.
const UNUSED_BYTES: u64 = 16 << 20;
/// The same for ffmpeg, which has several threads and many libraries.
const FFMPEG_UNUSED_BYTES: u64 = 48 << 20;

/// The result of a child.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CoverReport {
    /// The file is a video.
    Clip { clip: Clip, cover: CoverOutcome },
    /// It is not.
    Rejected(InvalidVideo),
}

/// Which programs decode, and for how long.
#[derive(Clone, Debug)]
pub struct CoverWorker {
    /// The program with a `main` that calls [`child_main`]: our own.
    pub program: PathBuf,
    /// The arguments that lead to [`child_main`], such as `internal cover`.
    pub args: Vec<OsString>,
    /// For codecs that we can't decode. An absolute path, since the child has no `PATH`.
    pub ffmpeg: Option<PathBuf>,
    /// Why this worker cannot transcode, and what the operator can do. See [`CoverWorker::find_ffmpeg`].
    pub ffmpeg_problem: Option<String>,
    /// Whether ffmpeg has SVT-AV1.
    pub encodes_av1: bool,
    /// The program for automatic captions, or why there is none and what the operator can do.
    pub whisper: Result<Whisper, String>,
    /// Time limit for one child, and for all runs of ffmpeg together.
    pub timeout: Duration,
    /// The memory that one child may use, if that is less than its usual limit. See [`CoverWorker::within`].
    pub memory_bytes: Option<u64>,
}

impl CoverWorker {
    /// Creates a worker with a limit of ten seconds and without ffmpeg.
    pub fn new(
        program: impl Into<PathBuf>,
        args: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Self {
        let args = args.into_iter().map(Into::into).collect();
        Self {
            program: program.into(),
            args,
            ffmpeg: None,
            ffmpeg_problem: None,
            encodes_av1: false,
            whisper: Err("disabled".to_owned()),
            timeout: Duration::from_secs(10),
            memory_bytes: None,
        }
    }

    /// Returns a worker whose children fail when they need more than `memory_bytes`.
    #[must_use]
    pub fn within(&self, memory_bytes: u64) -> Self {
        let usual = ResourceLimits::default().memory_bytes;
        Self {
            memory_bytes: Some(memory_bytes).filter(|it| *it < usual),
            ..self.clone()
        }
    }

    pub(crate) fn sandboxed(&self, program: &Path) -> Transcoder {
        let is_short_of_memory = self.memory_bytes.is_some();
        Transcoder::new(
            &self.program,
            &self.child_args(),
            program,
            is_short_of_memory,
        )
    }

    fn child_args(&self) -> Vec<OsString> {
        let mut args = self.args.clone();
        if let Some(bytes) = self.memory_bytes {
            args.extend([MEMORY.into(), bytes.to_string().into()]);
        }
        args
    }

    /// Inspects `input` and writes its cover to `output`, which is created or emptied. Both paths must be
    /// absolute. Dropping the future kills the child. If the child crashes, ffmpeg needs the `known` facts of `input`.
    pub async fn make_cover(
        &self,
        input: &Path,
        known: Option<&Clip>,
        output: &Path,
    ) -> Result<CoverReport, CoverWorkerError> {
        let args = self.child_args();
        let report = run_cover_child(&self.program, &args, input, output, self.timeout).await;
        let Some(ffmpeg) = &self.ffmpeg else {
            return report;
        };
        let mut dark = None;
        let clip = match report {
            Ok(CoverReport::Clip {
                clip,
                cover: CoverOutcome::Dark,
            }) => {
                dark = tokio::fs::read(output).await.ok();
                clip
            }
            Ok(CoverReport::Clip {
                clip,
                cover: CoverOutcome::None(_),
            }) => clip,
            // Our decoder may need more time or memory than the child may use, and ffmpeg less.
            Err(
                failure @ (CoverWorkerError::TimedOut { .. } | CoverWorkerError::Crashed { .. }),
            ) => match known.cloned() {
                Some(clip) => {
                    tracing::warn!(%failure, "a cover is left to ffmpeg");
                    clip
                }
                None => return Err(failure),
            },
            made_or_rejected_or_failed => return made_or_rejected_or_failed,
        };
        let ffmpeg = self.sandboxed(ffmpeg);
        let made = ffmpeg.cover_within(&clip, None, [input, output], self.timeout);
        let cover = match (made.await, dark) {
            (Ok(outcome), _) => Ok(outcome),
            (Err(reason), Some(dark)) => {
                tracing::debug!(%reason, "ffmpeg produced no cover, so the dark frame is used");
                restore(output, dark).await.map(|()| CoverOutcome::Dark)
            }
            (Err(reason), None) => Err(reason.to_string()),
        };
        let cover =
            cover.unwrap_or_else(|reason| CoverOutcome::None(CoverError::Undecodable { reason }));
        Ok(CoverReport::Clip { clip, cover })
    }

    /// Re-encodes the image `input` as a square JPEG without metadata at `output`, or as a PNG file that is
    /// at most `icon_side` pixels wide. Both paths must be absolute. The inner error rejects the image; the outer one is a failure of the child.
    pub async fn make_avatar(
        &self,
        input: &Path,
        output: &Path,
        icon_side: Option<u64>,
    ) -> Result<Result<(), InvalidImage>, CoverWorkerError> {
        let mut args = self.child_args();
        match icon_side {
            Some(side) => args.extend([ICON.into(), side.to_string().into()]),
            None => args.push(AVATAR.into()),
        }
        run(&self.program, &args, [input, output], self.timeout).await
    }
}

/// Writes an earlier picture to `output` again, after a run of ffmpeg that emptied the file and failed.
async fn restore(output: &Path, picture: Vec<u8>) -> Result<(), String> {
    let kept = tokio::fs::write(output, picture).await;
    kept.map_err(|error| format!("the picture was lost: {error}"))
}

/// Runs `<program> <args> <input> <output>` with an empty environment and returns its report. The child
/// is killed after `timeout`, or when the future is dropped.
pub async fn run_cover_child(
    program: &Path,
    args: &[OsString],
    input: &Path,
    output: &Path,
    timeout: Duration,
) -> Result<CoverReport, CoverWorkerError> {
    run(program, args, [input, output], timeout).await
}

/// Runs a child, and parses the report on its standard output.
async fn run<T: DeserializeOwned>(
    program: &Path,
    args: &[OsString],
    files: [&Path; 2],
    timeout: Duration,
) -> Result<T, CoverWorkerError> {
    let child = process::run(program, args, files, timeout, |_| {}).await?;
    if !child.status.success() {
        return Err(CoverWorkerError::Crashed {
            status: child.status.to_string(),
            stderr: child.stderr,
        });
    }
    child.warn_once();
    serde_json::from_slice(&child.stdout).map_err(|error| CoverWorkerError::InvalidReport {
        reason: error.to_string(),
    })
}

/// The `main` of the child. Arguments: `[--memory <bytes>] [--avatar | --icon <side> | --ffmpeg <invocation>] <in> <out>`.
///
/// Prints a [`CoverReport`] on standard output and succeeds, even if the report rejects the file. Fails with
/// a line on standard error if it could not read the file.
pub fn child_main(args: impl Iterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.collect();
    let done = match &args[..] {
        [flag, bytes, task @ ..] if flag == MEMORY => {
            number(bytes).and_then(|bytes| run_task(task, bytes))
        }
        task => run_task(task, u64::MAX),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If standard error is closed, the exit code still reports the failure.
            let _ = writeln!(std::io::stderr(), "cover: {error}");
            ExitCode::from(EXIT_CHILD_FAILED)
        }
    }
}

fn run_task(args: &[OsString], memory_bytes: u64) -> std::io::Result<()> {
    let unused_bytes = match args.first() {
        Some(flag) if flag == ffmpeg::FLAG => FFMPEG_UNUSED_BYTES,
        _ => UNUSED_BYTES,
    };
    limit_data(memory_bytes.saturating_add(unused_bytes))?;
    match args {
        [input, output] => decode(Path::new(input), Path::new(output)),
        [flag, input, output] if flag == AVATAR => {
            avatar(Path::new(input), Path::new(output), None, memory_bytes)
        }
        [flag, side, input, output] if flag == ICON => {
            let side = Some(number(side)?);
            avatar(Path::new(input), Path::new(output), side, memory_bytes)
        }
        [flag, invocation, input, output] if flag == ffmpeg::FLAG => {
            ffmpeg::exec(invocation, Path::new(input), Path::new(output))
        }
        _ => Err(std::io::Error::other("usage: <in> <out>")),
    }
}

fn number<T: FromStr<Err = ParseIntError>>(argument: &OsStr) -> std::io::Result<T> {
    let text = argument.to_string_lossy();
    text.parse().map_err(std::io::Error::other)
}

/// Opens `input` to read and `output` to write, then gives up this thread's access to all other files,
/// the network and other processes. This can't be undone. The process should have no other threads.
pub fn enter_sandbox(input: &Path, output: &Path) -> std::io::Result<(File, File)> {
    limit_process(&ResourceLimits::default())?;
    let files = (File::open(input)?, File::create(output)?);
    print_missing(&sandbox_decoder()?);
    Ok(files)
}

fn decode(input: &Path, output: &Path) -> std::io::Result<()> {
    let (mut input, mut output) = enter_sandbox(input, output)?;
    let report = match inspect_with_cover(&mut input, &VideoLimits::default()) {
        Ok((clip, Ok(found))) => {
            output.write_all(&found.picture.bytes)?;
            let cover = match found.is_dark_so_far {
                true => CoverOutcome::Dark,
                false => CoverOutcome::Made,
            };
            CoverReport::Clip { clip, cover }
        }
        Ok((clip, Err(reason))) => CoverReport::Clip {
            clip,
            cover: CoverOutcome::None(reason),
        },
        Err(invalid) => CoverReport::Rejected(invalid),
    };
    print_report(&report)
}

fn avatar(
    input: &Path,
    output: &Path,
    icon_side: Option<u32>,
    memory_bytes: u64,
) -> std::io::Result<()> {
    let (input, mut output) = enter_sandbox(input, output)?;
    let encoded = match icon_side {
        Some(side) => pixels::encode_icon(input, side, memory_bytes),
        None => pixels::encode_avatar(input, memory_bytes),
    };
    if let Ok(file) = &encoded {
        output.write_all(file)?;
    }
    print_report(&encoded.map(drop))
}

fn print_report(report: &impl Serialize) -> std::io::Result<()> {
    let mut stdout = std::io::stdout().lock();
    serde_json::to_writer(&mut stdout, report)?;
    stdout.flush()
}
