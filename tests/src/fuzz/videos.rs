//! Generates corrupt videos by mutating the boxes, sizes, tables and frames of the sample clips.
use std::path::{Path, PathBuf};

use harness::rng::Rng;

use crate::fuzz::mutate::{end, mutate, place};

/// Boxes that the reader or the decoder uses. Most of them contain a table after the name.
const BOXES: [&[u8; 4]; 26] = [
    b"ftyp", b"moov", b"mvhd", b"trak", b"tkhd", b"mdia", b"mdhd", b"hdlr", b"minf", b"stbl",
    b"stsd", b"avc1", b"avcC", b"hvc1", b"stts", b"ctts", b"stsc", b"stsz", b"stco", b"stss",
    b"mvex", b"trex", b"moof", b"tfhd", b"trun", b"mdat",
];
/// Number of 4-byte numbers after a box's name that may change.
const ENTRIES: u64 = 24;
/// A WebM file has no boxes. Its index is in these first bytes.
const WEBM_INDEX_BYTES: usize = 600;

/// A sample clip, and the offsets of its boxes' names.
#[derive(Clone, Debug)]
pub struct Clip {
    bytes: Vec<u8>,
    boxes: Vec<usize>,
}

impl Clip {
    fn new(bytes: Vec<u8>) -> Self {
        let is_name = |at: &usize| {
            let begin = &bytes[*at..];
            begin[0].is_ascii_lowercase() && BOXES.iter().any(|name| begin.starts_with(*name))
        };
        let boxes = (4..bytes.len()).filter(is_name).collect();
        Self { bytes, boxes }
    }

    /// Returns all clips in `tests/fixtures`, sorted by name.
    ///
    /// # Panics
    /// When they cannot be read.
    pub fn all() -> Vec<Self> {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
        let entries = std::fs::read_dir(dir).expect("the sample clips are there");
        let paths = entries.map(|entry| entry.expect("the directory can be read").path());
        let is_clip = |path: &PathBuf| path.extension().is_some_and(|it| it != "md");
        let mut paths: Vec<_> = paths.filter(is_clip).collect();
        paths.sort();
        let read = |path: PathBuf| std::fs::read(path).expect("a sample clip can be read");
        paths.into_iter().map(read).map(Self::new).collect()
    }

    /// Returns this clip with corruption. A few clips stay whole.
    pub fn mutated(&self, rng: &mut Rng) -> Vec<u8> {
        let mut bytes = self.bytes.clone();
        if self.boxes.is_empty() {
            let rest = bytes.split_off(bytes.len().min(WEBM_INDEX_BYTES));
            mutate(&mut bytes, rng);
            bytes.extend(rest);
            return bytes;
        }
        for _ in 0..rng.below(4) {
            let name = self.boxes[place(self.boxes.len(), rng)];
            match rng.below(8) {
                // The size is in front of the name.
                0 => put(&mut bytes, name - 4, end(rng)),
                1 => {
                    let other = rng.pick(&BOXES).expect("there are some");
                    bytes[name..name + 4].copy_from_slice(*other);
                }
                2..6 => put(&mut bytes, name + 4 * entry(rng), end(rng)),
                // Changes a value by one, so that the reader notices later.
                _ => {
                    if let Some(byte) = bytes.get_mut(name + 4 * entry(rng) + 3) {
                        *byte = byte.wrapping_add(1);
                    }
                }
            }
        }
        // These changes move the bytes after them, so they come last.
        if rng.in_thousand(250) {
            mutate(&mut bytes, rng);
        }
        bytes
    }
}

/// The position of a random number after a name.
fn entry(rng: &mut Rng) -> usize {
    usize::try_from(rng.between(1, ENTRIES)).expect("small")
}

/// Writes the last four bytes of a number at `at`, if there is space.
fn put(bytes: &mut [u8], at: usize, number: u64) {
    if let Some(place) = bytes.get_mut(at..at + 4) {
        place.copy_from_slice(&number.to_be_bytes()[4..]);
    }
}

/// Returns the request that uploads a video.
pub fn upload(token: &str, video: &[u8]) -> Vec<u8> {
    let part = "--cut\r\nContent-Disposition: form-data; name=\"data\"; filename=\"a.mp4\"\r\n\r\n";
    let last = "\r\n--cut--\r\n";
    let length = part.len() + video.len() + last.len();
    let head = format!(
        "POST /douyin/publish/action/?token={token}&title=bent HTTP/1.1\r\nHost: yin\r\n\
         Connection: close\r\nContent-Type: multipart/form-data; boundary=cut\r\n\
         Content-Length: {length}\r\n\r\n"
    );
    [head.as_bytes(), part.as_bytes(), video, last.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clips_are_mutated_where_it_counts_and_some_stay_whole() {
        let clips = Clip::all();
        assert!(clips.len() >= 14, "only {} clips", clips.len());
        let with_boxes = clips.iter().filter(|clip| clip.boxes.len() > 10).count();
        assert!(with_boxes >= 13, "only {with_boxes} have boxes");
        let clip = &clips[0];
        let mutated = |seed| clip.mutated(&mut Rng::for_purpose(seed, "videos"));
        let whole = (0..400).filter(|seed| mutated(*seed) == clip.bytes).count();
        assert!((20..200).contains(&whole), "{whole} of 400 are whole");
        assert_eq!(mutated(7), mutated(7));
    }
}
