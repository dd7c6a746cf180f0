//! Reads a file's metadata with the parser for its container.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use crate::clip::{Clip, VideoLimits};
use crate::container::Container;
use crate::invalid::InvalidVideo;
use crate::movie::Movie;
use crate::sniff::{SNIFF_BYTES, sniff};
use crate::{mp4, webm};

/// Reads the facts of a video file and checks that it is complete, with default [`VideoLimits`].
///
/// Reads only headers and indexes: memory and time do not grow with the pictures. Blocking.
pub fn inspect(path: &Path) -> Result<Clip, InvalidVideo> {
    inspect_file(&mut File::open(path)?, &VideoLimits::default())
}

/// Like [`inspect`], for an open file.
pub fn inspect_file(file: &mut File, limits: &VideoLimits) -> Result<Clip, InvalidVideo> {
    read(file, limits).map(|movie| movie.clip)
}

/// Reads a file by its kind.
pub(crate) fn read(file: &mut File, limits: &VideoLimits) -> Result<Movie, InvalidVideo> {
    match container_of(file)? {
        kind if kind.is_matroska() => webm::read(file, kind, limits),
        kind => mp4::read(file, kind, limits),
    }
}

/// Detects the kind of an open file.
pub(crate) fn container_of(file: &mut File) -> Result<Container, InvalidVideo> {
    sniff(&first_bytes(file)?)
}

/// A file that can become a video.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    Parsed(Clip),
    /// Only ffmpeg may be able to read it, so it cannot be cleaned and must not be served.
    Unparsed {
        kind: Container,
        reason: InvalidVideo,
    },
}

impl Input {
    /// Like [`inspect`], but also accepts what is [`Container::convertible`].
    pub fn inspect(path: &Path) -> Result<Self, InvalidVideo> {
        inspect(path).map(Self::Parsed).or_else(|reason| {
            match Container::convertible(&first_bytes(&mut File::open(path)?)?, &reason) {
                Some(kind) => Ok(Self::Unparsed { kind, reason }),
                None => Err(reason),
            }
        })
    }

    #[must_use]
    pub fn kind(&self) -> Container {
        match self {
            Self::Parsed(Clip { kind, .. }) | Self::Unparsed { kind, .. } => *kind,
        }
    }
}

fn first_bytes(file: &mut File) -> std::io::Result<Vec<u8>> {
    let mut first = Vec::with_capacity(SNIFF_BYTES);
    file.seek(SeekFrom::Start(0))?;
    file.by_ref()
        .take(SNIFF_BYTES as u64)
        .read_to_end(&mut first)?;
    Ok(first)
}
