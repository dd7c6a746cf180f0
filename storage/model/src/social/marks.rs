//! Batched lookups of what a viewer likes, follows, blocks and has saved, for pages with many videos and users.
use crate::engine::key::{self, Key};
use crate::engine::read::{Read, decode};
use crate::engine::record::Record;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::privacy::block::Barrier;
use crate::social::adjacency::PREFIX_BYTES;
use crate::social::saved::Saved;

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
    if users == [viewer] {
        return Ok(vec![Barrier::default()]);
    }
    values(view, viewer, users, |other| {
        (
            other.0,
            key::BarrierOf {
                user: viewer,
                other,
            },
        )
    })
}

/// Returns for each of `videos`, in the same order, where `user` has saved it.
pub fn saved(view: &impl View, user: UserId, videos: &[VideoId]) -> Result<Vec<Saved>, Fault> {
    values(view, user, videos, |video| {
        (video.0, key::SavedOf { user, video })
    })
}

/// Returns at most `limit` values of the list `L` of `user`, latest first, down to but excluding the sequence number
/// `since`. `L` is `FavoriteBy` or `Following`.
pub fn latest<L: Key>(
    view: &impl View,
    user: UserId,
    since: u64,
    limit: usize,
) -> Result<Vec<L::Value>, Fault> {
    let end = L::prefix((user, key::Newest(since)));
    let (prefix, end) = end.split_at(PREFIX_BYTES);
    if let Some(list) = view.adjacency(prefix)? {
        let edges = list.edges().take(limit).take_while(|(rest, _)| *rest < end);
        return edges.map(|(_, value)| decode::<L>(value)).collect();
    }
    let pairs = view.scan(prefix, &[]).take(limit);
    let pairs = pairs.take_while(|pair| {
        pair.as_ref()
            .map_or(true, |(key, _)| &key[PREFIX_BYTES..] < end)
    });
    pairs.map(|pair| decode::<L>(&pair?.1)).collect()
}

/// Reads the values of keys that consist of `viewer` and one of `ids`. `key` returns that id and the key.
fn values<T: Copy, K: Key<Value: Clone + Default>>(
    view: &impl View,
    viewer: UserId,
    ids: &[T],
    key: impl Fn(T) -> (u64, K),
) -> Result<Vec<K::Value>, Fault> {
    if ids.len() >= LIST_FROM
        && let Some(list) = view.adjacency(&K::prefix(viewer))?
    {
        let mut found = vec![K::Value::default(); ids.len()];
        for (other, value) in list.edges() {
            for (id, found) in ids.iter().zip(&mut found) {
                if key(*id).0.to_be_bytes() == other {
                    *found = decode::<K>(value)?;
                }
            }
        }
        return Ok(found);
    }
    let stored = view.read_many(ids.iter().map(|id| key(*id).1))?;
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
