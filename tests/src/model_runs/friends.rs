//! Checks every video for friends against every user. Random queries would rarely meet a friendship.
use model::engine::memory::Memory;
use model::privacy::visibility::Audience;
use model::video;

use super::oracle::Oracle;
use super::replicas::faulty;
use super::{Broken, Stats, same};

/// Compares access by id, and the author's list, with the oracle.
pub(super) fn check(oracle: &Oracle, view: &Memory, stats: &mut Stats) -> Result<(), Broken> {
    let videos = oracle.videos().iter();
    for known in videos.filter(|it| it.access.audience == Audience::Friends) {
        for me in oracle.user_ids() {
            let viewer = Some(me);
            let found = video::item(view, viewer, known.id).map_err(faulty)?;
            same(
                "friends",
                &found.is_some(),
                &oracle.open(viewer, known.id).is_ok(),
            )?;

            let page = video::published_by(view, viewer, known.author, None, usize::MAX)
                .map_err(faulty)?;
            let is_listed = page.is_some_and(|page| page.iter().any(|it| it.id == known.id));
            same("friends", &is_listed, &oracle.lists_video(viewer, known))?;

            let follows = oracle.follows().contains(&(me, known.author));
            let is_followed = oracle.follows().contains(&(known.author, me));
            stats.friends += u64::from(is_listed && follows);
            stats.one_way_follows += u64::from(follows != is_followed);
        }
    }
    Ok(())
}
