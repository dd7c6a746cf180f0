//! Facts and covers of whole files, one for each usual kind of video.

use std::collections::BTreeMap;
use std::path::Path;

use image::RgbImage;
use image::imageops::{
    FilterType, flip_horizontal, flip_vertical, resize, rotate90, rotate180, rotate270,
};
use media::{Clip, Container, CoverError, InvalidVideo, SNIFF_BYTES, cover, inspect, sniff};

use crate::{file_of, fixture};

fn clip(kind: Container, codec: &str, duration_ms: u64, is_faststart: bool) -> Clip {
    Clip {
        kind,
        codec: codec.into(),
        width: 360,
        height: 640,
        duration_ms,
        is_faststart,
        plays_everywhere: kind != Container::MATROSKA && codec.starts_with("avc1"),
        has_hidden_content: false,
    }
}

fn cover_of(name: &str) -> RgbImage {
    cover_at(&fixture(name))
}

fn cover_at(path: &Path) -> RgbImage {
    let name = path.display();
    let picture = cover(path).unwrap_or_else(|no| panic!("{name}: {no}"));
    assert_eq!(picture.content_type, "image/jpeg");
    assert!(
        picture.bytes.len() < 60_000,
        "{name}: {} bytes",
        picture.bytes.len()
    );
    image::load_from_memory(&picture.bytes).unwrap().to_rgb8()
}

/// Mean difference of two pictures, from 0 to 255.
fn difference(a: &RgbImage, b: &RgbImage) -> f64 {
    assert_eq!(a.dimensions(), b.dimensions());
    let sum: u64 = a
        .as_raw()
        .iter()
        .zip(b.as_raw())
        .map(|(a, b)| u64::from(a.abs_diff(*b)))
        .sum();
    sum as f64 / a.as_raw().len() as f64
}

fn is_near(found: [u8; 3], expected: [u8; 3], most: u8) -> bool {
    let mut off = found.iter().zip(expected).map(|(a, b)| a.abs_diff(b));
    off.all(|off| off <= most)
}

/// Returns where the body of the first box with this name begins.
fn body(bytes: &[u8], name: &[u8; 4]) -> usize {
    let at = bytes.windows(4).position(|window| window == name);
    at.unwrap_or_else(|| panic!("no {name:?}")) + 4
}

fn put(bytes: &mut [u8], at: usize, words: &[i32]) {
    for (number, word) in words.iter().enumerate() {
        bytes[at + number * 4..][..4].copy_from_slice(&word.to_be_bytes());
    }
}

/// Offsets in the bodies of their boxes, version 0.
const TRACK_ID: usize = 12;
const TRACK_MATRIX: usize = 40;
const EDIT_MEDIA_TIME: usize = 12;

fn matrix(a: i32, b: i32, c: i32, d: i32) -> [i32; 9] {
    let [a, b, c, d] = [a, b, c, d].map(|number| number << 16);
    [a, b, 0, c, d, 0, 0, 0, 1 << 30]
}

#[test]
fn facts_of_every_kind() {
    let rows = [
        ("clip1.mp4", clip(Container::MP4, "avc1.42c01f", 3000, true)),
        (
            "clip2.mp4",
            clip(Container::MP4, "avc1.64001f", 3000, false),
        ),
        ("clip3.mp4", clip(Container::MP4, "avc1.4d401f", 3000, true)),
        ("clip4.mp4", clip(Container::MP4, "avc1.640016", 2000, true)),
        (
            "clip5.mp4",
            clip(Container::MP4, "avc1.42c01f", 3000, false),
        ),
        ("clip6.mp4", clip(Container::MP4, "avc1.64001f", 2000, true)),
        ("clip7.mp4", clip(Container::MP4, "avc1.64001f", 4000, true)),
        (
            "clip8.mp4",
            clip(Container::MP4, "avc1.4d401f", 4000, false),
        ),
        (
            "fragmented.mp4",
            clip(Container::MP4, "avc1.4d401f", 3100, true),
        ),
        (
            "rotated.mp4",
            clip(Container::MP4, "avc1.64001f", 3000, true),
        ),
        (
            "quicktime.mov",
            clip(Container::MOV, "avc1.42c01f", 3000, false),
        ),
        ("hevc.mp4", clip(Container::MP4, "hvc1", 2043, true)),
        ("vp9.webm", clip(Container::WEBM, "vp09", 2008, true)),
        (
            "recorded.mkv",
            clip(Container::MATROSKA, "avc1.4d401f", 2950, true),
        ),
    ];
    for (name, expected) in rows {
        let bytes = std::fs::read(fixture(name)).unwrap();
        assert_eq!(
            sniff(&bytes[..bytes.len().min(SNIFF_BYTES)]),
            Ok(expected.kind),
            "{name}"
        );
        let mut found = inspect(&fixture(name)).unwrap_or_else(|no| panic!("{name}: {no}"));
        assert_eq!(
            found.codec.split('.').next(),
            expected.codec.split('.').next(),
            "{name}"
        );
        if found.codec.starts_with("avc1") {
            // The encoder chooses the level; we only chose the profile.
            assert_eq!(found.codec[..7], expected.codec[..7], "{name}");
        }
        found.codec.clone_from(&expected.codec);
        assert_eq!(found, expected, "{name}");
    }
}

#[test]
fn slow_h264_covers_show_the_first_picture() {
    let names = [
        "clip1.mp4",
        "clip2.mp4",
        "clip3.mp4",
        "clip4.mp4",
        "clip5.mp4",
        "clip6.mp4",
        "clip7.mp4",
        "clip8.mp4",
        "fragmented.mp4",
        "rotated.mp4",
        "quicktime.mov",
        "recorded.mkv",
    ];
    let covers = BTreeMap::from(names.map(|name| (name, cover_of(name))));
    for (name, cover) in &covers {
        assert_eq!(cover.dimensions(), (360, 640), "{name}");
    }
    let three = &covers["clip3.mp4"];
    for (x, y, expected) in [
        (10, 600, [0xf0, 0xe6, 0xd2]),
        (180, 490, [0xc0, 0x30, 0x20]),
    ] {
        let found = three.get_pixel(x, y).0;
        assert!(
            is_near(found, expected, 10),
            "({x},{y}) is {found:?}, expected {expected:?}"
        );
    }
    assert!(
        difference(three, &covers["fragmented.mp4"]) < 1.0,
        "the same stream in fragments"
    );
    assert!(
        difference(&covers["clip1.mp4"], &covers["quicktime.mov"]) < 1.0,
        "the same stream in QuickTime"
    );
    assert!(
        difference(three, &covers["recorded.mkv"]) < 1.0,
        "the same stream as a browser records it"
    );
    assert!(
        difference(three, &covers["clip1.mp4"]) > 30.0,
        "the measure tells pictures apart"
    );
}

#[test]
fn a_turned_video_gets_an_upright_cover() {
    // Made from clip2: the picture is turned one way, and the header turns it back.
    let found = difference(&cover_of("clip2.mp4"), &cover_of("rotated.mp4"));
    assert!(found < 10.0, "differs by {found}");
}

#[test]
fn slow_a_matrix_turns_and_mirrors_in_eight_ways() {
    let good = std::fs::read(fixture("clip2.mp4")).unwrap();
    let plain = cover_of("clip2.mp4");
    let mirror = |picture: &RgbImage| flip_horizontal(picture);
    let rows = [
        (matrix(1, 0, 0, 1), plain.clone()),
        (matrix(0, 1, -1, 0), rotate90(&plain)),
        (matrix(-1, 0, 0, -1), rotate180(&plain)),
        (matrix(0, -1, 1, 0), rotate270(&plain)),
        (matrix(-1, 0, 0, 1), mirror(&plain)),
        (matrix(0, 1, 1, 0), mirror(&rotate90(&plain))),
        (matrix(1, 0, 0, -1), flip_vertical(&plain)),
        (matrix(0, -1, -1, 0), mirror(&rotate270(&plain))),
    ];
    for (matrix, expected) in rows {
        let mut bytes = good.clone();
        let at = body(&bytes, b"tkhd") + TRACK_MATRIX;
        put(&mut bytes, at, &matrix);
        let (_dir, path) = file_of(&bytes);
        let found = cover_at(&path);
        let clip = inspect(&path).unwrap();
        assert_eq!((clip.width, clip.height), expected.dimensions());
        let (width, height) = found.dimensions();
        let expected = resize(&expected, width, height, FilterType::Triangle);
        let off = difference(&found, &expected);
        assert!(off < 8.0, "{matrix:?} differs by {off}");
    }
}

#[test]
fn a_clip_that_was_cut_without_encoding_shows_what_is_left() {
    // A green pixel of the test picture. Its hue turns by one radian per second. The file has one
    // keyframe.
    let x = 180;
    let y = 100;
    let start = [15, 223, 5];
    let later = [24, 165, 255];
    let found = cover_of("clip2.mp4").get_pixel(x, y).0;
    assert!(is_near(found, start, 30), "{found:?}");

    // Players begin with picture 30, at 20 pictures per second. Each has 512 ticks, and the first
    // is at 1024.
    let mut bytes = std::fs::read(fixture("clip2.mp4")).unwrap();
    let at = body(&bytes, b"elst") + EDIT_MEDIA_TIME;
    put(&mut bytes, at, &[1024 + 30 * 512]);
    let (_dir, path) = file_of(&bytes);
    let found = cover_at(&path).get_pixel(x, y).0;
    assert!(is_near(found, later, 30), "{found:?}");
}

#[test]
fn players_show_the_track_that_is_enabled() {
    let mut bytes = std::fs::read(fixture("clip2.mp4")).unwrap();
    let size = |bytes: &[u8], at: usize| {
        let size = u32::from_be_bytes(bytes[at..at + 4].try_into().unwrap());
        usize::try_from(size).unwrap()
    };
    // Adds a second track with the same pictures, turned sideways. The index is the last box of
    // this file.
    let moov = body(&bytes, b"moov") - 8;
    let trak = body(&bytes, b"trak") - 8;
    let mut second = bytes[trak..trak + size(&bytes, trak)].to_vec();
    let tkhd = body(&second, b"tkhd");
    put(&mut second, tkhd + TRACK_ID, &[9]);
    put(&mut second, tkhd + TRACK_MATRIX, &matrix(0, 1, -1, 0));
    let end = moov + size(&bytes, moov);
    let larger = i32::try_from(size(&bytes, moov) + second.len()).unwrap();
    put(&mut bytes, moov, &[larger]);
    bytes.splice(end..end, second);

    let shown = |bytes: &[u8]| {
        let (_dir, path) = file_of(bytes);
        let clip = inspect(&path).unwrap();
        (clip.width, clip.height)
    };
    assert_eq!(shown(&bytes), (360, 640), "the first of two");
    let first = body(&bytes, b"tkhd");
    let second = end + tkhd;
    put(&mut bytes, first, &[2]);
    assert_eq!(shown(&bytes), (640, 360), "the first is switched off");
    put(&mut bytes, second, &[2]);
    assert_eq!(shown(&bytes), (360, 640), "both are");
}

#[test]
fn a_clip_that_begins_dark_gets_its_first_light_picture() {
    // A ring grows on a dark ground. It begins with a quarter of a percent of the picture.
    let found = cover_of("clip5.mp4");
    let light = found.pixels().filter(|pixel| pixel.0[0] > 120).count();
    assert!(light * 200 > 360 * 640, "{light} pixels");
}

#[test]
fn a_codec_without_a_decoder_is_reported() {
    for (name, codec) in [("hevc.mp4", "hvc1"), ("vp9.webm", "vp09")] {
        assert_eq!(
            cover(&fixture(name)),
            Err(CoverError::Codec {
                codec: codec.into()
            }),
            "{name}"
        );
    }
}

#[test]
fn sound_without_picture_is_rejected() {
    assert_eq!(
        inspect(&fixture("audio.m4a.mp4")),
        Err(InvalidVideo::NoVideoTrack)
    );
}

#[test]
fn a_name_proves_nothing() {
    let (_dir, path) =
        file_of(b"<!doctype html><html><body><video src=clip.mp4></video></body></html>");
    let named = path.with_file_name("holiday.mp4");
    std::fs::rename(&path, &named).unwrap();
    let page = InvalidVideo::Other {
        what: "a web page".into(),
    };
    assert_eq!(inspect(&named), Err(page.clone()));
    assert_eq!(cover(&named), Err(CoverError::Invalid(page)));
    for bytes in [
        &b""[..],
        b"GIF89a\x01\x00\x01\x00\x80\x00\x00",
        b"hello, world",
    ] {
        let (_dir, path) = file_of(bytes);
        let rejection = inspect(&path).unwrap_err();
        assert!(
            matches!(
                rejection,
                InvalidVideo::NotVideo
                    | InvalidVideo::Other { .. }
                    | InvalidVideo::Container { .. }
            ),
            "{rejection}"
        );
    }
}

#[test]
fn a_missing_file_is_a_fault_of_the_server() {
    let (dir, _) = file_of(b"");
    let result = inspect(&dir.path().join("nowhere"));
    assert!(
        matches!(result, Err(InvalidVideo::Unreadable { .. })),
        "{result:?}"
    );
}
