//! The oracle's rules for views, and the choice of such commands. No history lasts long enough for a batch to expire.
use harness::rng::Rng;
use model::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::time::Timestamp;
use model::viewing::{CountViews, Group, RecordViews, Signal, TuneFeed};

use super::{Expected, Oracle};

/// The ids of the last stored batch and of the last counted one.
#[derive(Debug, Default)]
pub(super) struct Batches(Timestamp, Timestamp);

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_views(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
        time: u64,
    ) -> Option<Expected> {
        let Batches(last, counted) = &mut self.batches;
        match operation {
            Operation::RecordViews(_) => last.0 = time.max(last.0 + 1),
            Operation::CountViews(it)
                if it.after == *counted && it.after <= it.until && it.until <= *last =>
            {
                *counted = it.until
            }
            Operation::CountViews(_) => return Some(Err(Rejection::JobTaken)),
            Operation::TuneFeed(it) => {
                return Some(actor.clone().and_then(|me| match it {
                    TuneFeed::Dismiss(video) => self.open(Some(me), *video).map(|_| Reply::Done),
                    _ => Ok(Reply::Done),
                }));
            }
            _ => return None,
        }
        Some(Ok(Reply::Done))
    }

    pub(in super::super) fn views_operation(
        &self,
        rng: &mut Rng,
        user: UserId,
        video: VideoId,
    ) -> Operation {
        let Batches(last, counted) = self.batches;
        let [after, until] = [counted, last].map(|it| Timestamp(it.0 + rng.below(5) / 4));
        let (generation, signals, views) = (0, vec![(video, Signal::Watched)], vec![(video, 1)]);
        let groups = vec![Group {
            user,
            generation,
            signals,
        }];
        match rng.below(6) {
            0 | 1 => RecordViews { groups }.into(),
            2 | 3 => CountViews {
                after,
                until,
                views,
            }
            .into(),
            4 => TuneFeed::Dismiss(video).into(),
            _ => TuneFeed::ClearHistory.into(),
        }
    }
}
