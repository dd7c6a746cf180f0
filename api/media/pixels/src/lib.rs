//! Converts, scales, draws and encodes pictures.
//!
//! This is the part of `media` that runs for every pixel. It is a crate of its own so that development builds optimise
//! only this part. Its public functions must not be generic: the caller's crate would compile those.

mod avatar;
mod color;
mod decode;
mod orientation;
mod picture;
mod yuv_frame;

pub use avatar::{encode_avatar, encode_icon};
pub use color::{ColorSpace, VideoSignal};
pub use decode::InvalidImage;
pub use orientation::{Orientation, turned};
pub use picture::{COVER_HEIGHT_MAX, COVER_WIDTH_MAX, Picture, avatar, background, poster};
pub use yuv_frame::{Plane, YuvFrame};
