//! The oracle's rules for views, and the choice of such commands. No history lasts long enough for a batch to expire.
use harness::rng::Rng;
use model::account::token::ExtendSessions;
use model::engine::command::{Command, Operation, Reply};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::time::Timestamp;
use model::video::recall::{Outcomes, RememberOutcomes, RememberSeen, Seen};
use model::video::statistics::{PlayList, Plays};
use model::video::viewing::{CountViews, Group, RecordViews, Signal, TuneFeed};

use super::{Expected, Oracle};

/// The ids of the last stored batch, of the last counted one, and of the last remembered one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Batches(Timestamp, Timestamp, Timestamp);

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_views(
        &mut self,
        command: &Command,
        now: u64,
        time: u64,
    ) -> Option<Expected> {
        let actor = self.actor(command.actor, now);
        let Batches(last, counted, remembered) = self.batches;
        match &command.operation {
            Operation::RecordViews(_) => {
                self.batches.0.0 = time.max(last.0 + 1);
            }
            Operation::CountViews(it) => match it.batches {
                (after, until) if after == counted && (after..=last).contains(&until) => {
                    self.batches.1 = until;
                    for (video, _) in &it.views {
                        self.queue_transcript(*video);
                    }
                }
                _ => return Some(Err(Rejection::JobTaken)),
            },
            Operation::RememberSeen(_) => {}
            Operation::RememberOutcomes(it) => match it.batches {
                (after, until) if after == remembered && after < until && until <= last => {
                    self.batches.2 = until;
                }
                _ => return Some(Err(Rejection::JobTaken)),
            },
            Operation::TuneFeed(TuneFeed::Dismiss(video)) => {
                return Some(actor.and_then(|me| self.open(Some(me), *video).map(|_| Reply::Done)));
            }
            Operation::TuneFeed(_) => return Some(actor.map(|_| Reply::Done)),
            _ => return None,
        }
        Some(Ok(Reply::Done))
    }

    pub(crate) fn views_operation(&self, rng: &mut Rng, video: VideoId) -> Operation {
        let Batches(last, counted, remembered) = self.batches;
        let [after, until] = [counted, last].map(|it| Timestamp(it.0 + rng.below(5) / 4));
        let batches = (after, until);
        let views = vec![(video, 1)];
        let choice = rng.index(24);
        let signal = [
            Signal::Watched,
            Signal::Skipped,
            Signal::LeftEarly,
            Signal::Repeated,
        ][choice / 6];
        let groups = vec![Group::new(UserId(1), 0, vec![(video, signal)])];
        match choice % 6 {
            0 => RecordViews {
                groups,
                plays: None,
            }
            .into(),
            1 => {
                let plays = PlayList(vec![(
                    video,
                    Plays {
                        guests: 1,
                        ..Plays::default()
                    },
                )]);
                RecordViews {
                    groups,
                    plays: Some(plays),
                }
                .into()
            }
            2 | 3 => CountViews { batches, views }.into(),
            4 => TuneFeed::Dismiss(video).into(),
            _ => self.rare_operation(choice / 6, video, (remembered, until)),
        }
    }
}

impl Oracle {
    fn rare_operation(
        &self,
        choice: usize,
        video: VideoId,
        batches: (Timestamp, Timestamp),
    ) -> Operation {
        match choice {
            0 => TuneFeed::ClearHistory.into(),
            1 => ExtendSessions {
                tokens: self.tokens(),
            }
            .into(),
            2 => {
                let users = self
                    .users
                    .iter()
                    .map(|it| (it.id, 0, Seen(vec![video])))
                    .collect();
                RememberSeen { users }.into()
            }
            _ => {
                let videos = vec![(
                    video,
                    Outcomes {
                        impressions: 3,
                        long: 1,
                    },
                )];
                RememberOutcomes { batches, videos }.into()
            }
        }
    }
}
