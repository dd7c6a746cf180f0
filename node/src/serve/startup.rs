//! Reports startup progress to the log, the service manager and operators. The HTTP port is open from the
//! beginning, and responds with "not ready".
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use api::Https;
use api_common::options::Options;
use sd_notify::NotifyState;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use yin_data::directory::StoredIdentity;
use yin_data::{disk_space, media_cache};

use crate::serve::signals::notify;

/// A node does not start with less free disk space than this, because it could not open its stores.
const FREE_BYTES_MIN: u64 = 8 << 20;
/// How long the start waits for a clock that is far behind.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the start checks the condition that it waits for.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How often the log repeats that the start waits.
const LOG_EVERY: Duration = Duration::from_secs(60);
/// Time limit for the last "not ready" responses.
const GRACE: Duration = Duration::from_secs(1);

/// A starting node.
pub(crate) struct Startup {
    /// The most client connections that the limit of open files allows.
    pub(crate) connections_max: usize,
    /// The address of the HTTP listener.
    pub(crate) address: SocketAddr,
    progress: watch::Sender<String>,
    listener: TcpListener,
    server: JoinHandle<std::io::Result<()>>,
    stop: CancellationToken,
}

impl Startup {
    /// Responds with "not ready" at `listener`.
    pub(crate) fn begin(
        listener: TcpListener,
        options: &Options,
        connections_max: usize,
        https: Option<Https>,
    ) -> Result<Self> {
        let listener = listener.into_std().context("the HTTP listener")?;
        let second = listener.try_clone().context("the HTTP listener")?;
        let stop = CancellationToken::new();
        let server = tokio::spawn(api::serve(
            TcpListener::from_std(second).context("the HTTP listener")?,
            api::starting(),
            stop.clone().cancelled_owned(),
            api::Bounds::new(options, connections_max, GRACE)?.with_https(https),
        ));
        Ok(Self {
            connections_max,
            address: listener.local_addr().context("the HTTP listener")?,
            progress: watch::channel("initializing".to_owned()).0,
            listener: TcpListener::from_std(listener).context("the HTTP listener")?,
            server,
            stop,
        })
    }

    /// Returns what the node is doing, for operators.
    pub(crate) fn progress(&self) -> watch::Receiver<String> {
        self.progress.subscribe()
    }

    /// Sets what the node is doing.
    pub(crate) fn report(&self, progress: &str) {
        notify(&[NotifyState::Status(progress)]);
        self.progress.send_replace(progress.to_owned());
    }

    /// Waits until `obstacle` returns `None`. Meanwhile it reports what the node waits for.
    pub(crate) async fn wait_while(&self, mut obstacle: impl FnMut() -> Option<String>) {
        let mut last_logged: Option<Instant> = None;
        while let Some(what) = obstacle() {
            if last_logged.is_none_or(|last_logged| last_logged.elapsed() >= LOG_EVERY) {
                last_logged = Some(Instant::now());
                tracing::warn!("startup is blocked: {what}");
            }
            self.report(&what);
            tokio::time::sleep(CHECK_EVERY).await;
        }
        if last_logged.is_some() {
            tracing::info!("startup continues");
        }
    }

    /// Runs `work` as soon as the disk of `data` has enough free space. Deletes the media cache and the ballast if
    /// it has not.
    ///
    /// # Errors
    /// The errors of `work`, except that of a full disk.
    pub(crate) async fn when_disk_has_space<T>(
        &self,
        data: &Path,
        mut work: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        let mut done = None;
        let mut attempt = || {
            if let Some(obstacle) = lack_of_space(data) {
                return Some(obstacle);
            }
            match work() {
                Err(error) if disk_space::is_full(&error) => {
                    Some(format!("{error:#}: free up disk space"))
                }
                result => {
                    done = Some(result);
                    None
                }
            }
        };
        self.wait_while(|| {
            let obstacle = attempt()?;
            if media_cache::delete(data) | disk_space::release_ballast(data) {
                attempt()
            } else {
                Some(obstacle)
            }
        })
        .await;
        done.expect("the wait ends when the work is done")
    }

    /// Waits until this machine's clock has reached the first day of the node's certificates. Some machines
    /// boot with a wrong clock and set it a moment later. After [`CLOCK_TIMEOUT`] the start continues anyway:
    /// perhaps the certificate's date came from a wrong clock.
    pub(crate) async fn wait_for_clock(&self, identity: &StoredIdentity) -> Result<()> {
        let mut begin = SystemTime::UNIX_EPOCH;
        for certificate in [&identity.ca_certificate, &identity.certificate] {
            let valid_from = transport::tls::valid_from(&certificate.0);
            begin = begin.max(valid_from.context("reading this node's certificate")?);
        }
        let begun = Instant::now();
        self.wait_while(|| {
            let early = begin.duration_since(SystemTime::now()).ok()?;
            (begun.elapsed() < CLOCK_TIMEOUT).then(|| {
                format!(
                    "the system clock is {} hours behind the start of the node certificate's validity: set \
                     the clock. Startup continues after {} s",
                    early.as_secs().div_ceil(3_600),
                    CLOCK_TIMEOUT.as_secs()
                )
            })
        })
        .await;
        Ok(())
    }

    /// Stops the "not ready" responses and returns the listener.
    pub(crate) async fn end(self) -> TcpListener {
        self.stop.cancel();
        match self.server.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the startup HTTP server failed"),
            Err(error) => tracing::warn!(%error, "the startup HTTP server failed"),
        }
        self.listener
    }
}

/// Returns why there is too little free space to start. `None` if there is enough, or if it is unknown.
fn lack_of_space(data: &Path) -> Option<String> {
    // A new node's directory does not exist yet. Then its nearest existing parent counts.
    let there = |path: &&Path| path.try_exists().unwrap_or(true);
    let free = storage::free_space::free_bytes(data.ancestors().find(there)?).ok()?;
    (free < FREE_BYTES_MIN).then(|| {
        format!(
            "the disk of {} is full ({} KiB free, {} needed): free up disk space",
            data.display(),
            free >> 10,
            FREE_BYTES_MIN >> 10
        )
    })
}
