//! Random commands about alerts for new posts, and the law that only subscribers who may see a video get one.
use std::collections::BTreeSet;

use harness::rng::Rng;
use model::engine::command::{Command, Operation};
use model::engine::event::Event;
use model::engine::memory::Memory;
use model::id::{UserId, VideoId};
use model::social::post_alert::delivery::SendAlerts;
use model::social::post_alert::{self, SetAlerts};
use model::social::relation::Follow;

use super::oracle::Oracle;
use super::replicas::faulty;
use super::{Broken, same};

/// The alerts of a history so far.
#[derive(Default)]
pub(super) struct Sent(BTreeSet<(UserId, VideoId)>);

pub(super) fn operation(rng: &mut Rng, oracle: &Oracle, me: UserId) -> Operation {
    let other = rng.choose(&oracle.user_ids()).copied().unwrap_or(UserId(1));
    let has_subscribers = |author| oracle.alerts.iter().any(|it| it.1 == author);
    let videos = oracle.videos().iter().rev();
    let recent = Vec::from_iter(videos.filter(|it| has_subscribers(it.author)).take(3));
    if let Some(video) = rng.choose(&recent).filter(|_| rng.in_thousand(500)) {
        let step = SendAlerts {
            author: video.author,
            video: video.id,
            from: UserId(0),
            until: None,
            muted: Vec::from_iter(rng.in_thousand(100).then_some(other)),
        };
        return step.into();
    }
    let followed = Vec::from_iter(oracle.follows().iter().filter(|it| it.0 == me));
    let is_on = rng.in_thousand(850);
    match rng.choose(&followed).filter(|_| rng.in_thousand(900)) {
        Some(&&(_, user)) => SetAlerts { user, is_on }.into(),
        None if rng.in_thousand(700) => Follow { user: other }.into(),
        None => SetAlerts { user: other, is_on }.into(),
    }
}

impl Sent {
    /// Checks the alerts that `command` has sent, and returns their number.
    pub(super) fn check(
        &mut self,
        oracle: &Oracle,
        command: &Command,
        events: &[Event],
    ) -> Result<u64, Broken> {
        let operation = &command.operation;
        let Operation::SendAlerts(step) = operation.inner().unwrap_or(operation) else {
            return Ok(0);
        };
        for event in events {
            let is_right = matches!(*event, Event::Notified { user, .. }
                if oracle.alerts.contains(&(user, step.author))
                    && oracle.may_alert(user, step.author, step.video)
                    && !step.muted.contains(&user)
                    && self.0.insert((user, step.video)));
            if !is_right {
                return Err(("alerts", format!("{step:?} must not cause {event:?}")));
            }
        }
        Ok(events.len() as u64)
    }
}

/// Checks the subscriptions of `me`.
pub(super) fn check(oracle: &Oracle, view: &Memory, me: UserId) -> Result<(), Broken> {
    for author in oracle.user_ids() {
        let is_on = post_alert::is_on(view, me, author).map_err(faulty)?;
        same("alerts", &is_on, &oracle.alerts.contains(&(me, author)))?;
    }
    Ok(())
}
