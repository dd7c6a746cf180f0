//! Reads the list of sample videos, `videos.json` in the folder of the clips.
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Deserialize;

/// One sample video. People are given by their user names.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Clip {
    /// In the list, this is relative to its folder.
    pub(crate) file: PathBuf,
    pub(crate) author: String,
    pub(crate) title: String,
    /// With an age, the video is imported. Otherwise it is a new upload.
    pub(crate) days_ago: Option<u16>,
    /// Those who watch it to the end, and like it.
    #[serde(default)]
    pub(crate) fans: Vec<String>,
    /// (person, text).
    #[serde(default)]
    pub(crate) comments: Vec<(String, String)>,
    /// The author's reply to the last comment.
    pub(crate) reply: Option<String>,
    /// (person, text).
    #[serde(default)]
    pub(crate) reports: Vec<(String, String)>,
    /// (language, SRT).
    #[serde(default)]
    pub(crate) captions: Vec<(String, String)>,
}

/// Returns the newest `count` videos, or all, oldest first.
pub(crate) fn read(folder: &Path, count: Option<usize>) -> anyhow::Result<Vec<Clip>> {
    let path = folder.join("videos.json");
    let reading = || format!("reading {}", path.display());
    let bytes = std::fs::read(&path).with_context(reading)?;
    let mut clips: Vec<Clip> = serde_json::from_slice(&bytes).with_context(reading)?;
    for clip in &mut clips {
        clip.file = folder.join(&clip.file);
    }
    let skipped = count.map_or(0, |count| clips.len().saturating_sub(count));
    Ok(clips.split_off(skipped))
}
