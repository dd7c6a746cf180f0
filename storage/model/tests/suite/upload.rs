//! Samples, script syntax and the limit of resumable uploads.
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::error::Rejection;
use model::id::VideoId;
use model::time::Timestamp;
use model::video::Publish;
use model::video::upload::{AppendUpload, CreateUpload, EndUpload, Piece, UPLOADS_MAX, Upload};

use crate::samples::{self, publish_video};
use crate::scripts::line::Args;
use crate::world::World;

pub(crate) const REJECTIONS: [Rejection; 3] = [
    Rejection::UploadNotFound,
    Rejection::UploadOffset { offset: 300 },
    Rejection::UploadLength,
];
/// One of each command. `bytes` is the size of the piece.
#[rustfmt::skip]
fn commands(upload: u64, offset: u64, length: Option<u64>, bytes: Option<u64>) -> [Operation; 4] {
    let piece = bytes.map(|bytes| Piece { tag: 7, bytes, checksum: 8 });
    let video = publish_video();
    [
        CreateUpload { upload, length, metadata: "m".to_owned(), lifetime_ms: 1_000 }.into(),
        AppendUpload { upload, offset, length, piece }.into(),
        EndUpload { upload }.into(),
        Publish { upload: Some(upload), ..video }.into(),
    ]
}

pub(crate) fn operations() -> [Operation; 4] {
    commands(5, 6, Some(300), Some(9))
}

#[rustfmt::skip]
pub(crate) fn record() -> Upload {
    Upload {
        expires: Timestamp(9),
        length: Some(300),
        metadata: "m".to_owned(),
        pieces: vec![Piece { tag: 7, bytes: 9, checksum: 8 }],
        published: Some((VideoId(2049), Timestamp(8))),
    }
}

pub(crate) fn operation(word: &str, args: &Args) -> Option<Operation> {
    word.strip_suffix("_upload")?;
    let upload = args.word(0).parse().unwrap();
    let offset = args.number("offset").unwrap_or(0);
    let all = commands(upload, offset, args.number("length"), args.number("piece"));
    all.into_iter().find(|it| samples::word(it) == word)
}

#[test]
fn beyond_the_limit_published_uploads_end_first_and_then_the_oldest() {
    let mut world = World::at(1_000);
    world.run("", level::raise(level::LATEST));
    world.register("alice");
    let mut run =
        |index: usize, id| world.run("alice", commands(id, 0, Some(0), None)[index].clone());
    for id in 0..UPLOADS_MAX as u64 {
        assert_eq!(run(0, id), Reply::Recorded { id });
    }
    assert!(matches!(run(3, 5), Reply::Published { .. }));
    for id in [100, 101] {
        assert_eq!(run(0, id), Reply::Recorded { id });
    }
    let gone = Reply::Rejected(Rejection::UploadNotFound);
    assert_eq!(
        [run(3, 5), run(2, 0), run(2, 1)],
        [gone.clone(), gone, Reply::Done]
    );
    assert_eq!(world.recount().differences, []);
}
