//! A TCP proxy in front of the bucket. It can be down, hang, be slow, return 503, or abort responses.
//!
//! Each mode change closes all connections, so that no keep-alive connection continues in the old mode.
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProxyMode {
    Up,
    /// Connections are rejected.
    Down,
    /// Connections are accepted and nothing is served.
    Hang,
    /// Each piece of data is delayed by this time.
    Slow(Duration),
    /// Every request is served `503 SlowDown`.
    Busy,
    /// Responses break off after this number of bytes.
    CutResponses(u64),
    /// Requests break off after this number of bytes.
    CutRequests(u64),
}

pub(crate) struct Proxy {
    mode: watch::Sender<ProxyMode>,
    corrupted: Arc<AtomicU64>,
    _task: JoinSet<()>,
}

/// Bytes that are moved at once.
const PIECE: usize = 16 << 10;
/// Further connections wait until they are accepted.
const CONNECTIONS_MAX: usize = 256;

impl Proxy {
    pub(crate) async fn start(listen: SocketAddr, behind: SocketAddr) -> Result<Self> {
        let listener = bind(listen).await?;
        let (mode, modes) = watch::channel(ProxyMode::Up);
        let corrupted = Arc::<AtomicU64>::default();
        let mut task = JoinSet::new();
        task.spawn(serve(listener, listen, behind, modes, corrupted.clone()));
        Ok(Self {
            mode,
            corrupted,
            _task: task,
        })
    }

    pub(crate) fn set(&self, mode: ProxyMode) {
        self.mode.send_replace(mode);
    }

    /// Returns how many requests and connections the moods have spoilt.
    pub(crate) fn corrupted(&self) -> u64 {
        self.corrupted.load(Ordering::Relaxed)
    }
}

async fn bind(listen: SocketAddr) -> Result<TcpListener> {
    let listener = TcpListener::bind(listen).await;
    listener.with_context(|| format!("listening on {listen} as the S3 proxy"))
}

/// Serves one mood after the other.
async fn serve(
    first: TcpListener,
    listen: SocketAddr,
    behind: SocketAddr,
    mut modes: watch::Receiver<ProxyMode>,
    corrupted: Arc<AtomicU64>,
) {
    let mut listener = Some(first);
    loop {
        let mode = *modes.borrow_and_update();
        let changed = if mode == ProxyMode::Down {
            // Closed, so that the kernel refuses connections. They can't be counted here, so the
            // mood counts as one.
            listener = None;
            corrupted.fetch_add(1, Ordering::Relaxed);
            modes.changed().await
        } else {
            let open = match listener.take() {
                Some(open) => open,
                None => match bind(listen).await {
                    Ok(open) => open,
                    Err(error) => {
                        eprintln!("{error:#}");
                        return;
                    }
                },
            };
            let accept = accept(&open, behind, mode, &corrupted);
            let changed = tokio::select! {
                () = accept => return,
                changed = modes.changed() => changed,
            };
            listener = Some(open);
            changed
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Accepts connections until it is dropped, which closes them.
async fn accept(
    listener: &TcpListener,
    behind: SocketAddr,
    mode: ProxyMode,
    corrupted: &Arc<AtomicU64>,
) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                if let Ok((client, _)) = accepted {
                    let corrupted = corrupted.clone();
                    connections.spawn(async move {
                        // Errors are expected, and both sides notice them.
                        drop(connection(client, behind, mode, &corrupted).await);
                    });
                }
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn connection(
    mut client: TcpStream,
    behind: SocketAddr,
    mode: ProxyMode,
    corrupted: &AtomicU64,
) -> std::io::Result<()> {
    let corrupt = || corrupted.fetch_add(1, Ordering::Relaxed);
    match mode {
        ProxyMode::Down => return Ok(()),
        ProxyMode::Hang => {
            corrupt();
            // Held until the mood changes, which drops this task.
            return std::future::pending().await;
        }
        ProxyMode::Busy => {
            corrupt();
            return report_busy(&mut client).await;
        }
        ProxyMode::Slow(_) => drop(corrupt()),
        ProxyMode::Up | ProxyMode::CutResponses(_) | ProxyMode::CutRequests(_) => {}
    }
    let mut server = TcpStream::connect(behind).await?;
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let requests = Pipe::of(mode, true).run(from_client, to_server, corrupted);
    let responses = Pipe::of(mode, false).run(from_server, to_client, corrupted);
    tokio::try_join!(requests, responses).map(drop)
}

/// Reads a piece of the request, returns 503 and closes.
async fn report_busy(client: &mut TcpStream) -> std::io::Result<()> {
    let mut head = [0; 4_096];
    let read = client.read(&mut head).await?;
    if read == 0 {
        return Ok(());
    }
    let body = "<?xml version=\"1.0\"?><Error><Code>SlowDown</Code>\
                <Message>Please reduce your request rate.</Message></Error>";
    let response = format!(
        "HTTP/1.1 503 Slow Down\r\nContent-Type: application/xml\r\nContent-Length: {}\r\n\
         Connection: close\r\n\r\n{body}",
        body.len()
    );
    client.write_all(response.as_bytes()).await?;
    client.shutdown().await
}

/// One direction of a connection.
struct Pipe {
    delay: Duration,
    /// The connection is interrupted after this many bytes.
    limit: Option<u64>,
}

impl Pipe {
    fn of(mode: ProxyMode, is_request: bool) -> Self {
        let delay = match mode {
            ProxyMode::Slow(delay) => delay,
            _ => Duration::ZERO,
        };
        let limit = match mode {
            ProxyMode::CutResponses(limit) if !is_request => Some(limit),
            ProxyMode::CutRequests(limit) if is_request => Some(limit),
            _ => None,
        };
        Self { delay, limit }
    }

    async fn run(
        self,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
        corrupted: &AtomicU64,
    ) -> std::io::Result<()> {
        let mut piece = vec![0; PIECE];
        let mut left = self.limit;
        loop {
            let read = from.read(&mut piece).await?;
            if read == 0 {
                return to.shutdown().await;
            }
            if self.delay > Duration::ZERO {
                tokio::time::sleep(self.delay).await;
            }
            let passes = left.map_or(read, |left| read.min(usize::try_from(left).unwrap_or(read)));
            to.write_all(&piece[..passes]).await?;
            if passes < read {
                corrupted.fetch_add(1, Ordering::Relaxed);
                return Err(std::io::Error::other("aborted deliberately"));
            }
            left = left.map(|left| left - passes as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use harness::wait::{TIMEOUT, until};

    use super::*;

    /// Starts an echo server behind the proxy.
    async fn proxied() -> (Proxy, SocketAddr, JoinSet<()>) {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let behind = server.local_addr().unwrap();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            while let Ok((mut client, _)) = server.accept().await {
                tokio::spawn(async move {
                    let (mut from, mut to) = client.split();
                    drop(tokio::io::copy(&mut from, &mut to).await);
                });
            }
        });
        let address = harness::ports::free_address().unwrap();
        let proxy = Proxy::start(address, behind).await.unwrap();
        (proxy, address, tasks)
    }

    /// Sends 64 KiB and returns how many bytes come back.
    async fn echoed(address: SocketAddr) -> std::io::Result<usize> {
        let stream = TcpStream::connect(address).await?;
        let (mut from, mut to) = stream.into_split();
        let writing = tokio::spawn(async move {
            // In some moods this fails deliberately.
            drop(to.write_all(&[1; 64 << 10]).await);
        });
        let mut back = Vec::new();
        let read = tokio::time::timeout(Duration::from_secs(1), async {
            let mut piece = [0; 4_096];
            while back.len() < 64 << 10 {
                match from.read(&mut piece).await {
                    Ok(read) if read > 0 => back.extend_from_slice(&piece[..read]),
                    _ => break,
                }
            }
        });
        // After a timeout, the bytes received so far count.
        drop(read.await);
        writing.abort();
        Ok(back.len())
    }

    #[tokio::test]
    async fn each_mood_bites_and_passes() {
        let (proxy, address, _tasks) = proxied().await;
        let all = || async { (echoed(address).await.ok()? == 64 << 10).then_some(()) };
        until("all to come back", TIMEOUT, all).await;
        for (mode, most) in [
            (ProxyMode::Hang, 0),
            (ProxyMode::CutResponses(1_000), 1_000),
            (ProxyMode::CutRequests(2_000), 2_000),
        ] {
            // The mood takes effect a little later.
            proxy.set(mode);
            until(&format!("{mode:?} to bite"), TIMEOUT, || async {
                let before = proxy.corrupted();
                let echoed = echoed(address).await.unwrap_or(0);
                (echoed <= most && proxy.corrupted() > before).then_some(())
            })
            .await;
        }
        proxy.set(ProxyMode::Down);
        let rejected = || async { TcpStream::connect(address).await.err() };
        until("connections to be refused", TIMEOUT, rejected).await;
        proxy.set(ProxyMode::Up);
        until("all to come back again", TIMEOUT, all).await;
    }

    #[tokio::test]
    async fn a_busy_bucket_reports_it() {
        let (proxy, address, _tasks) = proxied().await;
        proxy.set(ProxyMode::Busy);
        // The mood takes effect a little later. Until then, the server sends the request back, and waits.
        until("the answer of a busy bucket", TIMEOUT, || async {
            let mut client = TcpStream::connect(address).await.ok()?;
            let request = b"PUT /yin/x HTTP/1.1\r\n\r\n";
            client.write_all(request).await.ok()?;
            let mut response = String::new();
            let read = client.read_to_string(&mut response);
            tokio::time::timeout(Duration::from_secs(1), read)
                .await
                .ok()?
                .ok()?;
            let is_busy = response.starts_with("HTTP/1.1 503") && response.contains("SlowDown");
            is_busy.then_some(())
        })
        .await;
    }
}
