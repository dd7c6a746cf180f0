//! The latency of a client that stays on one node, and of one that switches nodes. Both send only a token,
//! as existing apps do.
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep};

use crate::distance::finding::{Finding, millis, quantile};
use crate::distance::place::ZoneClient;
use crate::distance::region::{Region, Seen, repeat, requests_sent};
use crate::distance::zones::{ZONES, round_trip};
use crate::target::Request;

/// Reads at each node, in turns, so that a busy moment hits both.
const ROUNDS: usize = 20;
const READS_A_ROUND: usize = 10;
/// Clients that change their node.
const MOVES: usize = 30;
/// The most that a far read may take, in percent of a read at the leader.
const FAR_PERCENT_MAX: u32 = 120;
/// Requests between nodes that a thousand more reads may cause. They come from other work of the nodes.
const REQUESTS_PER_1000: u64 = 20;
/// A first read may be late by this much, on a machine that has other work.
const NOISE: Duration = Duration::from_millis(10);
/// Reads that are in progress at once while requests are counted.
const READERS: usize = 4;

/// Checks reads of clients that stay, and the first read after a move. Requests are counted for twice `window`.
pub(crate) async fn check(region: &Region, window: Duration) -> Result<Vec<Finding>> {
    let (leader, all) = region.leader().await?;
    let far = farthest(&leader, &all)?;
    let mut findings = Vec::new();
    // Each client has a user of its own. Otherwise the two would be one client that moves all the time.
    let [near_reads, far_reads] = [1, 2].map(|user| reads(region, user));
    for ((what, near_read), (_, far_read)) in near_reads.into_iter().zip(far_reads) {
        let ends = [(&leader, near_read), (far, far_read)];
        findings.push(compare(region, what, ends).await?);
    }
    let few = count(region, far, window, Duration::from_secs(1)).await?;
    let many = count(region, far, window, Duration::ZERO).await?;
    findings.push(evaluate_counts(few, many));
    findings.push(first_read(region, &leader, &all).await?);
    Ok(findings)
}

/// Returns the node that is furthest from the leader; of those, one that only learns.
fn farthest<'a>(leader: &Seen, all: &'a [Seen]) -> Result<&'a Seen> {
    let others = all.iter().filter(|seen| seen.zone != leader.zone);
    let distance = |seen: &&Seen| {
        let is_learner = seen.status.role == "learner";
        (round_trip(seen.zone, leader.zone), is_learner)
    };
    others
        .max_by_key(distance)
        .context("all nodes are in one zone")
}

fn reads(region: &Region, user: usize) -> [(&'static str, Request); 2] {
    let profile = region.request("/douyin/user/", user);
    let profile = profile.with("user_id", region.users[0].id.to_string());
    let feed = region.request("/douyin/feed/", user);
    [("feed", feed), ("profile", profile)]
}

/// Compares reads at the leader with reads at a far node, each by a client nearby that stays there.
async fn compare(region: &Region, what: &str, ends: [(&Seen, Request); 2]) -> Result<Finding> {
    let phones = [ZoneClient::new()?, ZoneClient::new()?];
    let mut times = [Vec::new(), Vec::new()];
    for round in 0..=ROUNDS {
        for (end, (seen, request)) in ends.iter().enumerate() {
            let (phone, url, request) = (phones[end].clone(), seen.node.url(), request.clone());
            let reading = async move { repeat(&phone, &url, &request, READS_A_ROUND).await };
            let took = region.places[seen.zone].run(reading).await?;
            // In the first round, the clients are new, and may have to query the leader.
            if round > 0 {
                times[end].extend(took);
            }
        }
    }
    let [near, far] = times.map(|times| quantile(&times, 50));
    let promise = format!("{what}: p50 at a distant node is at most 1.2 times that at the leader");
    let zone = ZONES[ends[1].0.zone];
    let measured = format!("{} in {zone}, {} at the leader", millis(far), millis(near));
    let is_kept = far * 100 <= near * FAR_PERCENT_MAX;
    Ok(Finding::of_time(promise, measured, is_kept))
}

/// Counts the reads of a client at one node, and the requests that the node sends to others meanwhile.
async fn count(
    region: &Region,
    at: &Seen,
    window: Duration,
    pause: Duration,
) -> Result<(u64, u64)> {
    let phone = ZoneClient::new()?;
    let before = requests_sent(&at.node).await?;
    let until = Instant::now() + window;
    let mut reads = 0;
    while Instant::now() < until {
        let (phone, url) = (phone.clone(), at.node.url());
        let request = region.request("/douyin/feed/", 3);
        let reading = async move {
            let readers = (0..READERS).map(|_| repeat(&phone, &url, &request, READS_A_ROUND));
            try_join_all(readers).await.map(drop)
        };
        region.places[at.zone].run(reading).await?;
        reads += (READERS * READS_A_ROUND) as u64;
        sleep(pause).await;
    }
    let requests = requests_sent(&at.node).await? - before;
    Ok((reads, requests))
}

/// Compares a time with few reads with one of the same length with many: `(reads, requests)`.
fn evaluate_counts(few: (u64, u64), many: (u64, u64)) -> Finding {
    let reads = many.0.saturating_sub(few.0);
    let requests = many.1.saturating_sub(few.1);
    let is_kept = requests * 1_000 <= reads * REQUESTS_PER_1000;
    let promise = "reads of a client that stays on one node cause no inter-node requests";
    let measured = format!("{reads} more reads, {requests} more requests between nodes");
    Finding::new(promise, measured, is_kept).with_data(reads > 0)
}

/// Measures the first read of clients that come from another node. It may take a round trip to the leader, and
/// one from there to the old node or a majority, whichever is longer.
async fn first_read(region: &Region, leader: &Seen, all: &[Seen]) -> Result<Finding> {
    let (mut firsts, mut excess) = (Vec::new(), Vec::new());
    for number in 0..MOVES {
        let (old, new) = (&all[number % all.len()], &all[(number + 1) % all.len()]);
        let request = region.request("/douyin/feed/", 10 + number);
        let phone = ZoneClient::new()?;
        let (its, from, read) = (phone.clone(), old.node.url(), request.clone());
        let staying = async move { repeat(&its, &from, &read, 3).await };
        region.places[old.zone].run(staying).await?;
        let to = new.node.url();
        let moving = async move {
            // Opens the connection, which any read needs.
            phone.get(&to, &Request::new("/healthz")).await?;
            repeat(&phone, &to, &request, 4).await
        };
        let times = region.places[new.zone].run(moving).await?;
        let beyond = round_trip(leader.zone, old.zone).max(to_a_majority(leader, all));
        let usual = quantile(&times[1..], 50);
        let allowed = round_trip(new.zone, leader.zone) + beyond + usual + NOISE;
        firsts.push(times[0]);
        excess.push(times[0].saturating_sub(allowed));
    }
    let promise = "the first read after switching nodes costs at most a round trip to the leader, \
        plus one from the leader to the old node or a majority";
    let [usual, late] = [50, 95].map(|percent| millis(quantile(&firsts, percent)));
    let [more, much_more] = [50, 95].map(|percent| millis(quantile(&excess, percent)));
    let measured = format!("p50 {usual}, p95 {late}; above the bound by {more} and {much_more}");
    let is_kept = quantile(&excess, 50).is_zero();
    Ok(Finding::of_time(promise, measured, is_kept))
}

/// Returns the round trip from the leader to the nearest majority.
fn to_a_majority(leader: &Seen, all: &[Seen]) -> Duration {
    let (me, voters) = (leader.status.node, &leader.status.voters);
    let others = all.iter().map(|seen| (seen.status.node, seen.zone));
    let others = others.filter(|(node, _)| *node != me && voters.contains(node));
    let mut distances: Vec<Duration> = others
        .map(|(_, zone)| round_trip(leader.zone, zone))
        .collect();
    distances.sort_unstable();
    // The leader itself is one of the majority.
    let last_needed = (voters.len() / 2).saturating_sub(1);
    distances.get(last_needed).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::distance::finding::Outcome;

    #[test]
    fn a_request_for_each_read_is_noticed() {
        let outcome = |few, many| evaluate_counts(few, many).outcome;
        assert_eq!(outcome((100, 50), (10_100, 60)), Outcome::Kept);
        assert_eq!(outcome((100, 50), (10_100, 10_050)), Outcome::Broken);
        assert_eq!(outcome((100, 50), (100, 50)), Outcome::Unmeasured);
    }
}
