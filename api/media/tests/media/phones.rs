//! Cleans the videos of `tests/fixtures/phones.sh`, and checks the results with exiftool and ffprobe.
//!
//! `YIN_VIDEOS=DIRECTORY` checks the files in that directory instead, such as recordings of real devices.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::clean::cleaned;
use crate::file_of;

/// Parts of the names of exiftool's tags that reveal a place, a time, a device or a person.
const PRIVATE_TAGS: &str = "GPS Location Make Model Serial Firmware Software Android Face Date Title Comment \
                            Encoder Vendor CompressorName HandlerDescription TrackName";
const PROBED: &str = "stream=index,codec_type,codec_name,width,height,sample_aspect_ratio,pix_fmt,color_range,\
                      color_space,color_transfer,color_primaries,sample_rate,channels:stream_side_data:\
                      packet=stream_index,pts,flags,size,data_hash:packet_side_data";

#[test]
fn slow_cleaning_removes_private_metadata_and_changes_no_packet() {
    if harness::tier::lacks(&["ffmpeg", "exiftool", "python3"]) {
        return;
    }
    let generated = tempfile::tempdir().unwrap();
    let real = std::env::var_os("YIN_VIDEOS").map(PathBuf::from);
    if real.is_none() {
        output(Command::new(crate::fixture("phones.sh")).arg(generated.path()));
    }
    let entries = std::fs::read_dir(real.as_deref().unwrap_or(generated.path())).unwrap();
    let paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    assert!(real.is_some() || paths.len() == 9, "{paths:?}");
    for old in &paths {
        let name = old.file_name().unwrap().to_string_lossy();
        let bytes = cleaned(&std::fs::read(old).unwrap()).unwrap();
        let (_dir, new) = file_of(&bytes);
        let [before, after] = private_tags([old, &new]);
        println!("{name}: {} private tags before cleaning", before.len());
        assert!(real.is_some() || !before.is_empty(), "{name}");
        assert_eq!(after, [""; 0], "{name}");
        assert!(!bytes.windows(6).any(|text| text == b"SECRET"), "{name}");

        let old = streams(old, &name);
        let new = streams(&new, &name);
        let is_audio = |stream: &Value| stream["codec_type"] == "audio";
        assert_eq!(
            new.len(),
            1 + usize::from(old.iter().any(is_audio)),
            "{name}"
        );
        assert!(new[0]["packets"].as_array().unwrap().len() > 1, "{name}");
        for stream in &new {
            assert!(old.contains(stream), "{name}: {stream} is none of {old:?}");
        }
    }
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {errors}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns each file's private tags that have a value. `-ee3` also searches the H.264 stream.
fn private_tags(paths: [&Path; 2]) -> [Vec<String>; 2] {
    let tags = output(
        Command::new("exiftool")
            .args(["-ee3", "-a", "-S", "--System:all"])
            .args(paths),
    );
    let is_private = |line: &&str| {
        let (tag, value) = line.split_once(':').unwrap_or_default();
        let has_value = !matches!(value.trim(), "" | "0000:00:00 00:00:00");
        has_value && PRIVATE_TAGS.split(' ').any(|part| tag.contains(part))
    };
    let (first, second) = tags.split_once("\n======== ").unwrap();
    [first, second].map(|tags| {
        tags.lines()
            .skip(1)
            .filter(is_private)
            .map(str::to_owned)
            .collect()
    })
}

/// Returns each stream's codec, colours, rotation and packets. The times and flags of packets reflect edit lists.
fn streams(path: &Path, name: &str) -> Vec<Value> {
    let arguments = "-v error -of json -show_data_hash md5 -show_entries".split(' ');
    let probed = output(
        Command::new("ffprobe")
            .args(arguments)
            .arg(PROBED)
            .arg(path),
    );
    let probed: Value = serde_json::from_str(&probed).unwrap();
    let mut streams = probed["streams"].as_array().unwrap().clone();
    for stream in &mut streams {
        let index = stream["index"].take();
        let mut packets = probed["packets"].as_array().unwrap().clone();
        packets.retain_mut(|packet| packet["stream_index"].take() == index);
        // Its first frame has the SEI that is overwritten.
        if name.starts_with("camcorder.") && stream["codec_type"] == "video" {
            packets[0]["data_hash"].take();
        }
        // ffprobe 9 derives the padding from the last sample's duration, but only in an unfragmented file.
        if name == "recorder.mp4" && stream["codec_type"] == "audio" {
            packets.last_mut().unwrap()["side_data_list"].take();
        }
        stream["packets"] = packets.into();
    }
    streams
}
