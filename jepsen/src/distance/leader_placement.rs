//! Leader placement: write latency drops after most clients have moved to a zone other than the leader's.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::distance::finding::{Finding, millis, quantile};
use crate::distance::place::ZoneClient;
use crate::distance::region::Region;
use crate::distance::zones::ZONES;
use crate::target::Request;

/// Clients in the busy zone, and in each other one. They like a video and take that back, again and again.
const BUSY: usize = 12;
const QUIET: usize = 1;
/// Between two likes of a client.
const PAUSE: Duration = Duration::from_millis(200);
/// Likes that are measured before and after.
const MEASURED: usize = 40;

/// Lets most clients be in the zone that is furthest from the leader, for `time`.
pub(crate) async fn check(region: &Region, time: Duration) -> Result<Vec<Finding>> {
    let busy = ZONES.len() - 1;
    region.lead_from(0).await?;
    let before = likes(region, busy, 0, MEASURED).await?;
    let is_over = Arc::<AtomicBool>::default();
    let clients = (0..ZONES.len()).flat_map(|zone| {
        let count = if zone == busy { BUSY } else { QUIET };
        (0..count).map(move |number| (zone, 20 + zone * BUSY + number))
    });
    let mut crowd = Vec::new();
    for (zone, user) in clients {
        crowd.push(keep_liking(region, zone, user, Arc::clone(&is_over))?);
    }
    let waiting = async {
        sleep(time).await;
        let after = likes(region, busy, 0, MEASURED).await;
        is_over.store(true, Ordering::Relaxed);
        after
    };
    let (after, _) = tokio::join!(waiting, join_all(crowd));
    let [before, after] = [before, after?].map(|times| quantile(&times, 50));
    let (leader, _) = region.leader().await?;
    let promise = "a like from the busiest zone is a third faster after most clients moved there";
    let measured = format!(
        "p50 {} before, {} after {} s; the leader is in {}",
        millis(before),
        millis(after),
        time.as_secs(),
        ZONES[leader.zone],
    );
    Ok(vec![Finding::of_time(
        promise,
        measured,
        after * 3 <= before * 2,
    )])
}

/// Returns the address of a node in this zone.
fn node_in(region: &Region, zone: usize) -> Result<String> {
    let nodes = region.world.nodes();
    // The first node of each zone has the number of the zone.
    let node = nodes.get(zone).context("no node in this zone")?;
    Ok(node.url())
}

/// Returns a request that likes the video, or takes that back.
fn like(region: &Region, user: usize, likes: bool) -> Request {
    region
        .request("/douyin/favorite/action/", user)
        .with("video_id", region.video.clone())
        .with("action_type", if likes { "1" } else { "2" })
}

/// Measures likes of one client in `zone`.
async fn likes(region: &Region, zone: usize, user: usize, count: usize) -> Result<Vec<Duration>> {
    let (phone, url) = (ZoneClient::new()?, node_in(region, zone)?);
    let requests = [true, false].map(|likes| like(region, user, likes));
    let liking = async move {
        let mut times = Vec::new();
        let until = Instant::now() + harness::wait::TIMEOUT;
        while times.len() < count {
            ensure!(Instant::now() < until, "likes timed out at {url}");
            // During a hand-over, a like may fail.
            if let Ok(reply) = phone.post(&url, &requests[times.len() % 2]).await
                && reply.is_done()
            {
                times.push(reply.took);
            }
        }
        Ok(times)
    };
    region.places[zone].run(liking).await
}

/// Likes the video again and again, until `is_over`.
fn keep_liking(
    region: &Region,
    zone: usize,
    user: usize,
    is_over: Arc<AtomicBool>,
) -> Result<impl Future<Output = ()>> {
    let (phone, url) = (ZoneClient::new()?, node_in(region, zone)?);
    let requests = [true, false].map(|likes| like(region, user, likes));
    let liking = async move {
        for request in requests.iter().cycle() {
            if is_over.load(Ordering::Relaxed) {
                return;
            }
            // A like that fails is load as well.
            drop(phone.post(&url, request).await);
            sleep(PAUSE).await;
        }
    };
    Ok(region.places[zone].run(liking))
}
