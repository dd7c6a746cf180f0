//! Changes single boxes and elements, to imitate writers other than ffmpeg.

use std::path::Path;

use super::picture::Coding;

const SAMPLE_TABLE: &str = "moov/trak/mdia/minf/stbl";
const H264: &str = "moov/trak/mdia/minf/stbl/stsd/avc1";

/// Changes a file by one step of a recipe. Returns false if the step is no such change.
pub(crate) fn edit(step: &str, path: &Path) -> bool {
    let mut file = std::fs::read(path).unwrap();
    let words: Vec<&str> = step.split_whitespace().collect();
    match words.as_slice() {
        ["matrix", a, b, c, d] => turn(
            &mut file,
            [a, b, c, d].map(|number| number.parse().unwrap()),
        ),
        ["brands", brands @ ..] => brand(&mut file, brands),
        ["no-brands"] => forget_brands(&mut file),
        ["packed-sizes"] => pack_sizes(&mut file),
        ["only-track", track] => enable(&mut file, track.parse().unwrap()),
        ["colr", coding] => signal_colors(&mut file, Coding::named(coding)),
        ["avc3"] => leave_parameters_to_pictures(&mut file),
        ["zero-in-doctype"] => lengthen_doctype(&mut file),
        _ => return false,
    }
    std::fs::write(path, file).unwrap();
    true
}

/// Sets the matrix of all tracks: (a, b) is where the picture's right side points, (c, d) its bottom.
fn turn(file: &mut Vec<u8>, [a, b, c, d]: [i32; 4]) {
    change(file, "moov/trak/tkhd", &mut |header: &mut Vec<u8>| {
        let side = |at: usize| i32::from_be_bytes(header[at..at + 4].try_into().unwrap());
        let (width, height) = (side(76), side(80));
        // A side that points left or up is moved back into view, as cameras do.
        let back = |by_width: i32, by_height: i32| match (by_width, by_height) {
            (-1, _) => width,
            (_, -1) => height,
            _ => 0,
        };
        let (x, y) = (back(a, c), back(b, d));
        let matrix = [a << 16, b << 16, 0, c << 16, d << 16, 0, x, y, 1 << 30];
        for (place, number) in header[40..76].as_chunks_mut::<4>().0.iter_mut().zip(matrix) {
            place.copy_from_slice(&number.to_be_bytes());
        }
    });
}

/// Writes the major brand and the compatible ones. These repeat until the old list is filled, so nothing
/// behind it moves.
fn brand(file: &mut Vec<u8>, brands: &[&str]) {
    change(file, "ftyp", &mut |body: &mut Vec<u8>| {
        let others = brands[1..].iter().cycle();
        let places = [0].into_iter().chain((8..body.len()).step_by(4));
        for (at, brand) in places.zip(brands[..1].iter().chain(others)) {
            body[at..at + 4].copy_from_slice(format!("{brand:4}").as_bytes());
        }
    });
}

/// Imitates QuickTime before there were brands: eight spare bytes, then the `mdat` box.
fn forget_brands(file: &mut [u8]) {
    let samples = find(file, b"mdat") - 4;
    let size = u32::try_from(samples + number(file, samples) - 8).unwrap();
    file[..8].copy_from_slice(b"\0\0\0\x08wide");
    file[8..12].copy_from_slice(&size.to_be_bytes());
    file[12..16].copy_from_slice(b"mdat");
}

/// Stores sample sizes with 16 bits, in `stz2` instead of `stsz`.
fn pack_sizes(file: &mut Vec<u8>) {
    change(file, SAMPLE_TABLE, &mut |table: &mut Vec<u8>| {
        let at = find(table, b"stsz") - 4;
        let end = at + number(table, at);
        assert_eq!(number(table, at + 12), 0, "each sample has its own size");
        let sizes = table[at + 20..end]
            .as_chunks::<4>()
            .0
            .iter()
            .flat_map(|size| {
                assert_eq!(size[..2], [0, 0], "a sample is too large for this");
                [size[2], size[3]]
            });
        let mut body = b"\0\0\0\0\0\0\0\x10".to_vec();
        body.extend(&table[at + 16..at + 20]);
        body.extend(sizes);
        drop(table.splice(at..end, boxed(b"stz2", &body)));
    });
}

/// Enables one track, counted from 1, and disables all others.
fn enable(file: &mut Vec<u8>, track: usize) {
    let mut count = 0;
    change(file, "moov/trak/tkhd", &mut |header: &mut Vec<u8>| {
        count += 1;
        header[3] = if count == track { 3 } else { 2 };
    });
}

/// Sets the colours that the container describes; without a coding it removes them.
fn signal_colors(file: &mut Vec<u8>, coding: Option<Coding>) {
    change(file, H264, &mut |entry: &mut Vec<u8>| {
        if let Some(at) = entry.windows(4).position(|name| name == b"colr") {
            let end = at - 4 + number(entry, at - 4);
            drop(entry.drain(at - 4..end));
        }
        if let Some(coding) = coding {
            let range = u8::from(coding.is_full_range) << 7;
            let mut body = b"nclx\0\x01\0\x01\0".to_vec();
            body.extend([coding.matrix, range]);
            entry.extend(boxed(b"colr", &body));
        }
    });
}

/// Creates an H.264 file with parameter sets only in its pictures.
fn leave_parameters_to_pictures(file: &mut Vec<u8>) {
    change(file, &format!("{H264}/avcC"), &mut |body: &mut Vec<u8>| {
        body.truncate(5);
        body.extend([0xe0, 0]);
    });
    let entries = format!("{SAMPLE_TABLE}/stsd");
    change(file, &entries, &mut |body: &mut Vec<u8>| {
        body[12..16].copy_from_slice(b"avc3");
    });
}

/// Adds a zero byte to `webm`, as GStreamer writes it.
fn lengthen_doctype(file: &mut Vec<u8>) {
    // The size of the surrounding header. It has one byte more than there are zeros before its first one
    // bit.
    let last = 4 + file[4].leading_zeros() as usize;
    file[last] += 1;
    let at = find(file, b"\x42\x82\x84webm");
    drop(file.splice(at..at + 7, *b"\x42\x82\x85webm\0"));
}

/// Changes the body of each box at a path, and the sizes of the boxes around it.
///
/// An index that grows must be the last box of the file, as ffmpeg writes it. So no sample moves.
fn change(file: &mut Vec<u8>, path: &str, with: &mut dyn FnMut(&mut Vec<u8>)) {
    let path: Vec<&str> = path.split('/').collect();
    *file = changed(file, &path, with);
}

fn changed(mut rest: &[u8], path: &[&str], with: &mut dyn FnMut(&mut Vec<u8>)) -> Vec<u8> {
    let mut all = Vec::with_capacity(rest.len() + 32);
    while rest.len() >= 8 {
        let (part, behind) = rest.split_at(number(rest, 0));
        rest = behind;
        let name = &part[4..8];
        let mut body = part[8..].to_vec();
        if name != path[0].as_bytes() {
            all.extend(part);
            continue;
        }
        if path.len() == 1 {
            with(&mut body);
        } else {
            // These boxes have fields before their child boxes.
            let fields = match name {
                b"stsd" => 8,
                b"avc1" => 78,
                _ => 0,
            };
            let boxes = changed(&body[fields..], &path[1..], with);
            body.truncate(fields);
            body.extend(boxes);
        }
        all.extend(boxed(name, &body));
    }
    all.extend(rest);
    all
}

fn boxed(name: &[u8], body: &[u8]) -> Vec<u8> {
    let size = u32::try_from(8 + body.len()).unwrap();
    [&size.to_be_bytes()[..], name, body].concat()
}

fn number(bytes: &[u8], at: usize) -> usize {
    u32::from_be_bytes(bytes[at..at + 4].try_into().unwrap()) as usize
}

fn find(bytes: &[u8], wanted: &[u8]) -> usize {
    let at = bytes.windows(wanted.len()).position(|part| part == wanted);
    at.unwrap_or_else(|| panic!("there is no {}", wanted.escape_ascii()))
}
