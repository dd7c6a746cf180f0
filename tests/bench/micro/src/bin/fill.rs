//! Fills the state of a stopped node without HTTP and Raft, so that ten million objects take
//! minutes. `bench` starts this program, then starts the node and measures it.
//!
//! The node's position in its log stays the same, so the data seems older than its log. This works
//! only for a node that is alone in its cluster, since other nodes would not get the data.
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Parser;
use micro::fill::{Filler, by_plan};
use micro::plan::Plan;
use micro::roster::Roster;
use micro::store::Store;
use micro::{discovery, site};
use model::time::Timestamp;
use serde::Deserialize;
use storage::directory_owner::DirectoryOwner;
use storage::state::StateStore as _;
use storage::state::options::Options;
use storage::state::rocks::RocksState;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

#[derive(Parser)]
#[command(name = "fill", about = "Fills the state of a stopped node")]
struct Flags {
    /// `discovery` adds `objects` videos with views instead, and `site` that many users with long lists.
    /// `index-memory` only prints the size of the indexes in MB.
    #[arg(value_parser = ["discovery", "site", "index-memory"])]
    mode: Option<String>,
    /// The node's data directory. The node was started once, alone, and has no users.
    #[arg(long)]
    data: PathBuf,
    /// Total number of users, videos, likes, follows, comments and messages.
    #[arg(long)]
    objects: usize,
    /// File for the list of users and videos, as JSON.
    #[arg(long)]
    roster: PathBuf,
    /// The seed of `site`.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// The part of the node's identity file that is needed here.
#[derive(Deserialize)]
struct Identity {
    cluster_id: String,
    node: u64,
    /// Base64.
    incarnation: String,
}

fn main() -> Result<()> {
    let flags = Flags::parse();
    let plan = Plan::of(flags.objects);
    let owner = owner(&flags.data)?;
    let open = |options| RocksState::open(&flags.data.join("state"), &owner, options);
    if flags.mode.as_deref() == Some("index-memory") {
        let state = open(Options {
            block_cache_bytes: 1 << 20,
            value_cache_bytes: 1 << 20,
            ..Options::default()
        })?;
        println!("{}", discovery::memory(&state.read()?.view)? / 1_000_000);
        return Ok(());
    }
    let commands = match flags.mode.as_deref() {
        Some("site") => flags.objects * site::COMMANDS_PER_USER,
        Some(_) => plan.objects() * 4,
        None => plan.objects(),
    };
    let store = Store::adopt(open(Options::default())?, now()?, commands)?;
    let mut filler = Filler::new(store, commands)?;
    let roster = match flags.mode.as_deref() {
        Some("site") => serde_json::to_vec(&site::fill(&mut filler, flags.objects, flags.seed)?)?,
        Some(_) => serde_json::to_vec(&discovery::fill(&mut filler, flags.objects)?)?,
        None => serde_json::to_vec(&Roster::of(&plan, &by_plan(&mut filler, &plan)?))?,
    };
    filler.finish()?;
    fs::write(&flags.roster, roster).with_context(|| format!("writing {}", flags.roster.display()))
}

/// Reads the identity of the node in `data`.
///
/// # Errors
/// When `data` holds no identity of a node.
fn owner(data: &Path) -> Result<DirectoryOwner> {
    let path = data.join("identity.json");
    let text = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
    let identity: Identity = serde_json::from_slice(&text)
        .with_context(|| format!("{} is no identity", path.display()))?;
    let incarnation = STANDARD.decode(identity.incarnation)?;
    Ok(DirectoryOwner {
        cluster_id: identity.cluster_id,
        node: identity.node,
        incarnation: incarnation
            .try_into()
            .map_err(|_| anyhow::anyhow!("an incarnation has 16 bytes"))?,
    })
}

fn now() -> Result<Timestamp> {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .context("the clock is before 1970")?;
    Ok(Timestamp(u64::try_from(since.as_millis())?))
}
