//! Samples, script syntax and the limit of resumable uploads.
use model::command::{Operation, Reply};
use model::error::Rejection;
use model::id::VideoId;
use model::level;
use model::privacy::{ShareVideo, Sharing};
use model::time::Timestamp;
use model::upload::{
    AppendUpload, CreateUpload, EndUpload, Piece, PublishUpload, UPLOADS_MAX, Upload,
};
use model::visibility::Labels;

use crate::scripts::line::Args;
use crate::world::World;

pub(crate) const REJECTIONS: [Rejection; 4] = [
    Rejection::UploadNotFound,
    Rejection::UploadOffset { offset: 300 },
    Rejection::UploadLength,
    Rejection::TooManyUploads,
];
const WORDS: [&str; 4] = [
    "create_upload",
    "append_upload",
    "end_upload",
    "publish_upload",
];

/// One of each command, in the order of [`WORDS`].
fn commands(upload: u64, offset: u64, length: Option<u64>, bytes: Option<u64>) -> [Operation; 4] {
    let (metadata, lifetime_ms, piece) = ("m".to_owned(), 1_000, bytes.map(piece));
    let (sharing, labels) = (Sharing::default(), Labels::default());
    let video = ShareVideo {
        video: crate::samples::publish_video(),
        sharing,
        labels,
    };
    [
        CreateUpload {
            upload,
            length,
            metadata,
            lifetime_ms,
        }
        .into(),
        AppendUpload {
            upload,
            offset,
            length,
            piece,
        }
        .into(),
        EndUpload { upload }.into(),
        PublishUpload { upload, video }.into(),
    ]
}

fn piece(bytes: u64) -> Piece {
    let (tag, checksum) = (7, 8);
    Piece {
        tag,
        bytes,
        checksum,
    }
}

pub(crate) fn operations() -> [Operation; 4] {
    commands(5, 6, Some(300), Some(9))
}

pub(crate) fn record() -> Upload {
    Upload {
        expires: Timestamp(9),
        length: Some(300),
        metadata: "m".to_owned(),
        pieces: vec![piece(9)],
        published: Some((VideoId(2049), Timestamp(8))),
    }
}

pub(crate) fn operation(word: &str, args: &Args) -> Option<Operation> {
    let place = WORDS.iter().position(|it| *it == word)?;
    let (upload, offset) = (
        args.word(0).parse().unwrap(),
        args.number("offset").unwrap_or(0),
    );
    Some(commands(upload, offset, args.number("length"), args.number("piece"))[place].clone())
}

#[test]
fn only_unfinished_uploads_count_against_the_limit() {
    let mut world = World::at(1_000);
    world.run("", level::raise(level::LATEST));
    world.register("alice");
    let mut run =
        |place: usize, id| world.run("alice", commands(id, 0, Some(0), None)[place].clone());
    for id in 0..UPLOADS_MAX as u64 {
        assert_eq!(run(0, id), Reply::Recorded { id });
    }
    assert_eq!(run(0, 100), Reply::Rejected(Rejection::TooManyUploads));
    assert!(matches!(run(3, 5), Reply::Published { .. }));
    assert_eq!(run(0, 100), Reply::Recorded { id: 100 });
    assert_eq!(run(0, 101), Reply::Rejected(Rejection::TooManyUploads));
    assert_eq!(world.recount().differences, []);
}
