//! A TLS connection that sends several HTTP/2 frames with one system call.
//!
//! The h2 crate (0.4) flushes after each data frame, and browsers limit frames to 16 KiB. Those calls were half of
//! the CPU time of sending video.
use std::io::{self, IoSlice, Write as _};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

/// The maximum payload of a TLS record, and by default of an HTTP/2 frame.
const RECORD_BYTES: usize = 16 << 10;
/// The most that one system call sends. A connection buffers as much when its client does not read.
const RECORDS_MAX: usize = 3;
/// Room for the headers of the frames and their records.
const HEADER_BYTES: usize = 256;

pub(crate) struct TlsSocket {
    stream: TlsStream<TcpStream>,
    is_http2: bool,
    /// The frames that were encrypted since the last attempt to send.
    held: usize,
    /// Whether the last call held a frame back.
    skips_flush: bool,
}

impl TlsSocket {
    pub(crate) fn new(mut stream: TlsStream<TcpStream>) -> Self {
        let connection = stream.get_mut().1;
        let is_http2 = connection.alpn_protocol() == Some(b"h2");
        let headers = if is_http2 { HEADER_BYTES } else { 0 };
        connection.set_buffer_limit(Some(RECORDS_MAX * RECORD_BYTES + headers));
        Self {
            stream,
            is_http2,
            held: 0,
            skips_flush: false,
        }
    }
}

impl AsyncWrite for TlsSocket {
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes: usize = buffers.iter().map(|buffer| buffer.len()).sum();
        // A short frame is the end of its response or of a part of it, so nothing may follow.
        if self.is_http2 && bytes >= RECORD_BYTES && self.held + 1 < RECORDS_MAX {
            let written = self.stream.get_mut().1.writer().write_vectored(buffers)?;
            if written > 0 {
                self.held += 1;
                self.skips_flush = true;
                return Poll::Ready(Ok(written));
            }
        }
        self.held = 0;
        self.skips_flush = false;
        Pin::new(&mut self.stream).poll_write_vectored(context, buffers)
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
        // If no frame follows, h2 flushes a second time. The test below depends on that.
        if std::mem::take(&mut self.skips_flush) {
            return Poll::Ready(Ok(()));
        }
        self.held = 0;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl AsyncRead for TlsSocket {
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
    use std::time::Duration;

    use api_common::options::Options;
    use axum::body::Body;
    use axum::extract::Path;
    use axum::{Router, routing};
    use futures_util::{StreamExt as _, stream};

    use super::*;
    use crate::server::certificate::HttpsFiles;
    use crate::{Bounds, Https};

    #[tokio::test]
    async fn frames_are_sent_although_no_other_follows() {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
        let files = HttpsFiles {
            certificate_file: Some(file.path().to_owned()),
            key_file: None,
        };
        let bounds = Bounds::new(&Options::default(), 9, Duration::ZERO).unwrap();
        let bounds = bounds.with_https(Https::open(&files).unwrap());
        let respond = async |Path(bytes): Path<usize>| {
            let sent = stream::iter([io::Result::Ok(vec![7; bytes])]);
            Body::from_stream(sent.chain(stream::pending()))
        };
        let router = Router::new().route("/{bytes}", routing::get(respond));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(crate::serve(
            listener,
            router,
            std::future::pending(),
            bounds,
        ));

        harness::client::provide_tls();
        let client = reqwest::Client::builder().http2_prior_knowledge();
        let client = client.tls_danger_accept_invalid_certs(true);
        let client = client.timeout(Duration::from_secs(10)).build().unwrap();
        for bytes in [1, 2, 3, 4, 200].map(|frames| frames * RECORD_BYTES) {
            let request = client.get(format!("https://{address}/{bytes}"));
            let mut response = request.send().await.unwrap();
            let mut left = bytes;
            while left > 0 {
                left -= response.chunk().await.unwrap().unwrap().len();
            }
        }
    }
}
