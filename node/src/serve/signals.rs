//! Signal handling, and notifications to the service manager.
use anyhow::{Context, Result};
use tokio::signal::unix::{SignalKind, signal};

/// Makes the signals harmless from now on that log rotation sends. A service manager also sends SIGHUP, on
/// reload.
pub(crate) fn ignore_reload_signals() -> Result<()> {
    for (name, kind) in [
        ("SIGHUP", SignalKind::hangup()),
        ("SIGUSR1", SignalKind::user_defined1()),
        ("SIGUSR2", SignalKind::user_defined2()),
    ] {
        let mut signals = signal(kind).with_context(|| format!("installing the {name} handler"))?;
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                tracing::info!(
                    "{name} is ignored: there is no log file to reopen; restart the process to reload its \
                     configuration"
                );
            }
        });
    }
    Ok(())
}

/// Installs the handlers immediately. The future completes at the first SIGTERM or SIGINT; a second one ends the
/// process at once.
pub(crate) fn signalled() -> impl Future<Output = ()> {
    let mut terminate = signal(SignalKind::terminate()).expect("SIGTERM can be awaited");
    let mut interrupt = signal(SignalKind::interrupt()).expect("SIGINT can be awaited");
    async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("stopping; a second signal exits immediately");
        tokio::spawn(async move {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            std::process::exit(130);
        });
    }
}

/// Sends `states` to the service manager, if there is one.
pub(crate) fn notify(states: &[sd_notify::NotifyState]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "could not notify the service manager");
    }
}
