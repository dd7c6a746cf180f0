//! Unfinished uploads on this disk. Each file is deleted when its handle is dropped.
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use sha2::{Digest, Sha256};
use tempfile::{NamedTempFile, TempPath};
use tokio::fs::File;
use tokio::io::{AsyncWriteExt, BufWriter};

const BUFFER_BYTES: usize = 256 << 10;

/// The directory of unfinished uploads.
#[derive(Clone, Debug)]
pub(crate) struct Spool(PathBuf);

impl Spool {
    /// Creates the directory, or deletes the uploads that a crash left there.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        std::fs::create_dir_all(path)?;
        for entry in std::fs::read_dir(path)? {
            let entry = entry?;
            if is_spooled(&entry.file_name().to_string_lossy()) {
                std::fs::remove_file(entry.path())?;
            }
        }
        // A child process in another directory gets these paths.
        Ok(Self(path.canonicalize()?))
    }

    pub(crate) fn create(&self) -> io::Result<SpoolWriter> {
        let (file, path) = self.new_file()?.into_parts();
        Ok(SpoolWriter {
            file: BufWriter::with_capacity(BUFFER_BYTES, File::from_std(file)),
            path,
            hash: Sha256::new(),
            bytes: 0,
        })
    }

    /// A file for another process to write to, deleted when the path is dropped.
    pub(crate) fn scratch(&self) -> io::Result<TempPath> {
        Ok(self.new_file()?.into_temp_path())
    }

    fn new_file(&self) -> io::Result<NamedTempFile> {
        tempfile::Builder::new()
            .suffix(&format!(".{EXTENSION}"))
            .tempfile_in(&self.0)
    }
}

const EXTENSION: &str = "upload";

/// Returns whether a file belongs to the spool. `media` names its temporary files by adding extensions to the name of
/// its output.
fn is_spooled(name: &str) -> bool {
    name.split('.').skip(1).any(|it| it == EXTENSION)
}

pub(crate) struct SpoolWriter {
    file: BufWriter<File>,
    path: TempPath,
    hash: Sha256,
    bytes: u64,
}

impl SpoolWriter {
    pub(crate) async fn write(&mut self, chunk: &Bytes) -> io::Result<()> {
        self.hash.update(chunk);
        self.bytes += chunk.len() as u64;
        self.file.write_all(chunk).await
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) async fn finish(mut self) -> io::Result<SpooledFile> {
        self.file.flush().await?;
        Ok(SpooledFile {
            path: self.path,
            sha256: self.hash.finalize().into(),
        })
    }
}

/// A file that was received whole.
#[derive(Debug)]
pub(crate) struct SpooledFile {
    pub(crate) path: TempPath,
    pub(crate) sha256: [u8; 32],
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn spooled_bytes_are_counted_hashed_and_removed() {
        let directory = tempfile::tempdir().unwrap();
        let spool = Spool::open(directory.path()).unwrap();
        let mut incoming = spool.create().unwrap();
        incoming
            .write(&Bytes::from_static(b"hello "))
            .await
            .unwrap();
        incoming.write(&Bytes::from_static(b"world")).await.unwrap();
        assert_eq!(incoming.bytes(), 11);
        let received = incoming.finish().await.unwrap();
        assert_eq!(std::fs::read(&received.path).unwrap(), b"hello world");
        let expected: [u8; 32] = Sha256::digest(b"hello world").into();
        assert_eq!(received.sha256, expected);
        drop(received);
        drop(spool.create().unwrap());
        drop(spool.scratch().unwrap());
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn files_left_by_a_crash_are_removed_and_nothing_else() {
        let directory = tempfile::tempdir().unwrap();
        let scratch = Spool::open(directory.path()).unwrap().scratch().unwrap();
        let scratch = scratch.keep().unwrap();
        for extension in ["cube", "own", "other", "other.source"] {
            std::fs::write(scratch.with_added_extension(extension), "x").unwrap();
        }
        let kept = ["b.keep", "holiday.mp4", "upload.mp4"];
        for name in kept {
            std::fs::write(directory.path().join(name), "x").unwrap();
        }
        Spool::open(directory.path()).unwrap();
        let entries = std::fs::read_dir(directory.path()).unwrap();
        let mut left: Vec<_> = entries.map(|it| it.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, kept);
    }
}
