//! Checks session origins, recovery data, login methods, records about secrets, and avatars.
use super::Audit;
use crate::account::methods::{self, LoginMethods, PASSKEYS_MAX};
use crate::account::profile::{AvatarId, avatar_tag};
use crate::account::regain::LISTED_VIDEOS_MAX;
use crate::account::rename::{FORMER_MAX, FormerName};
use crate::account::{OPEN_CODES_MAX, Recovery};
use crate::cluster::site;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::deletion::barred_name;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::SessionStart>((), None) {
        let (key, _) = entry?;
        let session = key::Session { token: key.token };
        audit.expect_that(&key, &session, "a session", |_| true)?;
    }
    for entry in audit.view.list::<key::RecoveryOf>((), None) {
        let (key, it) = entry?;
        let user = key.user;
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
        // The report must not contain the record: it has an email address and hashes of secrets.
        let is_valid = it != Recovery::default()
            && it.resets.len().max(it.verifications.len()) <= OPEN_CODES_MAX
            && (it.pending_email.is_none() || !it.verifications.is_empty());
        audit.compare(
            || format!("user {user} recovery data is valid"),
            &is_valid,
            &true,
        );
    }
    methods(audit)?;
    secrets(audit)?;
    provider(audit)?;
    name_histories(audit)?;
    recoveries(audit)?;
    avatars(audit)
}

fn secrets<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::ExportLink { user, token }, _) = entry?;
        audit.expect_that(
            &key,
            &key::Session { token },
            "a session of this user",
            move |it| it.user == user,
        )?;
    }
    for entry in audit.view.list((), None) {
        let (key::ExposedTotp { user }, ()) = entry?;
        let has_totp = methods::of(audit.view, user)?.totp.is_some();
        audit.compare(
            || format!("user {user} has the exposed TOTP secret"),
            &has_totp,
            &true,
        );
    }
    for entry in audit.view.list((), None) {
        let (key @ key::KeysOfNode { node }, _) = entry?;
        audit.expect_that(&key, &key::Member { node }, "a node", |_| true)?;
    }
    Ok(())
}

/// Uses no lookup that would report a record, because that has secrets.
fn methods<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::MethodsOf>((), None) {
        let (key @ key::MethodsOf { user }, it) = entry?;
        audit.expect_that(&key, &key::AccountOf { user }, "an account", |_| true)?;
        let is_valid = it != LoginMethods::default()
            && it.passkeys.len() <= PASSKEYS_MAX
            && (it.identity.is_some() || !it.is_passwordless);
        let what = || format!("user {user} login methods are valid");
        audit.compare(what, &is_valid, &true);
        if let Some(identity) = it.identity {
            audit.expect(&key, &identity.key(), user)?;
        }
    }
    for entry in audit.view.list::<key::UserByIdentity>((), None) {
        let (key, user) = entry?;
        let linked = methods::of(audit.view, user)?.identity.map(|it| it.key());
        let what = || format!("user {user} identity");
        audit.compare(what, &linked, &Some(key));
    }
    Ok(())
}

fn provider<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let is_set = site::value(audit.view, &site::PROVIDER_ONLY)?.is_some_and(|it| it == "true");
    let is_required = crate::account::provider::is_required(audit.view)?;
    audit.compare(
        || site::PROVIDER_ONLY.name.to_owned(),
        &is_required,
        &is_set,
    );
    for entry in audit.view.list((), None) {
        let (key @ key::ProviderLogin { token }, _) = entry?;
        audit.expect_that(&key, &key::Session { token }, "a session", |_| true)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::AdmissionOf { user }, _) = entry?;
        audit.expect_that(&key, &key::AccountOf { user }, "an account", |_| true)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::FormerIdentity { user, hash }, ()) = entry?;
        audit.expect(&key, &key::UserByFormerIdentity { hash }, user)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::UserByFormerIdentity { hash }, user) = entry?;
        audit.expect(&key, &key::FormerIdentity { user, hash }, ())?;
    }
    Ok(())
}

fn name_histories<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::NameHistoryOf>((), None) {
        let (key @ key::NameHistoryOf { user }, history) = entry?;
        audit.expect_that(&key, &key::AccountOf { user }, "an account", |_| true)?;
        let what = || format!("user {user} has at most {FORMER_MAX} former names");
        audit.compare(what, &(history.former.len() <= FORMER_MAX), &true);
        let record = audit.view.read(&key::UserById { user })?;
        let current = record.map(|it| barred_name(&it.name).hash);
        for FormerName { hash, .. } in history.former {
            audit.expect(&key, &key::UserByPreviousName { hash }, user)?;
            // Another spelling of the current name bars nothing.
            if Some(hash) != current {
                audit.expect(&key, &key::BarredName { hash }, ())?;
            }
        }
        for form in history.forms {
            audit.expect(&key, &key::NameForm { form }, ())?;
        }
    }
    for entry in audit.view.list((), None) {
        let (key @ key::UserByPreviousName { hash }, user) = entry?;
        let history = key::NameHistoryOf { user };
        audit.expect_that(&key, &history, "this former name", move |it| {
            it.former.iter().any(|it| it.hash == hash)
        })?;
    }
    Ok(())
}

fn recoveries<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::RegainedOf { user }, record) = entry?;
        audit.expect_that(&key, &key::AccountOf { user }, "an account", |_| true)?;
        let listed = record.stopped.videos.len() as u64;
        let expected = record.stopped.video_count.min(LISTED_VIDEOS_MAX as u64);
        let what = || format!("user {user} listed stopped videos");
        audit.compare(what, &listed, &expected);
    }
    Ok(())
}

fn avatars<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::AvatarOf { user, tag }, image) = entry?;
        let what = || key::describe(&key.encode()) + " tag";
        audit.compare(what, &tag, &avatar_tag(&image));
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
        let used = key::UsedAvatar { key: image.key };
        audit.expect(&key, &used, AvatarId { user, tag })?;
    }
    for entry in audit.view.list::<key::UsedAvatar>((), None) {
        let (key, AvatarId { user, tag }) = entry?;
        let blob = key.key.clone();
        let avatar = key::AvatarOf { user, tag };
        let claim = "an avatar that references this blob";
        audit.expect_that(&key, &avatar, claim, move |image| image.key == blob)?;
        let retired = key::RetiredBlob { key: key.key };
        let what = key::describe(&retired.encode());
        audit.lookup(&retired, move |audit, stored| {
            if stored.is_some() {
                audit.differ(
                    what,
                    "retired".to_owned(),
                    format!("an avatar of user {user}"),
                );
            }
            Ok(())
        })?;
    }
    Ok(())
}
