//! Sends raw bytes to a node's HTTP port and checks the response.
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio::time::timeout;

use crate::fuzz::record::Record;

/// The maximum number of bytes that are read of a response.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// Sends `bytes` from the address `from` on a new connection. Returns what came back within
/// `timeout`. The response may be incomplete, because the node may close at any time.
pub async fn exchange(
    from: Ipv4Addr,
    to: SocketAddr,
    bytes: &[u8],
    time_limit: Duration,
) -> BytesMut {
    let mut response = BytesMut::new();
    let talk = async {
        let socket = TcpSocket::new_v4()?;
        socket.bind((from, 0).into())?;
        let mut stream = socket.connect(to).await?;
        // A node may reject before everything is sent. Its response can still be read.
        let _ = stream.write_all(bytes).await;
        while response.len() < RESPONSE_BYTES_MAX && stream.read_buf(&mut response).await? > 0 {
            // An event stream has no end.
            if memchr::memmem::find(&response, b"content-type: text/event-stream").is_some() {
                break;
            }
        }
        io::Result::Ok(())
    };
    // Other checks look whether the node is alive and serves other clients.
    let _ = timeout(time_limit, talk).await;
    response
}

/// Records a response. HTTP 500 is always a fault, because it means an error of the node.
pub fn evaluate(record: &Record, kind: &'static str, response: &[u8]) {
    if response.is_empty() {
        return;
    }
    record.record_response(kind);
    let text = String::from_utf8_lossy(response);
    if let Some(at) = text.find("HTTP/1.1 500") {
        let reported: String = text[at..].chars().take(600).collect();
        record.fault(format!(
            "an input of {kind} got an unexpected response: {reported}"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_nodes_own_mistake_is_a_fault() {
        let record = Record::default();
        for response in ["", "HTTP/1.1 400 Bad Request\r\n\r\n", "HTTP/1.1 503 \r\n"] {
            evaluate(&record, "requests", response.as_bytes());
        }
        assert_eq!(record.faults(), [""; 0]);
        // Also found after the response to another request on the same connection.
        evaluate(
            &record,
            "requests",
            b"HTTP/1.1 200 OK\r\n\r\n{}HTTP/1.1 500 \r\n",
        );
        assert_eq!(record.faults().len(), 1);
    }
}
