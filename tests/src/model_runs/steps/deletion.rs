//! Chooses deletions and purges.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::id::UserId;
use model::privacy::deletion::{DeleteAccount, DeleteVideo, ForceDelete};
use model::privacy::purge::{PURGE_MAX, Purge, PurgeId};

use super::{Oracle, user, video};

/// `me` is the actor. Names are few and stay barred, so some accounts are spared.
pub(super) fn operation(rng: &mut Rng, oracle: &Oracle, me: UserId) -> Operation {
    let user = user(rng, oracle);
    let video = video(rng, oracle);
    let living = oracle
        .user_ids()
        .into_iter()
        .filter(|it| oracle.finds(Some(*it), *it));
    let has_spare = living.count() > 3;
    match rng.below(12) {
        0 | 1 => DeleteVideo { video }.into(),
        2 => ForceDelete::Video(video).into(),
        3 if has_spare => ForceDelete::Account(user).into(),
        4 if has_spare => {
            let known = oracle.password_of(me).filter(|_| rng.in_thousand(800));
            let verified_hash = known.unwrap_or_default();
            DeleteAccount { verified_hash }.into()
        }
        _ => {
            let queued = oracle.purges.iter().chain(oracle.legal.skipped.keys());
            let id = rng.choose(&Vec::from_iter(queued)).map(|it| **it);
            let id = id.unwrap_or(PurgeId::of_video(user, video));
            let limit = PURGE_MAX;
            Purge { id, limit }.into()
        }
    }
}
