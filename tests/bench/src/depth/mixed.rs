//! Sends a steady mix of requests to one node with a large site, and records its peak memory.
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use load::client::Client;
use load::rng::Rng;
use load::{LoadError, Node, Pace, Plan, Scenario, Sizes, Until, Work, World};

use super::side::Side;
use crate::Run;
use crate::binary::{Binary, label};
use crate::case::{MIXED, USUAL};
use crate::meter::{Disk, anonymous_bytes};
use crate::progress::Bars;
use crate::report::Line;
use crate::sample;

const REQUESTS_PER_SECOND: f64 = 200.0;
/// Shorter than a password hash, whose memory must be seen.
const MEMORY_INTERVAL: Duration = Duration::from_millis(10);
/// `fill` stores neither passwords nor files, so these users and videos are added through HTTP.
const UPLOADED: Sizes = Sizes {
    users: 16,
    videos: 100,
    likes: 0,
    follows: 0,
};
const VIDEO_BYTES: usize = 2_000_000;

#[derive(Clone)]
struct Mix {
    node: Node,
    filled: Arc<World>,
    uploaded: Arc<World>,
}

/// Fills a node below `dir`, and measures it for `--lasting` seconds. There is no warm-up, so
/// every rejected request is counted.
pub(crate) fn measure(run: &Run, binary: &Binary, dir: &Path, logs: &Path) -> Result<Line> {
    let side = Side::set(run, MIXED, run.mixed_objects, binary, dir, logs)?;
    let node = Node::at(side.cluster.first_http());
    let mix = Mix {
        uploaded: upload(&side.cluster.nodes())?,
        filled: Arc::clone(&side.world),
        node,
    };
    let plan = Plan {
        connections: USUAL,
        pace: Pace::Open {
            per_second: REQUESTS_PER_SECOND,
        },
        until: Until::Time(Duration::from_secs_f64(run.lasting)),
        warm_up: Duration::ZERO,
        threads: 1,
        seed: 1,
    };
    let servers = side.cluster.servers();
    let pid = *servers.pids.first().context("the node runs")?;
    let disk = Disk::of(dir)?;
    let load = std::thread::spawn(move || sample::measure(&servers, disk, &plan, &mix));
    let mut peak = 0;
    // The kernel records no peak of anonymous memory.
    while !load.is_finished() {
        peak = peak.max(anonymous_bytes(pid).context("the node has ended")?);
        std::thread::sleep(MEMORY_INTERVAL);
    }
    let mut sample = load.join().ok().context("the load failed")??;
    sample.anonymous_bytes = sample.anonymous_bytes.max(peak);
    Ok(Line {
        name: label(MIXED, binary.is_before),
        is_ours: true,
        connections: USUAL,
        compared_with: Vec::new(),
        samples: vec![sample],
    })
}

impl Work for Mix {
    type Client = Client;

    fn name(&self) -> &str {
        MIXED
    }

    async fn connect(&self, index: usize, seed: u64) -> Result<Client, LoadError> {
        let mut client = Client::new(index, self.node.clone(), seed);
        client.connect().await?;
        Ok(client)
    }

    async fn perform(&self, client: &mut Client) -> Result<(), LoadError> {
        let (scenario, world) = match client.rng.index(1_000) {
            0..350 => (Scenario::ForYou, &self.filled),
            350..500 => (Scenario::Latest, &self.filled),
            500..800 => (Scenario::LikeV1, &self.filled),
            800..890 => (Scenario::Search, &self.filled),
            890..989 => (Scenario::Media, &self.uploaded),
            989..999 => (Scenario::Login, &self.uploaded),
            _ => (Scenario::Publish, &self.uploaded),
        };
        let outcome = scenario.perform(world, client).await;
        outcome.inspect_err(|error| eprintln!("{MIXED}: {}: {error}", scenario.name()))
    }
}

fn upload(nodes: &[Node]) -> Result<Arc<World>> {
    let mut rng = Rng::new(1);
    let bytes = std::iter::repeat_with(|| rng.next_u64().to_le_bytes()).flatten();
    let filler: Vec<u8> = bytes.take(VIDEO_BYTES).collect();
    let clip = harness::clip::with_filler(load::CLIP, &filler);
    let bars = Bars::default();
    let world = World::load(nodes, 1, UPLOADED, MIXED, clip.into(), &bars);
    bars.end();
    world.context("uploading videos")
}
