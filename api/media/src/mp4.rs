//! Parses MP4 and QuickTime files: a clip's metadata and the samples for its cover.
//!
//! No existing crate handled both real and malicious files. The tests compare this parser with re_mp4.
//!
//! `boxes` is the syntax, and `outline` the top level of a file. `track` and `sample_table` read the index of a
//! plain file, and `fragment` that of a fragmented one. `presentation` covers rotation and edit lists, `opening`
//! selects the frames for a cover, `scan` checks all samples, and `package` writes renditions.
//! Tables are read in place, and no allocation is sized by a number from the file.

mod audio;
mod box_writer;
mod boxes;
mod digest;
mod fragment;
mod initialization;
mod moov;
mod opening;
#[cfg(test)]
mod oracle;
mod outline;
mod package;
mod pcm;
mod presentation;
mod remux;
mod sample_table;
mod scan;
mod segments;
mod track;

pub(crate) use digest::digests;
pub use initialization::conforming_initialization;
pub(crate) use moov::pauses_us;
pub(crate) use outline::visit_boxes;
pub(crate) use package::{frame_times_us, key_frame_times_us, package};
pub(crate) use pcm::restate_pcm;
pub(crate) use remux::remux;
pub(crate) use scan::read;
pub use segments::{Segment, segments};
pub(crate) use track::stretched;
