//! HTTPS on the client port.
//!
//! The same port also serves plain HTTP: the first byte of a connection identifies the protocol. Health checks
//! therefore need no certificate. Other plain requests are redirected to `https://`.
use std::io;
use std::sync::Arc;

use api_common::http::address::{ConnectionInfo, Networks, Origin};
use api_common::http::base_url::BaseUrl;
use api_common::http::body::Drain;
use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use http::StatusCode;
use http::header::{LOCATION, REFRESH, RETRY_AFTER};
use rustls::ServerConfig;
use rustls::server::ResolvesServerCert;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use crate::server::certificate::acme::AcmeCertificate;
use crate::server::certificate::{HttpsFiles, UnusableCertificate, UsedCertificate};
use crate::server::health;
use crate::server::tls_socket::TlsSocket;

/// The first byte of each connection with TLS. No request of HTTP begins with it.
const TLS_HANDSHAKE: u8 = 0x16;
/// The unsent bytes that the kernel buffers for HTTP/2. After a swipe, the next response waits behind them. HTTP/1.1
/// closes the connection instead, and keeps a larger buffer, which costs less CPU time.
const HTTP2_UNSENT_BYTES: u32 = 16 << 10;
/// What balancers and supervisors ask without a certificate.
const CHECKS: [&str; 2] = ["/healthz", "/readyz"];
/// The path of an HTTP-01 challenge, up to its token.
const CHALLENGES: &str = "/.well-known/acme-challenge/";
const NO_CERTIFICATE: &str = "This site is waiting for its HTTPS certificate, which usually takes less than a \
    minute. This page reloads automatically.\nIf you operate the site and this persists, run `yin status`.\n";

/// Terminates TLS with the latest usable certificate. Clones share it.
#[derive(Clone)]
pub struct Https {
    source: Source,
    acceptor: TlsAcceptor,
}

#[derive(Clone)]
enum Source {
    Files(Arc<UsedCertificate>),
    Acme(Arc<AcmeCertificate>),
}

/// A new connection, after the handshake if it has one.
pub(crate) enum Opened {
    Plain(TcpStream),
    Secure(Box<TlsSocket>),
}

/// What [`send_on`] needs.
#[derive(Clone, Default)]
struct PlainRequests {
    /// Their plain requests are served.
    proxies: Networks,
    drain: Drain,
    acme: Option<Arc<AcmeCertificate>>,
    /// Replaces the base URL of the request in redirects.
    base: Option<BaseUrl>,
    /// Replaces the port in redirects, if the request names one.
    port: Option<u16>,
}

impl Https {
    /// Reads the certificate. Returns `None` if the settings name none.
    ///
    /// # Errors
    /// When a file cannot be read, or the key does not belong to the certificate. The message says what to do.
    pub fn open(files: &HttpsFiles) -> Result<Option<Self>, UnusableCertificate> {
        let certificate = UsedCertificate::open(files)?.map(Arc::new);
        Ok(certificate.map(|it| Self::new(it.clone(), Source::Files(it))))
    }

    /// Serves whatever is installed in `certificate`, and serves ACME challenges.
    #[must_use]
    pub fn automatic(certificate: Arc<AcmeCertificate>) -> Self {
        Self::new(certificate.clone(), Source::Acme(certificate))
    }

    fn new(resolver: Arc<dyn ResolvesServerCert>, source: Source) -> Self {
        let mut config =
            ServerConfig::builder_with_provider(Arc::new(super::certificate::crypto_provider()))
                .with_safe_default_protocol_versions()
                .expect("ring has ciphers for all versions of TLS")
                .with_no_client_auth()
                .with_cert_resolver(resolver);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Self {
            source,
            acceptor: TlsAcceptor::from(Arc::new(config)),
        }
    }

    /// Returns warnings for operators: the certificate expires soon, or a new one was rejected or not issued.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        match &self.source {
            Source::Files(certificate) => certificate.warnings(),
            Source::Acme(certificate) => certificate.warnings(),
        }
    }

    /// Returns the router for a second, plain port, which only serves challenges and redirects.
    ///
    /// Redirects lead to `public_url` if it uses HTTPS, and otherwise to the requested host. A port in the
    /// request is replaced by `port`; a request to port 80 leads to port 443.
    pub fn redirects(&self, public_url: Option<&str>, port: u16) -> Router {
        let public_url = public_url.filter(|url| url.starts_with("https://"));
        let plain = PlainRequests {
            base: public_url.and_then(|url| BaseUrl::parse(url).ok()),
            port: Some(port),
            acme: self.acme().cloned(),
            ..PlainRequests::default()
        };
        Router::new()
            .route("/healthz", get(health::healthz))
            .fallback(async || StatusCode::NOT_FOUND)
            .layer(middleware::from_fn_with_state(plain, send_on))
    }

    /// Adds challenges and redirects to the router of the client port.
    pub(crate) fn guard(&self, router: Router, proxies: &Networks) -> Router {
        let plain = PlainRequests {
            proxies: proxies.clone(),
            acme: self.acme().cloned(),
            ..PlainRequests::default()
        };
        router.layer(middleware::from_fn_with_state(plain, send_on))
    }

    fn acme(&self) -> Option<&Arc<AcmeCertificate>> {
        match &self.source {
            Source::Files(_) => None,
            Source::Acme(certificate) => Some(certificate),
        }
    }

    /// Takes new certificates from the files, if there are any, forever.
    pub(crate) async fn follow_files(self) {
        if let Source::Files(certificate) = self.source {
            certificate.follow().await;
        }
    }

    /// Finds out whether a new connection uses TLS, and then does the handshake. This takes as long as the client
    /// likes.
    pub(crate) async fn begin(&self, stream: TcpStream) -> io::Result<Opened> {
        let mut first = [0];
        stream.peek(&mut first).await?;
        if first != [TLS_HANDSHAKE] {
            return Ok(Opened::Plain(stream));
        }
        if let Some(acme) = self.acme()
            && !acme.arrives().await
        {
            return Err(io::Error::other("there is no HTTPS certificate yet"));
        }
        let stream = self.acceptor.accept(stream).await?;
        let (socket, session) = stream.get_ref();
        if session.alpn_protocol() == Some(b"h2")
            && let Err(error) =
                socket2::SockRef::from(socket).set_tcp_notsent_lowat(HTTP2_UNSENT_BYTES)
        {
            tracing::debug!(%error, "cannot set socket options");
        }
        Ok(Opened::Secure(Box::new(TlsSocket::new(stream))))
    }
}

/// Serves ACME challenges, and redirects other plain requests to `https://`, except health checks and those of
/// trusted proxies.
async fn send_on(State(plain): State<PlainRequests>, request: Request, next: Next) -> Response {
    let token = request.uri().path().strip_prefix(CHALLENGES);
    if let Some((acme, token)) = plain.acme.as_ref().zip(token) {
        return acme.challenge(token).await;
    }
    let extensions = request.extensions();
    let headers = request.headers();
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
    let response = match plain.target(BaseUrl::of_request(request.uri(), headers, &secure)) {
        _ if plain.acme.as_ref().is_some_and(|it| it.is_missing()) => {
            let again = [(REFRESH, "5"), (RETRY_AFTER, "5")];
            (StatusCode::SERVICE_UNAVAILABLE, again, NO_CERTIFICATE).into_response()
        }
        Some(base) => {
            let path = request.uri().path_and_query();
            let url = base + path.map_or("/", |path| path.as_str());
            // Not a permanent one: browsers would remember it after HTTPS is turned off.
            // As bytes, because a path may have unescaped UTF-8.
            (StatusCode::TEMPORARY_REDIRECT, [(LOCATION, url.as_bytes())]).into_response()
        }
        None => {
            let reason = "this server requires HTTPS: begin the URL with https://\n";
            (StatusCode::BAD_REQUEST, reason).into_response()
        }
    };
    let (head, body) = request.into_parts();
    plain.drain.leave(&head.headers, body);
    response
}

impl PlainRequests {
    /// Returns the base URL of the redirect for a request to `requested`.
    fn target(&self, requested: Option<BaseUrl>) -> Option<String> {
        if let Some(base) = &self.base {
            return Some(base.as_str().to_owned());
        }
        let requested = requested?;
        let parts = requested.as_str().rsplit_once(':');
        let parts = parts.filter(|(_, port)| port.parse::<u16>().is_ok());
        Some(match parts.zip(self.port) {
            Some(((host, _), port)) => format!("{host}:{port}"),
            None => requested.as_str().to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use api_common::limits::connections::Usage;
    use axum::body::Body;
    use tokio::time::Instant;
    use tower::ServiceExt as _;

    use super::*;

    /// Asks from `peer` without TLS. Returns the status and where the response leads.
    async fn plain_get(peer: &str, url: &str, host: Option<&str>) -> (u16, String) {
        let plain = PlainRequests {
            proxies: Networks::parse(&["10.0.0.0/8".to_owned()]).unwrap(),
            ..PlainRequests::default()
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
        let response = router.oneshot(request).await.unwrap();
        let location = response.headers().get(LOCATION);
        let location = location.map_or("", |url| str::from_utf8(url.as_bytes()).unwrap());
        (response.status().as_u16(), location.to_owned())
    }

    #[tokio::test]
    async fn plain_requests_are_sent_on_but_not_those_of_balancers() {
        let host = Some("yin.example:8080");
        let url = "/douyin/feed/?latest_time=1&name=猫";
        let there = "https://yin.example:8080/douyin/feed/?latest_time=1&name=猫";
        assert_eq!(
            plain_get("192.0.2.1", url, host).await,
            (307, there.to_owned())
        );
        for (peer, url, host, status) in [
            ("10.1.2.3", url, host, 200),
            ("192.0.2.1", "/readyz?for=reads", host, 200),
            ("192.0.2.1", "/healthz", None, 200),
            ("192.0.2.1", "/", None, 400),
        ] {
            let response = plain_get(peer, url, host).await;
            assert_eq!(response, (status, String::new()), "{peer} {url}");
        }
    }
}
