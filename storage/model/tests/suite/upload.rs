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
        AppendUpload { upload, offset, length, piece, added: None }.into(),
        EndUpload { upload }.into(),
        Publish { upload: Some(upload), ..video }.into(),
    ]
}

/// Appends a piece of `bytes` bytes, of which `added` are new.
#[rustfmt::skip]
pub(crate) fn extend(upload: u64, offset: u64, bytes: u64, added: u64) -> AppendUpload {
    let piece = Some(Piece { tag: 7, bytes, checksum: 8 });
    AppendUpload { upload, offset, length: None, piece, added: Some(added) }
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
    if word == "extend_upload" {
        return Some(extend(upload, offset, args.number("piece")?, args.number("added")?).into());
    }
    let mut all = commands(upload, offset, args.number("length"), args.number("piece"));
    if let (Operation::CreateUpload(it), Some(metadata)) = (&mut all[0], args.option("metadata")) {
        it.metadata = metadata.to_owned();
    }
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

#[test]
fn any_chunk_size_keeps_the_pieces_few_and_the_written_bytes_proportional() {
    let sizes: [fn(u64) -> u64; 5] = [
        |_| 1,
        |_| 1_000,
        |_| 256 << 10,
        |number| 3_000 - number,
        |number| 1 << (19 - number % 20),
    ];
    for size in sizes {
        let mut upload = Upload::default()
            .after(extend(1, 0, 1_000_000, 1_000_000))
            .unwrap();
        let mut allowed = 0;
        let mut written = 0;
        for added in (0..1_000).map(size) {
            let rewritten: u64 = upload.tail(Some(added)).iter().map(|it| it.bytes).sum();
            upload = upload
                .after(extend(1, upload.offset(), rewritten + added, added))
                .unwrap();
            written += rewritten + added;
            allowed += 256 + 8 * added;
            assert!(upload.tail(None).len() <= 13, "{upload:?}");
        }
        assert!(written <= allowed, "{written} > {allowed}");
    }
}
