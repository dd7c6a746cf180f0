//! A state for `bench discovery`, and the memory of its indexes.
use anyhow::{Context as _, Result};
use harness::rng::{Rng, mix};
use index::{Coverage, Index as _};
use model::engine::command::Operation;
use model::social::favorite::Like;
use model::video::viewing::{self, CountViews, Group, RecordViews, Signal};
use serde_json::{Value, json};
use storage::state::SharedView;

use crate::fill::Filler;
use crate::world::{publish, token};
use crate::zipf::skewed;

/// Adds `videos` videos and likes, a tenth as many users, and ten times as many views. Returns tokens, video ids and
/// queries. As on Kuaishou, a title has about 34 Chinese characters, half of them in hashtags.
pub fn fill(filler: &mut Filler, videos: usize) -> Result<Value> {
    let mut rng = Rng::new(1);
    let users = videos.div_ceil(10);
    filler.push(
        None,
        model::engine::level::raise(model::engine::level::LATEST),
    )?;
    filler.world(users, 0)?;
    add_videos(filler, &mut rng, 0..videos, users)?;
    let world = filler.world(0, 0)?;
    for number in 0..videos {
        // Half of the views are of popular videos.
        let mut pick = |turn: usize| [rng.index(videos), skewed(&mut rng, videos)][turn % 2];
        let watched = (0..10).map(|turn| (world.videos[pick(turn)], Signal::Watched));
        let group = Group {
            user: world.users[number % users],
            generation: 0,
            signals: watched.collect(),
        };
        let video = group.signals[number % 2].0;
        filler.push(Some(token(number % users)), Like { video }.into())?;
        let groups = vec![group];
        filler.push(
            None,
            RecordViews {
                groups,
                plays: None,
            }
            .into(),
        )?;
    }
    count_views(filler)?;
    let tokens = Vec::from_iter((0..users).map(crate::roster::token));
    let queries = Vec::from_iter((0..1_000).map(|_| word(&mut rng)));
    Ok(json!([tokens, world.videos, queries]))
}

/// Counts all views. On a running node, none stays uncounted for more than a minute.
pub(crate) fn count_views(filler: &mut Filler) -> Result<()> {
    filler.flush()?;
    let progress = viewing::progress(&filler.store.view()?)?;
    let batches = (progress.counted, progress.last);
    let views = Vec::new();
    filler.push(None, CountViews { batches, views }.into())
}

fn add_videos(
    filler: &mut Filler,
    rng: &mut Rng,
    numbers: std::ops::Range<usize>,
    users: usize,
) -> Result<()> {
    for number in numbers {
        let mut operation = publish(number);
        if let Operation::Publish(publish) = &mut operation {
            let starts = ["", "", "", "", "，", "", "", "", " #", "", " #", "", " #"];
            publish.title = starts.map(|it| it.to_owned() + &word(rng)).concat();
        }
        filler.push(Some(token(number % users)), operation)?;
    }
    filler.flush()
}

/// Builds both indexes, and returns by how many bytes that increased the resident memory of this process.
///
/// # Errors
/// When the state or `/proc` cannot be read.
pub fn memory(view: &SharedView) -> Result<usize> {
    let resident = || -> Result<usize> {
        let text = std::fs::read_to_string("/proc/self/statm")?;
        let pages: usize = text.split(' ').nth(1).context("statm is short")?.parse()?;
        Ok(pages * rustix::param::page_size())
    };
    let before = resident()?;
    let _search = index::search::Search::build(view, Coverage::FULL)?;
    let _feed = index::feed::FeedIndex::build(view, Coverage::FULL)?;
    Ok(resident()?.saturating_sub(before))
}

/// Returns one of 50,000 words of two or three characters. Words and characters have Zipf distributions.
pub(crate) fn word(rng: &mut Rng) -> String {
    let mut rng = Rng::new(mix(skewed(rng, 50_000) as u64));
    let letters = (0..rng.between(2, 3)).map(|_| ('一'..).nth(skewed(&mut rng, 4_000)));
    letters.flatten().collect()
}
