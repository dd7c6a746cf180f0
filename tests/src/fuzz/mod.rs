//! Fuzzes every input of a running cluster.
//!
//! [`requests`], [`v1`], [`inbox`] and [`videos`] go to the HTTP port. The cluster port receives traffic from
//! [`unauthenticated`], and the [`frames`] of a faulty member. [`mutate`] mutates the input, [`watch`] monitors the
//! nodes, and [`record`] keeps the latest inputs.
//!
//! One seed drives all senders. Each has its own random generator, so its output is independent of the
//! others. Only tokens and ids differ between runs.
pub mod frames;
pub mod http;
pub mod inbox;
pub mod mutate;
pub mod openapi;
pub mod port;
pub mod record;
pub mod requests;
pub mod unauthenticated;
pub mod v1;
pub mod videos;
pub mod watch;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness::client::{clip, expect_response};
use harness::rng::Rng;
use tokio::task::JoinHandle;
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::cluster::Cluster;
use crate::fuzz::frames::Member;
use crate::fuzz::http::{evaluate, exchange};
use crate::fuzz::mutate::place;
use crate::fuzz::port::Ports;
use crate::fuzz::record::Record;
use crate::fuzz::requests::{World, request};
use crate::fuzz::unauthenticated::UnauthenticatedPeer;
use crate::fuzz::videos::{Clip, upload};

pub const REQUESTS: &str = "requests";
pub const VIDEOS: &str = "videos";

/// Number of request senders. Each has its own address, because nodes limit connections per
/// address.
const REQUESTERS: u8 = 4;
/// Number of users that the senders use, so many that no user exceeds the limit for uploads.
const USERS: usize = 4;

// How often each sender sends. Together they leave about half of two processors to the nodes.
const REQUEST_EVERY: Duration = Duration::from_millis(25);
const VIDEO_EVERY: Duration = Duration::from_millis(250);
const OUTSIDER_EVERY: Duration = Duration::from_millis(100);
const FRAME_EVERY: Duration = Duration::from_millis(20);

/// Time limit for a response. Input that was cut, or gives a wrong length, gets none.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
const VIDEO_TIMEOUT: Duration = Duration::from_secs(20);

/// In a round, each sender sends the number of inputs that its interval allows in this time, however long that takes.
const ROUND: Duration = Duration::from_secs(5);

/// Senders that each send a fixed number of inputs, or stop at the first fault.
pub struct Fuzzer {
    pub record: Arc<Record>,
    seed: u64,
    rounds: u64,
    tasks: Vec<JoinHandle<()>>,
}

impl Fuzzer {
    /// Registers the senders' users, joins as one more node, and begins to send to all nodes.
    ///
    /// # Panics
    /// When the cluster rejects any of that. This input is still valid.
    pub async fn begin(cluster: &Cluster, seed: u64, rounds: u64) -> Self {
        let mut fuzzer = Self {
            record: Arc::default(),
            seed,
            rounds,
            tasks: Vec::new(),
        };
        let world = Arc::new(world(cluster).await);
        let nodes: Arc<[SocketAddr]> = cluster.nodes.iter().map(|node| node.http).collect();
        for number in 1..=REQUESTERS {
            let from = Ipv4Addr::new(127, 0, 1, number);
            let sender = fuzzer.sender(&format!("requests {number}"), REQUEST_EVERY);
            fuzzer.spawn(send_requests(sender, from, nodes.clone(), world.clone()));
        }
        let sender = fuzzer.sender("videos", VIDEO_EVERY);
        fuzzer.spawn(send_videos(sender, nodes, world));

        let ports = Ports::of(&cluster.nodes, &mut Rng::for_purpose(seed, "ports")).await;
        let ports = Arc::new(ports);
        let sender = fuzzer.sender("strangers", OUTSIDER_EVERY);
        fuzzer.spawn(send_as_outsider(sender, ports.clone()));
        let sender = fuzzer.sender("frames", FRAME_EVERY);
        fuzzer.spawn(send_as_member(sender, ports));
        fuzzer
    }

    fn sender(&self, purpose: &str, every: Duration) -> Sender {
        let mut turns = interval(every);
        turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Sender {
            rng: Rng::for_purpose(self.seed, purpose),
            record: self.record.clone(),
            remaining: u128::from(self.rounds) * ROUND.as_millis() / every.as_millis(),
            turns,
        }
    }

    fn spawn(&mut self, sending: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(tokio::spawn(sending));
    }

    /// Waits until the senders have finished.
    ///
    /// # Panics
    /// When a sender panicked.
    pub async fn end(&mut self) {
        for task in self.tasks.drain(..) {
            task.await.expect("no sender panics");
        }
    }
}

/// Creates users and a video, and returns what requests can refer to.
async fn world(cluster: &Cluster) -> World {
    let client = cluster.nodes[0].client();
    let mut logins = Vec::new();
    for number in 0..USERS {
        logins.push(client.register(&format!("sender{number}")).await);
    }
    expect_response(
        "publish",
        client.publish(&logins[0], "a clip", clip()).await,
    );
    let id = logins[0].id.to_string();
    let list = client
        .get("/douyin/publish/list/", &[("user_id", id.as_str())])
        .await;
    let video = &list["video_list"][0];
    let media = video["play_url"].as_str().expect("a URL");
    let media = media.trim_start_matches(client.base.as_str());
    World {
        tokens: logins.iter().map(|login| login.token.clone()).collect(),
        users: logins.iter().map(|login| login.id).collect(),
        video: video["id"].as_u64().expect("an id"),
        media: media.to_owned(),
    }
}

/// The common part of all senders.
struct Sender {
    rng: Rng,
    record: Arc<Record>,
    remaining: u128,
    turns: Interval,
}

impl Sender {
    /// Waits until the next input is due. Returns false when the sender shall stop.
    async fn may_send(&mut self) -> bool {
        self.turns.tick().await;
        let is_due = self.remaining > 0 && self.record.faults().is_empty();
        self.remaining -= u128::from(is_due);
        is_due
    }
}

async fn send_requests(
    mut sender: Sender,
    from: Ipv4Addr,
    nodes: Arc<[SocketAddr]>,
    world: Arc<World>,
) {
    while sender.may_send().await {
        let bytes = request(&world, &mut sender.rng);
        let to = nodes[place(nodes.len(), &mut sender.rng)];
        sender.record.sent(REQUESTS, &bytes);
        let response = exchange(from, to, &bytes, REQUEST_TIMEOUT).await;
        evaluate(&sender.record, REQUESTS, &response);
    }
}

async fn send_videos(mut sender: Sender, nodes: Arc<[SocketAddr]>, world: Arc<World>) {
    let clips = Clip::all();
    let from = Ipv4Addr::new(127, 0, 1, 100);
    while sender.may_send().await {
        let rng = &mut sender.rng;
        let video = clips[place(clips.len(), rng)].mutated(rng);
        let token = rng.pick(&world.tokens).expect("there are some");
        let to = nodes[place(nodes.len(), rng)];
        sender.record.sent(VIDEOS, &video);
        let response = exchange(from, to, &upload(token, &video), VIDEO_TIMEOUT).await;
        evaluate(&sender.record, VIDEOS, &response);
    }
}

async fn send_as_outsider(mut sender: Sender, ports: Arc<Ports>) {
    let outsider = UnauthenticatedPeer::new(&ports).await;
    while sender.may_send().await {
        let Sender { rng, record, .. } = &mut sender;
        outsider.send(&ports, record, rng).await;
    }
}

async fn send_as_member(mut sender: Sender, ports: Arc<Ports>) {
    let mut member = Member::new(&ports);
    while sender.may_send().await {
        let Sender { rng, record, .. } = &mut sender;
        member.send(record, rng).await;
    }
}
