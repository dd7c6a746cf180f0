//! Parses WebM and Matroska files: a clip's metadata and the offsets of its first frames.
//!
//! Browsers record `Segment` and `Cluster` with an unknown size. So the reader enters them instead of
//! skipping them, and treats the file as one flat list of elements, each of which must end inside the
//! file.
//!
//! `ebml` is the syntax, `track` reads the video track's description, and `parameter_sets` the one inside H.264.
//! `remux` writes the cleaned file, with the tracks and elements that `allowlist` selects.

mod allowlist;
mod ebml;
mod id;
mod parameter_sets;
mod remux;
mod scan;
#[cfg(test)]
mod tests;
mod track;

pub(crate) use remux::{digests, remux};
pub(crate) use scan::{doc_type, read, visit_tags};
