//! Chooses commands about Web Push.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::id::UserId;
use model::social::push::{Lane, SettlePushes, SubscribePush, Subscription, UnsubscribePush};

pub(super) fn operation(rng: &mut Rng, me: UserId) -> Operation {
    let endpoint = rng.below(3).to_string();
    match rng.below(5) {
        0 => UnsubscribePush { endpoint }.into(),
        1 => {
            let until = rng.below(10);
            let gone = vec![(me, endpoint)];
            let lane = Lane::ALL[rng.index(2)];
            SettlePushes { until, gone, lane }.into()
        }
        _ => {
            let subscription = Subscription {
                endpoint,
                ..Subscription::default()
            };
            SubscribePush { subscription }.into()
        }
    }
}
