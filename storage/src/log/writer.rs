//! The log's writer thread. It drains the queue with one write and one sync per batch.
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::frame::{self, FrameKind, RecordBatch};
use super::index::Location;
use super::recover::{ActiveSegment, LastIndexes};
use super::segment_file::{self, LogSummary, SegmentHeader};
use super::segment_pool::PreparedFile;
use super::shared::{LogRecord, QueuedRecord, SharedLog, SyncedEntries};
use super::synced_file::SyncedFile;
use crate::directory_owner::DirectoryOwner;

/// The smallest unit in which the system reads and writes files.
const PAGE_BYTES: u64 = 4096;

/// The writer's data about the end of the log.
pub(super) struct LogWriter {
    pub(super) shared: Arc<SharedLog>,
    pub(super) owner: DirectoryOwner,
    pub(super) file: Arc<File>,
    pub(super) active: ActiveSegment,
    pub(super) synced_file: SyncedFile,
    pub(super) last_indexes: LastIndexes,
    /// The first frame of the next segment.
    pub(super) summary: LogSummary,
    pub(super) buffer: Vec<u8>,
}

impl LogWriter {
    /// Writes until the log is closed or a write fails.
    pub(super) fn run(mut self) {
        let _guard = FailOnPanic(Arc::clone(&self.shared));
        while let Some(records) = self.shared.next_records() {
            match self.write(&records) {
                Ok(synced) => self.shared.complete(records, synced),
                Err(error) => {
                    self.shared.fail(&error, records);
                    break;
                }
            }
        }
        if let Err(error) = self.synced_file.sync() {
            tracing::warn!(%error, "the record of the synced position may be lost in a power failure");
        }
    }

    /// Writes and syncs `records`. This may fill several segments.
    fn write(&mut self, records: &[QueuedRecord]) -> io::Result<SyncedEntries> {
        let mut synced = SyncedEntries::default();
        let mut batch = self.begin_batch();
        for queued in records {
            match &queued.record {
                LogRecord::Append { number, entries } => {
                    for (index, entry) in entries {
                        let offset = self.push(&mut batch, FrameKind::Entry, *index, entry)?;
                        let location = Location {
                            segment: self.active.sequence,
                            offset,
                            payload_bytes: u32::try_from(entry.len())
                                .expect("entries are bounded when they are taken in"),
                        };
                        synced.entries.push((*index, *number, location));
                        self.last_indexes.entry(self.active.sequence, *index);
                        self.summary.next = Some(index + 1);
                    }
                }
                LogRecord::Vote(vote) => {
                    self.push(&mut batch, FrameKind::Vote, 0, vote)?;
                    self.summary.vote = Some(vote.to_vec());
                }
                LogRecord::Committed(committed) => {
                    self.push(&mut batch, FrameKind::Committed, 0, committed)?;
                    self.summary.committed = Some(committed.to_vec());
                }
                LogRecord::Truncate(index) => {
                    self.push(&mut batch, FrameKind::Truncate, *index, &[])?;
                    self.last_indexes.truncate_from(*index);
                    self.summary.next = self.summary.next.map(|next| next.min(*index));
                }
                LogRecord::Purge { index, marker } => self.purge(&mut batch, *index, marker)?,
                LogRecord::Seal => self.roll(&mut batch, 0, true)?,
            }
        }
        self.flush(batch)?;
        synced.base = self.summary.base;
        Ok(synced)
    }

    fn purge(&mut self, batch: &mut RecordBatch, index: u64, marker: &[u8]) -> io::Result<()> {
        let base_bytes = size_of::<u64>();
        // A new segment may begin here, and the oldest needed segment depends on that. So this comes
        // first.
        self.make_space(batch, base_bytes + marker.len())?;
        let base = self.last_indexes.purge_to(index, self.active.sequence);
        let mut payload = Vec::with_capacity(base_bytes + marker.len());
        payload.extend_from_slice(&base.to_le_bytes());
        payload.extend_from_slice(marker);
        batch.push(FrameKind::Purge, index, &payload);
        self.summary.base = base;
        self.summary.purged = Some((index, marker.to_vec()));
        self.summary.next = self.summary.next.max(Some(index + 1));
        Ok(())
    }

    fn push(
        &mut self,
        batch: &mut RecordBatch,
        kind: FrameKind,
        index: u64,
        payload: &[u8],
    ) -> io::Result<u64> {
        self.make_space(batch, payload.len())?;
        Ok(batch.push(kind, index, payload))
    }

    /// Begins the next segment if this one has no space for the payload.
    fn make_space(&mut self, batch: &mut RecordBatch, payload_bytes: usize) -> io::Result<()> {
        let frame_bytes = frame::frame_bytes(payload_bytes) as u64;
        if batch.end() + frame_bytes <= self.active.capacity {
            return Ok(());
        }
        self.roll(batch, payload_bytes, false)
    }

    fn begin_batch(&mut self) -> RecordBatch {
        RecordBatch::new(
            std::mem::take(&mut self.buffer),
            self.active.sequence,
            self.active.end,
            self.active.next_batch,
        )
    }

    /// Writes and syncs one batch.
    fn flush(&mut self, mut batch: RecordBatch) -> io::Result<()> {
        let end = batch.end();
        let is_empty = batch.is_empty();
        batch.seal();
        self.buffer = batch.into_buffer();
        if is_empty {
            return Ok(());
        }
        let begun = Instant::now();
        // When only a part of a page is written and the page is not in memory, the system first reads
        // it from disk. Pages of reused or old segments are often not in memory. So the rest of the
        // page is written, too.
        let page_end = end.next_multiple_of(PAGE_BYTES).min(self.active.capacity);
        let padding = usize::try_from(page_end - end).expect("less than a page");
        self.buffer.resize(self.buffer.len() + padding, 0);
        self.file.write_all_at(&self.buffer, self.active.end)?;
        self.file.sync_data()?;
        self.active.end = end;
        self.active.next_batch += 1;
        self.synced_file.write(self.active.position())?;
        self.shared.syncs.fetch_add(1, Ordering::Relaxed);
        metrics::counter!("yin_log_syncs_total").increment(1);
        metrics::histogram!("yin_log_sync_seconds").record(begun.elapsed());
        self.shared.pool.report_fill(end, self.active.capacity);
        Ok(())
    }

    /// Syncs `batch`, and begins the next segment and a batch in it. With `is_seal`, its file is a new one.
    fn roll(
        &mut self,
        batch: &mut RecordBatch,
        payload_bytes: usize,
        is_seal: bool,
    ) -> io::Result<()> {
        let empty = RecordBatch::new(Vec::new(), 0, 0, 0);
        self.flush(std::mem::replace(batch, empty))?;
        let sequence = self.active.sequence + 1;
        let summary_batch = segment_file::summary_batch(&self.summary, sequence)?;
        let bytes_min = segment_file::bytes_needed(summary_batch.len(), payload_bytes);
        let PreparedFile { file, path, bytes } = if is_seal {
            self.shared.sealed_below.store(sequence, Ordering::Relaxed);
            self.shared.pool.start_afresh(bytes_min)?
        } else {
            self.shared.pool.take(self.active.capacity, bytes_min)?
        };
        let header = SegmentHeader {
            sequence,
            previous_end: self.active.end,
            owner: self.owner.clone(),
        };
        segment_file::activate(&self.shared.dir, &path, &file, &header, &summary_batch)?;
        self.active = ActiveSegment {
            sequence,
            end: segment_file::HEADER_BYTES as u64 + summary_batch.len() as u64,
            capacity: bytes,
            next_batch: 2,
        };
        self.synced_file.write(self.active.position())?;
        self.last_indexes.begin(sequence);
        self.file = Arc::new(file);
        *batch = self.begin_batch();
        let mut state = self.shared.lock();
        state.files.insert(sequence, Arc::clone(&self.file));
        Ok(())
    }
}

/// Ends the log if the writer thread panics. Otherwise its callers would wait forever.
struct FailOnPanic(Arc<SharedLog>);

impl Drop for FailOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let error = io::Error::other("the log writer thread terminated");
            self.0.fail(&error, Vec::new());
        }
    }
}
