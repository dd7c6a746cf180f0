//! Receives a snapshot stream. It verifies each file as it arrives, and syncs concurrently with receiving.
use std::fs::File;
use std::io::{self, Write as _};
use std::thread::{self, JoinHandle};

use model::error::Fault;

use super::common::fault;
use super::snapshot_format::{FileChecksum, Manifest, file_name};
use super::snapshot_store::{SnapshotStore, UnfinishedSnapshot};
use super::{SnapshotInfo, SnapshotSink};

/// A sync begins after this many written bytes. So about as much is left for the last sync.
const SYNC_BYTES: u64 = 16 << 20;

/// A snapshot that is being received.
pub(super) struct SnapshotReceiver {
    unfinished: UnfinishedSnapshot,
    /// The start of the stream, until the manifest is complete.
    start: Vec<u8>,
    body: Option<Body>,
}

struct Body {
    manifest: Manifest,
    number: usize,
    file: Option<(File, FileChecksum)>,
    syncs: Syncs,
}

impl SnapshotReceiver {
    pub(super) fn new(store: &SnapshotStore) -> Result<SnapshotReceiver, Fault> {
        Ok(SnapshotReceiver {
            unfinished: store.begin()?,
            start: Vec::new(),
            body: None,
        })
    }
}

impl SnapshotSink for SnapshotReceiver {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Fault> {
        if let Some(body) = &mut self.body {
            return body.write(&self.unfinished, chunk);
        }
        self.start.extend_from_slice(chunk);
        let Some((manifest, used)) = Manifest::decode(&self.start)? else {
            return Ok(());
        };
        let start = std::mem::take(&mut self.start);
        let body = self.body.insert(Body {
            manifest,
            number: 0,
            file: None,
            syncs: Syncs::default(),
        });
        body.write(&self.unfinished, &start[used..])
    }

    fn finish(self: Box<Self>) -> Result<SnapshotInfo, Fault> {
        match self.body {
            Some(mut body) if body.number == body.manifest.files.len() => {
                body.syncs.end()?;
                self.unfinished.finish(body.manifest, true)
            }
            _ => Err(Fault("the snapshot is truncated".to_owned())),
        }
    }
}

impl Body {
    fn write(&mut self, unfinished: &UnfinishedSnapshot, mut chunk: &[u8]) -> Result<(), Fault> {
        loop {
            let Some(expected) = self.manifest.files.get(self.number).copied() else {
                return if chunk.is_empty() {
                    Ok(())
                } else {
                    Err(Fault(
                        "the snapshot does not have the expected length".to_owned(),
                    ))
                };
            };
            let (file, checksum) = match &mut self.file {
                Some(file) => file,
                none => none.insert((
                    begin_file(unfinished, self.number)?,
                    FileChecksum::default(),
                )),
            };
            let left = usize::try_from(expected.bytes - checksum.bytes).unwrap_or(usize::MAX);
            let (mine, rest) = chunk.split_at(left.min(chunk.len()));
            file.write_all(mine)
                .map_err(|error| fault("the snapshot cannot be written", &error))?;
            checksum.bytes += mine.len() as u64;
            checksum.crc32c = crc32c::crc32c_append(checksum.crc32c, mine);
            if checksum.bytes < expected.bytes {
                return self.syncs.count_written(file, mine.len() as u64);
            }
            self.end_file(expected)?;
            chunk = rest;
        }
    }

    fn end_file(&mut self, expected: FileChecksum) -> Result<(), Fault> {
        let Some((file, checksum)) = self.file.take() else {
            return Ok(());
        };
        if checksum != expected {
            return Err(Fault(format!(
                "file {} of the received snapshot is corrupt",
                self.number
            )));
        }
        self.number += 1;
        self.syncs.begin(file)
    }
}

/// Syncs written data on a separate thread, one sync at a time. So the disk works while more data
/// arrives.
#[derive(Default)]
struct Syncs {
    /// Bytes written since the last sync began.
    bytes: u64,
    under_way: Option<JoinHandle<io::Result<()>>>,
    /// The first sync that failed. The system reports such an error once, and a later sync would
    /// succeed.
    failure: Option<Fault>,
}

impl Syncs {
    /// Counts `bytes` that were written to `file`. Starts a sync when there are enough.
    fn count_written(&mut self, file: &File, bytes: u64) -> Result<(), Fault> {
        self.bytes += bytes;
        if self.bytes < SYNC_BYTES {
            return Ok(());
        }
        match file.try_clone() {
            Ok(file) => self.begin(file),
            Err(error) => self.fail(&error),
        }
    }

    /// Starts a sync. It first waits for the previous one, so a slow disk slows the sender down.
    fn begin(&mut self, file: File) -> Result<(), Fault> {
        self.end()?;
        self.bytes = 0;
        let thread = thread::Builder::new().name("snapshot-sync".to_owned());
        match thread.spawn(move || file.sync_all()) {
            Ok(under_way) => self.under_way = Some(under_way),
            Err(error) => self.fail(&error)?,
        }
        Ok(())
    }

    /// Waits for the running sync. Fails if this sync or an earlier one failed.
    fn end(&mut self) -> Result<(), Fault> {
        if let Some(under_way) = self.under_way.take() {
            let synced = under_way.join();
            let synced = synced.unwrap_or_else(|_| Err(io::Error::other("the sync panicked")));
            synced.or_else(|error| self.fail(&error))?;
        }
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn fail(&mut self, error: &io::Error) -> Result<(), Fault> {
        let failure = fault("the snapshot cannot be synced", error);
        Err(self.failure.insert(failure).clone())
    }
}

fn begin_file(unfinished: &UnfinishedSnapshot, number: usize) -> Result<File, Fault> {
    File::create(unfinished.path().join(file_name(number)))
        .map_err(|error| fault("the snapshot cannot be written", &error))
}

#[cfg(test)]
mod tests {
    use std::os::fd::OwnedFd;

    use super::*;

    /// Returns a file that cannot be synced: a pipe.
    fn pipe() -> (io::PipeReader, File) {
        let (reader, writer) = io::pipe().unwrap();
        (reader, File::from(OwnedFd::from(writer)))
    }

    #[test]
    fn much_is_synced_before_the_file_ends() {
        let file = tempfile::tempfile().unwrap();
        let mut syncs = Syncs::default();
        syncs.count_written(&file, SYNC_BYTES - 1).unwrap();
        assert!(syncs.under_way.is_none());
        syncs.count_written(&file, 1).unwrap();
        assert!(syncs.under_way.is_some());
        syncs.end().unwrap();
        syncs.count_written(&file, SYNC_BYTES - 1).unwrap();
        assert!(syncs.under_way.is_none(), "it counts anew");
    }

    #[test]
    fn a_failed_sync_fails_all_later_calls() {
        let mut syncs = Syncs::default();
        syncs.begin(pipe().1).unwrap();
        for _ in 0..2 {
            assert!(syncs.begin(tempfile::tempfile().unwrap()).is_err());
            assert!(syncs.end().is_err());
        }
    }

    #[test]
    fn a_snapshot_is_not_taken_before_all_of_it_is_synced() {
        let dir = tempfile::tempdir().unwrap();
        let store = SnapshotStore::open(dir.path().join("snapshots")).unwrap();
        let (_reader, file) = pipe();
        let whole = FileChecksum {
            bytes: 3,
            crc32c: crc32c::crc32c(b"abc"),
        };
        let receiver = |file| SnapshotReceiver {
            unfinished: store.begin().unwrap(),
            start: Vec::new(),
            body: Some(Body {
                manifest: Manifest::new([1; 16], b"marker", vec![whole]),
                number: 0,
                file: Some((file, FileChecksum::default())),
                syncs: Syncs::default(),
            }),
        };
        let mut unsynced = receiver(file);
        unsynced.write(b"abc").unwrap();
        assert!(Box::new(unsynced).finish().is_err());
        assert!(store.list().is_empty());
        let mut synced = receiver(tempfile::tempfile().unwrap());
        synced.write(b"abc").unwrap();
        assert!(Box::new(synced).finish().is_ok());
        assert!((store.list().len() == 1));
    }
}
