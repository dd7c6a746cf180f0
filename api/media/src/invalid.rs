//! The reasons for rejecting a file, with advice for the uploader.

use std::io::ErrorKind;

use serde::{Deserialize, Serialize};

/// Why a file is rejected. Each text says what the sender can do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InvalidVideo {
    #[error("this is not a video: send MP4, MOV or WebM")]
    NotVideo,
    /// A known kind of file that is no video: a picture, sound, a web page.
    #[error("this is {what}, not a video: send MP4, MOV or WebM")]
    Other { what: String },
    /// A video in a container that phones and browsers do not open.
    #[error("this is {what}: export it as MP4")]
    Container { what: String },
    #[error(
        "the file is truncated: it has {bytes} bytes, but its contents extend to byte {needs}; send it again"
    )]
    Truncated { needs: u64, bytes: u64 },
    #[error("this file has no video frames, perhaps only audio: send a video")]
    NoVideoTrack,
    /// `codec` is the name in the file, such as `mjpa` or `V_MPEG2`.
    #[error("{}", unplayable(.codec))]
    Codec { codec: String },
    #[error(
        "the file is corrupt: a sample at byte {at} would end beyond its last byte {bytes}; \
         export it again"
    )]
    SampleOutside { at: u64, bytes: u64 },
    #[error("the video is longer than {hours_max} hours: send a shorter one")]
    TooLong { hours_max: u64 },
    #[error(
        "limit exceeded: {what} is {found}, but at most {limit} is allowed; export the video again, smaller or \
         shorter"
    )]
    TooMuch {
        what: String,
        found: u64,
        limit: u64,
    },
    #[error("the file is corrupt: {reason}; export it again")]
    Corrupt { reason: String },
    /// A valid video whose structure [`crate::clean_file`] cannot rewrite.
    #[error(
        "private metadata cannot be removed from this file, because {reason}: export it again as MP4 with H.264 and AAC"
    )]
    Uncleanable { reason: String },
    /// A fault of our disk, not of the file.
    #[error("the file cannot be read: {reason}")]
    Unreadable { reason: String },
}

impl InvalidVideo {
    pub(crate) fn corrupt(reason: impl Into<String>) -> Self {
        InvalidVideo::Corrupt {
            reason: reason.into(),
        }
    }

    pub(crate) fn uncleanable(reason: impl Into<String>) -> Self {
        InvalidVideo::Uncleanable {
            reason: reason.into(),
        }
    }

    /// For a codec that no player shows. The name comes from the file and may be very long, so it is cut.
    pub(crate) fn codec(name: &[u8]) -> Self {
        const LETTERS_MAX: usize = 32;
        let name = &name[..name.len().min(LETTERS_MAX)];
        InvalidVideo::Codec {
            codec: String::from_utf8_lossy(name).into_owned(),
        }
    }

    /// Rejects a number above its limit.
    pub(crate) fn at_most(what: &str, found: u64, limit: u64) -> Result<(), InvalidVideo> {
        if found > limit {
            return Err(InvalidVideo::TooMuch {
                what: what.into(),
                found,
                limit,
            });
        }
        Ok(())
    }
}

impl From<std::io::Error> for InvalidVideo {
    fn from(error: std::io::Error) -> Self {
        match error.kind() {
            // Lengths are checked before reads, so the file became shorter since.
            ErrorKind::UnexpectedEof => InvalidVideo::corrupt("it ends in the middle of a header"),
            _ => InvalidVideo::Unreadable {
                reason: error.to_string(),
            },
        }
    }
}

/// The common names of codecs, and their names in files: four letters in MP4 and QuickTime; the same,
/// words, or those of AVI in Matroska.
const CODECS: &[(&str, &[&str])] = &[
    (
        "Motion JPEG",
        &[
            "jpeg", "mjpa", "mjpb", "mjpg", "MJPG", "dmb1", "AVDJ", "V_MJPEG",
        ],
    ),
    (
        "MPEG-4 Part 2",
        &[
            "mp4v",
            "xvid",
            "XVID",
            "divx",
            "DIVX",
            "DX50",
            "FMP4",
            "V_MPEG4/ISO/SP",
            "V_MPEG4/ISO/ASP",
            "V_MPEG4/ISO/AP",
        ],
    ),
    (
        "ProRes",
        &["apcn", "apch", "apcs", "apco", "ap4h", "ap4x", "V_PRORES"],
    ),
    ("ProRes RAW", &["aprn", "aprh"]),
    ("DNxHD", &["AVdn", "AVdh"]),
    ("CineForm", &["CFHD"]),
    ("H.263", &["s263", "h263", "H263"]),
    ("H.266", &["vvc1", "vvi1", "V_MPEGI/ISO/VVC"]),
    ("Sorenson Video", &["SVQ1", "SVQ3"]),
    ("Cinepak", &["cvid"]),
    ("QuickTime Animation", &["rle "]),
    ("PNG video", &["png ", "MPNG"]),
    ("JPEG 2000", &["mjp2", "MJ2C"]),
    (
        "uncompressed video",
        &["raw ", "2vuy", "yuv2", "v210", "V_UNCOMPRESSED"],
    ),
    ("DV", &["dvc ", "dvcp", "dvpp", "dvsd", "DVSD"]),
    (
        "Windows Media Video",
        &["WMV1", "WMV2", "WMV3", "WVC1", "vc-1"],
    ),
    ("MS MPEG-4", &["DIV3", "MP42", "MP43"]),
    ("MPEG-1", &["mp1v", "m1v ", "V_MPEG1"]),
    ("MPEG-2", &["mp2v", "m2v1", "hdv2", "hdv3", "V_MPEG2"]),
    (
        "RealVideo",
        &["V_REAL/RV10", "V_REAL/RV20", "V_REAL/RV30", "V_REAL/RV40"],
    ),
    ("Theora", &["V_THEORA"]),
    ("FFV1", &["FFV1", "V_FFV1"]),
];

/// Encrypted pictures, as MP4 and QuickTime name them. Their codec is hidden.
pub(crate) const ENCRYPTED: [&str; 2] = ["encv", "drmi"];

fn unplayable(codec: &str) -> String {
    if ENCRYPTED.contains(&codec) {
        return "the video is protected, and players would need its key: send one without protection"
            .into();
    }
    let known = CODECS.iter().find(|(_, names)| names.contains(&codec));
    match known {
        Some((name, _)) => format!("{name} does not play on phones: export the video as H.264"),
        None => format!("the codec {codec:?} does not play on phones: export the video as H.264"),
    }
}

#[cfg(test)]
mod tests {
    use super::{CODECS, InvalidVideo};

    #[test]
    fn a_rejection_says_what_to_do() {
        for (codec, words) in [
            (
                "mjpa",
                "Motion JPEG does not play on phones: export the video as H.264",
            ),
            (
                "V_MPEG2",
                "MPEG-2 does not play on phones: export the video as H.264",
            ),
            (
                "ab\"\n",
                r#"the codec "ab\"\n" does not play on phones: export the video as H.264"#,
            ),
            (
                "encv",
                "the video is protected, and players would need its key: send one without protection",
            ),
        ] {
            assert_eq!(InvalidVideo::codec(codec.as_bytes()).to_string(), words);
        }
    }

    #[test]
    fn no_codec_has_two_names() {
        let mut names: Vec<_> = CODECS.iter().flat_map(|(_, names)| *names).collect();
        let all = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), all);
    }

    #[test]
    fn a_name_without_end_is_cut() {
        let InvalidVideo::Codec { codec } = InvalidVideo::codec(&[b'x'; 1 << 20]) else {
            panic!("it is a codec");
        };
        assert_eq!(codec.len(), 32);
    }
}
