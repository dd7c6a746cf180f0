//! Which actors and comments a group remembers.
use super::{ACTORS_MAX, Actor, EARLIER_MAX, Notification, are_remote, query};
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;

impl Notification {
    /// Returns the remembered actions of one of `actors`, latest first.
    pub(super) fn actions_of(&self, actor: Actor) -> impl Iterator<Item = Actor> {
        let earlier = self.earlier.iter().filter(move |it| it.user == actor.user);
        std::iter::once(actor).chain(earlier.copied())
    }
}

/// Makes `actor` the latest one in a group of `user`.
pub(super) fn add(
    tx: &Transaction<'_, impl View>,
    user: UserId,
    group: &mut Notification,
    actor: Actor,
) -> Result<(), Fault> {
    let previous = group.actors.iter().find(|it| it.user == actor.user);
    if let Some(&previous) = previous.filter(|it| it.comment.is_some() && tx.has_v0_14()) {
        let mut kept = Vec::from_iter(group.actions_of(previous));
        if kept.len() > EARLIER_MAX {
            kept = standing(&tx.db, user, group, previous)?;
        }
        if kept.len() > EARLIER_MAX {
            // The first comment stays, because the later ones can be replies that are deleted together.
            kept.remove(EARLIER_MAX - 1);
        }
        group.earlier.retain(|it| it.user != actor.user);
        group.earlier.extend(kept);
    }
    put_first(group, actor, tx.has_v0_12());
    let is_named = |user| group.actors.iter().any(|it| it.user == user);
    group.earlier.retain(|it| is_named(it.user));
    Ok(())
}

/// Gives a `new` group the remaining comments of the `hidden` one that it replaces. They reappear after a mute, a block
/// or a suspension of their authors has ended.
pub(super) fn inherit(
    view: &impl View,
    user: UserId,
    new: &mut Notification,
    hidden: &Notification,
) -> Result<(), Fault> {
    for &actor in hidden.actors.iter().filter(|it| it.comment.is_some()) {
        let mut actions = standing(view, user, hidden, actor)?.into_iter();
        new.actors.extend(actions.next());
        new.earlier.extend(actions);
    }
    Ok(())
}

/// Returns the remembered actions of `actor` that are not undone, latest first.
fn standing(
    view: &impl View,
    user: UserId,
    group: &Notification,
    actor: Actor,
) -> Result<Vec<Actor>, Fault> {
    let mut actions = Vec::new();
    for action in group.actions_of(actor) {
        if query::stands(view, user, group.topic, action)? {
            actions.push(action);
        }
    }
    Ok(actions)
}

fn put_first(group: &mut Notification, actor: Actor, keeps_member: bool) {
    group.actors.retain(|it| it.user != actor.user);
    group.actors.insert(0, actor);
    group.others += u64::from(group.actors.len() > ACTORS_MAX);
    // One member stays named, so that blocking a domain does not hide the group.
    if keeps_member
        && group
            .actors
            .get(ACTORS_MAX)
            .is_some_and(|it| !it.user.is_remote())
        && are_remote(&group.actors[..ACTORS_MAX])
    {
        group.actors.remove(ACTORS_MAX - 1);
    }
    group.actors.truncate(ACTORS_MAX);
}
