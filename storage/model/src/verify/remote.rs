//! Checks remote accounts, the index of their follows, the ids of their activities, and their notes.
use super::Audit;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::federation::{note, remote};
use crate::privacy::visibility::UserState;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    accounts(audit)?;
    edges(audit)?;
    notes(audit)
}

fn accounts<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in remote::entries::<key::UserById>(audit.view) {
        let (key, record) = entry?;
        if record.standing.state != UserState::Deleted {
            let account = key::RemoteOf { user: key.user };
            audit.expect_that(&key, &account, "an actor at this host", move |it| {
                record.name.ends_with(&format!("@{}", it.host()))
            })?;
        }
    }
    for entry in audit.view.list::<key::RemoteOf>((), None) {
        let (key, account) = entry?;
        audit.expect(&key, &remote::actor_key(&account.id), key.user)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::EndedBy { user }, _) = entry?;
        audit.expect_that(
            &key,
            &key::UserById { user },
            "a remote account",
            move |_| user.is_remote(),
        )?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::RecheckOf { user }, _) = entry?;
        audit.expect_that(
            &key,
            &key::UserById { user },
            "a remote account",
            move |_| user.is_remote(),
        )?;
    }
    for entry in audit.view.list::<key::RemoteByUrl>((), None) {
        let (key, user) = entry?;
        let is_same =
            remote::account(audit.view, user)?.is_some_and(|it| remote::actor_key(&it.id) == key);
        audit.expect_that(&key, &key::UserById { user }, "this actor", move |it| {
            is_same || it.standing.state == UserState::Deleted
        })?;
    }
    Ok(())
}

fn edges<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in remote::entries::<key::Follows>(audit.view) {
        let (key, _) = entry?;
        if let Some(index) = remote::follower_key(audit.view, key.follower, key.followee)? {
            audit.expect(&key, &index, ())?;
        }
    }
    for entry in audit.view.list::<key::RemoteFollower>((), None) {
        let (key, ()) = entry?;
        let follower = key.follower;
        let followee = key.user;
        let is_same = remote::follower_key(audit.view, follower, followee)?.as_ref() == Some(&key);
        let follow = key::Follows { follower, followee };
        audit.expect_that(&key, &follow, "a follow from this host", move |_| is_same)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::EdgeById { user, hash }, edge) = entry?;
        audit.expect_that(&key, &edge.key(user), "this activity", move |it| {
            it.hash == hash
        })?;
    }
    Ok(())
}

fn notes<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in remote::entries(audit.view) {
        let (key @ key::CommentBy { comment, .. }, _) = entry?;
        audit.expect_that(&key, &key::NoteOf { comment }, "a note", |_| true)?;
    }
    for entry in audit.view.list::<key::NoteOf>((), None) {
        let (key, it) = entry?;
        let comment = key.comment;
        let author = it.author;
        let checked = it.checked;
        audit.expect(&key, &key::CommentBy { author, comment }, it.video)?;
        audit.expect(&key, &key::NoteAge { checked, comment }, ())?;
        audit.expect(&key, &note::id_key(&it.id), comment)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::NoteAge { checked, comment }, ()) = entry?;
        audit.expect_that(
            &key,
            &key::NoteOf { comment },
            "a note of this age",
            move |it| it.checked == checked,
        )?;
    }
    for entry in audit.view.list::<key::NoteByUrl>((), None) {
        let (key, comment) = entry?;
        let is_same = note::get(audit.view, comment)?.is_none_or(|it| note::id_key(&it.id) == key);
        audit.compare(
            || key::describe(&key.encode()) + " is its note's",
            &is_same,
            &true,
        );
    }
    Ok(())
}
