//! The container formats of uploads.

use serde::{Deserialize, Serialize};

/// A container format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Container {
    /// For `Content-Type`.
    pub content_type: &'static str,
    /// Without the dot.
    pub extension: &'static str,
}

impl Container {
    pub const MP4: Container = Container {
        content_type: "video/mp4",
        extension: "mp4",
    };
    pub const MOV: Container = Container {
        content_type: "video/quicktime",
        extension: "mov",
    };
    pub const WEBM: Container = Container {
        content_type: "video/webm",
        extension: "webm",
    };
    /// Chromium records this when a page requests H.264 in WebM.
    pub const MATROSKA: Container = Container {
        content_type: "video/x-matroska",
        extension: "mkv",
    };
    pub(crate) const AVI: Container = Container {
        content_type: "video/x-msvideo",
        extension: "avi",
    };
    /// An AVI file that shows each frame for three seconds, as the web app writes it for a photo post.
    pub const PHOTOS: Container = Container {
        content_type: "video/x-msvideo;profile=photos",
        extension: "avi",
    };
    pub(crate) const GIF: Container = Container {
        content_type: "image/gif",
        extension: "gif",
    };
    pub(crate) const TRANSPORT_STREAM: Container = Container {
        content_type: "video/mp2t",
        extension: "mts",
    };
    /// Those that browsers and phones play.
    pub const ALL: [Container; 4] = [
        Container::MP4,
        Container::MOV,
        Container::WEBM,
        Container::MATROSKA,
    ];

    /// Returns ffmpeg's name for it. ffmpeg never chooses a demuxer by itself.
    pub(crate) fn demuxer(self) -> &'static str {
        match self {
            Self::AVI | Self::PHOTOS => "avi",
            Self::GIF => "gif",
            Self::TRANSPORT_STREAM => "mpegts",
            Self::WEBM | Self::MATROSKA => "matroska",
            _ => "mov",
        }
    }

    /// Whether it has the syntax of Matroska. WebM has it, too.
    pub fn is_matroska(self) -> bool {
        self == Container::WEBM || self == Container::MATROSKA
    }
}

impl Serialize for Container {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.extension)
    }
}

impl<'de> Deserialize<'de> for Container {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let extension = String::deserialize(deserializer)?;
        Container::ALL
            .into_iter()
            .find(|kind| kind.extension == extension)
            .ok_or_else(|| serde::de::Error::custom(format!("no such kind: {extension}")))
    }
}
