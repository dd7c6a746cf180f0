//! The files of videos, from the upload to the player, and the jobs that maintain them.
//!
//! [`upload`] receives a file and stores it in the bucket, [`transcode`] makes its renditions, [`captions`] reads and
//! writes subtitles, and [`delivery`] sends files through the media cache. Callers authorise each request first.
pub mod captions;
pub mod delivery;
pub mod metric_table;
pub mod transcode;
pub mod upload;
