//! Checks the queries that show bookmarks and reposts.
use model::engine::memory::Memory;
use model::id::{UserId, VideoId};
use model::privacy::visibility::Audience;
use model::social::saved::{self, Collection};
use model::video::following;

use super::oracle::Oracle;
use super::replicas::faulty;
use super::{Broken, same};

/// Checks the bookmarks of `me`, and the following feed in pages of two.
pub(super) fn check(oracle: &Oracle, view: &Memory, me: UserId) -> Result<(), Broken> {
    let find = |id| oracle.videos().iter().find(|it| it.id == id);
    let mut seen = saved::list(view, me, Collection::Bookmarks, None, usize::MAX)
        .map_err(faulty)?
        .items;
    // The oracle does not keep the links of bookmarks.
    seen.retain(|it| it.access.audience != Audience::Unlisted);
    let known = oracle
        .bookmarks
        .iter()
        .rev()
        .filter(|it| it.0 == me)
        .filter_map(|it| find(it.1));
    let known = known
        .filter(|it| it.access.audience != Audience::Unlisted && oracle.lists_video(Some(me), it));
    same(
        "bookmarks",
        &Vec::from_iter(seen.iter().map(|it| it.id)),
        &known.map(|it| it.id).collect(),
    )?;

    let mut reposts = Vec::new();
    let mut seen = Vec::new();
    let mut after = None;
    for _ in 0..=oracle.videos().len() {
        let sources = following::sources(view, me).map_err(faulty)?;
        let page = following::page(view, me, sources, &mut reposts, after, 2).map_err(faulty)?;
        seen.extend(page.iter().map(|it| it.id));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    same("following feed", &seen, &following_feed(oracle, me))
}

fn following_feed(oracle: &Oracle, me: UserId) -> Vec<VideoId> {
    let is_wanted =
        |user| !oracle.relations.mutes.contains(&(me, user)) && oracle.lists(None, user);
    let is_followed = |user| is_wanted(user) && oracle.follows().contains(&(me, user));
    let mut entries = Vec::new();
    for (index, it) in oracle.videos().iter().enumerate() {
        let is_shown = is_wanted(it.author)
            && oracle.lists_video(Some(me), it)
            && it.access.audience != Audience::Unlisted
            && !it
                .access
                .labels
                .intersects(oracle.standing(me).privacy.hidden_labels);
        let position = oracle.release_of(it.id).unwrap_or((index + 1, 0));
        entries.extend(
            (is_shown && is_followed(it.author) && it.import.is_none())
                .then_some((position, it.id)),
        );
        for (number, &(user, video, videos)) in (1..).zip(&oracle.reposts) {
            let is_separated = [(user, it.author), (it.author, user)]
                .iter()
                .any(|it| oracle.relations.blocks.contains(it));
            let is_open =
                oracle.shows(None, it) && !it.media.as_ref().is_some_and(|it| it.is_unavailable());
            if video == it.id
                && user != UserId(0)
                && is_shown
                && is_open
                && is_followed(user)
                && oracle.is_inside(Some(me), user)
                && !is_separated
            {
                entries.push(((videos, number), video));
            }
        }
    }
    entries.sort_unstable();
    let mut shown = std::collections::BTreeSet::new();
    entries
        .into_iter()
        .rev()
        .map(|it| it.1)
        .filter(|it| shown.insert(*it))
        .collect()
}
