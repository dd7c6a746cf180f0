//! Compares our reader with re_mp4: both must find the same samples.

use std::fs::File;
use std::path::Path;

use super::fragment::{Fragments, SampleVisitor};
use super::moov::tracks;
use super::outline::Outline;
use super::sample_table::Sample;
use crate::clip::VideoLimits;
use crate::invalid::InvalidVideo;

const FILES: [&str; 12] = [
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
    "hevc.mp4",
];

fn sample(theirs: &re_mp4::Sample) -> Sample {
    Sample {
        at: theirs.offset,
        bytes: theirs.size,
        is_key: theirs.is_sync,
        duration: theirs.duration,
        shift: i32::try_from(theirs.composition_timestamp - theirs.decode_timestamp).unwrap(),
    }
}

/// Keeps the samples of one track.
struct All {
    track: u32,
    samples: Vec<Sample>,
}

impl SampleVisitor for All {
    fn time(&mut self, _: u32, _: u64) {}

    fn sample(&mut self, track: u32, sample: Sample) -> Result<(), InvalidVideo> {
        if track == self.track {
            self.samples.push(sample);
        }
        Ok(())
    }
}

#[test]
fn samples_are_where_re_mp4_sees_them() {
    for name in FILES {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../tests/fixtures")
            .join(name);
        let (theirs, _) = re_mp4::Mp4::read_file(&path).unwrap();
        let mut file = File::open(&path).unwrap();
        let outline = Outline::read(&mut file, &VideoLimits::default()).unwrap();
        let moov = outline.moov(&mut file, &VideoLimits::default()).unwrap();
        let ours = tracks(&moov).unwrap();
        assert_eq!(ours.len(), 2, "{name}");
        for track in &ours {
            let expected: Vec<_> = theirs.tracks()[&track.id]
                .samples
                .iter()
                .map(sample)
                .collect();
            let mut found = All {
                track: track.id,
                samples: track.table.samples().map(Result::unwrap).collect(),
            };
            Fragments::new(&moov)
                .unwrap()
                .walk(&mut file, &outline, &mut found)
                .unwrap();
            assert_eq!(found.samples, expected, "{name} track {}", track.id);
        }
    }
}
