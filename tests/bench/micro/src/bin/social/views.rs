//! The cost of a view over its life in the state and the index, and the part of it that remembering takes.
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::rng::Rng;
use index::feed::{FeedIndex, Recall, Uncounted, Unremembered};
use index::{Coverage, Index as _};
use micro::fill::Filler;
use micro::store::Store;
use micro::world::World;
use model::engine::event::Event;
use model::engine::record::Record as _;
use model::video::recall;
use model::video::viewing::{Group, RecordViews, Signal};

use super::cpu_time;

const USERS: usize = 1_000;
const VIDEOS: usize = 20_000;
const DAY_MINUTES: usize = 24 * 60;
/// Views expire from the seventh day on, so only the later days are measured.
const WARM_DAYS: usize = 7;
const DAYS: usize = 12;
/// In each minute, this many users report that many views. A user stays for half an hour.
const ACTIVE: usize = 20;
const REPORTED: usize = 10;

pub(super) fn print(filler: &mut Filler) -> Result<()> {
    let World { users, videos, .. } = filler.world(USERS, VIDEOS)?;
    let store = &mut filler.store;
    let mut rng = Rng::new(harness::tier::seed());
    let mut index = FeedIndex::build(&store.view()?, Coverage::FULL)?;
    let mut recall = Recall::default();
    let mut times = [Duration::ZERO; 2];
    for minute in 0..DAYS * DAY_MINUTES {
        if minute == WARM_DAYS * DAY_MINUTES {
            times = [Duration::ZERO; 2];
        }
        let mut signal = |_| {
            // Half of the views are of a hundredth of the videos.
            let among = [VIDEOS, VIDEOS / 100][rng.index(2)];
            (
                videos[rng.index(among)],
                [Signal::Skipped, Signal::LeftEarly, Signal::Watched][rng.index(3)],
            )
        };
        let active = (0..ACTIVE).map(|it| users[(minute / 30 * ACTIVE + it) % USERS]);
        let mut groups = Vec::from_iter(
            active.map(|user| Group::new(user, 0, (0..REPORTED).map(&mut signal).collect())),
        );
        store.wait(60_000);
        times[1] += cpu_time(|| mark(store, &mut groups))?;
        times[0] += cpu_time(|| record(store, &mut index, groups))?;
        times[1] += cpu_time(|| remember(store, &mut index, &mut recall))?;
    }
    let views = ((DAYS - WARM_DAYS) * DAY_MINUTES * ACTIVE * REPORTED) as f64;
    let [usual, added] = times.map(|it| it.as_secs_f64() * 1e6 / views);
    let bytes = recall::seen(&store.view()?, users[0])?.encode().len();
    ensure!(bytes > 1_000, "nothing was remembered");
    println!("a view: {usual:.2} µs to store, index, count and expire; {added:.2} µs to remember");
    println!(
        "{:.2} µs in all; a user's seen videos take {bytes} bytes",
        usual + added
    );
    Ok(())
}

/// Does what the jobs `record-views` and `count-views` and the sweep do.
fn record(store: &mut Store, index: &mut FeedIndex, mut groups: Vec<Group>) -> Result<()> {
    groups.iter_mut().for_each(|it| index.retain_new(it));
    store.apply_one(
        None,
        RecordViews {
            groups,
            plays: None,
        }
        .into(),
    )?;
    store.sweep_if_due()?;
    let view = store.view()?;
    index.update(&view, &[Event::ViewsChanged])?;
    if let Some(mut uncounted) = Uncounted::read(&view, 0)? {
        uncounted.search_index(index);
        for command in uncounted.into_commands(&view)? {
            store.apply_one(None, command.into())?;
        }
    }
    Ok(())
}

/// Does what `record-views` does with the lists of seen videos.
fn mark(store: &Store, groups: &mut [Group]) -> Result<()> {
    let view = store.view()?;
    for group in groups {
        recall::mark_repeats(&view, group)?;
    }
    Ok(())
}

/// Does what the job `remember-views` does.
fn remember(store: &mut Store, index: &mut FeedIndex, recall: &mut Recall) -> Result<()> {
    while let Some(step) = Unremembered::read(&store.view()?, index.expired())? {
        let (seen, outcomes) = recall.commands(index, &step);
        for command in seen {
            store.apply_one(None, command.into())?;
        }
        let videos = outcomes.videos.iter().map(|it| it.0).collect();
        store.apply_one(None, outcomes.into())?;
        index.update(&store.view()?, &[Event::OutcomesRemembered { videos }])?;
    }
    Ok(())
}
