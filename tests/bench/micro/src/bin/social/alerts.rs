//! The cost of publishing with few and with many subscribers, and of notifying the many.
use anyhow::{Result, ensure};
use index::search::MutedWords;
use micro::fill::Filler;
use micro::rest::settle;
use micro::store::Store;
use micro::world::{World, publish, token};
use model::engine::apply::apply;
use model::engine::command::Reply;
use model::id::UserId;
use model::social::post_alert::announcement::INTERVAL_MS;
use model::social::post_alert::{SetAlerts, delivery};
use model::social::push::{Lane, SETTLED_MAX, SettlePushes, SubscribePush, Subscription};
use model::social::relation::Follow;
use model::time::{AdvanceClock, Timestamp, log_time};
use model::video::viewing::MuteWords;

use super::{compare, cpu_time, median};

/// The numbers of subscribers of users 0 and 1.
const SUBSCRIBERS: [usize; 2] = [10, 10_000];
/// With this many videos, each subscriber's list of notifications overflows.
const VIDEOS: usize = 130;

pub(super) fn print(filler: &mut Filler) -> Result<()> {
    subscribe(filler)?;
    settle();
    let store = &mut filler.store;
    let commands = [0, 1].map(|author| store.command(Some(token(author)), publish(0)));
    let view = store.view()?;
    let [few, many] = compare(&commands, |command| {
        let reply = apply(&view, command.clone())?.reply;
        ensure!(matches!(reply, Reply::Published { .. }), "{reply:?}");
        Ok(())
    })?;
    drop(view);
    println!(
        "publish: {few:.1} µs with 10 subscribers, {many:.1} µs with 10,000: {:.2} times",
        many / few
    );

    let mut times = Vec::new();
    for number in 0..VIDEOS {
        store.apply_one(Some(token(1)), publish(number))?;
        times.push(cpu_time(|| deliver(store))?);
        prepare_next(store)?;
    }
    let first = times[0];
    let worst = times.iter().copied().max().unwrap_or_default();
    let median = median(times);
    println!(
        "notify 10,000: {first:.0?} for the first of {VIDEOS} videos, median {median:.0?}, worst {worst:.0?}"
    );
    Ok(())
}

/// Every subscriber has a muted word and a device for Web Push, which is the most expensive case.
fn subscribe(filler: &mut Filler) -> Result<()> {
    let World { users, .. } = filler.world(2 + SUBSCRIBERS[1], 0)?;
    for (user, count) in users.into_iter().zip(SUBSCRIBERS) {
        for fan in 2..2 + count {
            let subscription = Subscription {
                endpoint: format!("https://push.example/{fan}"),
                ..Subscription::default()
            };
            let mute = MuteWords {
                words: vec!["spoiler".to_owned()],
                personalize: None,
            };
            for operation in [
                Follow { user }.into(),
                SetAlerts { user, is_on: true }.into(),
                SubscribePush { subscription }.into(),
                mute.into(),
            ] {
                filler.push(Some(token(fan)), operation)?;
            }
        }
    }
    filler.flush()
}

/// Plans, applies and commits each step, like the leader.
fn deliver(store: &mut Store) -> Result<()> {
    while let Some(step) = delivery::next_step(&store.view()?, UserId(0), MutedWords::any_in)? {
        store.apply_one(None, step.into())?;
    }
    Ok(())
}

/// Checks that all were notified, empties the push queue, and lets the author's hour pass.
fn prepare_next(store: &mut Store) -> Result<()> {
    let lane = Lane::Alerts;
    let queue = lane.bounds(&store.view()?)?;
    let count = queue.next - queue.first;
    ensure!(
        count == SUBSCRIBERS[1] as u64,
        "{count} users were notified"
    );
    for _ in 0..count.div_ceil(SETTLED_MAX) {
        let until = queue.next;
        let gone = Vec::new();
        store.apply_one(None, SettlePushes { until, gone, lane }.into())?;
    }
    let to = Timestamp(log_time(&store.view()?)?.0 + INTERVAL_MS);
    let is_ordered = true;
    store.apply_one(None, AdvanceClock { to, is_ordered }.into())?;
    Ok(())
}
