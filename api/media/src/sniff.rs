//! Detects what a file is by its first bytes. The name and the declared type do not count.

use crate::container::Container;
use crate::invalid::{ENCRYPTED, InvalidVideo};
use crate::webm;

/// How many first bytes [`sniff`] needs. With fewer it may not recognise a video.
pub const SNIFF_BYTES: usize = 8 * 1024;

impl Container {
    /// Returns the container of a file that was rejected for `reason`, if ffmpeg may convert it: AVI, GIF, a transport
    /// stream, an old or professional codec, or a recording without its end. `first` are its first [`SNIFF_BYTES`].
    #[must_use]
    pub fn convertible(first: &[u8], reason: &InvalidVideo) -> Option<Self> {
        // An unfragmented MP4 gets its index last, so a truncated one is an incomplete copy, and no recording.
        let is_recording =
            |kind: &Self| kind.is_matroska() || first.windows(4).any(|it| it == b"mvex");
        match reason {
            InvalidVideo::Container { what } if what == AVI && shows_photos(first) => {
                Some(Self::PHOTOS)
            }
            InvalidVideo::Container { what } if what == AVI => Some(Self::AVI),
            InvalidVideo::Container { what } if what == GIF => Some(Self::GIF),
            InvalidVideo::Container { what } if what == TRANSPORT_STREAM => {
                Some(Self::TRANSPORT_STREAM)
            }
            InvalidVideo::Codec { codec } if !ENCRYPTED.contains(&codec.as_str()) => {
                sniff(first).ok()
            }
            InvalidVideo::Truncated { .. } | InvalidVideo::SampleOutside { .. } => {
                sniff(first).ok().filter(is_recording)
            }
            _ => None,
        }
    }
}

/// Returns whether the main header of an AVI file gives each frame three seconds.
fn shows_photos(first: &[u8]) -> bool {
    const FRAME_MICROSECONDS: [u8; 4] = 3_000_000_u32.to_le_bytes();
    first.get(32..36) == Some(&FRAME_MICROSECONDS)
}

/// Brands of `ftyp` that mean "a picture": HEIF and AVIF with their codecs, the JPEG 2000 family, Canon's
/// raw pictures. From the list of the MP4 registration authority, and from files of cameras.
const PICTURES: &[&[u8; 4]] = &[
    b"mif1", b"mif2", b"msf1", b"miaf", b"1pic", b"heic", b"heix", b"heim", b"heis", b"hevc",
    b"hevx", b"hevm", b"hevs", b"avci", b"avcs", b"avif", b"avis", b"avio", b"MA1A", b"MA1B",
    b"MiHB", b"MiHA", b"MiHE", b"MiPr", b"vvic", b"vvis", b"jpeg", b"jpgs", b"j2ki", b"j2is",
    b"jp2 ", b"jpx ", b"jpm ", b"jpxb", b"jpsi", b"J2P0", b"J2P1", b"jxl ", b"crx ",
];
/// Brands of `ftyp` that mean "sound": of Apple, Flash, Audible and digital radio.
const SOUNDS: &[&[u8; 4]] = &[
    b"M4A ", b"M4B ", b"M4P ", b"F4A ", b"F4B ", b"aax ", b"aaxc", b"da0a", b"da0b", b"da1a",
    b"da1b", b"da2a", b"da2b", b"da3a", b"da3b",
];
/// Other first boxes of a video: `mdat` and similar ones in old QuickTime files, the rest in joined pieces
/// of a stream.
const BEGINNINGS: [(&[u8; 4], Container); 13] = [
    (b"moov", Container::MOV),
    (b"mdat", Container::MOV),
    (b"wide", Container::MOV),
    (b"free", Container::MOV),
    (b"skip", Container::MOV),
    (b"pnot", Container::MOV),
    (b"junk", Container::MOV),
    (b"udta", Container::MOV),
    (b"styp", Container::MP4),
    (b"sidx", Container::MP4),
    (b"moof", Container::MP4),
    (b"emsg", Container::MP4),
    (b"uuid", Container::MP4),
];

/// Letters, and the offset at which they must be.
type MagicBytes = &'static [(usize, &'static [u8])];

const AVI: &str = "an AVI file";
const GIF: &str = "a GIF";
const TRANSPORT_STREAM: &str = "an MPEG transport stream";
/// Videos in containers that phones and browsers do not open.
const UNPLAYABLE: &[(&str, MagicBytes)] = &[
    (AVI, &[(0, b"RIFF"), (8, b"AVI ")]),
    (GIF, &[(0, b"GIF8")]),
    ("a Flash video", &[(0, b"FLV\x01")]),
    (
        "a Windows Media file",
        &[(0, b"\x30\x26\xB2\x75\x8E\x66\xCF\x11")],
    ),
    ("a RealMedia file", &[(0, b".RMF")]),
    ("an Ogg file", &[(0, b"OggS")]),
    ("an MXF file", &[(0, b"\x06\x0E\x2B\x34")]),
    ("an MPEG-2 file", &[(0, b"\x00\x00\x01\xBA")]),
    ("an MPEG-2 file", &[(0, b"\x00\x00\x01\xB3")]),
    (TRANSPORT_STREAM, &[(0, b"G"), (188, b"G"), (376, b"G")]),
    // Cameras put a time before each packet.
    (TRANSPORT_STREAM, &[(4, b"G"), (196, b"G"), (388, b"G")]),
];
const OTHERS: &[(&str, MagicBytes)] = &[
    ("a picture", &[(0, b"\xFF\xD8\xFF")]),
    ("a picture", &[(0, b"\x89PNG")]),
    ("a picture", &[(0, b"RIFF"), (8, b"WEBP")]),
    ("a picture", &[(0, b"BM"), (6, b"\0\0\0\0")]),
    ("a picture", &[(0, b"II*\0")]),
    ("a picture", &[(0, b"MM\0*")]),
    ("a picture", &[(0, b"\xFF\x0A")]),
    ("a picture", &[(4, b"JXL ")]),
    ("a picture", &[(4, b"jP  ")]),
    ("a sound file", &[(0, b"ID3")]),
    ("a sound file", &[(0, b"\xFF\xFB")]),
    ("a sound file", &[(0, b"\xFF\xFA")]),
    ("a sound file", &[(0, b"\xFF\xF3")]),
    ("a sound file", &[(0, b"\xFF\xF2")]),
    ("a sound file", &[(0, b"\xFF\xF1")]),
    ("a sound file", &[(0, b"\xFF\xF9")]),
    ("a sound file", &[(0, b"RIFF"), (8, b"WAVE")]),
    ("a sound file", &[(0, b"FORM"), (8, b"AIF")]),
    ("a sound file", &[(0, b"fLaC")]),
    ("a sound file", &[(0, b"#!AMR")]),
    ("a sound file", &[(0, b"caff")]),
    ("a playlist", &[(0, b"#EXTM3U")]),
    ("a web page", &[(0, b"<")]),
    ("JSON", &[(0, b"{")]),
    ("a PDF", &[(0, b"%PDF")]),
    ("a ZIP archive", &[(0, b"PK\x03\x04")]),
];

/// Detects the kind of a file by its first [`SNIFF_BYTES`].
///
/// It rejects quickly, but does not prove that a file is a video: only [`crate::inspect`] reads enough for
/// that. [`InvalidVideo::Other`] and [`InvalidVideo::Container`] name other kinds that it recognises.
pub fn sniff(first: &[u8]) -> Result<Container, InvalidVideo> {
    match webm::doc_type(first) {
        Some(b"webm") => return Ok(Container::WEBM),
        Some(b"matroska") => return Ok(Container::MATROSKA),
        Some(_) => return Err(InvalidVideo::NotVideo),
        None => {}
    }
    let Some(name) = first.get(4..8) else {
        return Err(not_a_video(first));
    };
    if name == b"ftyp" {
        return by_brand(first);
    }
    // "The free …" is a text file. Its letters would mean a huge size, which only an `mdat` can have.
    let is_size = first[0] < b' ' || name == b"mdat";
    let kind = BEGINNINGS
        .iter()
        .find(|(beginning, _)| is_size && name == *beginning);
    kind.map(|(_, kind)| *kind)
        .ok_or_else(|| not_a_video(first))
}

/// Accepts every `ftyp` except those of pictures and sound. A picture with an unknown main brand is
/// recognised by its other brands.
fn by_brand(first: &[u8]) -> Result<Container, InvalidVideo> {
    let size = first.first_chunk::<4>().copied().map(u32::from_be_bytes);
    // 1 means that a size of eight bytes follows the name.
    let start = if size == Some(1) { 16 } else { 8 };
    let end = size
        .and_then(|size| usize::try_from(size).ok())
        .filter(|end| (start..first.len()).contains(end))
        .unwrap_or(first.len());
    let (brands, _) = first.get(start..end).unwrap_or_default().as_chunks::<4>();
    let Some(main) = brands.first() else {
        return Err(InvalidVideo::NotVideo);
    };
    // The version follows the main brand.
    let others = brands.get(2..).unwrap_or_default();
    let is_picture = |brand: &[u8; 4]| PICTURES.contains(&brand);
    let what = if is_picture(main) || !others.is_empty() && others.iter().all(is_picture) {
        "a picture"
    } else if SOUNDS.contains(&main) {
        "a sound file"
    } else {
        let is_quicktime = main == b"qt  ";
        return Ok(if is_quicktime {
            Container::MOV
        } else {
            Container::MP4
        });
    };
    Err(InvalidVideo::Other { what: what.into() })
}

/// Names the kind of a file that is no video for phones and browsers, if its first bytes show it.
fn not_a_video(first: &[u8]) -> InvalidVideo {
    if first.is_empty() {
        return InvalidVideo::Other {
            what: "an empty file".into(),
        };
    }
    let named = |list: &[(&str, MagicBytes)]| {
        let has = |(at, letters): &(usize, &[u8])| {
            first
                .get(*at..)
                .is_some_and(|rest| rest.starts_with(letters))
        };
        let found = list.iter().find(|(_, marks)| marks.iter().all(has));
        found.map(|(what, _)| (*what).to_owned())
    };
    if let Some(what) = named(UNPLAYABLE) {
        return InvalidVideo::Container { what };
    }
    named(OTHERS).map_or(InvalidVideo::NotVideo, |what| InvalidVideo::Other { what })
}

#[cfg(test)]
mod tests {
    use super::{Container, sniff};
    use crate::InvalidVideo;

    fn ftyp(major: &[u8; 4], compatible: &[&[u8; 4]]) -> Vec<u8> {
        let mut bytes = vec![0, 0, 0, u8::try_from(16 + 4 * compatible.len()).unwrap()];
        bytes.extend(b"ftyp");
        bytes.extend(major);
        bytes.extend([0; 4]);
        bytes.extend(compatible.iter().flat_map(|brand| brand.iter()));
        bytes.extend(b"\0\0\0\x08free");
        bytes
    }

    fn ebml(header: &[u8]) -> Vec<u8> {
        let size = 0x80 | u8::try_from(header.len()).unwrap();
        [
            &b"\x1a\x45\xdf\xa3"[..],
            &[size],
            header,
            b"\x18\x53\x80\x67",
        ]
        .concat()
    }

    fn rejection(first: &[u8]) -> String {
        sniff(first).unwrap_err().to_string()
    }

    #[test]
    fn any_brand_but_those_of_pictures_and_sound() {
        let rows: [(&[u8; 4], &[&[u8; 4]]); 9] = [
            (b"isom", &[]),
            (b"M4V ", &[b"M4A ", b"mp42"]),
            (b"isml", &[b"piff", b"iso2"]),
            (b"cmf2", &[b"iso6", b"cmfc"]),
            (b"msdh", &[b"dums", b"msdh", b"iso6"]),
            (b"3gp5", &[b"3gp4"]),
            (b"3g2a", &[]),
            (b"iso8", &[b"iso6"]),
            (b"zzzz", &[b"mif1", b"yyyy"]),
        ];
        for (major, compatible) in rows {
            assert_eq!(
                sniff(&ftyp(major, compatible)),
                Ok(Container::MP4),
                "{major:?}"
            );
        }
        assert_eq!(sniff(&ftyp(b"qt  ", &[b"qt  "])), Ok(Container::MOV));
        let long = b"\0\0\0\x01ftyp\0\0\0\0\0\0\0\x18qt  \0\0\0\0";
        assert_eq!(sniff(long), Ok(Container::MOV), "a size of eight bytes");
    }

    #[test]
    fn brands_of_pictures_and_sound() {
        for (major, compatible, what) in [
            (b"heic", &[b"mif1", b"heic"][..], "a picture"),
            (b"avif", &[b"mif1", b"miaf"], "a picture"),
            (b"zzzz", &[b"mif1", b"heic"], "a picture"),
            (b"crx ", &[b"crx ", b"isom"], "a picture"),
            (b"M4A ", &[b"isom", b"mp42"], "a sound file"),
            (b"M4B ", &[], "a sound file"),
        ] {
            let what = what.to_owned();
            let rejected = Err(InvalidVideo::Other { what });
            assert_eq!(sniff(&ftyp(major, compatible)), rejected, "{major:?}");
        }
    }

    #[test]
    fn old_quicktime_and_joined_pieces_need_no_brand() {
        for (first, kind) in [
            (b"\0\0\x10\0moov", Container::MOV),
            (b"\x7f\0\0\0mdat", Container::MOV),
            (b"\0\0\0\x08wide", Container::MOV),
            (b"\0\0\0\x18styp", Container::MP4),
        ] {
            assert_eq!(sniff(first), Ok(kind), "{first:?}");
        }
        assert_eq!(sniff(b"The free encyclopedia"), Err(InvalidVideo::NotVideo));
    }

    #[test]
    fn the_document_type_may_be_anywhere_in_the_matroska_header() {
        let doc_type = |name: &[u8]| {
            let size = 0x80 | u8::try_from(name.len()).unwrap();
            // A Void element, which may have any length, and a version come first.
            let void = [&b"\xec\x40\x60"[..], &[0; 0x60]].concat();
            [&void[..], &b"\x42\x86\x81\x01\x42\x82"[..], &[size], name].concat()
        };
        let long = |header: &[u8]| {
            let size = u16::try_from(header.len()).unwrap() | 0x4000;
            [&b"\x1a\x45\xdf\xa3"[..], &size.to_be_bytes()[..], header].concat()
        };
        for (name, kind) in [
            (&b"webm"[..], Container::WEBM),
            (b"webm\0", Container::WEBM),
            (b"matroska", Container::MATROSKA),
        ] {
            assert_eq!(sniff(&long(&doc_type(name))), Ok(kind), "{name:?}");
        }
        assert_eq!(sniff(&ebml(b"\x42\x86\x81\x01")), Ok(Container::MATROSKA));
        assert_eq!(
            sniff(&ebml(b"\x42\x82\x83abc")),
            Err(InvalidVideo::NotVideo)
        );
        assert_eq!(
            sniff(b"\x1a\x45\xdf\xa3"),
            Err(InvalidVideo::NotVideo),
            "cut"
        );
    }

    #[test]
    fn only_an_avi_with_three_seconds_a_frame_has_photos() {
        for (microseconds, kind) in [(3_000_000_u32, Container::PHOTOS), (40_000, Container::AVI)] {
            let header = b"RIFF\0\0\0\0AVI LIST\0\0\0\0hdrlavih\x38\0\0\0";
            let first = [&header[..], &microseconds.to_le_bytes()].concat();
            let reason = sniff(&first).unwrap_err();
            assert_eq!(Container::convertible(&first, &reason), Some(kind));
        }
    }

    #[test]
    fn an_unexpected_value_is_named() {
        let mut stream = [0; 400];
        for packet in [0, 188, 376] {
            stream[packet] = b'G';
        }
        for (first, words) in [
            (
                &b"RIFF\x01\x02\x03\x04AVI LIST"[..],
                "this is an AVI file: export it as MP4",
            ),
            (b"GIF89a\x01\0\x01\0", "this is a GIF: export it as MP4"),
            (b"FLV\x01\x05", "this is a Flash video: export it as MP4"),
            (
                &stream,
                "this is an MPEG transport stream: export it as MP4",
            ),
            (
                b"\xff\xd8\xff\xe0\0\x10JFIF",
                "this is a picture, not a video: send MP4, MOV or WebM",
            ),
            (
                b"RIFF\x01\x02\x03\x04WAVEfmt ",
                "this is a sound file, not a video: send MP4, MOV or WebM",
            ),
            (
                b"#EXTM3U\n",
                "this is a playlist, not a video: send MP4, MOV or WebM",
            ),
            (
                b"<!doctype html><video>",
                "this is a web page, not a video: send MP4, MOV or WebM",
            ),
            (
                b"PK\x03\x04\x14\0",
                "this is a ZIP archive, not a video: send MP4, MOV or WebM",
            ),
            (
                b"",
                "this is an empty file, not a video: send MP4, MOV or WebM",
            ),
            (b"what is it", "this is not a video: send MP4, MOV or WebM"),
        ] {
            assert_eq!(rejection(first), words);
        }
    }
}
