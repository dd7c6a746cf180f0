//! Finds ffmpeg and `whisper-cli` for a [`CoverWorker`].

use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::ffmpeg::{Codec, MODEL_FILES, Transcoder, Whisper};
use crate::worker::CoverWorker;

impl CoverWorker {
    /// Returns the transcoder, or `None` if this worker has no ffmpeg that can encode H.264.
    pub fn transcoder(&self) -> Option<Transcoder> {
        let ffmpeg = self.ffmpeg.as_ref()?;
        let is_usable = self.ffmpeg_problem.is_none();
        is_usable.then(|| self.sandboxed(ffmpeg))
    }

    /// Returns ffmpeg for work that needs no encoder and little memory, even if this worker cannot transcode.
    pub fn demuxer(&self) -> Option<Transcoder> {
        self.ffmpeg.as_ref().map(|it| self.sandboxed(it))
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
            Ok(path) => match self.sandboxed(&path).encoders(configured.is_some()).await {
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

    /// Sets `whisper`, after running the program once in its sandbox. Call [`Self::find_ffmpeg`] first; the first two
    /// arguments are like its own. `models` is the absolute path of a directory with the [`MODEL_FILES`], and `scratch`
    /// that of a file that may be overwritten.
    pub async fn find_whisper(
        &mut self,
        configured: Option<&Path>,
        search_path: &OsStr,
        [models, scratch]: [&Path; 2],
    ) {
        let models = MODEL_FILES.map(|name| models.join(name));
        let has_models = models.iter().all(|it| it.is_file());
        let found = configured.map(Path::to_owned);
        let problem = match found.or_else(|| search("whisper-cli", search_path)) {
            Some(path) if path.as_os_str().is_empty() => "disabled by `media.whisper`",
            Some(path) if path.is_relative() => "`media.whisper` must be an absolute path",
            None if has_models => {
                "whisper-cli was not found on PATH: install whisper.cpp or set `media.whisper`, and restart the node"
            }
            None => {
                "whisper-cli and its models are missing: install whisper.cpp, run `yin models`, and restart the node"
            }
            Some(_) if !has_models => {
                "the models are missing: run `yin models`, and restart the node"
            }
            Some(_) if self.transcoder().is_none() => "this node has no ffmpeg",
            Some(path) => {
                let whisper = Whisper::new(self.sandboxed(&path), models);
                let checked = whisper.check(configured.is_some(), scratch).await;
                self.whisper = checked.map_err(|problem| format!("{} {problem}", path.display()));
                return;
            }
        };
        self.whisper = Err(problem.to_owned());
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
