//! Bounded staleness: checks the bound that each response reports in `X-Yin-Staleness-Ms`.
//!
//! One client writes increasing numbers and records when each was acknowledged. Others read the latest
//! number on every node. A response with a bound of 300 ms must include everything acknowledged 300 ms
//! before the request:
//!
//! ```text
//! written      41      42      43
//!        ─────▲───────▲───────▲────────────▶ time
//!                  300 ms before│      │request: the response must show at least 42
//! ```
//!
//! One zone is partitioned for part of the run. Its reported staleness must grow.
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::distance::finding::{Finding, millis, quantile};
use crate::distance::place::{Reply, ZoneClient};
use crate::distance::region::{Region, Seen};
use crate::distance::zones::ZONES;
use crate::target::Request;

/// Between two reads of a client.
const PAUSE: Duration = Duration::from_millis(40);
/// The age that half of the reads allow, in milliseconds.
const BOUND_MS: u64 = 500;

/// When each number was acknowledged; number 1 comes first.
type Acknowledged = Arc<Mutex<Vec<Instant>>>;

/// What the clients at one node saw.
#[derive(Default)]
struct Observations {
    responses: u64,
    /// Responses that did not report how old they can be.
    silent: u64,
    too_old: Vec<String>,
    ages: Vec<Duration>,
}

/// Reads at all nodes for three times `third`. In the second third, one zone is cut off.
pub(crate) async fn check(region: &Region, third: Duration) -> Result<Vec<Finding>> {
    let (leader, all) = region.leader().await?;
    let acknowledged = Acknowledged::default();
    let away = (leader.zone + 1) % ZONES.len();
    let until = Instant::now() + 3 * third;
    let writing = write(region, &leader, Arc::clone(&acknowledged), until);
    let mut readers = Vec::new();
    for seen in &all {
        for bound_ms in [None, Some(BOUND_MS)] {
            let reader = Reader {
                phone: ZoneClient::new()?,
                node: seen.node.url(),
                request: newest_comment(region, bound_ms),
                bound_ms,
                acknowledged: Arc::clone(&acknowledged),
            };
            let place = &region.places[seen.zone];
            readers.push((seen.zone, place.run(reader.read(until))));
        }
    }
    let (zones, readers): (Vec<usize>, Vec<_>) = readers.into_iter().unzip();
    let cutting = async {
        sleep(third).await;
        region.connect(0.0, Some(away));
        sleep(third).await;
        region.connect(0.0, None);
    };
    let (written, seen, ()) = tokio::join!(writing, join_all(readers), cutting);
    Ok(evaluate(
        written?,
        zones.into_iter().zip(seen).collect(),
        away,
        third,
    ))
}

/// Returns a read of the newest comment. With a bound, the node has to reject if its state may be older.
fn newest_comment(region: &Region, bound_ms: Option<u64>) -> Request {
    let level = match bound_ms {
        Some(bound_ms) => format!("bounded;ms={bound_ms}"),
        None => "local".to_owned(),
    };
    Request::new("/douyin/comment/list/")
        .with("video_id", region.video.clone())
        .with("limit", "1")
        .header("x-yin-consistency", level)
}

/// Writes numbers at the leader, one after the other. Returns the last one.
async fn write(
    region: &Region,
    leader: &Seen,
    acknowledged: Acknowledged,
    until: Instant,
) -> Result<usize> {
    let (phone, url) = (ZoneClient::new()?, leader.node.url());
    let request = region
        .request("/douyin/comment/action/", 0)
        .with("video_id", region.video.clone())
        .with("action_type", "1");
    let writing = async move {
        let mut number = 1;
        while Instant::now() < until {
            let comment = request
                .clone()
                .with("comment_text", number.to_string())
                .header("idempotency-key", format!("witness-{number}"));
            match phone.post(&url, &comment).await {
                Ok(reply) if reply.is_done() => {
                    let mut acknowledged = acknowledged.lock();
                    acknowledged.push(Instant::now());
                    number += 1;
                }
                // The next try has the same key, so the number is written once.
                _ => sleep(PAUSE).await,
            }
        }
        number - 1
    };
    Ok(region.places[leader.zone].run(writing).await)
}

/// A client that reads the newest number at one node.
struct Reader {
    phone: ZoneClient,
    node: String,
    request: Request,
    bound_ms: Option<u64>,
    acknowledged: Acknowledged,
}

impl Reader {
    async fn read(self, until: Instant) -> Observations {
        let mut observations = Observations::default();
        while Instant::now() < until {
            if let Ok(reply) = self.phone.get(&self.node, &self.request).await
                && reply.is_done()
            {
                let acknowledged = self.acknowledged.lock();
                observations.note(&reply, self.bound_ms, &acknowledged);
            }
            sleep(PAUSE).await;
        }
        observations
    }
}

impl Observations {
    fn note(&mut self, reply: &Reply, bound_ms: Option<u64>, acknowledged: &[Instant]) {
        self.responses += 1;
        let Some(staleness_ms) = reply.staleness_ms else {
            self.silent += 1;
            return;
        };
        let age = Duration::from_millis(staleness_ms);
        self.ages.push(age);
        // The bound counts back from the request, and the header from the response.
        let bound = bound_ms.map(Duration::from_millis);
        if bound.is_some_and(|bound| age > bound + reply.took) {
            let reason =
                format!("one reported {staleness_ms} ms of staleness, above the client's bound");
            self.too_old.push(reason);
        }
        let newest = reply.json["comment_list"][0]["content"].as_str();
        let shown: usize = newest.and_then(|text| text.parse().ok()).unwrap_or(0);
        let known = known_at(acknowledged, reply.sent, bound.unwrap_or(age).min(age));
        if shown < known {
            let reason = format!(
                "one returned {shown} with {staleness_ms} ms of staleness, but {known} was acknowledged earlier"
            );
            self.too_old.push(reason);
        }
    }
}

/// Returns the newest number that a response of this `age` has to show if it was requested at `sent`.
fn known_at(acknowledged: &[Instant], sent: Instant, age: Duration) -> usize {
    acknowledged.partition_point(|at| *at + age <= sent)
}

fn evaluate(
    written: usize,
    seen: Vec<(usize, Observations)>,
    away: usize,
    cut: Duration,
) -> Vec<Finding> {
    let sum = |count: fn(&Observations) -> u64| seen.iter().map(|(_, it)| count(it)).sum::<u64>();
    let (responses, silent) = (sum(|it| it.responses), sum(|it| it.silent));
    let too_old: Vec<&String> = seen.iter().flat_map(|(_, it)| &it.too_old).collect();
    let ages = |is_away: bool| -> Vec<Duration> {
        let there = seen.iter().filter(|(zone, _)| (*zone == away) == is_away);
        there.flat_map(|(_, it)| it.ages.iter().copied()).collect()
    };
    let oldest = ages(true).into_iter().max().unwrap_or_default();
    let usual = millis(quantile(&ages(false), 50));
    let example = too_old
        .first()
        .map_or(String::new(), |reason| format!(", for example {reason}"));
    let responded = written > 0 && responses > 0;
    vec![
        Finding::new(
            "each response reports its staleness",
            format!("{silent} of {responses} responses did not; p50 {usual} while connected"),
            silent == 0,
        )
        .with_data(responses > 0),
        Finding::new(
            "no response is staler than it reports",
            format!(
                "{} of {responses} were, with {written} writes{example}",
                too_old.len()
            ),
            silent < responses && too_old.is_empty(),
        )
        .with_data(responded || !too_old.is_empty()),
        Finding::of_time(
            "while a zone is partitioned, its reported staleness grows",
            format!(
                "up to {} there, partitioned for {}",
                millis(oldest),
                millis(cut)
            ),
            // The last response came some time before the end.
            oldest >= cut / 2,
        )
        .with_data(responded),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn reply(sent: Instant, shown: u64, staleness_ms: Option<u64>) -> Reply {
        Reply {
            status: reqwest::StatusCode::OK,
            json: json!({ "comment_list": [{ "content": shown.to_string() }] }),
            position: None,
            staleness_ms,
            sent,
            took: Duration::ZERO,
        }
    }

    #[test]
    fn a_response_that_is_older_than_it_claims_is_found() {
        let start = Instant::now();
        let after = |ms| start + Duration::from_millis(ms);
        let acknowledged = [after(100), after(200), after(300)];
        let too_old = |shown, staleness_ms, bound_ms| {
            let mut observations = Observations::default();
            let reply = reply(after(350), shown, Some(staleness_ms));
            observations.note(&reply, bound_ms, &acknowledged);
            observations.too_old.len()
        };
        assert_eq!(too_old(3, 0, None), 0);
        assert_eq!(too_old(2, 0, None), 1);
        assert_eq!(too_old(2, 60, None), 0);
        assert_eq!(too_old(0, 240, None), 1);
        assert_eq!(too_old(0, 260, None), 0);
        assert_eq!(too_old(3, 260, Some(100)), 1);
        // A slow response may say more than the bound, but it has to show what the bound requests.
        for (shown, faults) in [(2, 0), (1, 1)] {
            let mut slow = reply(after(350), shown, Some(260));
            slow.took = Duration::from_millis(200);
            let mut observations = Observations::default();
            observations.note(&slow, Some(100), &acknowledged);
            assert_eq!(observations.too_old.len(), faults);
        }
        let mut observations = Observations::default();
        observations.note(&reply(start, 0, None), None, &[]);
        assert_eq!(observations.silent, 1);
    }
}
