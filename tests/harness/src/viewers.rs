//! Simulated viewers who watch, swipe and like. The same scenarios run against the feed index and through `/v1`.
use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use crate::rng::Rng;

/// The number of videos on a page.
pub const PAGE: usize = 10;
const DURATION_MS: u64 = 30_000;
const SKIP_MS: u64 = 1_000;

/// A site that is empty at first. A user exists once a number names it. Videos are numbered from 0, in order.
#[expect(async_fn_in_trait, reason = "the futures stay on one thread")]
pub trait Site {
    async fn publish(&mut self, author: usize, tag: Option<usize>, duration_ms: u64);
    /// Reports videos with their watch times in milliseconds.
    async fn watch(&mut self, user: usize, plays: &[(usize, u64)]);
    async fn like(&mut self, user: usize, video: usize);
    /// Returns the first page of the for-you feed.
    async fn page(&mut self, user: usize) -> Vec<usize>;
}

/// The name of a result, its value, and the values that are right.
pub type Measure = (&'static str, f64, RangeInclusive<f64>);

#[derive(Clone, Copy, Debug)]
pub enum Scenario {
    /// Viewers skip, leave or finish the videos of one hashtag.
    Topics,
    /// Three good and three bad videos are published, and then this many by one other author.
    NewVideos(usize),
    /// Ten accounts skip a good new video, and finish a bad one.
    Attack,
    /// Forty viewers each prefer two of eight hashtags.
    Tastes,
    /// Three groups of 15 videos without hashtags have six fans each. Each of this many authors posts in all groups.
    Groups(usize),
}

struct World<S> {
    site: S,
    rng: Rng,
    /// Each video's duration, and its long views in a thousand impressions.
    videos: Vec<(u64, u64)>,
    users: usize,
}

impl Scenario {
    pub const ALL: [Self; 7] = [
        Self::Topics,
        Self::NewVideos(0),
        Self::NewVideos(50),
        Self::Attack,
        Self::Tastes,
        Self::Groups(5),
        Self::Groups(15),
    ];

    pub async fn run(self, site: impl Site, seed: u64) -> Vec<Measure> {
        let rng = Rng::new(seed);
        let videos = Vec::new();
        let mut world = World {
            site,
            rng,
            videos,
            users: 0,
        };
        match self {
            Self::Topics => world.topics().await,
            Self::NewVideos(flood) => world.new_videos(flood).await,
            Self::Attack => world.attack().await,
            Self::Tastes => world.tastes().await,
            Self::Groups(authors) => world.groups(authors).await,
        }
    }
}

impl<S: Site> World<S> {
    async fn topics(&mut self) -> Vec<Measure> {
        self.establish().await;
        let mut measures = Vec::new();
        for (name, count, watched_ms, others, right) in [
            ("% of a page, after ten skips", 10, SKIP_MS, 0, 0.0..=5.0),
            ("% of a page, after leaving ten", 10, 4_000, 0, 0.0..=5.0),
            (
                "% of a page, after finishing five",
                5,
                DURATION_MS,
                6,
                50.0..=80.0,
            ),
        ] {
            let mut hits = 0;
            for user in self.users(12) {
                let mut videos = Vec::from_iter(0..self.videos.len());
                self.rng.shuffle(&mut videos);
                let has_tag = |video: &usize| video % 4 == user % 4;
                let (own, other): (Vec<_>, Vec<_>) = videos.into_iter().partition(has_tag);
                let mut plays = Vec::from_iter(own[..count].iter().map(|it| (*it, watched_ms)));
                plays.extend(other[..others].iter().map(|it| (*it, SKIP_MS)));
                self.site.watch(user, &plays).await;
                hits += self
                    .site
                    .page(user)
                    .await
                    .into_iter()
                    .filter(has_tag)
                    .count();
            }
            measures.push((name, 100.0 * hits as f64 / (12 * PAGE) as f64, right));
        }
        measures
    }

    async fn new_videos(&mut self, flood: usize) -> Vec<Measure> {
        self.establish().await;
        let good = self.newcomers(3, 850).await;
        let bad = self.newcomers(3, 50).await;
        let author = self.users(1).start;
        for _ in 0..flood {
            self.publish(author, 4, DURATION_MS, 400).await;
        }
        self.exposure(100, good, bad).await
    }

    async fn attack(&mut self) -> Vec<Measure> {
        self.establish().await;
        let good = self.newcomers(1, 850).await;
        let bad = self.newcomers(1, 50).await;
        let plays = [(good.start, SKIP_MS), (bad.start, DURATION_MS)];
        for user in self.users(10) {
            self.site.watch(user, &plays).await;
        }
        self.exposure(200, good, bad).await
    }

    async fn tastes(&mut self) -> Vec<Measure> {
        let authors = self.users(40).len();
        for _ in 0..320 {
            let duration_ms = [8_000, 30_000, 60_000][self.rng.index(3)];
            let author = self.rng.index(authors);
            let quality = self.rng.between(300, 1_300);
            self.publish(author, 8, duration_ms, quality).await;
        }
        let users = self.users(40);
        let videos = self.videos.clone();
        let mut shown = BTreeSet::new();
        let mut long = 0;
        let mut random = 0.0;
        for (round, user) in (0..5).flat_map(|round| users.clone().map(move |it| (round, it))) {
            let tags = [user % 8, (user + 1 + user / 8 % 7) % 8];
            let percent = |video: usize| if tags.contains(&(video % 8)) { 75 } else { 20 };
            let chance = |video: usize| videos[video].1 * percent(video) / 100;
            let page = self.site.page(user).await;
            let count = self.play(user, &page, chance).await;
            if round >= 2 {
                long += count;
                random += PAGE as f64 * (0..320).map(chance).sum::<u64>() as f64 / 320_000.0;
            }
            shown.extend(page);
        }
        vec![
            (
                "long views ÷ those of a random order",
                long as f64 / random,
                1.6..=4.0,
            ),
            ("videos shown", shown.len() as f64, 160.0..=320.0),
        ]
    }

    async fn groups(&mut self, authors: usize) -> Vec<Measure> {
        self.users(authors);
        for video in 0..45 {
            self.site
                .publish(video / 3 % authors, None, DURATION_MS)
                .await;
        }
        for fan in self.users(18) {
            let mut videos = Vec::from_iter(0..45);
            self.rng.shuffle(&mut videos);
            let watched_ms = |video: usize| {
                if video % 3 == fan % 3 {
                    DURATION_MS
                } else {
                    SKIP_MS
                }
            };
            let plays = Vec::from_iter(videos[..36].iter().map(|it| (*it, watched_ms(*it))));
            self.site.watch(fan, &plays).await;
        }
        let mut hits = 0;
        for newcomer in self.users(3) {
            let is_in_group = |video: &usize| video % 3 == newcomer % 3;
            let mut videos = Vec::from_iter((0..45).filter(is_in_group));
            self.rng.shuffle(&mut videos);
            for &video in &videos[..4] {
                self.site.watch(newcomer, &[(video, DURATION_MS)]).await;
                self.site.like(newcomer, video).await;
            }
            let page = self.site.page(newcomer).await;
            hits += page.into_iter().filter(is_in_group).count();
        }
        vec![(
            "videos of a page, after liking four",
            hits as f64 / 3.0,
            6.0..=10.0,
        )]
    }

    /// Publishes 120 equally good videos with four hashtags, and gives each ten impressions.
    async fn establish(&mut self) {
        let authors = self.users(15).len();
        for video in 0..120 {
            self.publish(video % authors, 4, DURATION_MS, 400).await;
        }
        let mut videos = Vec::from_iter(0..120);
        for user in self.users(10) {
            self.rng.shuffle(&mut videos);
            self.play(user, &videos, |_| 400).await;
        }
    }

    /// New viewers watch one page each. The second half of these pages counts.
    async fn exposure(
        &mut self,
        pages: usize,
        good: Range<usize>,
        bad: Range<usize>,
    ) -> Vec<Measure> {
        let videos = self.videos.clone();
        let mut shown = Vec::new();
        for (number, user) in self.users(pages).enumerate() {
            let page = self.site.page(user).await;
            self.play(user, &page, |it| videos[it].1).await;
            if number >= pages / 2 {
                shown.extend(page);
            }
        }
        let percent = |these: Range<usize>| {
            let count = shown.iter().filter(|it| these.contains(it)).count();
            100.0 * count as f64 / (these.len() * pages / 2) as f64
        };
        vec![
            (
                "% of pages with a given good video",
                percent(good),
                60.0..=100.0,
            ),
            (
                "% of pages with a given bad video",
                percent(bad),
                0.0..=10.0,
            ),
        ]
    }

    /// Returns the number of long views. `chance` is in thousandths.
    async fn play(
        &mut self,
        user: usize,
        videos: &[usize],
        chance: impl Fn(usize) -> u64,
    ) -> usize {
        let mut plays = Vec::new();
        let mut long = 0;
        for &video in videos {
            let mut watched_ms = self.rng.between(500, 5_000);
            if self.rng.in_thousand(chance(video)) {
                watched_ms = self.videos[video].0;
                long += 1;
            }
            plays.push((video, watched_ms));
        }
        self.site.watch(user, &plays).await;
        long
    }

    /// Publishes one video for each of `count` new authors.
    async fn newcomers(&mut self, count: usize, chance: u64) -> Range<usize> {
        for author in self.users(count) {
            self.publish(author, 4, DURATION_MS, chance).await;
        }
        self.videos.len() - count..self.videos.len()
    }

    async fn publish(&mut self, author: usize, tags: usize, duration_ms: u64, chance: u64) {
        let tag = self.videos.len() % tags;
        self.site.publish(author, Some(tag), duration_ms).await;
        self.videos.push((duration_ms, chance));
    }

    fn users(&mut self, count: usize) -> Range<usize> {
        self.users += count;
        self.users - count..self.users
    }
}
