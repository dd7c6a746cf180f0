//! Streams a ZIP archive as a response body, with backpressure. ZIP64 is used where it is needed.
//!
//! Sizes and checksums follow each entry's data. Sequential readers such as Java's `ZipInputStream` accept that
//! only for deflated entries, so media files are deflated too, at level 0.
use std::io::{self, Write};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::DeflateEncoder;
use futures_util::{Stream, StreamExt, TryStreamExt, future, stream};
use model::time::Timestamp;
use parking_lot::Mutex;
use rawzip::time::UtcDateTime;
use rawzip::{CompressionMethod, ZipArchiveWriter};
use tokio::sync::mpsc;

/// Output is passed to the connection once there is this much.
const CHUNK_BYTES: usize = 64 << 10;
/// The download is aborted if the client accepts no chunk for this long.
const SEND_TIMEOUT: Duration = Duration::from_secs(120);
/// A regular file that only its owner can read.
const FILE_MODE: u32 = 0o100_600;

/// An archive that is being sent. It holds one chunk, and about 150 bytes per entry for the central directory.
pub(super) struct Archive {
    zip: ZipArchiveWriter<Buffer>,
    buffer: Buffer,
    chunks: mpsc::Sender<Bytes>,
    modified: UtcDateTime,
}

/// Output that is not sent yet. Clones share it.
#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);

/// Returns a body with the entries that `fill` adds, dated `now`. `fill` runs in its own task, so that it ends
/// even if the client stops reading.
///
/// If `fill` fails or panics, the body fails and the archive lacks its central directory. Clients therefore see
/// a failed download, and readers reject what they received.
pub(super) fn body<F>(now: Timestamp, fill: impl FnOnce(Archive) -> F) -> Body
where
    F: Future<Output = io::Result<Archive>> + Send + 'static,
{
    let (chunks, mut receiver) = mpsc::channel(1);
    let buffer = Buffer::default();
    let connection = chunks.clone();
    let filled = fill(Archive {
        zip: ZipArchiveWriter::new(buffer.clone()),
        buffer,
        chunks,
        modified: UtcDateTime::from_unix((now.0 / 1_000).cast_signed()),
    });
    let task = tokio::spawn(async move {
        let Archive { zip, chunks, .. } = tokio::select! {
            biased;
            () = connection.closed() => return Ok(()),
            filled = filled => filled?,
        };
        zip.finish().map_err(io::Error::other)?.send(&chunks).await
    });
    let outcome = stream::once(async { task.await? });
    let failure = outcome.filter_map(|outcome| future::ready(outcome.err().map(Err)));
    let chunks = stream::poll_fn(move |context| receiver.poll_recv(context));
    Body::from_stream(chunks.map(Ok).chain(failure))
}

impl Archive {
    /// Adds a file.
    pub(super) async fn add(
        &mut self,
        path: &str,
        level: Compression,
        content: impl Stream<Item = io::Result<Bytes>>,
    ) -> io::Result<()> {
        let file = self.zip.new_file(path).last_modified(self.modified);
        let file = file.unix_permissions(FILE_MODE);
        let started = file.compression_method(CompressionMethod::DEFLATE).start();
        let (mut entry, config) = started.map_err(io::Error::other)?;
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, level));
        let mut content = pin!(content);
        while let Some(bytes) = content.try_next().await? {
            writer.write_all(&bytes)?;
            // Chunks end only inside entries: a sequential reader would accept an archive that ends between two.
            if self.buffer.0.lock().len() >= CHUNK_BYTES {
                self.buffer.send(&self.chunks).await?;
            }
        }
        let (encoder, descriptor) = writer.finish().map_err(io::Error::other)?;
        encoder.finish()?;
        entry.finish(descriptor).map_err(io::Error::other)?;
        Ok(())
    }

    /// Adds a small text file.
    pub(super) async fn add_text(&mut self, path: &str, text: String) -> io::Result<()> {
        let content = stream::iter([Ok(text.into())]);
        self.add(path, Compression::fast(), content).await
    }
}

impl Buffer {
    async fn send(&self, chunks: &mpsc::Sender<Bytes>) -> io::Result<()> {
        let chunk = std::mem::take(&mut *self.0.lock());
        let sent = chunks.send_timeout(chunk.into(), SEND_TIMEOUT).await;
        sent.map_err(|_| io::Error::other("the client stopped reading"))
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_stops_reading_ends_the_task_and_gets_an_error() {
        let (held, released) = tokio::sync::oneshot::channel::<()>();
        let body = body(Timestamp(0), |mut archive| async move {
            let _held = held;
            let endless = stream::repeat_with(|| Ok(vec![0; CHUNK_BYTES].into()));
            archive.add("a", Compression::none(), endless).await?;
            Ok(archive)
        });
        released.await.unwrap_err();
        let received: Vec<_> = body.into_data_stream().collect().await;
        assert!(matches!(received[..], [Ok(_), Err(_)]));
    }
}
