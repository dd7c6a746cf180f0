//! Receives videos, validates them, and stores them with their covers in the bucket. The sweeper deletes blobs
//! that no video refers to.
pub(crate) mod blob_key;
pub(crate) mod body;
pub(crate) mod picture;
pub(crate) mod spool;
pub mod sweeper;
pub(crate) mod video;
