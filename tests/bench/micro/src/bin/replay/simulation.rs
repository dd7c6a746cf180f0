//! Runs the scenarios of [`harness::viewers`] against the index.
use std::collections::BTreeMap;
use std::task::{Context, Poll, Waker};

use anyhow::{Result, bail};
use harness::rng::Rng;
use harness::viewers::{Measure, PAGE, Scenario, Site};
use index::feed::{Description, FeedIndex, Request, VideoSet};
use index::{Coverage, Index as _};
use model::engine::memory::Memory;
use model::id::{UserId, VideoId};
use model::time::Timestamp;
use model::video::viewing::{Group, Signal};

const SEEDS: u64 = 100;

struct Simulated {
    index: FeedIndex,
    is_random: bool,
    rng: Rng,
    durations_ms: Vec<u64>,
    /// By user, latest first.
    liked: BTreeMap<usize, Vec<VideoId>>,
    now: Timestamp,
}

pub(crate) fn print(state: &Memory) -> Result<()> {
    println!("Simulated viewers, mean of {SEEDS} seeds");
    println!("{:52} random for-you  target  seeds on target", "");
    for scenario in Scenario::ALL {
        let runs = |is_random| -> Result<Vec<_>> {
            (1..=SEEDS)
                .map(|seed| run(state, scenario, is_random, seed))
                .collect()
        };
        let runs = [runs(true)?, runs(false)?];
        let scenario = format!("{scenario:?}");
        for (at, (name, _, right)) in runs[0][0].iter().enumerate() {
            let values = |method: usize| runs[method].iter().map(|it| it[at].1);
            let [random, ranked] = [0, 1].map(|it| values(it).sum::<f64>() / SEEDS as f64);
            let met = values(1).filter(|it| right.contains(it)).count();
            let target = format!("{}-{}", right.start(), right.end());
            println!("{scenario:14} {name:37} {random:6.2} {ranked:7.2} {target:>7} {met:4}");
        }
    }
    Ok(())
}

fn run(state: &Memory, scenario: Scenario, is_random: bool, seed: u64) -> Result<Vec<Measure>> {
    let site = Simulated {
        index: FeedIndex::build(state, Coverage::FULL)?,
        is_random,
        rng: Rng::named(seed, "site"),
        durations_ms: Vec::new(),
        liked: BTreeMap::new(),
        now: Timestamp(0),
    };
    match std::pin::pin!(scenario.run(site, seed)).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(measures) => Ok(measures),
        Poll::Pending => bail!("the scenario waits, but the index never does"),
    }
}

impl Site for Simulated {
    async fn publish(&mut self, author: usize, tag: Option<usize>, duration_ms: u64) {
        self.now.0 += 1_000;
        let video = VideoId(self.durations_ms.len() as u64);
        let tag = tag.map(|it| it.to_string());
        let description = Description {
            author: UserId(author as u64 + 1),
            published: self.now,
            duration_ms,
            tags: Vec::from_iter(tag.as_deref()),
            is_listed: true,
        };
        self.index.publish(video, &description);
        self.durations_ms.push(duration_ms);
    }

    async fn watch(&mut self, user: usize, plays: &[(usize, u64)]) {
        self.now.0 += 1_000;
        let signals = plays.iter().map(|&(video, watched_ms)| {
            let signal = Signal::of_play(watched_ms, Some(self.durations_ms[video]));
            (VideoId(video as u64), signal)
        });
        let group = Group::new(UserId(user as u64 + 1), 0, signals.collect());
        self.index.add(self.now, &[group]);
    }

    async fn like(&mut self, user: usize, video: usize) {
        let liked = self.liked.entry(user).or_default();
        let user = UserId(user as u64 + 1);
        let video = VideoId(video as u64);
        liked.insert(0, video);
        self.index.set_likes(user, liked);
        let group = Group::new(user, 0, vec![(video, Signal::Liked)]);
        self.index.add(self.now, &[group]);
    }

    async fn page(&mut self, user: usize) -> Vec<usize> {
        let liked = self.liked.get(&user).cloned().unwrap_or_default();
        let viewer = crate::viewer(UserId(user as u64 + 1), liked);
        let mut skip = VideoSet::new();
        self.index.seen(&viewer, &mut skip);
        if self.is_random {
            let mut videos = Vec::from_iter(0..self.durations_ms.len());
            videos.retain(|it| !skip.contains(&VideoId(*it as u64)));
            self.rng.shuffle(&mut videos);
            return videos[..PAGE].to_vec();
        }
        self.index.refresh(self.now);
        let ranked = self.index.recommend(Request {
            viewer: Some(&viewer),
            skip: &skip,
            shown: &[],
            limit: PAGE,
            seed: self.rng.next_u64(),
        });
        let number = |id: VideoId| usize::try_from(id.0).expect("it was a length");
        ranked[..PAGE].iter().map(|it| number(it.0)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ranking_meets_each_target_and_a_random_order_does_not() {
        for scenario in Scenario::ALL {
            for is_random in [false, true] {
                let measures = run(&Memory::default(), scenario, is_random, 1).unwrap();
                let is_met = measures.iter().all(|it| it.2.contains(&it.1));
                assert_eq!(is_met, !is_random, "{scenario:?}: {measures:?}");
            }
        }
    }
}
