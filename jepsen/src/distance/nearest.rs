//! `GET /edge/nearest`: which node is recommended in each zone, including after a node fails and returns.
use std::time::Duration;

use anyhow::{Context, Result, bail};
use harness::wait::TIMEOUT;
use tokio::time::sleep;

use crate::distance::finding::Finding;
use crate::distance::place::ZoneClient;
use crate::distance::region::{Region, Seen};
use crate::distance::zones::{ZONES, round_trip};
use crate::target::Request;

/// Requests of each place to each node.
const REQUESTS: usize = 5;
/// A node that is further away than the best one by no more than this is as good.
const AS_GOOD: Duration = Duration::from_millis(5);
const RIGHT_PERCENT_MIN: usize = 95;

/// Asks in the quiet, then `settle` after a node died, and again `settle` after it came back.
pub(crate) async fn check(region: &Region, settle: Duration) -> Result<Vec<Finding>> {
    sleep(settle).await;
    let mut findings = vec![query_all(region, "with all nodes").await?];
    let (leader, all) = region.leader().await?;
    // The nodes of its zone have to take its clients over, or those of the next zone.
    let victim = all
        .iter()
        .rfind(|seen| seen.status.node != leader.status.node);
    let victim = victim.context("there is only one node")?.node.clone();
    victim.kill().await?;
    sleep(settle).await;
    findings.push(query_all(region, "after a node failed").await?);
    victim.start(&region.world)?;
    victim.ready(TIMEOUT).await?;
    sleep(settle).await;
    findings.push(query_all(region, "after it recovered").await?);
    Ok(findings)
}

async fn query_all(region: &Region, when: &str) -> Result<Finding> {
    let all = region.seen().await;
    let (mut right, mut requested) = (0, 0);
    let mut example = String::new();
    for place in &region.places {
        for seen in &all {
            let url = seen.node.url();
            let pending = async move {
                let mut named = Vec::new();
                for _ in 0..REQUESTS {
                    // A new connection each time, as from a new client.
                    named.push(nearest_url(&ZoneClient::new()?, &url).await);
                }
                anyhow::Ok(named)
            };
            for named in place.run(pending).await? {
                requested += 1;
                match evaluate(&all, place.zone, named) {
                    Ok(()) => right += 1,
                    Err(reason) => example = format!("; {}: {reason:#}", ZONES[place.zone]),
                }
            }
        }
    }
    let promise = format!("/edge/nearest returns the best node {when}, in 95% of cases");
    let measured = format!("{right} of {requested}{example}");
    let is_kept = right * 100 >= requested * RIGHT_PERCENT_MIN;
    // On a busy machine, a living node may seem dead.
    Ok(Finding::of_time(promise, measured, is_kept).with_data(requested > 0))
}

/// Returns the URL of the node that is named first.
async fn nearest_url(phone: &ZoneClient, node: &str) -> Result<String> {
    let request = Request::new("/edge/nearest").with("limit", "3");
    let reply = phone.get(node, &request).await?;
    let url = reply.json["nodes"][0]["url"].as_str();
    let url = url.with_context(|| format!("{node} returned {}: {}", reply.status, reply.json))?;
    Ok(url.to_owned())
}

/// Checks that a named node is alive, and not clearly further from `zone` than the best one.
fn evaluate(all: &[Seen], zone: usize, named: Result<String>) -> Result<()> {
    let url = named?;
    let named = all.iter().find(|seen| seen.node.url() == url);
    let named = named.with_context(|| format!("{url} is not a live node"))?;
    let distance = |seen: &Seen| round_trip(zone, seen.zone);
    let best = all.iter().map(distance).min().unwrap_or_default();
    if distance(named) > best + AS_GOOD {
        bail!("{} was returned, in {}", named.node.name, ZONES[named.zone]);
    }
    Ok(())
}
