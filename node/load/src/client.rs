//! A minimal keep-alive HTTP/1.1 client. It must use little CPU time, because it may share CPUs with the servers.
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::{ACCEPT_ENCODING, AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{HeaderName, HeaderValue, Method, Request};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::error::LoadError;
use crate::rng::Rng;

/// Longer than any deadline of a server.
pub const RESPONSE_MAX: Duration = Duration::from_secs(60);

/// The client's position in the log (`docs/concepts/consistency.md`).
const POSITION: HeaderName = HeaderName::from_static("x-yin-session");
const CONSISTENCY: HeaderName = HeaderName::from_static("x-yin-consistency");

/// What Chromium and Firefox accept.
const BROWSER_ENCODINGS: &str = "gzip, deflate, br, zstd";

/// `status_code` comes first in a response, so only this many bytes are kept to find it.
const HEAD_BYTES: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Tried in this order.
    addresses: Vec<SocketAddr>,
    host: HeaderValue,
}

impl Node {
    /// Reads `http://host:port`, with or without a trailing slash.
    pub fn parse(url: &str) -> Result<Self, String> {
        let rest = url
            .strip_prefix("http://")
            .ok_or_else(|| format!("`{url}`: expected http://host:port; HTTPS is not supported"))?;
        let authority = rest.trim_end_matches('/');
        if authority.is_empty() || authority.contains('/') {
            return Err(format!(
                "`{url}`: expected http://host:port, without a path"
            ));
        }
        let has_port = authority
            .rsplit_once(':')
            .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let place = if has_port {
            authority.to_owned()
        } else {
            format!("{authority}:80")
        };
        let addresses = place
            .to_socket_addrs()
            .map_err(|error| format!("`{url}`: {error}"))?
            .collect();
        let host = HeaderValue::try_from(authority).map_err(|error| format!("`{url}`: {error}"))?;
        Ok(Self { addresses, host })
    }

    pub fn at(address: SocketAddr) -> Self {
        let host = HeaderValue::try_from(address.to_string()).expect("an address is a header");
        let addresses = vec![address];
        Self { addresses, host }
    }
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// The server's default for this kind of request.
    Default,
    /// At least as recent as this client's previous response.
    Position,
    /// The local state of the node that receives the request.
    Local,
    /// Linearizable: everything that is committed.
    Linearizable,
}

#[derive(Clone, Debug)]
pub struct ApiRequest {
    pub method: Method,
    /// Path and query, percent-encoded.
    pub path: String,
    pub fresh: Consistency,
    pub authorization: Option<HeaderValue>,
    pub content_type: Option<HeaderValue>,
    pub body: Bytes,
    /// Whether the response follows the Douyin contract, so that its `status_code` must be 0.
    pub is_contract: bool,
    /// Whether the caller needs the response body.
    pub is_kept: bool,
    /// Whether the request accepts the encodings that browsers do. The response is not decompressed.
    pub accepts_compression: bool,
}

impl ApiRequest {
    pub fn get(path: String) -> Self {
        Self {
            method: Method::GET,
            path,
            fresh: Consistency::Default,
            authorization: None,
            content_type: None,
            body: Bytes::new(),
            is_contract: true,
            is_kept: false,
            accepts_compression: false,
        }
    }

    pub fn post(path: String) -> Self {
        Self {
            method: Method::POST,
            ..Self::get(path)
        }
    }

    #[must_use]
    pub fn fresh(mut self, fresh: Consistency) -> Self {
        self.fresh = fresh;
        self
    }

    #[must_use]
    pub fn kept(mut self) -> Self {
        self.is_kept = true;
        self
    }

    /// For requests outside the Douyin contract: only the HTTP status decides about success.
    #[must_use]
    pub fn plain(mut self) -> Self {
        self.is_contract = false;
        self
    }
}

/// A user of the API: a connection and what the client remembers between requests.
pub struct Client {
    pub index: usize,
    pub rng: Rng,
    /// Time stamp of the last chat message seen.
    pub last_message: i64,
    /// A second client at another node, for scenarios with two sides.
    pub other: Option<Box<Client>>,
    node: Node,
    position: Option<HeaderValue>,
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl Client {
    pub fn new(index: usize, node: Node, seed: u64) -> Self {
        Self {
            index,
            rng: Rng::new(seed ^ (index as u64).wrapping_mul(0x5851_f42d_4c95_7f2d)),
            last_message: 0,
            other: None,
            node,
            position: None,
            sender: None,
        }
    }

    /// Connects, unless the connection is already open.
    ///
    /// # Errors
    /// [`LoadError::Broken`] when the connection cannot be made.
    pub async fn connect(&mut self) -> Result<(), LoadError> {
        if self
            .sender
            .as_ref()
            .is_some_and(|sender| !sender.is_closed())
        {
            return Ok(());
        }
        let stream = TcpStream::connect(&self.node.addresses[..])
            .await
            .map_err(broken)?;
        stream.set_nodelay(true).map_err(broken)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(broken)?;
        // When the connection ends, `sender` returns the error to the waiting request.
        tokio::spawn(async move { drop(connection.await) });
        self.sender = Some(sender);
        Ok(())
    }

    /// Sends one request and reads the whole response. Returns its body if `is_kept` is set.
    ///
    /// # Errors
    /// Every outcome other than a full success; see [`LoadError`].
    pub async fn send(&mut self, request: ApiRequest) -> Result<Bytes, LoadError> {
        let responded = match timeout(RESPONSE_MAX, self.exchange(request)).await {
            Ok(responded) => responded,
            Err(_) => Err(LoadError::Late),
        };
        if matches!(responded, Err(LoadError::Broken(_) | LoadError::Late)) {
            // Otherwise a late response would be taken for the response to the next request.
            self.sender = None;
        }
        responded
    }

    async fn exchange(&mut self, query: ApiRequest) -> Result<Bytes, LoadError> {
        self.connect().await?;
        let is_contract = query.is_contract;
        let is_kept = query.is_kept;
        let request = self.request(query)?;
        let sender = self.sender.as_mut().expect("just connected");
        sender.ready().await.map_err(broken)?;
        let mut response = sender.send_request(request).await.map_err(broken)?;
        let status = response.status();
        if let Some(position) = response.headers_mut().remove(POSITION) {
            self.position = Some(position);
        }
        let mut head = [0; HEAD_BYTES];
        let mut head_bytes = 0;
        let mut kept = BytesMut::new();
        let mut body = response.into_body();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(broken)?;
            let Some(data) = frame.data_ref() else {
                continue;
            };
            let part = data.len().min(HEAD_BYTES - head_bytes);
            head[head_bytes..head_bytes + part].copy_from_slice(&data[..part]);
            head_bytes += part;
            if is_kept {
                kept.extend_from_slice(data);
            }
        }
        if !status.is_success() {
            return Err(LoadError::Http(status.as_u16()));
        }
        if is_contract {
            match status_code(&head[..head_bytes]) {
                Some(0) => {}
                Some(code) => return Err(LoadError::Code(code)),
                None => return Err(LoadError::Wrong("status_code is not the first field")),
            }
        }
        Ok(kept.freeze())
    }

    fn request(&self, query: ApiRequest) -> Result<Request<Full<Bytes>>, LoadError> {
        let mut request = Request::builder()
            .method(query.method)
            .uri(query.path)
            .header(HOST, self.node.host.clone());
        if let Some(authorization) = query.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some(content_type) = query.content_type {
            request = request.header(CONTENT_TYPE, content_type);
        }
        if query.accepts_compression {
            request = request.header(ACCEPT_ENCODING, HeaderValue::from_static(BROWSER_ENCODINGS));
        }
        let level = match query.fresh {
            Consistency::Default => None,
            Consistency::Position => self.position.clone().map(|seen| (POSITION, seen)),
            Consistency::Local => Some((CONSISTENCY, HeaderValue::from_static("local"))),
            Consistency::Linearizable => {
                Some((CONSISTENCY, HeaderValue::from_static("linearizable")))
            }
        };
        if let Some((name, value)) = level {
            request = request.header(name, value);
        }
        request.body(Full::new(query.body)).map_err(broken)
    }
}

fn broken(error: impl std::error::Error) -> LoadError {
    // The source says more than hyper's own message.
    let cause = error.source().map(|cause| format!(": {cause}"));
    LoadError::Broken(format!("{error}{}", cause.unwrap_or_default()))
}

/// Returns the number after `"status_code":`, with which every response of the contract begins.
fn status_code(head: &[u8]) -> Option<i64> {
    let rest = head.strip_prefix(br#"{"status_code":"#)?;
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    std::str::from_utf8(&rest[..digits]).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_is_read_from_the_front() {
        assert_eq!(status_code(br#"{"status_code":0,"status_msg"#), Some(0));
        assert_eq!(status_code(br#"{"status_code":1009}"#), Some(1_009));
        assert_eq!(status_code(br#"{"other":0}"#), None);
        assert_eq!(status_code(b""), None);
    }

    #[test]
    fn unusable_urls_are_named() {
        let node = Node::parse("http://127.0.0.1:8080/").unwrap();
        assert_eq!(node, Node::at("127.0.0.1:8080".parse().unwrap()));
        for bad in ["https://a:1", "127.0.0.1:80", "http://", "http://a:1/b"] {
            assert!(Node::parse(bad).unwrap_err().contains(bad), "{bad}");
        }
    }
}
