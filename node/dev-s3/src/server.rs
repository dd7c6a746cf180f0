//! The listener, its connection limit, and shutdown.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::server::graceful::GracefulShutdown;
use s3s::auth::SimpleAuth;
use s3s::service::{S3Service, S3ServiceBuilder};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::clean::{UPLOAD_AGE_MAX, clean};
use crate::disk::{Disk, SystemDisk};
use crate::durable::DurableStore;
use crate::faults::FaultInjector;

/// Running requests have this much time to end when the server stops.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A client must send the headers of a request within this time.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings of the server.
#[derive(Clone)]
pub struct Options {
    /// With port 0 the system chooses a free port.
    pub listen: SocketAddr,
    /// Created if missing. Only one server at a time may use it.
    pub dir: PathBuf,
    pub access_key: String,
    pub secret_key: String,
    /// Created if missing.
    pub buckets: Vec<String>,
    /// Further clients wait in the listen backlog.
    pub connections_max: usize,
    pub disk: Arc<dyn Disk>,
    /// Simulated faults, for tests.
    pub faults: Option<FaultInjector>,
}

impl Default for Options {
    /// Listens on a free port on loopback. The directory and the keys have no defaults.
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            dir: PathBuf::new(),
            access_key: String::new(),
            secret_key: String::new(),
            buckets: Vec::new(),
            connections_max: 256,
            disk: Arc::new(SystemDisk),
            faults: None,
        }
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The secret key is omitted.
        f.debug_struct("Options")
            .field("listen", &self.listen)
            .field("dir", &self.dir)
            .field("access_key", &self.access_key)
            .field("buckets", &self.buckets)
            .finish_non_exhaustive()
    }
}

/// Why the server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the S3 server needs an access key and a secret key of at least one character")]
    NoKeys,
    #[error(
        "{name:?} is not a valid bucket name: use 3 to 63 lower-case letters, digits, '-' and '.'"
    )]
    BucketName { name: String },
    #[error("the S3 server cannot use its directory {dir}: {reason}")]
    Dir { dir: String, reason: String },
    #[error("the S3 server cannot listen on {listen}: {reason}; choose another address or port")]
    Listen {
        listen: SocketAddr,
        reason: std::io::Error,
    },
}

/// A running server. Dropping it does not wait for running requests.
#[derive(Debug)]
pub struct Server {
    /// The address on which it listens.
    pub addr: SocketAddr,
    stop: DropGuard,
    accepting: JoinHandle<()>,
    tasks: TaskTracker,
}

impl Server {
    /// Opens the directory, removes leftovers of an earlier run, creates the buckets and listens.
    pub async fn start(options: Options) -> Result<Self, Error> {
        let listen = options.listen;
        let listener = TcpListener::bind(listen)
            .await
            .map_err(|reason| Error::Listen { listen, reason })?;
        Self::start_on(listener, options).await
    }

    /// Like [`Self::start`], with a `listener` that the caller has opened for `options.listen`.
    pub async fn start_on(listener: TcpListener, options: Options) -> Result<Self, Error> {
        if options.access_key.is_empty() || options.secret_key.is_empty() {
            return Err(Error::NoKeys);
        }
        if let Some(name) = options
            .buckets
            .iter()
            .find(|name| !s3s::path::check_bucket_name(name))
        {
            return Err(Error::BucketName { name: name.clone() });
        }
        let dir = options.dir.clone();
        let rejected = |reason: String| Error::Dir {
            dir: dir.display().to_string(),
            reason,
        };
        let prepared = {
            let options = options.clone();
            tokio::task::spawn_blocking(move || prepare(&options)).await
        };
        let root = prepared
            .map_err(|error| rejected(error.to_string()))?
            .map_err(|error| rejected(error.to_string()))?;
        let store = DurableStore::new(&root, options.disk)
            .map_err(|error| rejected(format!("{error:?}")))?;
        let tasks = store.tasks.clone();
        let mut builder = S3ServiceBuilder::new(store);
        builder.set_auth(SimpleAuth::from_single(
            options.access_key,
            options.secret_key,
        ));
        let service = builder.build();

        let listen = options.listen;
        let addr = listener
            .local_addr()
            .map_err(|reason| Error::Listen { listen, reason })?;
        tracing::info!(%addr, dir = %root.display(), buckets = ?options.buckets, "S3 server listening");
        let stop = CancellationToken::new();
        let permits = Arc::new(Semaphore::new(options.connections_max.max(1)));
        let accepting = tokio::spawn(accept(
            listener,
            permits,
            service,
            options.faults,
            tasks.clone(),
            stop.clone(),
        ));
        Ok(Self {
            addr,
            stop: stop.drop_guard(),
            accepting,
            tasks,
        })
    }

    /// Stops accepting requests. Waits up to 10 s for requests in flight, and then up to 10 s for
    /// files that are being written.
    pub async fn shutdown(self) {
        drop(self.stop);
        if let Err(error) = self.accepting.await {
            tracing::error!(%error, "the S3 server's listener failed");
        }
        self.tasks.close();
        if tokio::time::timeout(TIMEOUT, self.tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!("the S3 server stopped while its disk was still busy");
        }
    }
}

/// Prepares the directory and returns its canonical path. This call blocks.
fn prepare(options: &Options) -> std::io::Result<PathBuf> {
    std::fs::create_dir_all(&options.dir)?;
    let root = options.dir.canonicalize()?;
    for bucket in &options.buckets {
        let bucket = root.join(bucket);
        std::fs::create_dir_all(&bucket)?;
        options.disk.sync(&bucket)?;
    }
    let cleaned = clean(&root, UPLOAD_AGE_MAX)?;
    options.disk.sync(&root)?;
    if cleaned != Default::default() {
        tracing::info!(
            ?cleaned,
            "removed temporary files of an earlier run of the S3 server"
        );
    }
    Ok(root)
}

async fn accept(
    listener: TcpListener,
    permits: Arc<Semaphore>,
    service: S3Service,
    faults: Option<FaultInjector>,
    tasks: TaskTracker,
    stop: CancellationToken,
) {
    let graceful = GracefulShutdown::new();
    let mut connections = JoinSet::new();
    loop {
        let stream = tokio::select! {
            biased;
            () = stop.cancelled() => break,
            Some(_) = connections.join_next() => continue,
            stream = next(&listener, &permits) => stream,
        };
        let Some((stream, permit)) = stream else {
            continue;
        };
        let handler = Arc::new(Handler {
            service: service.clone(),
            faults: faults.clone(),
            tasks: tasks.clone(),
            _permit: permit,
        });
        let serve = service_fn(move |request| handler.clone().handle(request));
        let mut builder = auto::Builder::new(TokioExecutor::new()).http1_only();
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT);
        let connection = builder
            .serve_connection(TokioIo::new(stream), serve)
            .into_owned();
        let connection = graceful.watch(connection);
        connections.spawn(async move {
            if let Err(error) = connection.await {
                // Clients may disconnect at any time.
                tracing::debug!(%error, "an S3 connection ended early");
            }
        });
    }
    drop(listener);
    if tokio::time::timeout(TIMEOUT, graceful.shutdown())
        .await
        .is_err()
    {
        tracing::warn!(
            connections = connections.len(),
            "aborted S3 requests that did not finish before the shutdown timeout"
        );
    }
    connections.shutdown().await;
}

async fn next(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
) -> Option<(TcpStream, OwnedSemaphorePermit)> {
    let permit = permits.clone().acquire_owned().await.ok()?;
    match listener.accept().await {
        Ok((stream, _)) => {
            // Without this option, small responses wait for the next packet.
            stream.set_nodelay(true).ok()?;
            Some((stream, permit))
        }
        Err(error) => {
            // Usually there are too many open files. A pause lets some connections end.
            tracing::warn!(%error, "the S3 server cannot accept a connection");
            tokio::time::sleep(Duration::from_millis(100)).await;
            None
        }
    }
}

/// Serves the requests of one connection.
struct Handler {
    service: S3Service,
    faults: Option<FaultInjector>,
    tasks: TaskTracker,
    /// Held until the connection and its last request have ended.
    _permit: OwnedSemaphorePermit,
}

impl Handler {
    async fn handle(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<s3s::HttpResponse, s3s::HttpError> {
        let fault = self.faults.as_ref().and_then(|faults| {
            let fault = faults.take(request.method(), request.uri())?;
            Some((faults, fault))
        });
        // hyper drops this future when the client disconnects. An operation changes several files, so it runs to
        // its end in a task of its own.
        let handler = self.clone();
        let operation = async move { Service::call(&handler.service, request).await };
        let response = async {
            let ended = self.tasks.spawn(operation).await;
            ended.map_err(|error| s3s::HttpError::from_std_error(error.into()))?
        };
        match fault {
            Some((faults, fault)) => faults.apply(fault, response).await,
            None => response.await,
        }
    }
}
