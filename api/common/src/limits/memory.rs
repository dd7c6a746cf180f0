//! Derives the number of connections, and the memory of decoders, from the memory budget.
//!
//! A share of the budget is reserved for connections. Further ones may use what the caches and indexes leave free.
//! That is measured, because a connection needs between 30 and 115 kB, and most sites never fill their caches.
use std::io;
use std::sync::Once;

/// The estimate for a new connection with TLS, HTTP/2 and an event stream.
const CONNECTION_BYTES: usize = 48_000;
/// The estimate for the kernel's buffer of a connection that sends a video. The measurement does not include it. With
/// HTTP/1.1 and a client that does not read, Linux holds about 95 kB.
const SEND_BUFFER_BYTES: usize = 96_000;
/// The limits are in these parts of the budget. One part is reserved.
const PARTS: usize = 16;
/// Up to this many parts in use, the number of connections may grow.
const GROWTH_PARTS: usize = 14;
/// Up to this many, new connections may replace ended ones, whose memory the allocator may have kept.
const REPLACEMENT_PARTS: usize = 15;
/// Enough for a phone's photo.
const DECODER_BYTES_MIN: usize = 32 << 20;

/// The memory that this process may use.
#[derive(Clone, Copy, Debug)]
pub struct MemoryLimit {
    pub bytes: usize,
    /// Returns the bytes in use. It is called for each decoder, and when half of the reserved connections are open.
    pub measure: fn() -> io::Result<usize>,
}

impl MemoryLimit {
    pub const NONE: Self = Self {
        bytes: usize::MAX,
        measure: || Ok(0),
    };

    /// Returns the number of connections that are allowed whatever the memory in use.
    #[must_use]
    pub fn reserved_connections(&self) -> usize {
        self.bytes / PARTS / CONNECTION_BYTES
    }

    /// Returns how many connections the memory allows in all. `established` of them have already allocated theirs, and
    /// `peak` is the highest such number so far. `downloading` of them are sending a video.
    #[must_use]
    pub fn connections(&self, established: usize, peak: usize, downloading: usize) -> usize {
        let used = self.used().saturating_add(downloading * SEND_BUFFER_BYTES);
        let within = |parts: usize| {
            let free = (self.bytes / PARTS * parts).saturating_sub(used);
            established + free / CONNECTION_BYTES
        };
        let replaced = within(REPLACEMENT_PARTS).min(peak);
        let allowed = within(GROWTH_PARTS).max(replaced);
        allowed.max(self.reserved_connections())
    }

    /// Returns whether another event stream may join `open` ones. One connection can carry many.
    #[must_use]
    pub fn allows_stream(&self, open: usize) -> bool {
        open < self.reserved_connections() || self.used() < self.bytes / PARTS * REPLACEMENT_PARTS
    }

    /// Returns the memory for one of `decoders` child processes. Together they get half of what is free.
    #[must_use]
    pub fn decoder_bytes(&self, decoders: usize) -> usize {
        (self.free_bytes() / 2 / decoders).max(DECODER_BYTES_MIN)
    }

    /// Returns the part of the limit that this process does not use now.
    #[must_use]
    pub fn free_bytes(&self) -> usize {
        self.bytes.saturating_sub(self.used())
    }

    /// Returns the whole budget if the measurement fails, which leaves the reserved connections.
    fn used(&self) -> usize {
        static WARNED: Once = Once::new();
        (self.measure)().unwrap_or_else(|error| {
            WARNED.call_once(|| {
                tracing::warn!(%error, "cannot measure the memory, so only the reserved connections are accepted");
            });
            self.bytes
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 100 connections.
    const PART: usize = 100 * CONNECTION_BYTES;

    fn using<const USED: usize>() -> MemoryLimit {
        MemoryLimit {
            bytes: PARTS * PART,
            measure: || Ok(USED * PART),
        }
    }

    #[test]
    fn connections_get_their_reserve_and_the_free_memory() {
        assert_eq!(using::<4>().connections(0, 0, 0), 1_000);
        assert_eq!(using::<13>().connections(900, 900, 0), 1_000);
        assert_eq!(using::<14>().connections(1_000, 1_000, 0), 1_000);
        assert_eq!(using::<20>().connections(3, 1_000, 0), 100);
    }

    #[test]
    fn ended_connections_are_replaced_although_their_memory_was_not_returned() {
        assert_eq!(using::<14>().connections(500, 1_000, 0), 600);
        assert_eq!(using::<14>().connections(950, 1_000, 0), 1_000);
        assert_eq!(using::<15>().connections(500, 1_000, 0), 500);
    }

    #[test]
    fn without_a_measurement_only_the_reserve_is_allowed() {
        let limit = MemoryLimit {
            bytes: PARTS * PART,
            measure: || Err(io::ErrorKind::NotFound.into()),
        };
        assert_eq!(limit.connections(100, 100, 0), 100);
        assert!(!limit.allows_stream(100));
    }

    #[test]
    fn decoders_share_half_of_the_free_memory() {
        let limit = MemoryLimit {
            bytes: 1_000 << 20,
            measure: || Ok(200 << 20),
        };
        assert_eq!(limit.decoder_bytes(2), 200 << 20);
        assert_eq!(using::<20>().decoder_bytes(1), DECODER_BYTES_MIN);
    }

    #[test]
    fn streams_beyond_the_reserve_need_free_memory() {
        assert!(using::<14>().allows_stream(5_000));
        assert!(using::<15>().allows_stream(99));
        assert!(!using::<15>().allows_stream(100));
    }
}
