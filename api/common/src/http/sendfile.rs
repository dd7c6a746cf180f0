//! Sends cached slices with `sendfile` over plain HTTP/1.1, underneath hyper.
//!
//! hyper accepts only bytes, so a slice's file is mapped and passed as a frame of the body. For a socket with
//! vectored writes, hyper's HTTP/1 server hands frames on without reading them. [`PlainSocket`] recognises the
//! mapping's addresses, and sends that range from the file instead.
//!
//! **No code may read the mapping**: a disk error would raise SIGBUS. TLS and HTTP/2 read their frames, so they
//! never get one.
#![allow(
    unsafe_code,
    reason = "mapping a file and mincore have no safe interface"
)]
use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use memmap2::{Mmap, MmapOptions};
use parking_lot::Mutex;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

/// The maximum size of a mapped file.
pub const MAPPED_BYTES_MAX: usize = 512 << 10;
/// How long pages that were in memory are assumed to stay there.
const RESIDENT_FOR: Duration = Duration::from_secs(1);
const RELOAD_TIMEOUT: Duration = Duration::from_secs(10);
const PAGES_MAX: usize = MAPPED_BYTES_MAX / 4_096;

/// An open slice, and the addresses that stand for it.
#[derive(Debug)]
pub struct MappedSlice {
    file: File,
    map: Mmap,
    opened: Instant,
}

impl MappedSlice {
    /// Maps the first `bytes` of `file`, at most a slice. Does not access the disk.
    pub fn new(file: File, bytes: usize) -> io::Result<Self> {
        if file.metadata()?.len() < bytes as u64 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        // SAFETY: cache files are written once, before they are opened here, and the mapping is never read.
        let map = unsafe {
            MmapOptions::new()
                .len(bytes.min(MAPPED_BYTES_MAX))
                .map(&file)
        }?;
        let opened = Instant::now();
        Ok(Self { file, map, opened })
    }

    /// For tests of a server: returns a slice of `sent` as after a long pause. Its mapping belongs to `scratch`, which is
    /// truncated, so reading it raises SIGBUS. Both files must have [`MAPPED_BYTES_MAX`] bytes.
    #[doc(hidden)]
    pub fn with_unreadable_mapping(scratch: File, sent: File) -> io::Result<Self> {
        let mut slice = Self::new(scratch, MAPPED_BYTES_MAX)?;
        slice.opened -= 2 * RESIDENT_FOR;
        slice.file.set_len(0)?;
        slice.file = sent;
        Ok(slice)
    }

    /// Returns whether all pages are in the page cache, so that `sendfile` will not wait for the disk.
    pub fn is_resident(&self) -> bool {
        let mut pages = [1_u8; PAGES_MAX];
        let start = self.map.as_ptr().cast_mut().cast();
        // SAFETY: the range is mapped. The kernel writes one byte per page, and no page is smaller than 4 KiB.
        let result = unsafe { libc::mincore(start, self.map.len(), pages.as_mut_ptr()) };
        result == 0 && pages.iter().all(|page| page & 1 == 1)
    }

    /// Reads the file into the page cache. Blocks.
    pub fn load(&self) -> io::Result<()> {
        self.file.read_exact_at(&mut vec![0; self.map.len()], 0)
    }

    /// Returns the file offset that `buffer` stands for, if it is part of this mapping.
    fn offset_of(&self, buffer: &[u8]) -> Option<u64> {
        let offset = buffer.as_ptr().addr().checked_sub(self.map.as_ptr().addr());
        offset.filter(|it| *it < self.map.len()).map(|it| it as u64)
    }
}

struct Frame(Arc<MappedSlice>, FileSlot);

impl AsRef<[u8]> for Frame {
    fn as_ref(&self) -> &[u8] {
        &self.0.map
    }
}

impl Drop for Frame {
    fn drop(&mut self) {
        *self.1.0.lock() = None;
    }
}

/// The slice that a connection is sending. There is at most one, which bounds the open files.
#[derive(Clone, Debug, Default)]
pub struct FileSlot(Arc<Mutex<Option<Arc<MappedSlice>>>>);

impl FileSlot {
    pub fn is_free(&self) -> bool {
        self.0.lock().is_none()
    }

    /// Returns a frame that the connection sends from the file. It occupies the slot until it is dropped.
    pub fn frame(&self, slice: Arc<MappedSlice>, range: Range<usize>) -> Bytes {
        *self.0.lock() = Some(Arc::clone(&slice));
        Bytes::from_owner(Frame(slice, self.clone())).slice(range)
    }
}

/// A connection without TLS.
pub struct PlainSocket {
    stream: TcpStream,
    slot: FileSlot,
    /// Reloads the pages of a slice that were reclaimed while the player was paused.
    loading: Option<JoinHandle<io::Result<()>>>,
}

impl PlainSocket {
    pub fn new(stream: TcpStream, slot: FileSlot) -> Self {
        Self {
            stream,
            slot,
            loading: None,
        }
    }

    fn poll_resident(
        &mut self,
        context: &mut Context<'_>,
        slice: &Arc<MappedSlice>,
    ) -> Poll<io::Result<()>> {
        if self.loading.is_none() && slice.opened.elapsed() > RESIDENT_FOR && !slice.is_resident() {
            let slice = Arc::clone(slice);
            self.loading = Some(tokio::spawn(reload(slice)));
        }
        let Some(loading) = &mut self.loading else {
            return Poll::Ready(Ok(()));
        };
        let loaded = ready!(Pin::new(loading).poll(context));
        self.loading = None;
        Poll::Ready(loaded?)
    }
}

/// Reads `slice` into the page cache. A disk that hangs must not occupy the blocking threads, which Raft needs too.
async fn reload(slice: Arc<MappedSlice>) -> io::Result<()> {
    static THREADS: Semaphore = Semaphore::const_new(16);
    let loaded = async {
        let thread = THREADS.acquire().await;
        let load = move || {
            let _thread = thread;
            slice.load()
        };
        tokio::task::spawn_blocking(load).await?
    };
    tokio::time::timeout(RELOAD_TIMEOUT, loaded).await?
}

impl AsyncWrite for PlainSocket {
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let slice = self.slot.0.lock().clone();
        let found = slice.and_then(|slice| {
            let mut buffers = buffers.iter().enumerate();
            let found = buffers.find_map(|(at, buffer)| Some((at, slice.offset_of(buffer)?)));
            found.map(|(at, offset)| (slice, at, offset))
        });
        let Some((slice, at, mut offset)) = found else {
            return Pin::new(&mut self.stream).poll_write_vectored(context, buffers);
        };
        let has_head = buffers[..at].iter().any(|buffer| !buffer.is_empty());
        loop {
            ready!(self.stream.poll_write_ready(context))?;
            ready!(self.poll_resident(context, &slice))?;
            let stream = &self.stream;
            let sent = stream.try_io(Interest::WRITABLE, || {
                if has_head {
                    let flags = libc::MSG_MORE | libc::MSG_NOSIGNAL;
                    return SockRef::from(stream).send_vectored_with_flags(&buffers[..at], flags);
                }
                let offset = Some(&mut offset);
                let bytes = buffers[at].len();
                Ok(rustix::fs::sendfile(stream, &slice.file, offset, bytes)?)
            });
            match sent {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                sent => return Poll::Ready(sent),
            }
        }
    }

    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(buffer)])
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl AsyncRead for PlainSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn file_of(byte: u8) -> File {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&vec![byte; MAPPED_BYTES_MAX], 0).unwrap();
        file
    }

    #[test]
    fn missing_pages_are_detected_without_reading_them() {
        let slice = MappedSlice::new(file_of(1), MAPPED_BYTES_MAX).unwrap();
        assert!(slice.is_resident());
        slice.file.set_len(0).unwrap();
        assert!(!slice.is_resident());
        assert!(slice.load().is_err());
        assert!(MappedSlice::new(slice.file, MAPPED_BYTES_MAX).is_err());
    }
}
