//! Replays an interaction log through the feed index, and prints the quality of its ranking.
//!
//! The input has a header, and then lines of tab-separated Unix time, user and video, in time order. Each line counts
//! as a view, and also as a like if its fourth column is `like`.
//! On each of the last 7 days, a user gets one page just before their first event, without the videos that
//! they have had. Hits are that day's events of the user with videos that had an event before the page.
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use index::Index as _;
use index::feed::{FeedIndex, SETTINGS, SOURCES_MAX, VideoSet, Viewer};
use model::engine::key::{self, Key as _};
use model::engine::memory::Memory;
use model::engine::record::{Record as _, Setting, Totals};
use model::id::{UserId, VideoId};
use model::time::Timestamp;
use model::video::viewing::{self, Group, Signal};

const PAGE: usize = 20;
const TEST_DAYS: u64 = 7;
const DAY_MS: u64 = 86_400_000;
const METHODS: [&str; 3] = ["newest", "trending", "for-you"];

/// The sums of recall and nDCG over all pages, and the videos that were shown.
#[derive(Default)]
struct Quality(f64, f64, BTreeSet<VideoId>);

fn main() -> Result<()> {
    let (events, state) = (read()?, settings()?);
    let mut index = FeedIndex::build(&state)?;
    let retention_ms = viewing::retention_ms(&state)?;
    let end = events.last().context("the log is empty")?.0 + 1;
    let day = |time: u64| (end - time - 1) / DAY_MS;
    let mut wanted = BTreeMap::<_, BTreeSet<_>>::new();
    for &(time, user, video, _) in events.iter().filter(|it| day(it.0) < TEST_DAYS) {
        wanted.entry((day(time), user)).or_default().insert(video);
    }
    let mut had = BTreeMap::<_, (VideoSet, Vec<_>)>::new();
    let (mut known, mut catalogue) = (VideoSet::new(), Vec::new());
    let (mut qualities, mut pages) = (<[Quality; 3]>::default(), 0.0);
    for (time, user, video, is_like) in events {
        let (had, liked) = had.entry(user).or_default();
        let mut hits = wanted.remove(&(day(time), user)).unwrap_or_default();
        hits.retain(|it| known.contains(it) && !had.contains(it));
        if !hits.is_empty() {
            index.expire(Timestamp(time.saturating_sub(retention_ms)));
            let (preferences, recent, followed) = Default::default();
            let liked = liked.clone();
            let viewer = Viewer {
                user,
                preferences,
                recent,
                liked,
                followed,
            };
            let ranked = |viewer| index.rank(viewer, had);
            let methods = [Vec::new(), ranked(None), ranked(Some(&viewer))];
            for (ranked, quality) in methods.into_iter().zip(&mut qualities) {
                let mut skip = had.clone();
                let newest = catalogue.iter().rev().copied();
                let filled = ranked.into_iter().map(|it| it.0).chain(newest);
                quality.add(filled.filter(|it| skip.insert(*it)).take(PAGE), &hits);
            }
            pages += 1.0;
        }
        had.insert(video);
        catalogue.extend(known.insert(video).then_some(video));
        let mut signals = vec![(video, Signal::Watched)];
        if is_like {
            signals.push((video, Signal::Liked));
            liked.insert(0, video);
            liked.truncate(SOURCES_MAX);
        }
        index.set_likes(user, liked);
        index.add(Timestamp(time), &[Group::new(user, 0, signals)]);
    }
    println!("{pages} pages\nmethod    recall@20  nDCG@20  coverage");
    for (name, Quality(recall, ndcg, shown)) in METHODS.into_iter().zip(qualities) {
        let coverage = 100.0 * shown.len() as f64 / catalogue.len() as f64;
        let (recall, ndcg) = (recall / pages, ndcg / pages);
        println!("{name:9} {recall:9.3} {ndcg:8.3} {coverage:8.1}%");
    }
    Ok(())
}

/// Returns a state with the cluster settings that the arguments give as `NAME=VALUE`.
fn settings() -> Result<Memory> {
    let (mut state, mut totals) = (Memory::default(), Totals::default());
    totals.level = model::engine::level::LATEST;
    state.commit([(key::Watermarks {}.encode(), Some(totals.encode()))].into());
    for argument in std::env::args().skip(1) {
        let (name, value) = argument.split_once('=').context("write NAME=VALUE")?;
        let mut specs = SETTINGS.iter().chain(&model::cluster::setting::APPLIED);
        let value = specs
            .find(|it| it.name == name)
            .and_then(|it| it.kind.check(value));
        let value = value.with_context(|| format!("{argument} is not a valid setting"))?;
        let (name, setting) = (name.to_owned(), Setting { value, revision: 1 });
        state.commit([(key::Configured { name }.encode(), Some(setting.encode()))].into());
    }
    Ok(state)
}

fn read() -> Result<Vec<(u64, UserId, VideoId, bool)>> {
    let mut events = Vec::new();
    for (number, line) in (1..).zip(std::io::stdin().lines()).skip(1) {
        let line = line?;
        let fields: Result<Vec<u64>, _> = line.split('\t').take(3).map(str::parse).collect();
        let Ok(&[time_s, user, video]) = fields.as_deref() else {
            anyhow::bail!("line {number} must begin with three numbers: time, user and video");
        };
        events.push((
            time_s * 1_000,
            UserId(user),
            VideoId(video),
            line.split('\t').nth(3) == Some("like"),
        ));
    }
    ensure!(events.is_sorted_by_key(|it| it.0), "sort the log by time");
    Ok(events)
}

impl Quality {
    fn add(&mut self, page: impl Iterator<Item = VideoId>, hits: &BTreeSet<VideoId>) {
        let gain = |rank: usize| 1.0 / (rank as f64 + 2.0).log2();
        let ideal: f64 = (0..hits.len().min(PAGE)).map(gain).sum();
        for (rank, video) in page.enumerate() {
            self.2.insert(video);
            if hits.contains(&video) {
                self.0 += 1.0 / hits.len() as f64;
                self.1 += gain(rank) / ideal;
            }
        }
    }
}
