//! Declarations of AI are found wherever a container has metadata, and nowhere else.

use media::Input;

use crate::recipes::ffmpeg;
use crate::transcode::run;
use crate::{file_of, fixture};

const AIGC: &str = r#"{"Label":"1","ContentProducer":"studio","ProduceID":"7"}"#;
const C2PA_UUID: u128 = 0xd8fe_c3d6_1b0e_483c_9297_5828_877e_c481;
const XMP_UUID: u128 = 0xbe7a_cfcb_97a9_42e8_9c71_9994_91e3_afac;

/// Also asserts that cleaning removes the declaration.
fn declares_ai(bytes: &[u8]) -> bool {
    let (folder, path) = file_of(bytes);
    let input = Input::inspect(&path).unwrap();
    if let Input::Parsed(_) = input {
        let cleaned = folder.path().join("cleaned");
        media::clean_file(&path, &cleaned).unwrap();
        let cleaned = std::fs::read(cleaned).unwrap();
        for word in ["studio", "iptc.org", "aigc"] {
            assert_eq!(memchr::memmem::find(&cleaned, word.as_bytes()), None);
        }
    }
    media::declares_ai(&path, input.kind()).unwrap()
}

fn boxed(name: &str, body: &[u8]) -> Vec<u8> {
    let size = u32::try_from(body.len() + 8).unwrap();
    [&size.to_be_bytes(), name.as_bytes(), body].concat()
}

fn uuid_box(uuid: u128, body: &[u8]) -> Vec<u8> {
    boxed("uuid", &[&uuid.to_be_bytes(), body].concat())
}

/// Returns a C2PA box with one action, and without a signature.
fn manifest(source_type: &str) -> Vec<u8> {
    let url = format!("http://cv.iptc.org/newscodes/digitalsourcetype/{source_type}");
    let mut action = b"\xa2factionlc2pa.createdqdigitalSourceTypex".to_vec();
    action.push(url.len().try_into().unwrap());
    action.extend(url.bytes());
    let store = boxed("jumb", &boxed("cbor", &action));
    uuid_box(
        C2PA_UUID,
        &[&b"\0\0\0\0manifest\0"[..], &[0; 8], &store].concat(),
    )
}

#[test]
fn boxes_with_metadata_are_searched() {
    let generated = manifest("trainedAlgorithmicMedia");
    let xmp = format!("<TC260:AIGC>{}</TC260:AIGC>", AIGC.replace('"', "&quot;"));
    let tag = |name| boxed("meta", &boxed(name, &boxed("data", AIGC.as_bytes())));
    for name in ["clip3.mp4", "quicktime.mov", "fragmented.mp4"] {
        let video = std::fs::read(fixture(name)).unwrap();
        let with = |added: &[u8]| declares_ai(&[&video, added].concat());
        assert!(with(&generated));
        assert!(with(&uuid_box(XMP_UUID, xmp.as_bytes())));
        assert!(with(&tag("AIGC")));
        assert!(!with(&manifest("digitalCapture")));
        assert!(!with(&boxed("mdat", &generated)));
        assert!(!with(&tag("covr")));
    }
}

#[test]
fn tags_are_searched_in_each_container() {
    if ffmpeg().is_none() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let outputs = [
        ("a.mp4", "-movflags use_metadata_tags"),
        ("prores.mov", "-c:v prores"),
        ("a.mkv", ""),
        ("a.avi", ""),
        ("cut.webm", "-c:v libvpx -live 1"),
        ("cut.mp4", "-movflags empty_moov+skip_trailer"),
    ];
    for (tag, is_declared) in [(AIGC, true), (r#"{"aigc_label_type":0}"#, false)] {
        let args =
            outputs.map(|(name, options)| format!("{options} -metadata comment={tag} {name}"));
        run(
            folder.path(),
            &format!("-f lavfi -i color=s=32x32:d=0.2 {}", args.join(" ")),
        );
        for (name, _) in outputs {
            let mut bytes = std::fs::read(folder.path().join(name)).unwrap();
            if name.starts_with("cut") {
                bytes.pop();
            }
            assert_eq!(declares_ai(&bytes), is_declared, "{name}");
        }
    }
}

#[test]
fn extensions_of_a_gif_are_searched() {
    let header = b"GIF89a\x01\0\x01\0\x80\0\0\0\0\0\xff\xff\xff";
    let frame = b",\0\0\0\0\x01\0\x01\0\0\x02";
    let mut blocks = Vec::new();
    for block in AIGC.as_bytes().chunks(20) {
        blocks.push(block.len().try_into().unwrap());
        blocks.extend(block);
    }
    let mut gif = [&header[..], frame, &blocks, b"\0"].concat();
    assert!(!declares_ai(&gif));
    gif.extend([&b"!\xfe"[..], &blocks, b"\0;"].concat());
    assert!(declares_ai(&gif));
}
