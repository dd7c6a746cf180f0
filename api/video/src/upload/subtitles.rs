//! Takes captions from the subtitle tracks of an upload, before cleaning drops them.
use std::io::{self, SeekFrom};
use std::path::Path;

use api_common::http::error::ApiError;
use model::video::details::Captions;
use model::video::media::Trim;
use tokio::io::{AsyncReadExt, AsyncSeekExt};

use crate::captions;
use crate::upload::Uploads;

/// The tracks travel in the command that publishes the video, which should fit into one log entry.
const TRACKS_MAX: usize = 3;
/// The list of tracks is within this distance from either end of a file.
const HEADER_BYTES_MAX: u64 = 2 << 20;
/// The names of text codecs in MP4, Matroska and WebM.
const CODECS: [&[u8]; 3] = [b"tx3g", b"S_TEXT/", b"D_WEBVTT/"];

/// Returns the captions in the part `trim` of an upload, with distinct languages. A track that names no language gets
/// `fallback`, or else `und`. Returns none if this node has no ffmpeg.
pub(super) async fn extract(
    uploads: &Uploads,
    video: &Path,
    trim: Trim,
    fallback: &str,
) -> Result<Vec<Captions>, ApiError> {
    let mut all: Vec<Captions> = Vec::new();
    if !may_have_subtitles(video).await? {
        return Ok(all);
    }
    let pictures = &uploads.parts.pictures;
    let scratch = uploads.spool.scratch()?;
    let kind = pictures.classify(video).await?.kind();
    for track in pictures
        .subtitles((video, kind), TRACKS_MAX, &scratch)
        .await?
    {
        let mut names = [&track.language[..], fallback]
            .into_iter()
            .flat_map(captions::language);
        let language = names
            .find(|it| it != "und")
            .unwrap_or_else(|| "und".to_owned());
        let cues = pictures.parse_track(track.srt, trim).await?;
        if !cues.0.is_empty() && all.iter().all(|it| it.language != language) {
            all.push(Captions { language, cues });
        }
    }
    Ok(all)
}

/// Few uploads have subtitles, and this is much faster than starting ffmpeg.
async fn may_have_subtitles(path: &Path) -> io::Result<bool> {
    let mut file = tokio::fs::File::open(path).await?;
    let mut ends = Vec::new();
    let last = file
        .metadata()
        .await?
        .len()
        .saturating_sub(HEADER_BYTES_MAX);
    for start in [0, last.max(HEADER_BYTES_MAX - 16)] {
        file.seek(SeekFrom::Start(start)).await?;
        (&mut file)
            .take(HEADER_BYTES_MAX)
            .read_to_end(&mut ends)
            .await?;
    }
    Ok(CODECS
        .iter()
        .any(|it| memchr::memmem::find(&ends, it).is_some()))
}
