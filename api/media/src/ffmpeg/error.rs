//! Decides whether the file or the machine is at fault when ffmpeg fails.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use crate::invalid::InvalidVideo;
use crate::process::EXIT_CHILD_FAILED;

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
    pub(super) fn retry(cause: impl std::fmt::Display) -> Self {
        let cause = format!("ffmpeg: {cause}");
        Self::Retry { cause }
    }

    pub(super) fn undecodable() -> Self {
        let reason = "the video or its audio cannot be decoded: export it as H.264 with AAC audio, and upload it again";
        Self::Unsupported {
            reason: reason.to_owned(),
        }
    }

    pub(super) fn mismatch(what: impl std::fmt::Display) -> Self {
        let reason = format!(
            "the converted video differs from the upload, because {what}: export it again as MP4"
        );
        Self::Unsupported { reason }
    }

    /// Classifies a run by its status and its last lines of output. ffmpeg 5.1 may exit with 0 after a write error.
    ///
    /// A failed allocation is the fault of the file, which declares too large a size, unless the machine `restricts_memory`.
    pub(super) fn check(
        status: ExitStatus,
        printed: &str,
        restricts_memory: impl FnOnce() -> bool,
    ) -> Result<(), Self> {
        const MACHINE_FAULTS: [&str; 8] = [
            "Disk quota exceeded",
            "Input/output error",
            "No space left on device",
            "Read-only file system",
            "Resource temporarily unavailable",
            "Stale file handle",
            "Structure needs cleaning",
            "Too many open files",
        ];
        let lacked_memory = printed.contains("Cannot allocate memory");
        let is_transient = match (status.signal(), status.code()) {
            // A limit on CPU time, the OOM killer, or an operator.
            (Some(libc::SIGKILL | libc::SIGTERM | libc::SIGINT), _) => true,
            // 127: a library is missing. 255: ffmpeg was asked to stop.
            (_, Some(code)) if [EXIT_CHILD_FAILED.into(), 127, 255].contains(&code) => true,
            _ => MACHINE_FAULTS.iter().any(|fault| printed.contains(fault)),
        };
        if is_transient || (lacked_memory && restricts_memory()) {
            return Err(Self::retry(format!("{status}: {printed}")));
        }
        if status.success() && !lacked_memory {
            return Ok(());
        }
        tracing::info!(%status, printed, "ffmpeg rejected a video");
        Err(Self::undecodable())
    }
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
            (exit(0), "file:in: Cannot allocate memory", false),
            (
                exit(244),
                "Error opening input: Cannot allocate memory",
                false,
            ),
            (exit(127), "error while loading shared libraries", true),
            (ExitStatus::from_raw(libc::SIGKILL), "", true),
        ] {
            let error = TranscodeError::check(status, printed, || false).unwrap_err();
            let found = matches!(error, TranscodeError::Retry { .. });
            assert_eq!(found, is_retried, "{status}: {printed}");
        }
        let restricted = TranscodeError::check(exit(0), "Cannot allocate memory", || true);
        assert!(matches!(restricted, Err(TranscodeError::Retry { .. })));
    }
}
