//! Stores bytes on this node's disk and in the bucket. This crate handles keys and batches without interpreting
//! them.
//!
//! It has three parts, each a trait with a real and an in-memory implementation: [`log`] (never loses an
//! acknowledged entry), [`state`] (one atomic commit per applied batch) and [`blob`] (an S3-compatible bucket).
//! [`metadata`] is the trait for one small file, which the crate `yin` implements. [`breaker`] is a circuit
//! breaker for slow services.
pub mod blob;
pub mod breaker;
pub mod directory_owner;
pub mod free_space;
pub mod log;
pub mod metadata;
pub mod metric_table;
pub mod state;
