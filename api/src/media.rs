//! Videos and pictures: from an upload to the bucket, and from there to players. Blobs without a video
//! are deleted.
//!
//! The crate with the same name looks into video files; only `picture` calls it.
pub(crate) mod blob_key;
pub(crate) mod files;
pub(crate) mod outage;
pub(crate) mod picture;
pub(crate) mod player;
pub(crate) mod range;
pub(crate) mod spool;
pub mod sweeper;
pub(crate) mod upload;
pub(crate) mod upload_body;
