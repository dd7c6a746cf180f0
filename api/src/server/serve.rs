//! The listener: HTTP/1.1 and HTTP/2 on one port, with or without TLS, and graceful shutdown.
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api_common::http::address::{ConnectionInfo, Networks};
use api_common::http::body::{GuardedBody, TrackedBody};
use api_common::http::log_throttle::is_new_cause;
use api_common::http::sendfile::{FileSlot, PlainSocket};
use api_common::limits::connections::{
    ConnectionLimit, ConnectionSlot, ConnectionSlots, RequestKind, Usage,
};
use api_common::limits::memory::MemoryLimit;
use api_common::limits::rejections::Rejections;
use api_common::options::{InvalidSetting, Options};
use axum::body::{Body, Bytes, HttpBody};
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::{BoxError, Router};
use futures_util::TryFutureExt as _;
use http::header::CONNECTION;
use http::{HeaderValue, Request, Version};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time;
use tokio_util::io::{InspectReader, InspectWriter};
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};
use tower::{Service, ServiceExt, service_fn};

use crate::edge::handshake;
use crate::server::https::{Https, Opened};
use crate::service::app::App;
use crate::service::live_options;

/// How long a new connection may take until the head of its first request has arrived. Trusted proxies may
/// open connections in advance.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Videos that are still being sent this long after the stop are cut off. Players fetch the rest from another
/// node.
const VIDEO_GRACE: Duration = Duration::from_secs(3);
/// Roughly how much of a response one connection buffers when its client does not read it. Also the longest head
/// of a request.
const BUFFER_BYTES: usize = 12 << 10;
/// The same for the kernel's buffer, without the bytes that fit into the client's own buffer.
const UNSENT_BYTES: u32 = 64 << 10;
/// New connections that may wait for this server. tokio allows 128; the kernel drops further ones, and their
/// clients try again after a second. Linux allows at most `net.core.somaxconn`, by default this number.
const BACKLOG: i32 = 4_096;
/// The pause before the next try when the system has no more sockets.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// A full node accepts this many more connections, or an eighth of what its open files allow if that is less.
const OVERFLOW_MAX: usize = 256;
/// An overflow connection accepts requests for this long. The client's next connection may find a free slot.
const OVERFLOW_LIFETIME: Duration = Duration::from_secs(5);
/// How often a silent connection gets a ping.
const PING_EVERY: Duration = Duration::from_secs(20);

/// Why the kernel refused BBR for a listener of this process.
static BBR_REFUSAL: OnceLock<io::ErrorKind> = OnceLock::new();

/// The connection limit and timeouts of the HTTP server.
#[derive(Clone)]
pub struct Bounds {
    connections: ConnectionLimit,
    grace: Duration,
    /// The longest pause between two requests, up to the end of the later one's head.
    idle_max: Duration,
    proxies: Networks,
    https: Option<Https>,
}

/// A new connection with its slot.
struct Accepted {
    stream: TcpStream,
    address: SocketAddr,
    slot: ConnectionSlot,
}

/// The longest times without a request, up to the end of the next one's head.
#[derive(Clone, Copy)]
struct PausesMax {
    before_first: Duration,
    between: Duration,
}

impl Bounds {
    /// Allows `connections_max` concurrent connections, shared among client addresses, or fewer if
    /// `options` sets a lower limit. At shutdown, requests in flight have `grace` to finish.
    ///
    /// # Errors
    /// [`InvalidSetting`] when `options` contains an invalid trusted proxy.
    pub fn new(
        options: &Options,
        connections_max: usize,
        grace: Duration,
    ) -> Result<Self, InvalidSetting> {
        Ok(Self {
            connections: ConnectionLimit {
                possible: connections_max,
                wanted: Arc::new(options.connections_max.into()),
                memory: MemoryLimit::NONE,
                overflow: 0,
                rejections: Rejections::default(),
            },
            grace,
            idle_max: Duration::from_millis(options.idle_timeout_ms),
            proxies: live_options::proxies(options)?,
            https: None,
        })
    }

    /// Enables HTTPS. Plain requests are redirected, except for health checks and requests from
    /// trusted proxies.
    #[must_use]
    pub fn with_https(self, https: Option<Https>) -> Self {
        Self { https, ..self }
    }

    /// Lets `app` change the connection limit later, and report the clients that exceed it. The limit then also
    /// follows the memory budget, and `app` rejects the viewers beyond it.
    #[must_use]
    pub fn tuned_by(mut self, app: &App) -> Self {
        self.connections.wanted = Arc::clone(&app.connections_max);
        self.connections.rejections = app.rejections.clone();
        self.connections.memory = app.parts.memory.process;
        self.connections.overflow = OVERFLOW_MAX.min(self.connections.possible / 8);
        self.connections.possible -= self.connections.overflow;
        self
    }
}

/// Serves `router` on `listener` until `shutdown` completes. It then stops accepting connections,
/// finishes the requests in flight and returns, after `bounds.grace` at the latest. Stalled
/// connections are closed after a few seconds.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    shutdown: impl Future<Output = ()>,
    bounds: Bounds,
) -> io::Result<()> {
    socket2::SockRef::from(&listener).listen(BACKLOG)?;
    // Connections inherit it. CUBIC, the usual default, mistakes the packet loss of a radio link for congestion.
    if let Err(error) = socket2::SockRef::from(&listener).set_tcp_congestion(b"bbr")
        && BBR_REFUSAL.set(error.kind()).is_ok()
    {
        tracing::info!(%error, "the kernel refused TCP BBR; `yin status` shows the remedy");
    }
    let server = Arc::new(http(bounds.idle_max));
    let https = bounds.https;
    let router = match &https {
        Some(https) => https.guard(router, &bounds.proxies),
        None => router,
    };
    let following = https
        .clone()
        .map(|https| tokio::spawn(https.follow_files()));
    let _following = following.map(AbortOnDropHandle::new);
    let slots = ConnectionSlots::new(bounds.connections, bounds.proxies);
    let stop = CancellationToken::new();
    let connections = TaskTracker::new();
    let mut shutdown = std::pin::pin!(shutdown);
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut shutdown => break,
            accepted = accept(&listener, &slots) => accepted?,
        };
        let server = Arc::clone(&server);
        let router = router.clone();
        let stop = stop.clone();
        let https = https.clone();
        let pauses_max = PausesMax {
            before_first: if accepted.slot.is_of_proxy() {
                bounds.idle_max
            } else {
                FIRST_REQUEST_TIMEOUT.min(bounds.idle_max)
            },
            between: bounds.idle_max,
        };
        connections.spawn(async move {
            let peer = accepted.address;
            let served = serve_connection(&server, accepted, https, router, pauses_max, stop).await;
            if let Err(error) = served {
                tracing::debug!(%error, %peer, "a connection ended with an error");
            }
        });
    }
    drop(listener);
    stop.cancel();
    connections.close();
    if time::timeout(bounds.grace, connections.wait())
        .await
        .is_err()
    {
        tracing::warn!(
            grace_ms = bounds.grace.as_millis(),
            "requests in flight were aborted at shutdown"
        );
    }
    Ok(())
}

/// Returns what an operator should do if the kernel has refused [`serve`] the congestion control BBR.
#[must_use]
pub fn bbr_advice() -> Option<String> {
    let remedy = match BBR_REFUSAL.get()? {
        io::ErrorKind::PermissionDenied => {
            "add bbr to the sysctl net.ipv4.tcp_allowed_congestion_control"
        }
        _ => "run `sudo modprobe tcp_bbr && echo tcp_bbr | sudo tee /etc/modules-load.d/yin.conf`",
    };
    Some(format!(
        "the kernel refused TCP BBR, so video is slow on links that lose packets: on the host, {remedy}, and restart this node"
    ))
}

/// Marks the connections on which `router` is handling a request, so that [`serve`] evicts them
/// last. [`crate::router`] already does this.
pub fn track_requests(router: Router) -> Router {
    router.layer(middleware::from_fn(track_request))
}

async fn track_request(request: Request<Body>, next: Next) -> Response {
    let peer = request.extensions().get::<ConnectionInfo>();
    let in_use = peer.map(|peer| peer.usage.enter(RequestKind::Other));
    let response = next.run(request).await;
    response.map(|body| Body::new(GuardedBody::new(body, in_use)))
}

/// Serves one connection until it ends. It ends immediately when another connection needs its slot, or when its
/// first request takes too long, the handshake of HTTPS included.
async fn serve_connection(
    server: &auto::Builder<TokioExecutor>,
    accepted: Accepted,
    https: Option<Https>,
    router: Router,
    pauses_max: PausesMax,
    stop: CancellationToken,
) -> Result<(), BoxError> {
    let Accepted {
        stream,
        address,
        slot,
    } = accepted;
    let usage = slot.usage();
    let peer = ConnectionInfo {
        address,
        here: stream.local_addr().ok(),
        round_trip: handshake::round_trip(&stream),
        file_slot: None,
        usage: Arc::clone(&usage),
        is_secure: false,
    };
    let idle_max = pauses_max.between;
    let served = async {
        match open(stream, https.as_ref(), &stop).await? {
            None => Ok(()),
            Some(Opened::Plain(stream)) => {
                let slot = FileSlot::default();
                let stream = PlainSocket::new(stream, slot.clone());
                let file_slot = Some(slot);
                let peer = ConnectionInfo { file_slot, ..peer };
                respond(server, stream, router, peer, idle_max, stop).await
            }
            Some(Opened::Secure(stream)) => {
                let peer = ConnectionInfo {
                    is_secure: true,
                    ..peer
                };
                respond(server, stream, router, peer, idle_max, stop).await
            }
        }
    };
    tokio::select! {
        ended = served => ended,
        () = slot.cut() => Ok(()),
        () = stays_silent(&usage, pauses_max.before_first) => Ok(()),
    }
}

/// Does the handshake, if the connection has one. Returns `None` if the server stops before its end: the client
/// has not asked yet, and can query another node.
async fn open(
    stream: TcpStream,
    https: Option<&Https>,
    stop: &CancellationToken,
) -> io::Result<Option<Opened>> {
    let Some(https) = https else {
        return Ok(Some(Opened::Plain(stream)));
    };
    tokio::select! {
        biased;
        // Boxed, so that an open connection does not keep the memory of its handshake.
        opened = Box::pin(https.begin(stream)) => opened.map(Some),
        () = stop.cancelled() => Ok(None),
    }
}

/// Serves the requests of a connection. When the server stops, or the connection is idle for too long, it takes
/// no more of them, and finishes those in flight.
async fn respond(
    server: &auto::Builder<TokioExecutor>,
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    router: Router,
    peer: ConnectionInfo,
    idle_max: Duration,
    stop: CancellationToken,
) -> Result<(), BoxError> {
    let usage = Arc::clone(&peer.usage);
    let service = TowerToHyperService::new(with_peer(router, peer));
    let reads = Arc::clone(&usage);
    let writes = Arc::clone(&usage);
    let stream = InspectReader::new(stream, move |bytes: &[u8]| reads.note_bytes(bytes));
    let stream = InspectWriter::new(stream, move |bytes: &[u8]| writes.note_bytes(bytes));
    let connection = server.serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    tokio::select! {
        biased;
        ended = connection.as_mut() => return ended,
        () = stop.cancelled() => {}
        () = expires(&usage, idle_max) => {}
    }
    connection.as_mut().graceful_shutdown();
    let cut_off = async {
        stop.cancelled().await;
        tokio::select! {
            () = has_only_videos(&usage) => {}
            () = usage.stalls() => {
                if is_new_cause("stalled at the stop") {
                    tracing::info!("closing stalled connections at shutdown");
                }
            }
        }
    };
    tokio::select! {
        ended = connection => ended,
        () = cut_off => Ok(()),
    }
}

/// Returns when a new connection has sent no request in time.
async fn stays_silent(usage: &Usage, silence_max: Duration) {
    time::sleep(silence_max).await;
    if usage.was_requested() {
        std::future::pending::<()>().await;
    }
}

/// Returns when there has been no request for `idle_max`, or an overflow connection has had its time. hyper itself has
/// an idle limit only for HTTP/1.
async fn expires(usage: &Usage, idle_max: Duration) {
    if usage.is_overflow() {
        return time::sleep(OVERFLOW_LIFETIME).await;
    }
    loop {
        let left = idle_max.saturating_sub(usage.idle());
        if left.is_zero() {
            return;
        }
        time::sleep(left).await;
    }
}

/// Returns some time after the stop, as soon as only videos are in flight.
async fn has_only_videos(usage: &Usage) {
    time::sleep(VIDEO_GRACE).await;
    while !usage.can_be_cut() {
        time::sleep(VIDEO_GRACE / 10).await;
    }
}

fn http(idle_max: Duration) -> auto::Builder<TokioExecutor> {
    let mut server = auto::Builder::new(TokioExecutor::new());
    server
        .http1()
        .timer(TokioTimer::new())
        .max_buf_size(BUFFER_BYTES)
        .header_read_timeout(idle_max);
    server
        .http2()
        .timer(TokioTimer::new())
        .max_send_buf_size(BUFFER_BYTES)
        .keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_EVERY);
    server
}

/// Accepts the next connection and takes a slot for it.
async fn accept(listener: &TcpListener, slots: &ConnectionSlots) -> io::Result<Accepted> {
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                // Small responses are sent immediately. For long ones, the kernel must not buffer megabytes.
                let set = stream.set_nodelay(true).and_then(|()| {
                    socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES)
                });
                if let Err(error) = set {
                    tracing::debug!(%error, "cannot set socket options");
                }
                let slot = slots.take(address.ip()).await;
                return Ok(Accepted {
                    stream,
                    address,
                    slot,
                });
            }
            Err(error) if is_of_the_peer(&error) => {}
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => return Err(error),
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections");
                time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

fn is_of_the_peer(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
            | io::ErrorKind::Interrupted
    )
}

/// Tells the router which connection a request came on, and notes that the connection is used.
///
/// An HTTP/1 response that precedes the end of its request has `Connection: close` (RFC 9110, section 10.1.1),
/// because the rest of the request may never be read.
fn with_peer<B>(
    router: Router,
    peer: ConnectionInfo,
) -> impl Service<Request<B>, Response = Response, Error = Infallible, Future: Send>
+ Clone
+ Send
+ 'static
where
    B: HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    service_fn(move |request: Request<B>| {
        peer.usage.on_request();
        let mut request = request.map(Body::new);
        let mut peer = peer.clone();
        // HTTP/2 reads its frames, so it must not get a mapped file.
        peer.file_slot
            .take_if(|_| request.version() >= Version::HTTP_2);
        request.extensions_mut().insert(peer);
        let is_tracked = request.version() < Version::HTTP_2 && !request.body().is_end_stream();
        let is_complete = is_tracked.then(|| TrackedBody::wrap(request.body_mut()));
        router.clone().oneshot(request).map_ok(|mut response| {
            if is_complete.is_some_and(|it| !it.load(Ordering::Relaxed)) {
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(CONNECTION, close);
            }
            response
        })
    })
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::FileExt as _;

    use api_common::http::sendfile::{MAPPED_BYTES_MAX, MappedSlice};
    use axum::extract::Request;
    use axum::routing;
    use bytes::Bytes;

    use super::*;

    fn file_of(byte: u8) -> File {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&vec![byte; MAPPED_BYTES_MAX], 0).unwrap();
        file
    }

    #[tokio::test]
    async fn the_server_sends_the_file_and_never_reads_the_mapping() {
        let respond = async |request: Request| {
            let connection = request.extensions().get::<ConnectionInfo>().unwrap();
            let Some(slot) = &connection.file_slot else {
                return Bytes::from("no slot");
            };
            let slice = MappedSlice::with_unreadable_mapping(file_of(1), file_of(2)).unwrap();
            slot.frame(slice.into(), 7..MAPPED_BYTES_MAX)
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let bounds = Bounds::new(&Options::default(), 9, Duration::ZERO).unwrap();
        let router = Router::new().route("/", routing::get(respond));
        let never = std::future::pending();
        tokio::spawn(serve(listener, router, never, bounds));
        harness::client::provide_tls();
        let get = async |client: &reqwest::Client| {
            let response = client.get(&url).send().await.unwrap();
            response.bytes().await.unwrap()
        };
        let client = reqwest::Client::new();
        for _ in 0..3 {
            assert!(get(&client).await == vec![2; MAPPED_BYTES_MAX - 7]);
        }
        let http2 = reqwest::Client::builder().http2_prior_knowledge();
        assert_eq!(get(&http2.build().unwrap()).await, "no slot");
    }
}
