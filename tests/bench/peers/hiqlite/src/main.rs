//! One node of hiqlite (SQLite behind openraft) with a small HTTP interface, for the bench to
//! measure.
//!
//! It syncs its log before acknowledging (`LogSync::Immediate`). The default syncs every 200 ms, which is a
//! weaker guarantee than that of the other systems.
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use anyhow::{Context, Result, bail};
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::serve::ListenerExt as _;
use clap::Parser;
use hiqlite::{Client, LogSync, Node, NodeConfig, Param};
use tokio::net::TcpListener;

/// With the key and SQLite's overhead, a row has about the size of a record in the bench's other
/// yardsticks (200 B).
const VALUE_BYTES: usize = 160;
const TABLE: &str = "CREATE TABLE IF NOT EXISTS row (id INTEGER PRIMARY KEY, value BLOB NOT NULL)";
const INSERT: &str = "INSERT INTO row (id, value) VALUES ($1, $2)";
/// Only the bench uses these loopback ports.
const SECRET: &str = "no-secret-on-loopback";
/// Each node has its own range of this many ids, so ids never collide.
const IDS: i64 = 1 << 56;

#[derive(Parser)]
#[command(
    name = "hiqlite-peer",
    about = "A node of hiqlite that inserts a row for each POST /put"
)]
struct Cli {
    /// Number of this node, counted from 1.
    #[arg(long)]
    id: u64,
    /// Address on which to serve HTTP.
    #[arg(long)]
    listen: SocketAddr,
    /// Folder for this node's data; must be empty.
    #[arg(long)]
    data: PathBuf,
    /// All nodes in order, with this one, as two addresses each: `RAFT,API`.
    #[arg(long, required = true)]
    node: Vec<String>,
}

struct Peer {
    client: Client,
    /// The next id of a row.
    next: AtomicI64,
}

fn main() -> Result<()> {
    let cli = Cli::parse();
    let runtime = tokio::runtime::Runtime::new().context("starting threads")?;
    runtime.block_on(serve(&cli))
}

/// Starts the node and serves until it is killed.
///
/// # Errors
/// When the node does not start, or the address is taken.
async fn serve(cli: &Cli) -> Result<()> {
    std::fs::create_dir_all(&cli.data).with_context(|| format!("making {}", cli.data.display()))?;
    let config = NodeConfig {
        node_id: cli.id,
        nodes: nodes(&cli.node)?,
        listen_addr_api: "127.0.0.1".into(),
        listen_addr_raft: "127.0.0.1".into(),
        data_dir: cli.data.to_string_lossy().into_owned().into(),
        wal_sync: LogSync::Immediate,
        secret_raft: SECRET.to_owned(),
        secret_api: SECRET.to_owned(),
        ..NodeConfig::default()
    };
    let client = hiqlite::start_node(config)
        .await
        .context("starting hiqlite")?;
    client.wait_until_healthy_db().await;
    let made = client.execute(TABLE, Vec::new()).await;
    made.context("making the table")?;
    let peer = Arc::new(Peer {
        client,
        next: AtomicI64::new(i64::try_from(cli.id)? * IDS),
    });
    let router = Router::new()
        .route("/health", get(async || StatusCode::OK))
        .route("/put", post(put))
        .with_state(peer);
    let listener = TcpListener::bind(cli.listen).await.context("listening")?;
    // As in the other yardsticks, answers are sent at once (`TCP_NODELAY`).
    let listener = listener.tap_io(|stream| {
        if let Err(error) = stream.set_nodelay(true) {
            eprintln!("TCP_NODELAY: {error}");
        }
    });
    axum::serve(listener, router).await.context("serving")
}

/// Answers 200 when a quorum has synced the row to its logs and the leader has applied it.
async fn put(State(peer): State<Arc<Peer>>) -> StatusCode {
    let id = peer.next.fetch_add(1, Ordering::Relaxed);
    let row = vec![Param::from(id), Param::from(vec![3_u8; VALUE_BYTES])];
    match peer.client.execute(INSERT, row).await {
        Ok(1) => StatusCode::OK,
        Ok(count) => {
            eprintln!("{count} rows were inserted");
            StatusCode::INTERNAL_SERVER_ERROR
        }
        Err(error) => {
            eprintln!("an insert failed: {error}");
            StatusCode::SERVICE_UNAVAILABLE
        }
    }
}

fn nodes(places: &[String]) -> Result<Vec<Node>> {
    let nodes = places.iter().enumerate().map(|(number, place)| {
        let Some((raft, api)) = place.split_once(',') else {
            bail!("{place}: RAFT,API is wanted");
        };
        Ok(Node {
            id: number as u64 + 1,
            addr_raft: raft.to_owned(),
            addr_api: api.to_owned(),
        })
    });
    nodes.collect()
}
