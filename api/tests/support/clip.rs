//! Real videos, and files that are not videos.

/// Three seconds of H.264.
pub(crate) const H264: &[u8] = include_bytes!("../../../tests/fixtures/clip3.mp4");
/// A valid video without a keyframe that can be decoded here.
pub(crate) const WEBM: &[u8] = include_bytes!("../../../tests/fixtures/vp9.webm");
/// H.264 in Matroska, as a browser records it.
pub(crate) const RECORDED: &[u8] = include_bytes!("../../../tests/fixtures/recorded.mkv");
pub(crate) const HEVC: &[u8] = include_bytes!("../../../tests/fixtures/hevc.mp4");
pub(crate) const MOV: &[u8] = include_bytes!("../../../tests/fixtures/quicktime.mov");
/// A sound without pictures.
pub(crate) const SOUND: &[u8] = include_bytes!("../../../tests/fixtures/audio.m4a.mp4");
