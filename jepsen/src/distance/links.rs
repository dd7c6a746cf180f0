//! Unreliable links: packet loss between zones, and a flapping node. Neither may cause a leader change, and
//! a distant node must keep up.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::join_all;
use router::{Link, Member};
use tokio::time::{Instant, sleep};

use crate::distance::finding::Finding;
use crate::distance::place::ZoneClient;
use crate::distance::region::Region;
use crate::distance::zones::round_trip;

/// One packet in a hundred.
const LOSS: f64 = 0.01;
/// Clients that send messages.
const WRITERS: usize = 24;
/// Characters of a message; the most that the API takes.
const LETTERS: usize = 500;
/// A node is there and away for this long, in turns.
const FLAP: Duration = Duration::from_millis(1_500);
/// A node that is behind by more than what was written in this time does not keep up.
const BEHIND_MAX: Duration = Duration::from_secs(2);
/// Between two looks at the nodes.
const EVERY: Duration = Duration::from_millis(500);

/// Writes over lines that lose packets for `time`, then lets a node come and go for as long.
pub(crate) async fn check(region: &Region, time: Duration) -> Result<Vec<Finding>> {
    // The writers are there. Otherwise leadership would follow them, which looks like an election.
    region.lead_from(0).await?;
    let before = term(region).await?;
    region.connect(LOSS, None);
    let is_over = Arc::<AtomicBool>::default();
    let writers = (0..WRITERS).map(|writer| write(region, writer, Arc::clone(&is_over)));
    let writers: Vec<_> = writers.collect::<Result<_>>()?;
    let watching = async {
        let behind = watch(region, time).await;
        is_over.store(true, Ordering::Relaxed);
        behind
    };
    let (behind, _) = tokio::join!(watching, join_all(writers));
    region.connect(0.0, None);
    let (late, looked) = behind?;
    let lossy = term(region).await?;
    flap(region, time).await?;
    region.connect(0.0, None);
    let flapping = term(region).await?;
    let kept_up = format!("more than 2 s behind in {late} of {looked} checks");
    Ok(vec![
        Finding::of_time(
            "no election with 1% packet loss",
            format!("term {before}, then {lossy}"),
            before == lossy,
        ),
        Finding::of_time(
            "the node furthest from the leader keeps up with 1% packet loss",
            kept_up,
            late * 10 <= looked,
        )
        .with_data(looked > 0),
        Finding::of_time(
            "no election while a follower flaps",
            format!("term {lossy}, then {flapping}"),
            lossy == flapping,
        ),
    ])
}

async fn term(region: &Region) -> Result<u64> {
    Ok(region.leader().await?.0.status.term)
}

/// Sends long messages at a node of the first zone, until `is_over`.
fn write(
    region: &Region,
    writer: usize,
    is_over: Arc<AtomicBool>,
) -> Result<impl Future<Output = ()>> {
    let (phone, url) = (ZoneClient::new()?, region.world.node(0).url());
    let request = region
        .request("/douyin/message/action/", writer + 1)
        .with("to_user_id", region.users[0].id.to_string())
        .with("action_type", "1")
        .with("content", "x".repeat(LETTERS));
    let writing = async move {
        while !is_over.load(Ordering::Relaxed) {
            // What fails is load as well.
            drop(phone.post(&url, &request).await);
        }
    };
    Ok(region.places[0].run(writing))
}

/// Looks how far the furthest node is behind the leader. Returns how often it was too far, and all checks.
async fn watch(region: &Region, time: Duration) -> Result<(usize, usize)> {
    let until = Instant::now() + time;
    let mut committed: Vec<(Instant, u64)> = Vec::new();
    let (mut late, mut looked) = (0, 0);
    while Instant::now() < until {
        let (leader, all) = region.leader().await?;
        committed.push((Instant::now(), leader.status.committed_index));
        let furthest = all
            .iter()
            .max_by_key(|seen| round_trip(seen.zone, leader.zone));
        let applied = furthest.context("no node responds")?.status.applied_index;
        let old = committed.iter().rfind(|(at, _)| at.elapsed() > BEHIND_MAX);
        if let Some((_, index)) = old {
            looked += 1;
            late += usize::from(applied < *index);
        }
        sleep(EVERY).await;
    }
    Ok((late, looked))
}

/// Cuts one follower off and lets it back, again and again.
async fn flap(region: &Region, time: Duration) -> Result<()> {
    let (leader, all) = region.leader().await?;
    let voters = &leader.status.voters;
    let follower = all
        .iter()
        .find(|seen| seen.status.node != leader.status.node && voters.contains(&seen.status.node));
    let follower = follower.context("there is only one voter")?.node.member;
    let others: Vec<Member> = all.iter().map(|seen| seen.node.member).collect();
    let until = Instant::now() + time;
    let network = region.network();
    while Instant::now() < until {
        for is_cut in [true, false] {
            for other in others.iter().filter(|other| **other != follower) {
                for (from, to) in [(follower, *other), (*other, follower)] {
                    let link = Link {
                        is_cut,
                        ..network.link(from, to)
                    };
                    network.set(from, to, link);
                }
            }
            sleep(FLAP).await;
        }
    }
    Ok(())
}
