//! A buffer for several megabytes of a blob.
use std::io;

use bytes::Bytes;
use memmap2::MmapMut;

/// A buffer in pages of its own, which are freed with it. An allocator would keep them, separately for each thread.
pub struct Buffer {
    pages: MmapMut,
    filled: usize,
}

impl Buffer {
    /// Reserves `capacity` bytes. Only the filled ones take memory.
    ///
    /// # Errors
    /// If the system has no memory or address space left.
    pub fn new(capacity: usize) -> io::Result<Self> {
        MmapMut::map_anon(capacity).map(|pages| Self { pages, filled: 0 })
    }

    /// Returns the number of bytes that were appended.
    pub fn filled(&self) -> usize {
        self.filled
    }

    /// Appends as much as fits, and returns the rest.
    pub fn fill(&mut self, mut bytes: Bytes) -> Bytes {
        let free = &mut self.pages[self.filled..];
        let count = free.len().min(bytes.len());
        free[..count].copy_from_slice(&bytes[..count]);
        self.filled += count;
        bytes.split_off(count)
    }

    /// Returns the appended bytes without copying them.
    pub fn freeze(self) -> Bytes {
        Bytes::from_owner(self.pages).slice(..self.filled)
    }
}
