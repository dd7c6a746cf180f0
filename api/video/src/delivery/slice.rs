//! Slices: the fixed-size parts in which files are fetched, cached and evicted.
use std::ops::Range;

use api_common::http::sendfile::MAPPED_BYTES_MAX;
use model::account::profile::{self, AvatarId};
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::privacy::visibility::{self, VideoState};
use model::video::BlobRef;
use serde::{Deserialize, Serialize};

use crate::delivery::generation::Generation;

/// The size of every slice of a file except the last: about two seconds of video.
pub(super) const SLICE_BYTES: usize = MAPPED_BYTES_MAX;
/// The size of a frame that is copied for one response. A paused player holds two of them at most.
pub(super) const COPY_BYTES: usize = 16 << 10;
/// Set in the [number](Owner::number) of a user. No id has this bit.
const USER: u64 = 1 << 63;

/// A file in the bucket.
#[derive(Clone, Debug)]
pub struct MediaFile {
    /// A file without one is not cached.
    pub owner: Option<Owner>,
    pub blob: BlobRef,
    /// Only slices of this generation are used. For a response, it is that of the view that named the file.
    pub generation: Generation,
}

/// The object whose record names a file. The file is cached only while it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    Video(VideoId),
    /// The file is an avatar.
    User(UserId),
}

/// Identifies a slice by its content. The owner comes first, so that its slices can be found and deleted.
/// Nodes send it to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct SliceKey {
    /// See [`Owner::number`].
    pub(super) owner: u64,
    /// See [`content`].
    pub(super) content: u128,
    pub(super) index: u64,
}

impl Owner {
    /// Returns its encoding in file names and in requests to peers.
    pub(super) fn number(self) -> u64 {
        match self {
            Self::Video(video) => video.0,
            Self::User(user) => USER | user.0,
        }
    }

    pub(super) fn from_number(number: u64) -> Self {
        match number & USER {
            0 => Self::Video(VideoId(number)),
            _ => Self::User(UserId(number - USER)),
        }
    }

    /// Returns its files that some viewer may get: none after a deletion, and no original that is withheld.
    pub(super) fn served_files(self, view: &impl View) -> Result<Vec<BlobRef>, Fault> {
        match self {
            Self::Video(video) => {
                let record = model::video::record(view, video)?;
                let Some(record) = record.filter(|it| it.access.state != VideoState::Deleted)
                else {
                    return Ok(Vec::new());
                };
                let is_withheld = record.media.as_ref().is_some_and(|it| it.is_withheld());
                let served = record
                    .blobs()
                    .filter(|it| !is_withheld || it.key != record.video.key);
                let superseded = model::video::popular::superseded(view, video)?;
                Ok(served
                    .cloned()
                    .chain(superseded.map(|it| it.file))
                    .collect())
            }
            Self::User(user) => {
                let Some(tag) = visibility::user(view, None, user)?.and_then(|it| it.avatar) else {
                    return Ok(Vec::new());
                };
                let avatar = profile::current_avatar(view, AvatarId { user, tag })?;
                Ok(Vec::from_iter(avatar))
            }
        }
    }
}

impl SliceKey {
    pub(super) fn new(
        owner: Option<Owner>,
        blob: &BlobRef,
        generation: Generation,
        index: u64,
    ) -> Self {
        Self {
            owner: owner.map_or(0, Owner::number),
            content: content(blob, generation),
            index,
        }
    }
}

impl MediaFile {
    /// See [`Generation::version`].
    #[must_use]
    pub fn version(&self) -> [u8; 32] {
        self.generation.version(&self.blob)
    }

    pub(super) fn key(&self, index: u64) -> SliceKey {
        SliceKey::new(self.owner, &self.blob, self.generation, index)
    }

    pub(crate) fn slices(&self) -> u64 {
        self.blob.bytes.div_ceil(SLICE_BYTES as u64)
    }

    pub(super) fn slice_bytes(&self, index: u64) -> usize {
        locate(&self.span(index)).1.len()
    }

    /// Returns the bytes of the file that belong to a slice.
    pub(super) fn span(&self, index: u64) -> Range<u64> {
        let start = index * SLICE_BYTES as u64;
        start..self.blob.bytes.min(start + SLICE_BYTES as u64)
    }
}

/// Returns the first half of a file's version.
pub(super) fn content(blob: &BlobRef, generation: Generation) -> u128 {
    let version = generation.version(blob);
    u128::from_be_bytes(std::array::from_fn(|index| version[index]))
}

/// Returns the slice in which `range` begins, and the part of that slice that it covers.
pub(super) fn locate(range: &Range<u64>) -> (u64, Range<usize>) {
    let index = range.start / SLICE_BYTES as u64;
    let within = |position: u64| {
        let offset = position - index * SLICE_BYTES as u64;
        usize::try_from(offset).map_or(SLICE_BYTES, |offset| offset.min(SLICE_BYTES))
    };
    (index, within(range.start)..within(range.end))
}

/// Returns at most the first `bytes` of `range`.
pub(super) fn first(range: &Range<usize>, bytes: usize) -> Range<usize> {
    range.start..range.end.min(range.start + bytes)
}
