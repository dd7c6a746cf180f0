//! What an action replaced, so that its reversal undoes only that action.
use serde::{Deserialize, Serialize};

use super::action::{self, Action, ActionItem, AppealStatus, Measure};
use super::{Subject, deleted, named};
use crate::engine::key::{self};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::VideoId;
use crate::privacy::visibility::{Labels, VideoState};
use crate::time::Timestamp;

/// The state before a label, a takedown or a suspension. It is not stored if all fields have their defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prior {
    /// Without those that a remix has only inherited.
    pub labels: Labels,
    /// The video awaited review.
    pub was_held: bool,
    /// The takedown or suspension that was in force.
    pub action: Option<u64>,
}

impl Prior {
    /// Reads what `action` is about to replace.
    pub(super) fn capture(view: &impl View, action: &Action) -> Result<Self, Fault> {
        let in_force = action.in_force().map_or(Ok(None), |key| view.read(&key))?;
        let record = |video| named(view, &key::VideoById { video });
        let mut prior = Self::default();
        match (action.measure, action.target.subject) {
            (Measure::Suspend(_), _) => prior.action = in_force,
            (Measure::Label(_), Subject::Video(video)) => {
                prior.labels = record(video)?.chosen_labels();
            }
            (measure, Subject::Video(video)) if measure.is_takedown() => {
                match record(video)?.access.state {
                    VideoState::Deleted
                        if level::of(view)? >= level::V0_11
                            && deleted::is_taken_down(view, video)? =>
                    {
                        prior.action = in_force;
                    }
                    VideoState::TakenDown => {
                        prior = Self {
                            action: in_force,
                            ..Self::of(view, in_force)?
                        }
                    }
                    state => prior.was_held = state == VideoState::Held,
                }
            }
            _ => {}
        }
        Ok(prior)
    }

    pub(super) fn store(self, tx: &mut Transaction<'_, impl View>, action: u64) {
        if tx.has_v0_10() && self != Self::default() {
            tx.db.put(&key::BeforeAction { action }, &self);
        }
    }

    pub(super) fn of(view: &impl View, action: Option<u64>) -> Result<Self, Fault> {
        let stored = action.map_or(Ok(None), |action| view.read(&key::BeforeAction { action }))?;
        Ok(stored.unwrap_or_default())
    }
}

/// Returns whether the takedown `id` hid a video that awaited review.
pub(crate) fn was_held(view: &impl View, id: u64) -> Result<bool, Fault> {
    Ok(Prior::of(view, Some(id))?.was_held)
}

/// Returns the chosen labels of `video` without the changes of the action `id`, which chose `set`.
pub(super) fn labels_without(
    view: &impl View,
    id: u64,
    video: VideoId,
    set: Labels,
) -> Result<Labels, Fault> {
    let before = Prior::of(view, Some(id))?.labels;
    let now = named(view, &key::VideoById { video })?.chosen_labels();
    let undo = |label: fn(Labels) -> bool| {
        label(if label(before) == label(set) {
            now
        } else {
            before
        })
    };
    Ok(Labels {
        is_sensitive: undo(|it| it.is_sensitive),
        is_ai_generated: undo(|it| it.is_ai_generated),
    })
}

/// Returns the latest action that `id` replaced, and that has neither expired by `now` nor been overturned.
fn replaced(view: &impl View, id: u64, now: Timestamp) -> Result<Option<ActionItem>, Fault> {
    let mut current = id;
    while let Some(earlier) = Prior::of(view, Some(current))?.action {
        let item = action::get(view, earlier)?;
        let appeal = item.appeal.as_ref();
        let stands = appeal.is_none_or(|it| it.status != AppealStatus::Overturned)
            && item.action.expires.is_none_or(|it| it > now);
        if stands && item.action.in_force().is_some() {
            return Ok(Some(item));
        }
        current = earlier;
    }
    Ok(None)
}

/// Returns whether another takedown, hold or suspension would be in force if `item` were overturned at `now`.
pub(super) fn leaves_another(
    view: &impl View,
    item: &ActionItem,
    now: Timestamp,
) -> Result<bool, Fault> {
    if item.is_in_force {
        return Ok(replaced(view, item.id, now)?.is_some());
    }
    item.action.in_force().map_or(Ok(false), |it| view.has(&it))
}

/// Puts the action that `id` [`replaced`] back in force. Returns whether there was one.
pub(super) fn reinstate(tx: &mut Transaction<'_, impl View>, id: u64) -> Result<bool, Fault> {
    let reversed = action::get(&tx.db, id)?.action;
    let user = reversed.target.user;
    let earlier = replaced(&tx.db, id, tx.now)?;
    let Some((key, earlier)) = earlier.and_then(|it| Some((it.action.in_force()?, it))) else {
        return Ok(false);
    };
    tx.db.put(&key, &earlier.id);
    if let Some(expires) = reversed.expires {
        tx.db.delete(&key::SuspensionEnd { expires, user });
    }
    if let Some(expires) = earlier.action.expires {
        tx.db.put(&key::SuspensionEnd { expires, user }, &());
    }
    Ok(true)
}
