//! Deleted data leaves the files of the log and the state.
use std::fs;
use std::path::Path;

use bytes::Bytes;
use model::engine::overlay::Changes;
use model::error::Fault;
use storage::log::LogStore as _;
use storage::state::StateStore as _;
use storage::state::options::Options;
use storage::state::rocks::RocksState;

use crate::tools::{append, create, fill, open, owner, read_all, run};

/// Returns the names of the files in `dir` that contain `text`.
fn files_with(dir: &Path, text: &str) -> Vec<String> {
    let has_text = |bytes: Vec<u8>| bytes.windows(text.len()).any(|it| it == text.as_bytes());
    let files = fs::read_dir(dir).unwrap().map(Result::unwrap);
    let found = files.filter(|file| fs::read(file.path()).is_ok_and(has_text));
    found
        .map(|file| file.file_name().into_string().unwrap())
        .collect()
}

#[test]
fn sealed_segments_are_removed_and_never_reused() {
    let dir = tempfile::tempdir().unwrap();
    let log = create(dir.path(), 16 << 10);
    fill(&log, 1..=60, 1_000);
    run(log.purge_to(40, Bytes::new())).unwrap();
    run(log.save_vote(Bytes::from_static(b"vote"))).unwrap();
    let found = files_with(dir.path(), "entry-1-");
    assert!(!found.is_empty(), "a purge keeps the file for reuse");

    run(log.seal()).unwrap();
    append(&log, vec![(61, "a".into()), (62, "b".into())]).unwrap();
    assert!(log.has_sealed_segments().unwrap());
    assert_eq!(read_all(&log).len(), 22);
    run(log.purge_to(61, Bytes::new())).unwrap();
    append(&log, vec![(63, "c".into())]).unwrap();
    assert!(!log.has_sealed_segments().unwrap());
    assert_eq!(files_with(dir.path(), "entry-"), [""; 0]);

    run(log.seal()).unwrap();
    drop(log);
    let log = open(dir.path(), 16 << 10);
    assert_eq!(read_all(&log), [(62, "b".into()), (63, "c".into())]);
    assert_eq!(log.status().vote.unwrap(), "vote");
}

#[test]
fn a_scrub_removes_deleted_keys_and_values_unless_a_view_needs_them() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("state");
    let db = dir.path().join("state/db");
    let state = RocksState::create(&path, &owner(1), Options::default()).unwrap();
    let scrub = || -> Result<(), Fault> { state.scrub()?.blocking_recv().unwrap() };
    // Neither has a repetition, so compression leaves them as they are.
    let key = "zq8Lw3Rk5Xv1";
    let value = "p7Gd2Hs9Jf4M";
    let put = |key: &str, value: Option<&str>| {
        let changes = Changes::from([(key.into(), value.map(Into::into))]);
        state.commit(changes, Bytes::from_static(b"m")).unwrap();
    };
    put("kept", Some("yes"));
    // Twice, because a closed MANIFEST must not raise the limit of the next one.
    for _ in 0..2 {
        put(key, Some(value));
        scrub().unwrap();
        let old = state.read().unwrap().view;
        put(key, None);
        assert!(scrub().unwrap_err().0.contains("a long read"));
        assert_eq!(old.get(key.as_bytes()).unwrap(), Some(value.into()));
        drop(old);
        assert!(!files_with(&db, value).is_empty());
        let found = files_with(&db, key);
        assert!(found.iter().any(|name| name.starts_with("MANIFEST")));

        scrub().unwrap();
        assert_eq!(files_with(&db, value), [""; 0]);
        assert_eq!(files_with(&db, key), [""; 0]);
    }
    drop(state);
    let state = RocksState::open(&path, &owner(1), Options::default()).unwrap();
    let kept = state.read().unwrap().view.get(b"kept").unwrap();
    assert_eq!(kept, Some("yes".into()));
}
