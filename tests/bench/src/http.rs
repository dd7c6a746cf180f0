//! Sends one blocking request on one connection, for waiting and for timing, not for load.
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Longer than a node lets a write wait.
const RESPONSE_MAX: Duration = Duration::from_secs(15);

/// Returns whether `path` returns 200. A starting node gives another response or none.
pub(crate) fn is_ok(address: SocketAddr, path: &str) -> bool {
    raw_response(address, "GET", path).is_ok_and(|response| response.starts_with("HTTP/1.0 200"))
}

/// Sends a request and returns the whole response, headers and body. With HTTP/1.0, it has no chunks.
pub(crate) fn raw_response(
    address: SocketAddr,
    method: &str,
    path: &str,
) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(RESPONSE_MAX))?;
    write!(
        stream,
        "{method} {path} HTTP/1.0\r\nhost: {address}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"
    )?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response)?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}
