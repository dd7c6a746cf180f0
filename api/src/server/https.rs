//! HTTPS on the client port.
//!
//! The same port also serves plain HTTP: the first byte of a connection identifies the protocol. Health checks
//! therefore need no certificate. Other plain requests are redirected to `https://`.
use std::io;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::LOCATION;
use rustls::ServerConfig;
use rustls::crypto::ring;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use crate::http::address::{ConnectionInfo, Networks, Origin};
use crate::http::base_url::BaseUrl;
use crate::http::body::Drain;
use crate::server::certificate::{HttpsFiles, UnusableCertificate, UsedCertificate};
use crate::server::tls_socket::TlsSocket;

/// The first byte of each connection with TLS. No request of HTTP begins with it.
const TLS_HANDSHAKE: u8 = 0x16;
/// What balancers and supervisors ask without a certificate.
const CHECKS: [&str; 2] = ["/healthz", "/readyz"];

/// Terminates TLS with the latest usable certificate. Clones share it.
#[derive(Clone)]
pub struct Https {
    certificate: Arc<UsedCertificate>,
    acceptor: TlsAcceptor,
}

/// A new connection, after the handshake if it has one.
pub(crate) enum Opened {
    Plain(TcpStream),
    Secure(Box<TlsSocket>),
}

/// What [`send_on`] needs.
#[derive(Clone)]
pub(crate) struct PlainRequests {
    /// Their plain requests are served.
    pub(crate) proxies: Networks,
    pub(crate) drain: Drain,
}

impl Https {
    /// Reads the certificate. Returns `None` if the settings name none.
    ///
    /// # Errors
    /// When a file cannot be read, or the key does not belong to the certificate. The text says what to do.
    pub fn open(files: &HttpsFiles) -> Result<Option<Self>, UnusableCertificate> {
        let Some(certificate) = UsedCertificate::open(files)? else {
            return Ok(None);
        };
        let certificate = Arc::new(certificate);
        let mut config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("ring has ciphers for all versions of TLS")
            .with_no_client_auth()
            .with_cert_resolver(certificate.clone());
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Some(Self {
            certificate,
            acceptor: TlsAcceptor::from(Arc::new(config)),
        }))
    }

    /// Returns warnings for operators: the certificate expires soon, or a new one was rejected.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        self.certificate.warnings()
    }

    /// Takes new certificates from the files, for ever.
    pub(crate) async fn follow_files(self) {
        self.certificate.follow().await;
    }

    /// Finds out whether a new connection uses TLS, and then does the handshake. This takes as long as the client
    /// likes.
    pub(crate) async fn begin(&self, stream: TcpStream) -> io::Result<Opened> {
        let mut first = [0];
        stream.peek(&mut first).await?;
        if first != [TLS_HANDSHAKE] {
            return Ok(Opened::Plain(stream));
        }
        let stream = self.acceptor.accept(stream).await?;
        Ok(Opened::Secure(Box::new(TlsSocket::new(stream))))
    }
}

/// Sends plain requests on to `https://`, except health checks and those of trusted proxies.
pub(crate) async fn send_on(
    State(plain): State<PlainRequests>,
    request: Request,
    next: Next,
) -> Response {
    let (extensions, headers) = (request.extensions(), request.headers());
    let is_secure = extensions
        .get::<ConnectionInfo>()
        .is_none_or(|connection| connection.is_secure);
    let origin = Origin::of(extensions, headers, &plain.proxies);
    if is_secure || origin.is_proxied || CHECKS.contains(&request.uri().path()) {
        return next.run(request).await;
    }
    let secure = Origin {
        is_secure: true,
        ..origin
    };
    let answer = match BaseUrl::of_request(request.uri(), headers, &secure) {
        Some(base) => {
            let path = request.uri().path_and_query();
            let url = format!(
                "{}{}",
                base.as_str(),
                path.map_or("/", |path| path.as_str())
            );
            // Not a permanent one: browsers would remember it after HTTPS is turned off.
            (StatusCode::TEMPORARY_REDIRECT, [(LOCATION, url)]).into_response()
        }
        None => {
            let why = "this server requires HTTPS: begin the URL with https://\n";
            (StatusCode::BAD_REQUEST, why).into_response()
        }
    };
    let (head, body) = request.into_parts();
    plain.drain.leave(&head.headers, body);
    answer
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use axum::body::Body;
    use axum::{Router, middleware};
    use tokio::time::Instant;
    use tower::ServiceExt as _;

    use super::*;
    use crate::limits::connections::Usage;

    /// Asks from `peer` without TLS. Returns the status and where the answer leads.
    async fn ask(peer: &str, url: &str, host: Option<&str>) -> (u16, String) {
        let plain = PlainRequests {
            proxies: Networks::parse(&["10.0.0.0/8".to_owned()]).unwrap(),
            drain: Drain::default(),
        };
        let router: Router = Router::new()
            .fallback(|| async { "served" })
            .layer(middleware::from_fn_with_state(plain, send_on));
        let mut request = http::Request::post(url).body(Body::empty()).unwrap();
        if let Some(host) = host {
            let host = host.parse().unwrap();
            request.headers_mut().insert(http::header::HOST, host);
        }
        request.extensions_mut().insert(ConnectionInfo {
            address: SocketAddr::new(peer.parse().unwrap(), 5_000),
            here: None,
            round_trip: None,
            file_slot: None,
            usage: Arc::new(Usage::new(Instant::now())),
            is_secure: false,
        });
        let answer = router.oneshot(request).await.unwrap();
        let location = answer.headers().get(LOCATION);
        let location = location.map_or("", |url| url.to_str().unwrap());
        (answer.status().as_u16(), location.to_owned())
    }

    #[tokio::test]
    async fn plain_requests_are_sent_on_but_not_those_of_balancers() {
        let host = Some("yin.example:8080");
        let url = "/douyin/feed/?latest_time=1";
        let there = "https://yin.example:8080/douyin/feed/?latest_time=1";
        assert_eq!(ask("192.0.2.1", url, host).await, (307, there.to_owned()));
        for (peer, url, host, status) in [
            ("10.1.2.3", url, host, 200),
            ("192.0.2.1", "/readyz?for=reads", host, 200),
            ("192.0.2.1", "/healthz", None, 200),
            ("192.0.2.1", "/", None, 400),
        ] {
            let answer = ask(peer, url, host).await;
            assert_eq!(answer, (status, String::new()), "{peer} {url}");
        }
    }
}
