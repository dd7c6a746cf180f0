//! Sends raw bytes to a node's HTTP port and checks the response.
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio::time::timeout;

use crate::hostile::record::Record;

/// The most bytes that are read of an answer.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// Sends `bytes` from the address `from` on a new connection. Returns what came back within
/// `patience`. The answer may be incomplete, because the node may close at any time.
pub async fn exchange(
    from: Ipv4Addr,
    to: SocketAddr,
    bytes: &[u8],
    patience: Duration,
) -> BytesMut {
    let mut answer = BytesMut::new();
    let talk = async {
        let socket = TcpSocket::new_v4()?;
        socket.bind((from, 0).into())?;
        let mut stream = socket.connect(to).await?;
        // A node may refuse before everything is sent. Its answer can still be read.
        let _ = stream.write_all(bytes).await;
        while answer.len() < ANSWER_BYTES_MAX && stream.read_buf(&mut answer).await? > 0 {
            // An event stream has no end.
            if memchr::memmem::find(&answer, b"content-type: text/event-stream").is_some() {
                break;
            }
        }
        io::Result::Ok(())
    };
    // Other checks look whether the node is alive and serves other clients.
    let _ = timeout(patience, talk).await;
    answer
}

/// Records an answer. HTTP 500 is always a fault, because it means an error of the node.
pub fn judge(record: &Record, kind: &'static str, answer: &[u8]) {
    if answer.is_empty() {
        return;
    }
    record.answered(kind);
    let text = String::from_utf8_lossy(answer);
    if let Some(at) = text.find("HTTP/1.1 500") {
        let told: String = text[at..].chars().take(600).collect();
        record.fault(format!(
            "an input of {kind} got an unexpected response: {told}"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_nodes_own_mistake_is_a_fault() {
        let record = Record::default();
        for answer in ["", "HTTP/1.1 400 Bad Request\r\n\r\n", "HTTP/1.1 503 \r\n"] {
            judge(&record, "requests", answer.as_bytes());
        }
        assert_eq!(record.faults(), [""; 0]);
        // Also found after the answer to another request on the same connection.
        judge(
            &record,
            "requests",
            b"HTTP/1.1 200 OK\r\n\r\n{}HTTP/1.1 500 \r\n",
        );
        assert_eq!(record.faults().len(), 1);
    }
}
