//! Read-your-writes across nodes: each request goes to a different node, during leader changes and a zone
//! partition. No read may miss the preceding write.
//!
//! Each client alternately follows and unfollows a user, so each read has one correct result. Half of the
//! clients send their position, and the others only their token.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::join_all;
use harness::client::Login;
use harness::rng::Rng;
use tokio::time::{Instant, sleep, timeout};

use crate::distance::finding::Finding;
use crate::distance::place::{Reply, ZoneClient};
use crate::distance::region::Region;
use crate::distance::zones::ZONES;
use crate::target::Request;

/// After this time, leadership moves to the next zone, or a zone is cut off.
const ROUND: Duration = Duration::from_secs(8);
/// In one of so many rounds, a zone is cut off, for half of the round.
const CUT_ONE_IN: usize = 4;
/// Before a request that failed is sent again.
const PAUSE: Duration = Duration::from_millis(50);
/// The pairs take at most [`START_MAX`] and [`PAIR_MAX`] for each pair of a client.
const START_MAX: Duration = Duration::from_secs(600);
const PAIR_MAX: Duration = Duration::from_secs(5);

/// What all clients have done.
#[derive(Default)]
struct Tally {
    begun: AtomicU64,
    stale: AtomicU64,
    /// Requests that failed. The client sent them again, to another node.
    failed: AtomicU64,
}

struct RoamingClient {
    phone: ZoneClient,
    user: Login,
    /// The user that is followed or not.
    other: u64,
    sends_position: bool,
    rng: Rng,
    nodes: Vec<String>,
    at: usize,
    tally: Arc<Tally>,
}

/// Sends `pairs` of a write and a read, with as many clients as there are users.
pub(crate) async fn check(region: &Region, pairs: u64, seed: u64) -> Result<Vec<Finding>> {
    let tally = Arc::<Tally>::default();
    let nodes: Vec<String> = region.world.nodes().iter().map(|node| node.url()).collect();
    let mut walks = Vec::new();
    for (number, user) in region.users.iter().enumerate().skip(1) {
        let walker = RoamingClient {
            phone: ZoneClient::new()?,
            user: user.clone(),
            other: region.users[0].id,
            sends_position: number % 2 == 0,
            rng: Rng::named(seed, &format!("pairs-{number}")),
            nodes: nodes.clone(),
            at: number % nodes.len(),
            tally: Arc::clone(&tally),
        };
        let place = &region.places[number % region.places.len()];
        walks.push(place.run(walker.walk(pairs)));
    }
    let rounds = u32::try_from(pairs / walks.len() as u64).unwrap_or(u32::MAX);
    let time_limit = START_MAX + PAIR_MAX.saturating_mul(rounds);
    let begun = Instant::now();
    tokio::select! {
        () = disturb(region) => unreachable!("it never ends"),
        walked = timeout(time_limit, join_all(walks)) => drop(walked.context("the write-then-read pairs timed out")?),
    }
    region.connect(0.0, None);
    let [stale, failed] = [&tally.stale, &tally.failed].map(|count| count.load(Ordering::Relaxed));
    let promise = format!("{pairs} pairs \"write here, read there\": no stale read");
    let measured = format!(
        "{stale} stale, {failed} requests retried after an error, {} s",
        begun.elapsed().as_secs()
    );
    Ok(vec![Finding::new(promise, measured, stale == 0)])
}

/// Moves leadership from zone to zone, and cuts a zone off now and then. Never ends.
async fn disturb(region: &Region) {
    let mut round = 0;
    loop {
        round += 1;
        let zone = round % ZONES.len();
        if round % CUT_ONE_IN == 0 {
            region.connect(0.0, Some(zone));
            sleep(ROUND / 2).await;
            region.connect(0.0, None);
            sleep(ROUND / 2).await;
            continue;
        }
        // Without a leader it fails, and then there is a new one soon anyway.
        if let Err(error) = region.lead_from(zone).await {
            println!("leadership transfer failed: {error:#}");
        }
        sleep(ROUND).await;
    }
}

impl RoamingClient {
    /// Takes part until `pairs` have begun.
    async fn walk(mut self, pairs: u64) {
        let mut follows = false;
        while self.tally.begun.fetch_add(1, Ordering::Relaxed) < pairs {
            follows = !follows;
            let position = self.write(follows).await;
            let read = self.read(position).await;
            if read.json["user"]["is_follow"] != follows {
                self.tally.stale.fetch_add(1, Ordering::Relaxed);
                println!(
                    "STALE: user {} at {}: is_follow should be {follows}: {}",
                    self.user.id, self.nodes[self.at], read.json
                );
            }
        }
    }

    /// Writes until it is certainly done. Returns the position behind the write.
    async fn write(&mut self, follows: bool) -> Option<String> {
        // With the same key, a repeat of a write that was done changes nothing.
        let key = format!("{:016x}", self.rng.next_u64());
        let request = Request::new("/douyin/relation/action/")
            .with("token", self.user.token.clone())
            .with("to_user_id", self.other.to_string())
            .with("action_type", if follows { "1" } else { "2" })
            .header("idempotency-key", key);
        loop {
            let node = self.next_node();
            match self.phone.post(&node, &request).await {
                Ok(reply) if reply.is_done() => return reply.position,
                _ => self.pause().await,
            }
        }
    }

    async fn read(&mut self, position: Option<String>) -> Reply {
        let mut request = Request::new("/douyin/user/")
            .with("token", self.user.token.clone())
            .with("user_id", self.other.to_string());
        if let Some(position) = position.filter(|_| self.sends_position) {
            request = request.header("x-yin-session", position);
        }
        loop {
            let node = self.next_node();
            match self.phone.get(&node, &request).await {
                Ok(reply) if reply.is_done() => return reply,
                _ => self.pause().await,
            }
        }
    }

    /// Returns another node than the last one.
    fn next_node(&mut self) -> String {
        let others = self.nodes.len().saturating_sub(1).max(1);
        self.at = (self.at + 1 + self.rng.index(others)) % self.nodes.len();
        self.nodes[self.at].clone()
    }

    async fn pause(&self) {
        self.tally.failed.fetch_add(1, Ordering::Relaxed);
        sleep(PAUSE).await;
    }
}
