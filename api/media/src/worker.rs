//! Decodes in a separate process, so that a crash, an infinite loop or a decompression bomb affects only one cover.
//!
//! This file contains both sides. The server calls [`CoverWorker::make_cover`], which runs its own executable as
//! `<program> <args> <in> <out>`. The child calls [`child_main`]: it opens the two files, drops all other access
//! ([`enter_sandbox`]), decodes, writes the JPEG, and prints a [`CoverReport`] as JSON.
//!
//! The optional ffmpeg runs in the same way when the built-in decoders produce no frame, or a dark one. The child
//! enters its sandbox and executes ffmpeg, with the JPEG file as its standard output. If the first run shows that a
//! better frame exists, ffmpeg runs again.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::sync::Once;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

use crate::cover::inspect_with_cover;
use crate::ffmpeg::FfmpegFilters;
use crate::sandbox::{ResourceLimits, limit_process, sandbox_decoder, sandbox_program};
use crate::{Clip, Container, CoverError, InvalidVideo, VideoLimits, inspect};

/// Comes before the path of ffmpeg in the child's arguments.
const FFMPEG: &str = "--ffmpeg";
/// Begins each line on a child's standard error that names a protection which is missing on this system.
const WITHOUT: &str = "cover: without ";
/// Limit for each of the child's two output streams.
const OUTPUT_BYTES_MAX: usize = 16 << 10;

/// The result of a child.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CoverReport {
    /// The file is a video.
    Clip { clip: Clip, cover: CoverOutcome },
    /// It is not.
    Refused(InvalidVideo),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CoverOutcome {
    /// The output file contains a JPEG.
    Made,
    /// The output file contains a JPEG of a dark picture, usually the first. The video may fade in, but the
    /// search for a light picture ended early: the time was up, or a picture could not be decoded.
    Dark,
    /// The output file contains nothing useful.
    None(CoverError),
}

/// Why there is no report: a fault of the child or of the machine. It says nothing about the video;
/// [`crate::inspect`] can still read that, without a cover.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CoverWorkerError {
    #[error("the decoder {program} cannot be started: {why}")]
    Start { program: String, why: String },
    #[error("the decoder took longer than {after_ms} ms and was killed")]
    TimedOut { after_ms: u128 },
    #[error("the decoder ended with {status}: {stderr}")]
    Crashed { status: String, stderr: String },
    #[error("the decoder's output is invalid: {why}")]
    InvalidReport { why: String },
}

impl CoverWorkerError {
    /// Keeps only the last lines of the program's output, because ffmpeg also prints its progress.
    fn shortened(self) -> Self {
        const LINES_MAX: usize = 5;
        match self {
            CoverWorkerError::Crashed { status, stderr } => {
                let lines: Vec<&str> = stderr.lines().collect();
                let last = lines.len().saturating_sub(LINES_MAX);
                CoverWorkerError::Crashed {
                    status,
                    stderr: lines[last..].join("\n"),
                }
            }
            other => other,
        }
    }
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
    /// Time limit for one child, and for all runs of ffmpeg together.
    pub timeout: Duration,
}

impl CoverWorker {
    /// Makes a worker with a limit of ten seconds and without ffmpeg.
    pub fn new(
        program: impl Into<PathBuf>,
        args: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Self {
        let args = args.into_iter().map(Into::into).collect();
        Self {
            program: program.into(),
            args,
            ffmpeg: None,
            timeout: Duration::from_secs(10),
        }
    }

    /// Inspects `input` and writes its cover to `output`, which is created or emptied. Both paths must be
    /// absolute. Dropping the future kills the child.
    pub async fn make_cover(
        &self,
        input: &Path,
        output: &Path,
    ) -> Result<CoverReport, CoverWorkerError> {
        let report = run_cover_child(&self.program, &self.args, input, output, self.timeout).await;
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
            // Our decoders may need more time or memory than the child may use, and ffmpeg less.
            Err(
                failure @ (CoverWorkerError::TimedOut { .. } | CoverWorkerError::Crashed { .. }),
            ) => match clip_of(input).await {
                Some(clip) => {
                    tracing::warn!(%failure, "a cover is left to ffmpeg");
                    clip
                }
                None => return Err(failure),
            },
            made_or_refused_or_failed => return made_or_refused_or_failed,
        };
        let made = self.make_cover_with_ffmpeg(ffmpeg, &clip, input, output);
        let cover = match (made.await, dark) {
            (Ok(()), _) => Ok(CoverOutcome::Made),
            (Err(why), Some(dark)) => {
                tracing::debug!(%why, "ffmpeg produced no cover, so the dark frame is used");
                restore(output, dark).await.map(|()| CoverOutcome::Dark)
            }
            (Err(why), None) => Err(why),
        };
        let cover = cover.unwrap_or_else(|why| CoverOutcome::None(CoverError::Undecodable { why }));
        Ok(CoverReport::Clip { clip, cover })
    }

    /// Makes the cover with ffmpeg. A second run follows if the first one fails (then with the simplest
    /// filters), or if it shows how the picture could be better.
    async fn make_cover_with_ffmpeg(
        &self,
        ffmpeg: &Path,
        clip: &Clip,
        input: &Path,
        output: &Path,
    ) -> Result<(), String> {
        let started = Instant::now();
        let first = self.run_ffmpeg(
            ffmpeg,
            clip,
            FfmpegFilters::First,
            input,
            output,
            self.timeout,
        );
        let (filters, good) = match first.await {
            Ok(printed) => match FfmpegFilters::better(&printed, clip.height) {
                Some(filters) => (filters, tokio::fs::read(output).await.ok()),
                None => return Ok(()),
            },
            Err(why) if started.elapsed() >= self.timeout => return Err(why),
            Err(_) => (FfmpegFilters::Plain, None),
        };
        let timeout = self.timeout.saturating_sub(started.elapsed());
        let second = self.run_ffmpeg(ffmpeg, clip, filters, input, output, timeout);
        match (second.await, good) {
            (Ok(_), _) => Ok(()),
            (Err(_), Some(good)) => restore(output, good).await,
            (Err(why), None) => Err(why),
        }
    }

    /// Runs ffmpeg once. Returns what it printed, or why there is no picture.
    async fn run_ffmpeg(
        &self,
        ffmpeg: &Path,
        clip: &Clip,
        filters: FfmpegFilters,
        input: &Path,
        output: &Path,
        timeout: Duration,
    ) -> Result<String, String> {
        let own: [OsString; 4] = [
            FFMPEG.into(),
            ffmpeg.into(),
            clip.kind.extension.into(),
            filters.text().into(),
        ];
        let args = [&self.args[..], &own].concat();
        match run(&self.program, &args, input, output, timeout).await {
            Ok(printed) if is_jpeg(output).await => Ok(printed.stderr),
            Ok(_) => Err("ffmpeg produced no image".into()),
            Err(failure) => Err(format!("ffmpeg: {}", failure.shortened())),
        }
    }
}

/// Writes an earlier picture to `output` again, after a run of ffmpeg that emptied the file and failed.
async fn restore(output: &Path, picture: Vec<u8>) -> Result<(), String> {
    let kept = tokio::fs::write(output, picture).await;
    kept.map_err(|error| format!("the picture was lost: {error}"))
}

/// Returns the facts of a video; `None` if it is refused.
async fn clip_of(path: &Path) -> Option<Clip> {
    let path = path.to_owned();
    let inspected = tokio::task::spawn_blocking(move || inspect(&path)).await;
    inspected.ok()?.ok()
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
    let printed = run(program, args, input, output, timeout).await?;
    serde_json::from_slice(&printed.stdout).map_err(|error| CoverWorkerError::InvalidReport {
        why: error.to_string(),
    })
}

/// The first bytes of what a child printed.
struct ChildOutput {
    stdout: Vec<u8>,
    stderr: String,
}

/// Runs a child and fails unless it succeeds.
async fn run(
    program: &Path,
    args: &[OsString],
    input: &Path,
    output: &Path,
    timeout: Duration,
) -> Result<ChildOutput, CoverWorkerError> {
    let start = |error: std::io::Error| CoverWorkerError::Start {
        program: program.display().to_string(),
        why: error.to_string(),
    };
    let mut child = Command::new(program)
        .args(args)
        .args([input, output])
        .env_clear()
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(start)?;
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let all = async {
        let (stdout, stderr) = tokio::join!(beginning(stdout), beginning(stderr));
        (child.wait().await, stdout, stderr)
    };
    let Ok((status, stdout, stderr)) = tokio::time::timeout(timeout, all).await else {
        // Dropping the child kills it too. Waiting for its end here leaves no zombie.
        child.kill().await.map_err(start)?;
        return Err(CoverWorkerError::TimedOut {
            after_ms: timeout.as_millis(),
        });
    };
    let stderr = String::from_utf8_lossy(&stderr).trim().to_owned();
    match status.map_err(start)? {
        status if status.success() => {
            warn_once(&stderr);
            Ok(ChildOutput { stdout, stderr })
        }
        status => Err(CoverWorkerError::Crashed {
            status: status.to_string(),
            stderr,
        }),
    }
}

/// Warns the operator about protections that this machine lacks. All children find the same, so the first
/// warning is enough.
fn warn_once(stderr: &str) {
    static WARNED: Once = Once::new();
    let missing: Vec<&str> = stderr
        .lines()
        .filter_map(|line| line.strip_prefix(WITHOUT))
        .collect();
    if !missing.is_empty() {
        WARNED.call_once(|| {
            tracing::warn!(
                missing = missing.join(", "),
                "uploads are decoded with less protection than Linux offers: allow it in the kernel, the \
                 container's profile or the systemd unit; see docs/concepts/security.md for the risks"
            );
        });
    }
}

/// Returns the first bytes of a stream. The rest is read and dropped, so that the writer does not block.
async fn beginning(stream: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let mut beginning = Vec::new();
    let Some(mut stream) = stream else {
        return beginning;
    };
    let mut piece = vec![0; 4096];
    // A broken pipe counts as the end of the stream.
    while let Ok(bytes @ 1..) = stream.read(&mut piece).await {
        let room = OUTPUT_BYTES_MAX - beginning.len();
        beginning.extend_from_slice(&piece[..bytes.min(room)]);
    }
    beginning
}

async fn is_jpeg(path: &Path) -> bool {
    let mut first = [0; 3];
    match tokio::fs::File::open(path).await {
        Ok(mut file) => file.read_exact(&mut first).await.is_ok() && first == [0xff, 0xd8, 0xff],
        Err(_) => false,
    }
}

/// The `main` of the child. Arguments: `<in> <out>`, or `--ffmpeg <ffmpeg> <kind> <filter> <in> <out>`.
///
/// Prints a [`CoverReport`] on standard output and succeeds, even if the report refuses the file. Fails with
/// a line on standard error if it could not read the file.
pub fn child_main(args: impl Iterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.collect();
    let done = match &args[..] {
        [input, output] => decode(Path::new(input), Path::new(output)),
        [flag, ffmpeg, kind, filter, input, output] if flag == FFMPEG => {
            exec_ffmpeg(ffmpeg, kind, filter, input, output)
        }
        _ => Err(std::io::Error::other("usage: <in> <out>")),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If standard error is closed, the exit code still reports the failure.
            let _ = writeln!(std::io::stderr(), "cover: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Opens `input` to read and `output` to write, then gives up this thread's access to all other files,
/// the network and other processes. This can't be undone. The process should have no other threads.
pub fn enter_sandbox(input: &Path, output: &Path) -> std::io::Result<(File, File)> {
    limit_process(&ResourceLimits::default())?;
    let files = (File::open(input)?, File::create(output)?);
    print_missing(&sandbox_decoder()?);
    Ok(files)
}

fn print_missing(missing: &[String]) {
    for protection in missing {
        // If standard error is closed, the other protections still hold.
        let _ = writeln!(std::io::stderr(), "{WITHOUT}{protection}");
    }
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
        Err(invalid) => CoverReport::Refused(invalid),
    };
    let mut stdout = std::io::stdout().lock();
    serde_json::to_writer(&mut stdout, &report)?;
    stdout.flush()
}

/// Sandboxes this process and turns it into ffmpeg. Returns only if that fails.
fn exec_ffmpeg(
    ffmpeg: &OsStr,
    kind: &OsStr,
    filter: &OsStr,
    input: &OsStr,
    output: &OsStr,
) -> std::io::Result<()> {
    // ffmpeg gets the container and the only allowed protocol by name. So it does not follow a playlist
    // that pretends to be a video.
    let container = if kind == Container::WEBM.extension || kind == Container::MATROSKA.extension {
        "matroska"
    } else {
        "mov"
    };
    let mut source = OsString::from("file:");
    source.push(input);
    // ffmpeg maps much more memory than it uses.
    limit_process(&ResourceLimits {
        memory_bytes: 2 << 30,
        ..ResourceLimits::default()
    })?;
    // ffmpeg gets the open file, so it needs no right to write to any path.
    let output = File::create(output)?;
    print_missing(&sandbox_program(Path::new(ffmpeg), Path::new(input)));
    let error = std::process::Command::new(ffmpeg)
        // `FfmpegFilters::better` reads what ffmpeg prints about the video.
        .args(["-nostdin", "-hide_banner", "-nostats", "-v", "info"])
        .args(["-protocol_whitelist", "file", "-threads", "1"])
        .args(["-f", container, "-ss", "0", "-i"])
        .arg(source)
        // Without a track number, ffmpeg takes the track that players show.
        .args(["-frames:v", "1", "-vf"])
        .arg(filter)
        .args(["-threads", "1", "-q:v", "4"])
        .args(["-f", "image2pipe", "-c:v", "mjpeg", "pipe:1"])
        .stdout(output)
        .exec();
    Err(error)
}
