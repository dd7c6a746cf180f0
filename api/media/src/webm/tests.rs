//! Tests with files that are built by hand, element by element.

use std::io::Write;

use pixels::{ColorSpace, Orientation};

use super::ebml::{number, parts};
use super::read;
use crate::clean::clean_file;
use crate::clip::VideoLimits;
use crate::container::Container;
use crate::invalid::InvalidVideo;
use crate::movie::{CodedPicture, Movie};

const SEGMENT: &[u8] = &[0x18, 0x53, 0x80, 0x67];
const CLUSTER: &[u8] = &[0x1F, 0x43, 0xB6, 0x75];
const INFO: &[u8] = &[0x15, 0x49, 0xA9, 0x66];
const TRACKS: &[u8] = &[0x16, 0x54, 0xAE, 0x6B];
const TRACK: &[u8] = &[0xAE];
const VIDEO: &[u8] = &[0xE0];
/// An unknown size, as recorders write it.
const LIVE: [u8; 8] = [0x01, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];

fn element(id: &[u8], body: &[u8]) -> Vec<u8> {
    let size = 1_u64 << 56 | body.len() as u64;
    [id, &size.to_be_bytes()[..], body].concat()
}

fn parent(id: &[u8], children: &[Vec<u8>]) -> Vec<u8> {
    element(id, &children.concat())
}

fn live(id: &[u8], children: &[Vec<u8>]) -> Vec<u8> {
    [id, &LIVE[..], &children.concat()].concat()
}

fn codec(name: &[u8]) -> Vec<u8> {
    element(&[0x86], name)
}

fn pixels(width: u16, height: u16) -> Vec<u8> {
    let sides = [
        element(&[0xB0], &width.to_be_bytes()),
        element(&[0xBA], &height.to_be_bytes()),
    ];
    sides.concat()
}

/// Makes video track 1 with these additional parts.
fn track(parts: &[Vec<u8>]) -> Vec<u8> {
    let usual = [element(&[0xD7], &[1]), element(&[0x83], &[1])].concat();
    parent(TRACK, &[&[usual][..], parts].concat())
}

/// Creates a block of track 1, `ms` after its cluster.
fn block(id: &[u8], ms: i16, flags: u8, content: &[u8]) -> Vec<u8> {
    let [high, low] = ms.to_be_bytes();
    element(id, &[&[0x81, high, low, flags][..], content].concat())
}

fn picture(ms: i16, content: &[u8]) -> Vec<u8> {
    block(&[0xA3], ms, 0x80, content)
}

fn cluster(ms: u16, blocks: &[Vec<u8>]) -> Vec<u8> {
    let time = element(&[0xE7], &ms.to_be_bytes());
    live(CLUSTER, &[&[time][..], blocks].concat())
}

/// Creates a live recording with one track.
fn recorded(track: Vec<u8>, clusters: &[Vec<u8>]) -> Vec<u8> {
    let tracks = parent(TRACKS, &[track]);
    live(SEGMENT, &[&[tracks][..], clusters].concat())
}

fn movie(file: &[u8]) -> Result<Movie, InvalidVideo> {
    let mut temporary = tempfile::tempfile().unwrap();
    temporary.write_all(file).unwrap();
    read(&mut temporary, Container::WEBM, &VideoLimits::default())
}

/// Reads a file with one picture and one video track, which has these parts.
fn movie_of(parts: &[Vec<u8>]) -> Result<Movie, InvalidVideo> {
    movie(&recorded(track(parts), &[cluster(0, &[picture(0, b"x")])]))
}

/// Reads a VP8 file of 320x180 with more elements in its `Video`.
fn movie_with(more: &[Vec<u8>]) -> Movie {
    let video = parent(VIDEO, &[&[pixels(320, 180)][..], more].concat());
    movie_of(&[codec(b"V_VP8"), video]).unwrap()
}

#[test]
fn a_recording_without_sizes_and_length() {
    let video = parent(VIDEO, &[pixels(320, 180)]);
    // GStreamer ends its strings with a zero.
    let file = recorded(
        track(&[codec(b"V_VP8\0"), video]),
        &[
            cluster(1000, &[picture(0, b"one"), picture(40, b"two")]),
            cluster(2000, &[picture(-20, b"three")]),
        ],
    );
    let movie = movie(&file).unwrap();
    let clip = &movie.clip;
    assert_eq!((clip.width, clip.height, clip.duration_ms), (320, 180, 980));
    assert_eq!((clip.codec.as_str(), clip.kind), ("vp8", Container::WEBM));
    assert!(movie.avc.is_none());
    let found: Vec<_> = movie
        .opening
        .iter()
        .map(|coded| {
            let start = usize::try_from(coded.at).unwrap();
            let end = start + usize::try_from(coded.bytes).unwrap();
            (&file[start..end], coded.shown_us)
        })
        .collect();
    assert_eq!(
        found,
        [(&b"one"[..], 0), (b"two", 40_000), (b"three", 980_000)]
    );
}

#[test]
fn the_file_may_declare_its_duration_and_timescale() {
    let info = parent(
        INFO,
        &[
            element(&[0x2A, 0xD7, 0xB1], &500_000_u32.to_be_bytes()),
            element(&[0x44, 0x89], &3000_f32.to_be_bytes()),
        ],
    );
    let video = parent(VIDEO, &[pixels(320, 180)]);
    let tracks = parent(TRACKS, &[track(&[codec(b"V_VP9"), video])]);
    let segment = parent(SEGMENT, &[info, tracks, cluster(0, &[picture(0, b"x")])]);
    let whole = movie(&segment).unwrap().clip;
    assert_eq!(whole.duration_ms, 1500);
    let longer = [&segment[..], b"\0 and bytes of a stranger"].concat();
    assert_eq!(movie(&longer).unwrap().clip, whole, "they do no harm");
    let cut = &segment[..segment.len() - 1];
    let expected = InvalidVideo::Truncated {
        needs: segment.len() as u64,
        bytes: cut.len() as u64,
    };
    assert_eq!(movie(cut).map(|movie| movie.clip), Err(expected));
}

#[test]
fn h264_beside_the_track_and_in_the_pictures() {
    const AVCC: [u8; 14] = [1, 100, 0, 31, 0xff, 0xe1, 0, 2, 7, 8, 1, 0, 1, 9];
    const STREAM: &[u8] = &[
        0, 0, 0, 1, 0x67, 66, 0xc0, 30, 0, 0, 0, 1, 0x68, 6, 0, 0, 1, 0x65,
    ];
    let codec = codec(b"V_MPEG4/ISO/AVC");
    let video = parent(VIDEO, &[pixels(320, 180)]);
    let private = element(&[0x63, 0xA2], &AVCC);
    let beside = movie_of(&[codec.clone(), video.clone(), private.clone()]).unwrap();
    assert_eq!(beside.clip.codec, "avc1.64001f");
    assert_eq!(
        beside.avc.unwrap().parameters,
        [0, 0, 0, 1, 7, 8, 0, 0, 0, 1, 9]
    );

    let clusters = [cluster(0, &[picture(0, STREAM)])];
    let inside = track(&[codec.clone(), video.clone()]);
    let inside = movie(&recorded(inside, &clusters)).unwrap();
    assert_eq!(inside.clip.codec, "avc1.42c01e");
    let avc = inside.avc.unwrap();
    assert_eq!(avc.parameters, STREAM[..14]);
    let mut units = Vec::new();
    avc.append(STREAM, &mut units).unwrap();
    assert_eq!(units, [&STREAM[..14], &[0], &STREAM[14..]].concat());

    // Without parameter sets, or with packed pictures, it is still a video, but has no cover.
    let packed = element(&[0x6D, 0x80], &element(&[0x62, 0x40], &[]));
    for more in [vec![], vec![private.clone(), packed]] {
        let movie = movie_of(&[vec![codec.clone(), video.clone()], more].concat()).unwrap();
        assert_eq!(movie.clip.codec, "avc1");
        assert!(movie.avc.is_none());
    }
    let laced = [cluster(0, &[block(&[0xA3], 0, 0x86, b"xy")])];
    let laced = recorded(track(&[codec, video, private]), &laced);
    assert!(movie(&laced).unwrap().avc.is_none());
}

#[test]
fn a_group_is_a_key_picture_if_it_refers_to_no_other() {
    let video = parent(VIDEO, &[pixels(320, 180)]);
    let group = |ms, content: &[u8], more: &[Vec<u8>]| {
        let block = block(&[0xA1], ms, 0, content);
        parent(&[0xA0], &[&[block][..], more].concat())
    };
    let reference = element(&[0xFB], &[0xff]);
    let length = element(&[0x9B], &[40]);
    let blocks = [
        group(0, b"left out", &[length.clone(), reference.clone()]),
        group(40, b"key", &[length]),
        group(80, b"next", &[reference]),
    ];
    let file = recorded(track(&[codec(b"V_AV1"), video]), &[cluster(0, &blocks)]);
    let movie = movie(&file).unwrap();
    let sizes: Vec<_> = movie.opening.iter().map(|coded| coded.bytes).collect();
    assert_eq!(sizes, [3, 4]);
    assert!(matches!(
        movie.opening[..],
        [CodedPicture { shown_us: 0, .. }, _]
    ));
}

#[test]
fn pictures_are_shown_as_browsers_show_them() {
    let shown = |width: u16, height: u16| {
        [
            element(&[0x54, 0xB0], &width.to_be_bytes()),
            element(&[0x54, 0xBA], &height.to_be_bytes()),
        ]
    };
    let size = |movie: &Movie| (movie.clip.width, movie.clip.height);
    assert_eq!(size(&movie_with(&[])), (320, 180));
    assert_eq!(
        size(&movie_with(&shown(640, 360))),
        (320, 180),
        "a mere scale"
    );
    assert_eq!(size(&movie_with(&shown(4, 3))), (320, 240), "a mere ratio");
    assert_eq!(size(&movie_with(&shown(480, 180))), (480, 180));
    assert_eq!(size(&movie_with(&shown(6000, 1))), (320, 180), "a lie");
    let unit = element(&[0x54, 0xB2], &[4]);
    let [width, height] = shown(4, 3);
    assert_eq!(
        size(&movie_with(&[width, height, unit])),
        (320, 180),
        "no unit"
    );
    let crop = element(&[0x54, 0xAA], &[20]);
    assert_eq!(
        movie_with(&[crop]).shown,
        Some((320, 180)),
        "nothing is cropped"
    );

    let turned = |yaw: f32, roll: f32| {
        let yaw = element(&[0x76, 0x73], &yaw.to_be_bytes());
        let roll = element(&[0x76, 0x75], &roll.to_be_bytes());
        movie_with(&[parent(&[0x76, 0x70], &[yaw, roll])])
    };
    for (yaw, degrees, orientation) in [
        (0.0, 0.0, Orientation::Upright),
        (0.0, 90.0, Orientation::By270),
        (0.0, -90.0, Orientation::By90),
        (0.0, 270.0, Orientation::By90),
        (0.0, -180.0, Orientation::By180),
        (0.0, 45.0, Orientation::Upright),
        (0.0, f32::NAN, Orientation::Upright),
        (180.0, 0.0, Orientation::Mirrored),
        (-180.0, 90.0, Orientation::By90Mirrored),
        (90.0, 0.0, Orientation::Upright),
    ] {
        let movie = turned(yaw, degrees);
        assert_eq!(
            movie.orientation, orientation,
            "{yaw} and {degrees} degrees"
        );
        let expected = if orientation.is_sideways() {
            (180, 320)
        } else {
            (320, 180)
        };
        assert_eq!(size(&movie), expected, "{degrees} degrees");
    }
}

#[test]
fn only_completely_declared_colors_are_used() {
    // Matrix, range, transfer, primaries.
    let color = |codes: &[(u8, u8)]| {
        let codes = codes
            .iter()
            .map(|(id, code)| element(&[0x55, *id], &[*code]));
        movie_with(&[parent(&[0x55, 0xB0], &codes.collect::<Vec<_>>())]).color
    };
    let known = |matrix, is_full_range| {
        Some(ColorSpace {
            matrix,
            is_full_range,
            primaries: matrix,
        })
    };
    assert_eq!(
        color(&[(0xB1, 1), (0xB9, 1), (0xBA, 1), (0xBB, 1)]),
        known(1, false)
    );
    assert_eq!(
        color(&[(0xB1, 9), (0xB9, 2), (0xBA, 16), (0xBB, 9)]),
        known(9, true)
    );
    assert_eq!(color(&[(0xB1, 1), (0xB9, 2)]), None, "a half");
    assert_eq!(movie_with(&[]).color, None);
    // webm-muxer writes unknown values like this.
    let nothing = element(&[0x55, 0xB0], &[0x55, 0xB1, 0x55, 0xBA, 0x55, 0xBB]);
    assert_eq!(movie_with(&[nothing]).color, None);
}

#[test]
fn an_unplayable_format_is_rejected_by_name() {
    let rejection = |parts: &[Vec<u8>]| match movie_of(parts) {
        Err(InvalidVideo::Codec { codec }) => codec,
        Err(other) => panic!("{other}"),
        Ok(movie) => panic!("{:?} was taken", movie.clip),
    };
    assert_eq!(rejection(&[codec(b"V_MPEG2")]), "V_MPEG2");
    let mut header = [0; 40];
    header[16..20].copy_from_slice(b"XVID");
    let private = element(&[0x63, 0xA2], &header);
    assert_eq!(rejection(&[codec(b"V_MS/VFW/FOURCC"), private]), "XVID");
    let encoding = element(&[0x62, 0x40], &element(&[0x50, 0x33], &[1]));
    let encrypted = element(&[0x6D, 0x80], &encoding);
    assert_eq!(rejection(&[codec(b"V_VP9"), encrypted]), "encv");

    let sound = parent(TRACK, &[element(&[0xD7], &[1]), element(&[0x83], &[2])]);
    let only_sound = recorded(sound, &[cluster(0, &[picture(0, b"x")])]);
    assert_eq!(
        movie(&only_sound).map(|_| ()),
        Err(InvalidVideo::NoVideoTrack)
    );
}

#[test]
fn sizes_that_lie_cost_nothing() {
    let video = parent(VIDEO, &[pixels(320, 180)]);
    let good = track(&[codec(b"V_VP8"), video]);
    let lie = |id: &[u8]| [id, &[0x01, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfe][..]].concat();
    for id in [
        &[0xA3][..],
        &[0xA0],
        &[0xE7],
        &[0xEC],
        CLUSTER,
        TRACKS,
        INFO,
    ] {
        let file = recorded(good.clone(), &[cluster(0, &[picture(0, b"x")]), lie(id)]);
        assert!(
            matches!(movie(&file), Err(InvalidVideo::Truncated { .. })),
            "{id:02x?}"
        );
    }
    let endless = [&[0xA3][..], &LIVE].concat();
    let file = recorded(good, &[cluster(0, &[endless])]);
    assert!(matches!(movie(&file), Err(InvalidVideo::Corrupt { .. })));
}

/// Returns the body of the first child with this id.
fn child<'a>(body: &'a [u8], id: &[u8]) -> &'a [u8] {
    let wanted = u32::try_from(number(id)).unwrap();
    let mut children = parts(body).map_while(Result::ok);
    children.find(|(id, _)| *id == wanted).unwrap().1
}

/// Cleans a WebM file that consists of a header and `segments`.
fn cleaned(segments: &[u8]) -> Result<Vec<u8>, InvalidVideo> {
    let header = element(&[0x1A, 0x45, 0xDF, 0xA3], &element(&[0x42, 0x82], b"webm"));
    let dir = tempfile::tempdir().unwrap();
    let old = dir.path().join("old");
    let new = dir.path().join("new");
    std::fs::write(&old, [&header, segments].concat()).unwrap();
    clean_file(&old, &new)?;
    Ok(std::fs::read(new).unwrap())
}

#[test]
fn a_recording_is_transparent_only_if_a_frame_has_an_alpha_channel() {
    let alpha_mode = element(&[0x53, 0xC0], &[1]);
    let video = parent(VIDEO, &[pixels(320, 180), alpha_mode]);
    let track = track(&[codec(b"V_VP8"), video]);
    let alpha = parent(&[0xA6], &[element(&[0xA5], b"alpha")]);
    let additions = parent(&[0x75, 0xA1], &[alpha]);
    let frame = block(&[0xA1], 40, 0, b"frame");
    for (group, is_hidden) in [(vec![frame.clone()], false), (vec![frame, additions], true)] {
        let blocks = [picture(0, b"x"), parent(&[0xA0], &group)];
        let file = recorded(track.clone(), &[cluster(0, &blocks)]);
        assert_eq!(movie(&file).unwrap().clip.has_hidden_content, is_hidden);
    }
}

#[test]
fn cleaning_keeps_alpha_and_drops_names_and_audio_comments() {
    let name = element(&[0x53, 0x6E], b"HOME");
    let vorbis = [&[2, 30, 4][..], &[1; 30], b"HOME", b"setup"].concat();
    let flac = [
        &b"fLaC\0\0\0\x22"[..],
        &[1; 29],
        b"setup",
        b"\x84\0\0\x04HOME",
    ]
    .concat();
    for (audio_codec, private) in [(&b"A_VORBIS"[..], vorbis), (b"A_FLAC", flac)] {
        let video = parent(VIDEO, &[pixels(320, 180), name.clone()]);
        let audio = [
            element(&[0xD7], &[7]),
            element(&[0x83], &[2]),
            codec(audio_codec),
            element(&[0x63, 0xA2], &private),
        ];
        let tracks = [
            track(&[codec(b"V_VP8"), video, name.clone()]),
            parent(TRACK, &audio),
        ];
        let alpha = parent(&[0xA6], &[element(&[0xA5], b"alpha"), name.clone()]);
        let group = [
            block(&[0xA1], 0, 0, b"frame"),
            parent(&[0x75, 0xA1], &[alpha]),
            name.clone(),
        ];
        let blocks = [
            parent(&[0xA0], &group),
            element(&[0xA3], b"\x87\0\0\x80sound"),
            element(&[0xA3], b"\x82\0\0\x80HOME"),
            name.clone(),
        ];
        let live = recorded(tracks.concat(), &[cluster(0, &blocks)]);
        let stored = cleaned(&live).unwrap();
        let has = |text: &str| {
            stored
                .windows(text.len())
                .any(|part| part == text.as_bytes())
        };
        assert!(["setup", "frame", "alpha", "sound"].into_iter().all(has) && !has("HOME"));
        let twice = cleaned(&[&live[..], &live].concat()).unwrap_err();
        assert!(twice.to_string().contains("several recordings"), "{twice}");
    }
}

#[test]
fn a_live_recording_is_finished() {
    let video = parent(VIDEO, &[pixels(320, 180)]);
    let clusters = [
        cluster(0, &[picture(0, b"key"), picture(500, b"another")]),
        cluster(900, &[picture(0, b"too soon after the first")]),
        cluster(1000, &[block(&[0xA3], 0, 0, b"none"), picture(400, b"key")]),
        cluster(2000, &[block(&[0xA3], 0, 0, b"none")]),
    ];
    let live = recorded(track(&[codec(b"V_VP8"), video]), &clusters);
    let stored = cleaned(&live).unwrap();
    let late_cues = element(
        &[0x1C, 0x53, 0xBB, 0x6B],
        b"places, as Mediabunny writes them",
    );
    assert_eq!(cleaned(&[live, late_cues].concat()).unwrap(), stored);
    // Six pictures in 2 s; the last one gets the average duration of the others.
    assert_eq!(movie(&stored).unwrap().clip.duration_ms, 2400);

    let segment = child(&stored, SEGMENT);
    let cues: Vec<_> = parts(child(segment, &[0x1C, 0x53, 0xBB, 0x6B]))
        .map(|cue| {
            let (_, cue) = cue.unwrap();
            let place = child(cue, &[0xB7]);
            assert_eq!(number(child(place, &[0xF7])), 1, "the track");
            let cluster = usize::try_from(number(child(place, &[0xF1]))).unwrap();
            let time = number(child(child(&segment[cluster..], CLUSTER), &[0xE7]));
            (number(child(cue, &[0xB3])), time)
        })
        .collect();
    assert_eq!(cues, [(0, 0), (1400, 1000)]);
}
