//! Chooses commands about federation. The recount then checks the publications after all other commands.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::federation::delivery::{AddHost, Progress, SettleDeliveries};
use model::federation::member::{Federate, SetSearchable};
use model::federation::review::ReviewPosts;
use model::federation::site::{SetFederationKey, SigningKey};

use super::{Oracle, change_setting};

#[rustfmt::skip]
pub(super) fn operation(rng: &mut Rng, oracle: &Oracle) -> Operation {
    let handle = rng.in_thousand(850).then(|| ["dora", "a", "b", "c"][rng.index(4)].to_owned());
    let reach = rng.in_thousand(600).to_string();
    match if oracle.federates() { rng.below(17) } else { rng.below(2) } {
        0 => change_setting(rng, oracle, "federation.mode", "open"),
        1..8 => Federate { handle, forms: Default::default() }.into(),
        8 => change_setting(rng, oracle, "site.reach", &reach),
        9 => SetFederationKey { origin: "o".to_owned(), key: SigningKey(vec![1]), rotation: rng.below(2) }.into(),
        10 => ReviewPosts { limit: 2 }.into(),
        11 => AddHost { inbox: format!("https://h{}/i", rng.below(3)), copies: Vec::new() }.into(),
        12..16 => SetSearchable { is_on: rng.in_thousand(650) }.into(),
        _ => SettleDeliveries { progress: Progress { cursor: rng.below(9), ..Progress::default() } }.into(),
    }
}
