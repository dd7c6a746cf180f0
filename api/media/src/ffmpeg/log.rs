//! Splits what ffmpeg prints into lines, without the text that it quotes from an upload.
//!
//! ffmpeg's description of its input includes all tags. Their keys and a stream's language are printed verbatim, even
//! with line breaks, so a tag can look like any other line. But ffmpeg writes each key, value and language separately,
//! and [`Printed::Stderr`] preserves those boundaries.

use std::collections::VecDeque;

use crate::process::Printed;

/// The only tag that is passed on. The Matroska demuxer reports an alpha channel with it.
pub(super) const ALPHA_TAG: &str = "alpha_mode:1";
/// Longer lines are truncated.
const LINE_BYTES_MAX: usize = 1024;
const LAST_LINES: usize = 48;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The demuxer reads the header, and its warnings may quote from it.
    Opening,
    /// From `Input #0` until the next line that is not indented.
    Describing,
    Running,
}

pub(super) struct Log<F> {
    on_line: F,
    phase: Phase,
    /// The incomplete last line of each stream.
    stdout: Vec<u8>,
    stderr: Vec<u8>,
    /// The line in `stderr` is a tag, or the name of a program.
    is_tag: bool,
    last: VecDeque<String>,
}

impl<F: FnMut(&str)> Log<F> {
    pub(super) fn new(has_input: bool, on_line: F) -> Self {
        Self {
            on_line,
            phase: if has_input {
                Phase::Opening
            } else {
                Phase::Running
            },
            stdout: Vec::new(),
            stderr: Vec::new(),
            is_tag: false,
            last: VecDeque::new(),
        }
    }

    pub(super) fn read(&mut self, printed: Printed<'_>) {
        let message = match printed {
            Printed::Stdout(bytes) => {
                return split_lines(&mut self.stdout, bytes, &mut self.on_line);
            }
            Printed::Stderr(message) => message,
        };
        match self.phase {
            Phase::Opening if message.starts_with(b"Input #0, ") => {
                self.phase = Phase::Describing;
                self.stderr.clear();
                self.last.clear();
            }
            Phase::Describing if !self.stderr.is_empty() || message.starts_with(b" ") => {
                self.read_description(message);
            }
            Phase::Opening => self.read_message(message),
            Phase::Describing | Phase::Running => {
                self.phase = Phase::Running;
                self.read_message(message);
            }
        }
    }

    /// Returns the last lines that may report an error. If the input did not open, the final line says why.
    pub(super) fn errors(mut self) -> String {
        match self.phase {
            Phase::Opening => self.last.pop_back().unwrap_or_default(),
            Phase::Describing | Phase::Running => self.last.make_contiguous().join("\n"),
        }
    }

    fn read_description(&mut self, message: &[u8]) {
        // A long key may have lost its end.
        let is_long = message.len() >= LINE_BYTES_MAX;
        if self.stderr.is_empty() {
            self.is_tag = is_long || message.ends_with(b": ") || message.starts_with(b"  Program ");
        }
        let language = message
            .strip_prefix(b"(")
            .map(|it| it.strip_suffix(b")").unwrap_or(it));
        if language.is_none_or(|it| {
            it.len() <= 35
                && it
                    .iter()
                    .all(|it| it.is_ascii_alphanumeric() || b"-_,".contains(it))
        }) {
            append(&mut self.stderr, message);
        }
        if message.ends_with(b"\n") && !is_long {
            let line = String::from_utf8_lossy(&self.stderr);
            if !self.is_tag {
                (self.on_line)(line.trim_end());
            } else if line
                .replace([' ', '\n'], "")
                .eq_ignore_ascii_case(ALPHA_TAG)
            {
                (self.on_line)(ALPHA_TAG);
            }
            self.stderr.clear();
        }
    }

    fn read_message(&mut self, message: &[u8]) {
        split_lines(&mut self.stderr, message, |line| {
            if self.phase == Phase::Running {
                (self.on_line)(line);
            }
            // The lists of frames would displace the errors.
            if !line.starts_with("[Parsed_showinfo") && !line.contains("plane_checksums") {
                self.last.push_back(line.to_owned());
                self.last
                    .drain(..self.last.len().saturating_sub(LAST_LINES));
            }
        });
    }
}

/// Returns the description in a line like `Stream #0:0: Video: vp8, yuv420p(tv, bt709, progressive), 1280x720`.
/// JPEG and PNG streams are ignored: they are cover art, or our output.
pub(super) fn video_stream(line: &str) -> Option<String> {
    let (_, video) = line.strip_prefix("  Stream #")?.split_once(": Video: ")?;
    (!video.starts_with("mjpeg") && !video.starts_with("png")).then(|| video.to_owned())
}

/// Continues `line` with `bytes`, and passes on each line that is complete.
fn split_lines(line: &mut Vec<u8>, bytes: &[u8], mut on_line: impl FnMut(&str)) {
    for part in bytes.split_inclusive(|byte| *byte == b'\n') {
        append(line, part);
        if part.ends_with(b"\n") {
            on_line(String::from_utf8_lossy(line).trim_end());
            line.clear();
        }
    }
}

fn append(line: &mut Vec<u8>, bytes: &[u8]) {
    line.extend_from_slice(&bytes[..bytes.len().min(LINE_BYTES_MAX - line.len())]);
}
