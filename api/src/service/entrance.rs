//! Who may enter a members-only site. Each route declares its [`Entry`], and the default admits only members.
//!
//! The middleware applies the rule before any handler. A [`Call`](crate::service::call::Call) applies it again to the
//! view in which it finds its caller, which may be newer. Only that check sees a Douyin request, whose token can be in
//! its body.
use std::sync::atomic::{AtomicU64, Ordering};

use api_common::http::address::Origin;
use api_common::http::error::{ApiError, Code};
use api_common::http::route::{Entry, Route};
use api_common::signing::SigningKey;
use http::request::Parts;
use model::account::token;
use model::cluster::{access, site};
use model::engine::view::View;
use model::id::UserId;
use raft::interface::{Consistency, Reading};
use raft::position::Position;

use crate::service::app::App;
use crate::service::call::session::UnverifiedToken;

const FOR_MEMBERS: &str = "this site is for its members only: log in and send the token";

/// Caches whether the site is closed at one log index, so that a public site pays no read for each request.
pub(crate) struct Entrance(AtomicU64);

impl Default for Entrance {
    fn default() -> Self {
        Self(AtomicU64::new(u64::MAX))
    }
}

impl Entrance {
    fn known_at(&self, index: u64) -> Option<bool> {
        let known = self.0.load(Ordering::Relaxed);
        (known >> 1 == index).then_some(known & 1 == 1)
    }

    /// Returns whether the site is members-only in `view`, which is at `position`.
    pub(crate) fn is_closed(&self, view: &impl View, position: Position) -> Result<bool, ApiError> {
        if let Some(is_closed) = self.known_at(position.index) {
            return Ok(is_closed);
        }
        let is_closed = site::is_members_only(view)?;
        let known = position.index << 1 | u64::from(is_closed);
        self.0.store(known, Ordering::Relaxed);
        Ok(is_closed)
    }
}

/// Returns whether a request to `route` needs [`admit`]. It reads nothing but two integers.
pub(crate) fn is_guarded(app: &App, route: &Route) -> bool {
    route.entry != Entry::Anybody
        && app.entrance.known_at(app.parts.replica.applied()) != Some(false)
        && !route.path.starts_with("/douyin/")
}

/// Fails unless the site is public, or the sender of a request may use `route`.
pub(crate) async fn admit(app: &App, route: &Route, head: &Parts) -> Result<(), ApiError> {
    let replica = &app.parts.replica;
    let timeout = app.options().read_timeout();
    let Reading { view, position, .. } = replica.read(Consistency::Local, timeout).await?;
    if !app.entrance.is_closed(&view, position)? {
        return Ok(());
    }
    let sent = UnverifiedToken::bearer(&head.headers).filter(|_| route.entry != Entry::Nobody);
    let Some(sent) = sent else {
        return check(&view, route.entry, None);
    };
    let sent = UnverifiedToken::parse(sent).ok_or(Code::TokenInvalid)?;
    let check_in = |view: &_| {
        let user = token::user(view, sent.hash)?.ok_or(Code::TokenInvalid)?;
        check(view, entry_for(route, head, user), Some(user))
    };
    // The token, or the end of a suspension, may be newer than this node's state.
    let is_new = match check_in(&view) {
        Err(error) if error.code == Code::TokenInvalid && sent.birth > position.index => true,
        Err(error) if error.code == Code::MembersOnly => false,
        decided => return decided,
    };
    drop(view);
    let origin = Origin::of(&head.extensions, &head.headers, &app.parsed.proxies);
    let _slot = app.enter(&origin, Some(route))?;
    let consistency = match is_new || app.try_catch_up().await {
        true => Consistency::Session(None),
        false => Consistency::Local,
    };
    check_in(&replica.read(consistency, timeout).await?.view)
}

/// Narrows [`Entry::Owner`] for a request about another user.
fn entry_for(route: &Route, head: &Parts, user: UserId) -> Entry {
    let named = head.uri.path().trim_end_matches('/').rsplit('/').next();
    match route.entry {
        Entry::Owner if named.and_then(|it| it.parse().ok()) != Some(user.0) => Entry::Members,
        entry => entry,
    }
}

/// The rule of a members-only site, for a guest or the holder of a valid token.
pub(crate) fn check(view: &impl View, entry: Entry, user: Option<UserId>) -> Result<(), ApiError> {
    match (entry, user) {
        (Entry::Nobody, _) => Err(Code::PathUnknown.into()),
        (Entry::Anybody, _) | (Entry::Accounts | Entry::Owner, Some(_)) => Ok(()),
        (_, None) => Err(ApiError::new(Code::TokenMissing, FOR_MEMBERS)),
        (Entry::Members, Some(user)) if access::is_member(view, user)? => Ok(()),
        (Entry::Members, Some(_)) => Err(Code::MembersOnly.into()),
    }
}

/// Returns the query of the URLs of uploaded avatars on a members-only site. It changes with each closing.
///
/// It does not expire, because clients keep these URLs. It reveals no picture by itself: the path has its hash.
pub(crate) fn avatar_query(view: &impl View) -> Result<String, ApiError> {
    let closing = model::cluster::setting::revision_of(view, site::ACCESS.name)?;
    let key = SigningKey::of(view, "avatars")?.sign(&closing.to_be_bytes());
    Ok(format!("?key={}", &key[..22]))
}
