//! Checks handles, the queue of changes, and that exactly the posts that may leave have publications.
use super::Audit;
use crate::account::user;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::Fault;
use crate::federation::member::{self, Presence};
use crate::federation::post::{self, Post};
use crate::federation::review::Scope;
use crate::federation::{change, delivery, policy};
use crate::privacy::visibility::UserState;
use crate::video;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    members(audit)?;
    publications(audit)?;
    for entry in audit.view.list((), None) {
        let (key @ key::FollowActivity { follower, followee }, _) = entry?;
        let follow = key::Follows { follower, followee };
        audit.expect_that(&key, &follow, "a follow", |_| true)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::FormerlyShared { video }, ()) = entry?;
        audit.expect_that(&key, &key::VideoById { video }, "a video", |_| true)?;
    }
    let bounds = change::bounds(audit.view)?;
    let mut deletions = 0;
    for entry in change::list(audit.view, 0) {
        let (number, change) = entry?;
        deletions += u64::from(change.is_deletion());
        let is_queued = (bounds.first..bounds.next).contains(&number);
        audit.compare(|| format!("change {number} is queued"), &is_queued, &true);
    }
    audit.compare(|| "queued deletions".into(), &bounds.deletions, &deletions);
    let cursor = delivery::progress(audit.view)?.cursor;
    let valid = cursor.min(bounds.next).max(bounds.first);
    audit.compare(|| "cursor of deliveries".into(), &cursor, &valid);
    Ok(())
}

fn members<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let view = audit.view;
    for entry in view.list::<key::UserByHandle>((), None) {
        let (key, user) = entry?;
        let handle = key.handle.clone();
        let owner = key::MemberOf { user };
        let named = user::holder(view, &handle)?.unwrap_or(user);
        audit.compare(|| format!("owner of the name {handle}"), &named, &user);
        audit.expect_that(&key, &owner, "this handle", move |it| it.handle == handle)?;
    }
    for entry in view.list::<key::MemberOf>((), None) {
        let (key @ key::MemberOf { user }, member) = entry?;
        let is_deleted = member.handle.is_empty();
        let search = member.search();
        let handle = member.handle;
        let has_consent = member.is_on || !search.is_chosen;
        let what = || format!("member {user} has opted in if searchable");
        audit.compare(what, &has_consent, &true);
        let claim = "a user who has a handle unless deleted";
        audit.expect_that(&key, &key::UserById { user }, claim, move |it| {
            (it.standing.state == UserState::Deleted) == is_deleted
        })?;
        if !is_deleted {
            audit.expect(&key, &key::UserByHandle { handle }, user)?;
        }
        if !is_settled(view, &[Scope::User(user)])? {
            continue;
        }
        let presence = match member::is_federated(view, user)? {
            true => Presence::Visible,
            false if is_deleted => Presence::Deleted,
            false => Presence::Hidden,
        };
        audit.compare(|| format!("member {user}"), &member.presence, &presence);
        let has_profile = presence == Presence::Visible && member.profile != 0;
        if audit.totals.level >= level::V0_13 && has_profile {
            let what = || format!("member {user} is announced as searchable");
            audit.compare(what, &search.is_announced, &search.is_chosen);
        }
        for entry in view.list::<key::PublishedBy>(user, None) {
            let post = Post::video(entry?.0.video.0);
            if post::evaluate(view, post)?.is_some() {
                audit.expect_that(&key, &post.key(), "a publication", |_| true)?;
            }
        }
    }
    Ok(())
}

fn publications<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let view = audit.view;
    for entry in view.list::<key::PublicationBy>((), None) {
        let key = entry?.0;
        let author = key.author;
        let post = Post::comment(key.video, key.comment).key();
        audit.expect_that(&key, &post, "this author", move |it| it.author == author)?;
    }
    for entry in view.list::<key::PublicationOf>((), None) {
        let (key, stored) = entry?;
        let post = Post::comment(key.video, key.comment);
        audit.expect(&key, &post.index_key(stored.author), ())?;
        audit.seen.sequence = audit.seen.sequence.max(stored.id);
        let host = video::record(view, key.video)?.map_or(stored.author, |it| it.author);
        let [author, host] = [stored.author, host].map(Scope::User);
        if is_settled(view, &[author, host, Scope::Comments(key.video)])? {
            let eligible = post::current(view, post)?.and(post::evaluate(view, post)?);
            let what = || format!("published version of {post:?}");
            audit.compare(what, &Some(stored.version), &eligible.map(|it| it.version));
        }
    }
    Ok(())
}

/// Returns whether the publications in these scopes must be up to date.
fn is_settled(view: &impl View, scopes: &[Scope]) -> Result<bool, Fault> {
    let reviews = view.read_many(scopes.iter().chain(&[Scope::Site]).map(|it| it.key()))?;
    Ok(policy::is_on(view)?
        && reviews.iter().all(Option::is_none)
        && !video::remix::review::is_due(view)?)
}
