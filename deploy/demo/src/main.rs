//! `make demo`: three nodes and an S3 server on this machine, with sample data.
//!
//! This package uses only the built binary, through its command line and HTTP API. See [`cluster`] for the startup
//! sequence, [`process`] for how it signals only its own processes, and [`sample`] for the sample data.
mod catalog;
mod cluster;
mod guide;
mod http;
mod layout;
mod process;
mod progress;
mod sample;
mod state;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};

use crate::catalog::Clip;
use crate::cluster::Cluster;
use crate::layout::{Layout, NODES, Ports};
use crate::progress::{Progress, print_line};
// Dependencies only for their features: see Cargo.toml.
use {either as _, prost_derive as _, regex as _};

#[derive(Parser)]
#[command(
    name = "demo",
    about = "Three yin nodes and an S3 server on this machine, with sample data"
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Starts the processes that are not running, adds the sample data once, and waits for Ctrl-C.
    Up {
        #[command(flatten)]
        place: Place,
        /// The built `yin` binary.
        #[arg(long)]
        yin: PathBuf,
        /// The directory with the sample clips and their list, `videos.json`.
        #[arg(long, default_value = "deploy/demo/clips")]
        clips: PathBuf,
        /// Load only this many of the newest sample videos.
        #[arg(long)]
        videos: Option<usize>,
        /// Return when everything is ready, and leave the cluster running in the background.
        #[arg(long)]
        detach: bool,
    },
    /// Stops everything that `up` and `start` started, and nothing else.
    Stop {
        #[command(flatten)]
        place: Place,
    },
    /// Kills one node (SIGKILL).
    Kill {
        #[command(flatten)]
        place: Place,
        #[arg(value_parser = clap::value_parser!(u8).range(1..=3))]
        node: u8,
    },
    /// Restarts one node, in the background.
    Start {
        #[command(flatten)]
        place: Place,
        #[arg(long)]
        yin: PathBuf,
        #[arg(value_parser = clap::value_parser!(u8).range(1..=3))]
        node: u8,
    },
}

#[derive(Args)]
struct Place {
    /// Directory for all data.
    #[arg(long, default_value = "./data")]
    data: PathBuf,
    #[arg(long, value_delimiter = ',', default_value = "8080,8081,8082")]
    http_ports: Vec<u16>,
    #[arg(long, value_delimiter = ',', default_value = "7001,7002,7003")]
    cluster_ports: Vec<u16>,
    #[arg(long, default_value = "9000")]
    s3_port: u16,
}

impl Place {
    fn layout(&self) -> anyhow::Result<Layout> {
        let three = |ports: &[u16], flag| {
            <[u16; NODES]>::try_from(ports)
                .ok()
                .with_context(|| format!("{flag} takes {NODES} ports"))
        };
        Ok(Layout {
            data: self.data.clone(),
            ports: Ports {
                http: three(&self.http_ports, "--http-ports")?,
                cluster: three(&self.cluster_ports, "--cluster-ports")?,
                s3: self.s3_port,
            },
        })
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    harness::client::provide_tls();
    match run(Cli::parse().command).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("demo: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Up {
            place,
            yin,
            clips,
            videos,
            detach,
        } => {
            let cluster = Cluster::open(place.layout()?, Some(yin))?;
            up(cluster, &clips, videos, detach).await
        }
        Command::Stop { place } => Cluster::open(place.layout()?, None)?.stop().await,
        Command::Kill { place, node } => {
            Cluster::open(place.layout()?, None)?
                .kill(usize::from(node) - 1)
                .await
        }
        Command::Start { place, yin, node } => {
            let cluster = Cluster::open(place.layout()?, Some(yin))?;
            cluster.start(usize::from(node) - 1).await
        }
    }
}

/// Starts everything. After an error or Ctrl-C it stops what it started.
async fn up(
    mut cluster: Cluster,
    folder: &Path,
    videos: Option<usize>,
    detach: bool,
) -> anyhow::Result<()> {
    let clips = catalog::read(folder, videos)?;
    let api = http::Api::new(cluster.layout())?;
    let mut stop_requested = StopSignals::new()?;
    let was_running = cluster.is_all_running()?;
    let made_ready = tokio::select! {
        made = make_ready(&mut cluster, &api, &clips) => made,
        () = stop_requested.received() => Err(anyhow::anyhow!("interrupted")),
    };
    if let Err(error) = made_ready {
        if !was_running {
            cluster
                .stop()
                .await
                .context("while stopping after a failure")?;
        }
        return Err(error);
    }
    guide::print(&cluster, detach || was_running);
    if detach || was_running {
        tokio::select! {
            () = add_remixes(&mut cluster, &api, folder) => {}
            () = stop_requested.received() => {}
        }
        return Ok(());
    }
    let running = async {
        add_remixes(&mut cluster, &api, folder).await;
        cluster.report_ends().await;
    };
    tokio::select! {
        () = stop_requested.received() => print_line("\nstopping (press Ctrl-C again to force)"),
        () = running => print_line("all processes have exited"),
    }
    tokio::select! {
        stopped = cluster.stop() => stopped,
        () = stop_requested.received() => cluster.stop_at_once().await,
    }
}

/// Starts everything. The sample data is added while the second and third node join.
async fn make_ready(cluster: &mut Cluster, api: &http::Api, clips: &[Clip]) -> anyhow::Result<()> {
    cluster.start_members(api).await?;
    let seeding = async {
        if cluster.is_seeded() {
            return Ok(());
        }
        let progress = Progress::new();
        sample::seed(api, clips, &progress)
            .await
            .context("loading the sample data")?;
        cluster.appoint_admin(sample::ADMIN).await?;
        for (setting, text) in sample::ABOUT {
            cluster.configure(setting, text).await?;
        }
        progress.finish();
        Ok(())
    };
    tokio::try_join!(cluster.join_others(api), seeding)?;
    cluster.set_seeded()?;
    sample::verify(api)
        .await
        .context("requesting the feed from each node")
}

/// Adds the sample remixes once. This follows the guide, so that it does not delay the start. The demo works without
/// them, and its next start tries again.
async fn add_remixes(cluster: &mut Cluster, api: &http::Api, folder: &Path) {
    let adding = async {
        if cluster.needs_remixes() && sample::remixes::add(api, folder).await? {
            cluster.set_remixes_added()?;
        }
        anyhow::Ok(())
    };
    if let Err(error) = adding.await {
        eprintln!("demo: the sample remixes were not added: {error:#}");
    }
}

/// Signals that ask the demo to stop: Ctrl-C, `kill`, and a closed terminal.
struct StopSignals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
    hangup: tokio::signal::unix::Signal,
}

impl StopSignals {
    fn new() -> anyhow::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    async fn received(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = self.hangup.recv() => {}
        }
    }
}
