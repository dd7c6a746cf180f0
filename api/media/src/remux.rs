//! Determines how a video is stored, so that players can start immediately, know its duration and seek. Nothing is
//! re-encoded or copied on disk.

use std::fs::File;
use std::ops::Range;
use std::path::Path;

use crate::clip::container_of;
use crate::{InvalidVideo, VideoLimits, mp4, webm};

/// The file to store: new first bytes, then parts of the uploaded file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remuxed {
    /// At most 48 MB; a few KB for a video of a minute.
    pub front: Vec<u8>,
    /// Offsets in the uploaded file, ascending and not overlapping; a few thousand at most.
    pub parts: Vec<Range<u64>>,
}

impl Remuxed {
    /// Returns the size of the file to store.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let parts = self.parts.iter().map(|part| part.end - part.start);
        self.front.len() as u64 + parts.sum::<u64>()
    }
}

/// Returns how to store a video. An MP4 or MOV gets its index in front and its fragments joined. A live
/// recording in WebM or Matroska gets its length and an index for seeking.
///
/// `None`: the file is fine as it is, or cannot be rewritten safely. Reads only headers and indexes, and
/// takes at most 48 MB. Blocking. Fails only if the file cannot be read; use [`crate::inspect`] to check
/// whether it is a video.
pub fn remux(path: &Path) -> Result<Option<Remuxed>, InvalidVideo> {
    let mut file = File::open(path)?;
    let limits = VideoLimits::default();
    let remuxed = container_of(&mut file).and_then(|kind| {
        if kind.is_matroska() {
            webm::remux(&mut file)
        } else {
            mp4::remux(&mut file, &limits)
        }
    });
    match remuxed {
        Err(why) if !matches!(why, InvalidVideo::Unreadable { .. }) => {
            tracing::debug!(%why, "a video is stored unchanged");
            Ok(None)
        }
        remuxed => remuxed,
    }
}

/// Returns whether the first bytes of a file show that [`remux`] will probably rewrite it. Then it is no
/// use to send them on as they arrive. [`crate::SNIFF_BYTES`] are enough.
#[must_use]
pub fn wants_remux(first: &[u8]) -> bool {
    mp4::wants_remux(first) || webm::wants_remux(first)
}
