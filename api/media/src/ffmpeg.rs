//! Runs ffmpeg in a sandbox. Versions 5.1 and later are supported.
//!
//! The server starts its own executable with an `Invocation`. That child limits its resources, enters the
//! sandbox and executes ffmpeg. `plan`, `collage` and `cover` build the invocations. `whisper`
//! runs its program likewise.

mod collage;
mod color_tags;
mod cover;
mod error;
mod filters;
mod frames;
mod jitter;
mod key_frames;
mod ladder;
mod log;
mod mix;
mod part;
mod plan;
mod probe;
mod remix;
mod rendition;
mod sound;
mod subtitles;
mod timeline;
mod tone_map;
mod transcoder;
mod whisper;

pub use self::error::TranscodeError;
pub use self::key_frames::Groups;
pub use self::ladder::{Codec, DEFAULT_HEIGHT_MAX, fit, rendition_bytes_max, smaller_heights};
pub use self::plan::Target;
pub use self::probe::Dimensions;
pub use self::remix::{Remix, RemixKind, RemixSource, Remixed};
pub use self::rendition::Rendition;
pub use self::subtitles::Subtitles;
pub use self::transcoder::Transcoder;
pub(crate) use self::transcoder::{FLAG, exec};
pub use self::whisper::{MODEL_FILES, Speech, Whisper};
