//! Accounts and profiles.
use caseless::default_case_fold_str;
use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization;

use crate::account::login::{Proof, SecondFactor};
use crate::account::rename;
use crate::account::token::{self, TokenHash};
use crate::cluster;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::level;
use crate::engine::read::{MultiGet, Read};
use crate::engine::record;
use crate::engine::slot;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::federation::remote::{self, Exclusions};
use crate::id::UserId;
use crate::legacy;
use crate::page::Page;
use crate::privacy::block::Barrier;
use crate::privacy::deletion;
use crate::privacy::visibility::{self, Standing, ViewerStanding, Viewpoint};
use crate::social::marks;
use crate::text;
use crate::time::Timestamp;

/// Adds a token for `user`. The entry node has verified `proof`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub user: UserId,
    /// The hash that the password was checked against. The command is rejected if it is no longer
    /// the stored one.
    pub verified_hash: String,
    /// A hash with the current parameters, which replaces the stored one.
    pub rehashed: Option<String>,
    pub token: TokenHash,
    /// The client's `User-Agent` header, truncated by the entry node; may be empty.
    pub user_agent: String,
    /// For a proof other than a password, `verified_hash` is the current hash.
    #[serde(skip)]
    pub proof: Proof,
    #[serde(skip)]
    pub code: Option<SecondFactor>,
}

/// Revokes the actor's token, or all of the actor's tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logout {
    pub everywhere: bool,
}

/// A user as one viewer sees them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    pub id: UserId,
    pub name: String,
    /// Empty if unset.
    pub display_name: String,
    pub bio: String,
    /// The [`crate::account::profile::AvatarId::tag`] of the uploaded avatar.
    pub avatar: Option<u64>,
    pub follow_count: u64,
    pub follower_count: u64,
    /// Whether the viewer follows this user. False for the viewer's own profile and for anonymous
    /// viewers.
    pub is_follow: bool,
    pub total_favorited: u64,
    pub work_count: u64,
    pub favorite_count: u64,
    pub standing: Standing,
    /// From the viewer's side.
    pub barrier: Barrier,
    /// Whether the viewer's follow request awaits this user's approval.
    pub is_requested: bool,
    /// Read only if a follow or a block makes it relevant.
    pub viewer: ViewerStanding,
    /// The page of an account on another server.
    pub remote_url: Option<String>,
}

impl Profile {
    /// Returns how `viewer`, for whom this profile was read, is related to its user.
    #[must_use]
    pub fn viewpoint(&self, viewer: Option<UserId>) -> Viewpoint {
        Viewpoint {
            is_self: viewer == Some(self.id),
            follows: self.is_follow,
            barrier: self.barrier,
            viewer: self.viewer,
            ..Viewpoint::default()
        }
    }

    /// Returns whether lists show this user to `viewer`, for whom this profile was read.
    #[must_use]
    pub fn is_listed(&self, viewer: Option<UserId>) -> bool {
        self.viewpoint(viewer).lists_user(&self.standing)
    }

    /// Keeps only the name if `viewer` may not see this user, for lists that must be complete.
    pub(crate) fn reduce_to_name_if_hidden(&mut self, viewer: UserId) {
        if !self.viewpoint(Some(viewer)).sees_user(&self.standing) {
            self.reduce_to_name();
        }
    }

    pub(crate) fn reduce_to_name(&mut self) {
        self.display_name = String::new();
        self.bio = String::new();
        self.avatar = None;
        self.standing = Standing::default();
        self.follow_count = 0;
        self.follower_count = 0;
        self.work_count = 0;
        self.total_favorited = 0;
        self.favorite_count = 0;
    }
}

/// What a login needs to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginAccount {
    pub id: UserId,
    pub password_hash: String,
}

/// Returns a form in which names that differ only in case or width are equal: NFKC, case folded,
/// NFKC again.
///
/// Names are stored under this form, so it must never change. A test checks that a newer Unicode
/// table changes nothing.
#[must_use]
pub fn fold_name(name: &str) -> String {
    if name.is_ascii() {
        return name.to_ascii_lowercase();
    }
    let composed: String = name.nfkc().collect();
    default_case_fold_str(&composed).nfkc().collect()
}

/// Returns the form under which names are unique: [`fold_name`] of the visible characters, with one space for each
/// run of white space. It must never change either.
#[must_use]
pub fn canonical_name(name: &str) -> String {
    let folded = fold_name(&text::visible_part(name));
    folded.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the profile of `user` as `viewer` sees it; `None` if it is missing or hidden.
pub fn profile(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
) -> Result<Option<Profile>, Fault> {
    let Some(profile) = profiles(view, viewer, &[user])?.pop().flatten() else {
        return Ok(None);
    };
    let is_seen = profile.is_listed(viewer) || visibility::user(view, viewer, user)?.is_some();
    Ok(is_seen.then_some(profile))
}

/// Returns the profiles of `users` for `viewer`, in the same order, including hidden ones.
pub fn profiles(
    view: &impl View,
    viewer: Option<UserId>,
    users: &[UserId],
) -> Result<Vec<Option<Profile>>, Fault> {
    let mut reads = MultiGet::default();
    let records = reads.add(users.iter().map(|&user| key::UserById { user }));
    let counts = reads.add(users.iter().map(|&user| key::UserCount { user }));
    let mut fetched = reads.fetch(view)?;
    let records = fetched.take(records)?;
    let counts = fetched.take(counts)?;
    let (follows, barriers) = match viewer {
        Some(viewer) => (
            marks::follows(view, viewer, users)?,
            marks::barriers(view, viewer, users)?,
        ),
        None => Default::default(),
    };
    let is_relevant = follows.contains(&true) || barriers.iter().any(|it| it.is_blocked);
    let own = viewer
        .filter(|_| is_relevant)
        .map(|it| ViewerStanding::read(view, it));
    let own = own.transpose()?.unwrap_or_default();
    let mut profiles = Vec::with_capacity(users.len());
    let mut exclusions = Exclusions::default();
    for (index, ((&id, mut record), counts)) in users.iter().zip(records).zip(counts).enumerate() {
        let mut remote_url = None;
        if let Some(record) = record.as_mut().filter(|_| id.is_remote()) {
            record.standing = exclusions.standing(view, id, record)?;
            remote_url = remote::account(view, id)?.map(|it| it.endpoints.url);
        }
        let counts = counts.unwrap_or_default();
        let is_private = record
            .as_ref()
            .is_some_and(|it| it.standing.privacy.is_private);
        let is_requested = match viewer.filter(|_| is_private) {
            Some(follower) => view.has(&key::Requested {
                follower,
                followee: id,
            })?,
            None => false,
        };
        let is_follow = follows.get(index) == Some(&true);
        let barrier = barriers.get(index).copied().unwrap_or_default();
        profiles.push(record.map(|record| Profile {
            id,
            name: record.name,
            display_name: record.display_name,
            bio: record.bio,
            avatar: record.avatar,
            follow_count: counts.follow_count,
            follower_count: counts.follower_count,
            is_follow,
            total_favorited: counts.total_favorited,
            work_count: counts.work_count,
            favorite_count: counts.favorite_count,
            standing: record.standing,
            barrier,
            is_requested,
            remote_url,
            viewer: if is_follow || barrier.is_blocked {
                own
            } else {
                ViewerStanding::Ordinary
            },
        }));
    }
    Ok(profiles)
}

/// Like [`profiles`], for users that other records name: a missing one is a fault.
pub(crate) fn named_profiles(
    view: &impl View,
    viewer: Option<UserId>,
    users: &[UserId],
) -> Result<Vec<Profile>, Fault> {
    let profiles = profiles(view, viewer, users)?;
    let named = users.iter().zip(profiles).map(|(user, profile)| {
        profile.ok_or_else(|| Fault(format!("user {user} is referenced but not stored")))
    });
    named.collect()
}

/// Like [`named_profiles`], without those that lists hide from `viewer`.
pub(crate) fn listed_profiles(
    view: &impl View,
    viewer: Option<UserId>,
    users: &[UserId],
) -> Result<Vec<Profile>, Fault> {
    let mut profiles = named_profiles(view, viewer, users)?;
    profiles.retain(|profile| profile.is_listed(viewer));
    Ok(profiles)
}

/// Reads one of the lists of `user`. Returns `None` if the user is missing or hidden, and an empty page unless
/// `is_open`, a method of [`Viewpoint`], holds.
pub(crate) fn list_of<T>(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
    is_open: fn(Viewpoint, &Standing) -> bool,
    read: impl FnOnce() -> Result<Page<T>, Fault>,
) -> Result<Option<Page<T>>, Fault> {
    match visibility::user_and_viewpoint(view, viewer, user)? {
        Some((record, from)) if is_open(from, &record.standing) => read().map(Some),
        found => Ok(found.map(|_| Page::default())),
    }
}

/// Stores the standing of an existing user.
pub(crate) fn set_standing(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    new: Standing,
) -> Result<(), Error> {
    let key = key::UserById { user };
    let mut record = tx.db.read(&key)?.ok_or(Rejection::UserNotFound)?;
    let old = std::mem::replace(&mut record.standing, new);
    if old != new {
        tx.db.put(&key, &record);
        tx.emit(Event::StandingChanged { user, old, new });
        crate::moderation::role::track(tx, user, new)?;
        crate::moderation::admin::follow_standing(tx, user, old, new)?;
    }
    Ok(())
}

/// Returns the account that logs in with this name, in any spelling that looks alike.
pub fn account(view: &impl View, name: &str) -> Result<Option<LoginAccount>, Fault> {
    Ok(accounts(view, name)?.into_iter().next())
}

/// Returns the [`account`] of this name, and then one from before level 6 that has the same spelling.
pub fn accounts(view: &impl View, name: &str) -> Result<Vec<LoginAccount>, Fault> {
    let mut users = legacy::names::users(view, name)?;
    if users.is_empty() {
        users.extend(rename::former_login(view, name)?);
    }
    let read = |id| {
        let account = view.read(&key::AccountOf { user: id })?.ok_or_else(|| {
            Fault(format!(
                "user {id} is in the name index but has no account record"
            ))
        })?;
        let password_hash = account.password_hash;
        Ok(LoginAccount { id, password_hash })
    };
    users.into_iter().map(read).collect()
}

/// Returns the user with this name, in any spelling that looks alike.
pub fn named(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
    Ok(legacy::names::users(view, name)?.first().copied())
}

/// Like [`named`], for commands, which at some levels overlook the early forms of names.
pub(crate) fn holder(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
    for folded in legacy::names::forms(view, name)? {
        if let Some(user) = view.read(&key::UserByName { folded })? {
            return Ok(Some(user));
        }
    }
    Ok(None)
}

/// Returns the first ten distinct names that `text` mentions, as written. They need not exist. The address
/// of an account on another server mentions nobody.
pub fn mentions<'a>(view: &impl View, text: &'a str) -> Result<Vec<&'a str>, Fault> {
    let may_have_address = text.contains('@') && text.contains('.');
    if !may_have_address || level::of(view)? < level::V0_11 {
        return Ok(text::mentions(text, None));
    }
    let site = crate::federation::site::stored(view)?;
    let domain = site.as_ref().and_then(|it| it.origin.rsplit('/').next());
    Ok(text::mentions(text, Some(domain.unwrap_or_default())))
}

/// Returns the name that a mention refers to. In scripts without spaces, text may follow the name directly, so an
/// unknown name ends at a change of script if a user has the part before it.
pub fn mentioned_name<'a>(view: &impl View, mention: &'a str) -> Result<&'a str, Fault> {
    let mut prefixes = text::script_prefixes(mention).peekable();
    if prefixes.peek().is_some() && level::of(view)? >= level::V0_10 {
        for name in std::iter::once(mention).chain(prefixes) {
            // The owner of a prefix must not inherit the mentions of a former name.
            if holder(view, name)?.is_some()
                || (is_barred(view, name)? && level::of(view)? >= level::V0_12)
            {
                return Ok(name);
            }
        }
    }
    Ok(mention)
}

/// Returns whether an account has ever lost `name`, through a change or its deletion.
pub fn is_barred(view: &impl View, name: &str) -> Result<bool, Fault> {
    view.has(&deletion::barred_name(name))
}

/// Returns whether an account has or had `name` as its name or its federation handle.
pub fn is_taken(view: &impl View, name: &str) -> Result<bool, Fault> {
    let handle = canonical_name(name);
    Ok(holder(view, name)?.is_some()
        || is_barred(view, name)?
        || view.has(&key::UserByHandle { handle })?)
}

/// Rejects a name that [`is_taken`].
pub(crate) fn check_free(view: &impl View, name: &str) -> Result<(), Error> {
    if is_taken(view, name)? {
        return Err(Rejection::NameTaken.into());
    }
    Ok(())
}

/// Adds an account without a session.
pub(crate) fn create(
    tx: &mut Transaction<'_, impl View>,
    name: String,
    password_hash: String,
    registered: Timestamp,
) -> Result<UserId, Error> {
    check_free(&tx.db, &name)?;

    let folded = legacy::names::form_at(tx.totals.level, &name);
    let slot = slot::of_name(&folded);
    let user = UserId(tx.next_id(|totals| &mut totals.users, slot)?);
    tx.db.put(&key::UserByName { folded }, &user);
    tx.db.put(
        &key::UserById { user },
        &record::User::new(name, registered),
    );
    let account = record::Account {
        password_hash,
        tokens: 0,
    };
    tx.db.put(&key::AccountOf { user }, &account);
    tx.emit(Event::UserRegistered { user });
    Ok(user)
}

impl Login {
    /// Only [`Login::apply`] and a registration may call this, because it does not check the second factor.
    pub(super) fn begin_session(&self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = self.user;
        let key = key::AccountOf { user };
        let account = tx.db.read(&key)?.ok_or(Rejection::UserNotFound)?;
        if account.password_hash != self.verified_hash {
            return Err(Rejection::PasswordChanged.into());
        }
        token::check_unused(tx, self.token)?;
        let lifetime_days = cluster::token_lifetime_days(&tx.db)?;

        let tokens = token::grant(tx, user, self.token, account.tokens, lifetime_days)?;
        let password_hash = self.rehashed.clone().unwrap_or(account.password_hash);
        tx.db.put(
            &key,
            &record::Account {
                password_hash,
                tokens,
            },
        );
        let origin = record::SessionOrigin {
            created: tx.stamp,
            user_agent: self.user_agent.clone(),
        };
        tx.db.put(&key::SessionStart { token: self.token }, &origin);
        Ok(Reply::LoggedIn { user })
    }
}

impl Logout {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (token, user) = tx.token()?;
        token::end_sessions(tx, user, |other| self.everywhere || other == token)?;
        Ok(Reply::Done)
    }
}
