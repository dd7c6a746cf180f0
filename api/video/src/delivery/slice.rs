//! Slices: the fixed-size parts in which files are fetched, cached and evicted.
use std::ops::Range;

use api_common::http::sendfile::MAPPED_BYTES_MAX;
use model::id::VideoId;
use model::video::BlobRef;
use serde::{Deserialize, Serialize};

/// The size of every slice of a file except the last: about two seconds of video.
pub(super) const SLICE_BYTES: usize = MAPPED_BYTES_MAX;
/// The size of a frame that is copied for one response. A paused player holds two of them at most.
pub(super) const COPY_BYTES: usize = 16 << 10;

/// A file in the bucket.
#[derive(Clone, Debug)]
pub struct MediaFile {
    /// The video that it belongs to. Other files, such as avatars, are not cached.
    pub video: Option<VideoId>,
    pub blob: BlobRef,
}

/// Identifies a slice by its content. The video comes first, so that its slices can be found and deleted.
/// Nodes send it to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct SliceKey {
    pub(super) video: u64,
    /// See [`content`].
    pub(super) content: u128,
    pub(super) index: u64,
}

impl SliceKey {
    pub(super) fn new(video: Option<VideoId>, blob: &BlobRef, index: u64) -> Self {
        Self {
            video: video.map_or(0, |video| video.0),
            content: content(&blob.sha256),
            index,
        }
    }
}

impl MediaFile {
    pub(super) fn key(&self, index: u64) -> SliceKey {
        SliceKey::new(self.video, &self.blob, index)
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

/// Returns the first half of a file's hash.
pub(super) fn content(sha256: &[u8; 32]) -> u128 {
    u128::from_be_bytes(std::array::from_fn(|index| sha256[index]))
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
