//! HTTPS on the client port. The connection limits also apply to it.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_common::options::Options;
use axum::Router;
use axum::routing::get;
use reqwest::redirect::Policy;
use reqwest::{ClientBuilder, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::support::node::{TIMEOUT, options};

const GRACE: Duration = Duration::from_secs(10);
/// How each connection with TLS begins. The rest of the handshake is missing.
const HALF_HANDSHAKE: [u8; 3] = [0x16, 3, 1];

/// A server with a certificate for `yin.example`.
struct Server {
    address: SocketAddr,
    certificate: reqwest::Certificate,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<std::io::Result<()>>,
    _file: tempfile::NamedTempFile,
}

impl Server {
    async fn start(router: Router, options: &Options, connections_max: usize) -> Self {
        let made = rcgen::generate_simple_self_signed(["yin.example".to_owned()]).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        let both = made.cert.pem() + &made.signing_key.serialize_pem();
        std::fs::write(file.path(), both).unwrap();
        let files = api::HttpsFiles {
            certificate_file: Some(file.path().to_owned()),
            key_file: None,
        };
        let https = api::Https::open(&files).unwrap();
        let bounds = api::Bounds::new(options, connections_max, GRACE).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let stopped = async move {
            let _ = stopped.await;
        };
        let bounds = bounds.with_https(https);
        Self {
            address,
            certificate: reqwest::Certificate::from_der(made.cert.der()).unwrap(),
            stop,
            serving: tokio::spawn(api::serve(listener, router, stopped, bounds)),
            _file: file,
        }
    }

    fn url(&self, scheme: &str, path: &str) -> String {
        format!("{scheme}://yin.example:{}{path}", self.address.port())
    }

    /// Returns a client that trusts this server.
    fn client(&self, change: impl Fn(ClientBuilder) -> ClientBuilder) -> reqwest::Client {
        // Only the first call can install it.
        harness::client::provide_tls();
        let client = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .tls_certs_only([self.certificate.clone()])
            .resolve("yin.example", self.address);
        change(client).build().unwrap()
    }
}

#[tokio::test]
async fn one_port_serves_https_and_plain_health_checks() {
    let server = Server::start(api::starting(), &options(), 16).await;
    let client = server.client(|client| client);
    for (client, version) in [
        (client.clone(), Version::HTTP_2),
        (server.client(ClientBuilder::http1_only), Version::HTTP_11),
    ] {
        let url = server.url("https", "/healthz");
        let response = client.get(url).send().await.unwrap();
        assert_eq!(
            (response.status().as_u16(), response.version()),
            (200, version)
        );
    }
    let plain = client.get(server.url("http", "/healthz")).send();
    assert_eq!(plain.await.unwrap().status(), 200);
    // Many clients read the response only after they sent all.
    let login = client.post(server.url("http", "/douyin/user/login/?username=a"));
    let login = login.body(vec![b'a'; 1 << 20]).send().await.unwrap();
    assert_eq!(login.status(), 307);
    let there = server.url("https", "/douyin/user/login/?username=a");
    assert_eq!(login.headers()["location"], there.as_str());
}

#[tokio::test]
async fn a_handshake_that_stalls_is_cut_off() {
    let mut options = options();
    options.idle_timeout_ms = 300;
    let server = Server::start(api::starting(), &options, 16).await;
    for bytes in [&HALF_HANDSHAKE[..], &[]] {
        let begun = Instant::now();
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        let mut response = Vec::new();
        let closed = timeout(TIMEOUT, stream.read_to_end(&mut response)).await;
        // A connection with unread bytes may end with a reset.
        let _ = closed.expect("the server closes it");
        assert!(begun.elapsed() >= Duration::from_millis(300));
        assert_eq!(response, b"");
    }
}

/// There are more handshakes that stall than places.
#[tokio::test]
async fn handshakes_that_stall_block_no_client() {
    let server = Server::start(api::starting(), &options(), 8).await;
    let mut idle = Vec::new();
    for _ in 0..20 {
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.write_all(&HALF_HANDSHAKE).await.unwrap();
        idle.push(stream);
    }
    let client = server.client(|client| client);
    let response = client.get(server.url("https", "/healthz")).send();
    // Shorter than the time after which the server closes silent connections.
    let response = timeout(Duration::from_secs(10), response).await;
    assert_eq!(response.expect("there is a place").unwrap().status(), 200);
}

#[tokio::test]
async fn a_stop_finishes_requests_over_https() {
    let kinds: [fn(ClientBuilder) -> ClientBuilder; 2] =
        [|client| client, ClientBuilder::http1_only];
    for change in kinds {
        let [requested, may_respond] = [(); 2].map(|()| Arc::new(Notify::new()));
        let begins = Arc::clone(&requested);
        let waits = Arc::clone(&may_respond);
        let slow = move || async move {
            begins.notify_one();
            waits.notified().await;
            "done"
        };
        let router = api::track_requests(Router::new().route("/slow", get(slow)));
        let server = Server::start(router, &options(), 16).await;
        let request = server.client(change).get(server.url("https", "/slow"));
        let response = tokio::spawn(request.send());
        timeout(TIMEOUT, requested.notified()).await.unwrap();
        server.stop.send(()).unwrap();
        let rejected = async {
            while TcpStream::connect(server.address).await.is_ok() {
                tokio::task::yield_now().await;
            }
        };
        timeout(TIMEOUT, rejected).await.unwrap();
        assert!(!server.serving.is_finished());
        may_respond.notify_one();
        let response = response.await.unwrap().unwrap();
        assert_eq!(response.text().await.unwrap(), "done");
        let served = timeout(TIMEOUT, server.serving).await.unwrap();
        served.unwrap().unwrap();
    }
}
