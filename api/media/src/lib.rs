//! Reads the metadata of an uploaded video, extracts its cover, and transcodes it.
//!
//! Any file may be malicious. The parsers ([`sniff`], [`inspect`]) are safe Rust with bounded memory and time, so
//! they may run in the server process. The H.264 decoder behind [`cover`] and ffmpeg may not: the server runs them in a
//! sandboxed child process ([`worker`]).
//!
//! Read `clip` (the metadata), then `mp4` and `webm` (the parsers), then `cover` and `worker`. [`clean_file`] writes
//! the file that is stored. This crate knows nothing about users, buckets or HTTP.

mod avc;
mod byte_reader;
mod clean;
mod clip;
mod container;
mod cover;
mod cover_outcome;
mod decoder;
mod ffmpeg;
mod inspect;
mod invalid;
mod movie;
mod mp4;
mod process;
mod programs;
mod provenance;
mod samples;
mod sandbox;
mod sei;
mod sniff;
mod sps;
mod supervision;
mod webm;
pub mod worker;

pub use clean::{Cleaned, clean_file, compare_samples};
pub use clip::{Clip, Layout, VideoLimits};
pub use container::Container;
pub use cover::cover;
pub use cover_outcome::CoverError;
pub use ffmpeg::{
    Codec, DEFAULT_HEIGHT_MAX, Dimensions, Groups, MODEL_FILES, Remix, RemixKind, RemixSource,
    Remixed, Rendition, Speech, Subtitles, Target, TranscodeError, Transcoder, Whisper, fit,
    rendition_bytes_max, smaller_heights,
};
pub use inspect::{Input, inspect, inspect_file};
pub use invalid::InvalidVideo;
pub use mp4::{Segment, conforming_initialization, segments};
pub use pixels::{
    COVER_HEIGHT_MAX, COVER_WIDTH_MAX, InvalidImage, Picture, avatar, background, poster,
};
pub use provenance::declares_ai;
pub use sandbox::{ResourceLimits, limit_process};
pub use sniff::{SNIFF_BYTES, sniff};
pub use supervision::{Children, children_bytes};
