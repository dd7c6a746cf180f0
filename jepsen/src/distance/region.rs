//! The cluster under test: nodes and clients in three zones, and their users.
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::join_all;
use harness::client::{Client, Login, Outcome, admin_request};
use harness::wait::TIMEOUT;
use router::{Member, Network};

use crate::distance::place::{Place, ZoneClient};
use crate::distance::zones::{self, ZONES, zone_of};
use crate::evidence::RunStart;
use crate::target::Request;
use crate::world::admin::Status;
use crate::world::node::Node;
use crate::world::{self, Environment, World, config};

/// Users are registered this many at once.
const REGISTERED_AT_ONCE: usize = 16;
/// Videos in the feed.
const VIDEOS: usize = 3;

/// How a region is made.
pub(crate) struct Plan {
    pub(crate) yin: PathBuf,
    pub(crate) nodes: usize,
    pub(crate) users: usize,
    pub(crate) clip: Vec<u8>,
    /// For the logs.
    pub(crate) out: PathBuf,
}

pub(crate) struct Region {
    /// By zone.
    pub(crate) places: Vec<Place>,
    pub(crate) users: Vec<Login>,
    /// The id of a video.
    pub(crate) video: String,
    /// Dropped last, after the clients.
    pub(crate) world: Arc<World>,
}

/// A node that responded, with its zone.
#[derive(Clone)]
pub(crate) struct Seen {
    pub(crate) node: Arc<Node>,
    pub(crate) zone: usize,
    pub(crate) status: Status,
}

impl Region {
    /// Starts the nodes in their zones, and registers users. The zones are apart from the beginning, since
    /// nodes remember the shortest round trips for minutes.
    pub(crate) async fn start(environment: Environment, plan: Plan) -> Result<Self> {
        let options = world::Options {
            yin: plan.yin,
            old_yin: None,
            nodes: plan.nodes,
            voters: plan.nodes.min(3),
            out: plan.out,
            config: config::far_apart(),
            zones: (0..plan.nodes).map(|node| ZONES[zone_of(node)]).collect(),
            has_clocks: false,
        };
        let nodes = (0..plan.nodes).map(|node| (Member::Node(node), zone_of(node)));
        let network = environment.net.router();
        let network = network.context("there is no simulated network")?;
        zones::connect(network, &nodes.collect::<Vec<_>>(), 0.0, None);
        let world = World::start(environment, options, RunStart::now()).await?;
        let client = Client::new(world.node(0).url());
        let mut users = Vec::new();
        while users.len() < plan.users.max(2) {
            let numbers = users.len()..users.len() + REGISTERED_AT_ONCE;
            let new = numbers.map(|number| {
                let client = client.clone();
                async move { client.register(&format!("user-{number}")).await }
            });
            users.extend(join_all(new).await);
        }
        for number in 0..VIDEOS {
            let title = format!("video {number}");
            let published = client.publish(&users[0], &title, plan.clip.clone()).await;
            let is_done =
                matches!(&published, Outcome::Responded(body) if body["status_code"] == 0);
            ensure!(is_done, "a video was not published: {published:?}");
        }
        let feed = client.get("/douyin/feed/", &[]).await;
        let video = feed["video_list"][0]["id"].as_u64();
        let video = video.context("a video in the feed")?.to_string();
        let places = (0..ZONES.len()).map(|zone| Place::open(&world, zone));
        let region = Self {
            places: places.collect::<Result<_>>()?,
            world,
            users,
            video,
        };
        region.connect(0.0, None);
        Ok(region)
    }

    pub(crate) fn network(&self) -> &Network {
        let network = self.world.net.router();
        network.expect("the places are in it")
    }

    /// Sets the links between all zones, see [`zones::connect`].
    pub(crate) fn connect(&self, loss: f64, cut_off: Option<usize>) {
        let nodes = self.world.nodes().into_iter().enumerate();
        let nodes = nodes.map(|(number, node)| (node.member, zone_of(number)));
        let places = self.places.iter().map(|place| (place.member, place.zone));
        let all: Vec<(Member, usize)> = nodes.chain(places).collect();
        zones::connect(self.network(), &all, loss, cut_off);
    }

    /// Returns all nodes that respond.
    pub(crate) async fn seen(&self) -> Vec<Seen> {
        let statuses = self.world.statuses().await.into_iter().enumerate();
        let responded = statuses.filter_map(|(number, (node, status))| {
            Some(Seen {
                node,
                zone: zone_of(number),
                status: status?,
            })
        });
        responded.collect()
    }

    /// Returns the leader, and all nodes that respond. Just after a handover, it waits until the votes have reached
    /// the new leader.
    pub(crate) async fn leader(&self) -> Result<(Seen, Vec<Seen>)> {
        let led = harness::wait::within(TIMEOUT, || async {
            let all = self.seen().await;
            let leaders = all.iter().filter(|seen| seen.status.role == "leader");
            let leader = leaders.max_by_key(|seen| seen.status.term).cloned();
            Some((leader?, all))
        });
        led.await.context("there is no leader")
    }

    /// Makes the voter in `zone` lead, if there is one there. Returns whether there is.
    pub(crate) async fn lead_from(&self, zone: usize) -> Result<bool> {
        let (leader, all) = self.leader().await?;
        if leader.zone == zone {
            return Ok(true);
        }
        let voters = &leader.status.voters;
        let voter = all
            .iter()
            .find(|seen| seen.zone == zone && voters.contains(&seen.status.node));
        let Some(voter) = voter else {
            return Ok(false);
        };
        let yin = &self.world.options.yin;
        world::admin::transfer(yin, &leader.node.data, voter.status.node).await?;
        Ok(true)
    }

    /// Returns a request with the token of a user.
    pub(crate) fn request(&self, path: &'static str, user: usize) -> Request {
        let user = &self.users[user % self.users.len()];
        Request::new(path).with("token", user.token.clone())
    }
}

/// Returns how many requests a node has sent to other nodes.
pub(crate) async fn requests_sent(node: &Node) -> Result<u64> {
    let (_, text) = admin_request(&node.data, "metrics", TIMEOUT).await?;
    let lines = text
        .lines()
        .filter(|line| line.starts_with("yin_transport_requests_total"));
    let counts = lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok());
    Ok(counts.sum())
}

/// Sends a read `count` times to the node at `url`, one after the other. Returns how long each took.
pub(crate) async fn repeat(
    phone: &ZoneClient,
    url: &str,
    request: &Request,
    count: usize,
) -> Result<Vec<Duration>> {
    let mut times = Vec::with_capacity(count);
    for _ in 0..count {
        times.push(phone.read(url, request).await?.took);
    }
    Ok(times)
}
