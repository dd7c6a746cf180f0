//! Batched lookups of what a viewer likes, follows and blocks, for pages with many videos and users.
use crate::engine::key::{self, Key};
use crate::engine::read::{Read, decode};
use crate::engine::record::Record;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::privacy::block::Barrier;

/// For this many ids or more, the viewer's whole list is read instead of single keys.
const LIST_FROM: usize = 8;

/// Returns for each of `videos`, in the same order, whether `viewer` likes it.
pub fn likes(view: &impl View, viewer: UserId, videos: &[VideoId]) -> Result<Vec<bool>, Fault> {
    among::<key::FavoriteBy, _, _>(view, viewer, videos, |video| key::Favorite {
        video,
        user: viewer,
    })
}

/// Returns for each of `users`, in the same order, whether `viewer` follows them.
pub fn follows(view: &impl View, viewer: UserId, users: &[UserId]) -> Result<Vec<bool>, Fault> {
    // Most requests are for the viewer's own profile, and users cannot follow themselves.
    if users == [viewer] {
        return Ok(vec![false]);
    }
    among::<key::Following, _, _>(view, viewer, users, |followee| key::Follows {
        follower: viewer,
        followee,
    })
}

/// Returns for each of `users`, in the same order, whether they follow `viewer`.
pub fn followed_by(view: &impl View, viewer: UserId, users: &[UserId]) -> Result<Vec<bool>, Fault> {
    among::<key::Follower, _, _>(view, viewer, users, |follower| key::Follows {
        follower,
        followee: viewer,
    })
}

/// Returns the barrier between `viewer` and each of `users`, in the same order.
pub fn barriers(view: &impl View, viewer: UserId, users: &[UserId]) -> Result<Vec<Barrier>, Fault> {
    let mut found = vec![Barrier::default(); users.len()];
    if users == [viewer] {
        return Ok(found);
    }
    if users.len() >= LIST_FROM
        && let Some(list) = view.adjacency(&key::BarrierOf::prefix(viewer))?
    {
        for (other, value) in list.edges() {
            for (user, barrier) in users.iter().zip(&mut found) {
                if user.0.to_be_bytes() == other {
                    *barrier = decode::<key::BarrierOf>(value)?;
                }
            }
        }
        return Ok(found);
    }
    let user = viewer;
    let stored = view.read_many(users.iter().map(|&other| key::BarrierOf { user, other }))?;
    Ok(stored.into_iter().map(Option::unwrap_or_default).collect())
}

/// Reads the viewer's list `L` or single `edge` keys. Both contain the same facts.
fn among<L, E, T>(
    view: &impl View,
    viewer: UserId,
    ids: &[T],
    edge: impl Fn(T) -> E,
) -> Result<Vec<bool>, Fault>
where
    L: Key<Value = T>,
    E: Key,
    T: Record + Copy + Ord,
{
    if ids.len() >= LIST_FROM
        && let Some(list) = view.adjacency(&L::prefix(viewer))?
    {
        let listed = list.values().map(decode::<L>);
        let mut listed = listed.collect::<Result<Vec<_>, _>>()?;
        listed.sort_unstable();
        let is_listed = |one| listed.binary_search(one).is_ok();
        return Ok(ids.iter().map(is_listed).collect());
    }
    let edges = view.read_many(ids.iter().map(|&one| edge(one)))?;
    Ok(edges.iter().map(Option::is_some).collect())
}
