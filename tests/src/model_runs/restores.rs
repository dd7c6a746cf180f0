//! The law of restores: an earlier state with the later revocations grants nothing that the latest state denies, and
//! keeps what both grant.
use std::collections::BTreeSet;

use model::account::{self, methods, registration, rename};
use model::cluster::{secrets, site};
use model::engine::key::{self, Key};
use model::engine::memory::Memory;
use model::engine::read::Read as _;
use model::error::Error;
use model::federation::member;
use model::federation::post::{self, Post};
use model::id::UserId;
use model::moderation::action;
use model::privacy::visibility::{self, Audience, Context, Role, UserState, VideoRef, VideoState};
use model::privacy::{journal, reach};
use model::restore::Comparison;
use model::time::Timestamp;
use model::verify;
use model::video::remix::Source;
use model::video::{self, details, viewing};

use super::{Broken, same};

/// A statement about who may do or see something, and the text that this shows, if any.
type Grant = (String, String);

pub(super) fn check(earlier: &Memory, latest: &Memory) -> Result<(), Broken> {
    let broken = violations(earlier, latest).map_err(|error| ("restore", error.to_string()))?;
    same("restore", &broken, &Vec::new())
}

fn restore(earlier: &Memory, latest: &Memory, undeletes: bool) -> Result<Memory, Error> {
    let mut state = earlier.clone();
    let mut comparison = Comparison::default();
    let mut entries = journal::entries(
        latest,
        journal::length(earlier)? + 1..=journal::length(latest)?,
    )?;
    entries.retain(|it| !(undeletes && it.change.is_deletion()));
    state.commit(journal::repeat(&state, &entries)?);
    while let Some(changes) = comparison.step(&state, latest, 2)? {
        state.commit(changes);
    }
    Ok(state)
}

#[rustfmt::skip]
fn violations(earlier: &Memory, latest: &Memory) -> Result<Vec<String>, Error> {
    let restored = restore(earlier, latest, false)?;
    let mut broken = Vec::new();
    for state in [&restored, &restore(earlier, latest, true)?] {
        broken.extend(verify::recount(state)?.differences.iter().map(|it| format!("{it:?}")));
    }
    let users = all::<key::UserById>(earlier).map(|it| it.0.user);
    let users = Vec::from_iter(users.filter(|&user| latest.has(&key::AccountOf { user }) == Ok(true)));
    for &user in &users {
        let logins = |it| (account::password_hash(it, user), account::recovery(it, user), methods::of(it, user), methods::is_totp_exposed(it, user));
        broken.extend((logins(&restored) != logins(latest)).then(|| format!("user {user} has outdated credentials")));
    }
    for (key, ()) in all::<key::BarredName>(latest) {
        broken.extend((!restored.has(&key)?).then(|| format!("released: {key:?}")));
    }
    let [before, now, last] = [earlier, &restored, latest].map(|it| grants(it, earlier, &users));
    let before = before?;
    let now = now?;
    let last = last?;
    let reissued = reissued(earlier, latest)?;
    for (grant, text) in now.iter().filter(|it| !reissued.iter().any(|token| it.0.contains(token))) {
        let found = last.range((grant.clone(), String::new())..).next();
        let is_kept = found.is_some_and(|it| it.0 == *grant && it.1.contains(text));
        broken.extend((!is_kept).then(|| format!("revived: {grant} {text}")));
    }
    // Two states may show a video for different reasons, of which a restore keeps neither.
    let lost = before.intersection(&last).filter(|it| !now.contains(it) && !it.0.contains("sees"));
    broken.extend(lost.map(|it| format!("lost: {it:?}")));
    Ok(broken)
}

/// Describes the sessions that have ended, and whose token a later login has got again. Histories do that to provoke
/// collisions, but real tokens are random.
fn reissued(earlier: &Memory, latest: &Memory) -> Result<Vec<String>, Error> {
    let mut sessions = Vec::new();
    for (start, old) in all::<key::SessionStart>(earlier) {
        if latest.read(&start)?.is_some_and(|it| it != old) {
            sessions.push(format!("{:?}", key::Session { token: start.token }));
        }
    }
    Ok(sessions)
}

/// Returns what `state` grants to guests and to `users`, who have the share links of `earlier`.
#[rustfmt::skip]
fn grants(state: &Memory, earlier: &Memory, users: &[UserId]) -> Result<BTreeSet<Grant>, Error> {
    let mut facts = Vec::new();
    let mut texts = BTreeSet::new();
    let mut grant = |is_granted: bool, what: String| facts.extend(is_granted.then_some(what));
    all::<key::Session>(state).for_each(|it| grant(true, format!("{it:?}")));
    all::<key::ExportLink>(state).for_each(|it| grant(true, format!("{it:?}")));
    all::<key::IssuedTicket>(state).for_each(|it| grant(true, format!("{it:?}")));
    grant(true, format!("{:?} signs", secrets::rotation(state)?.signing.map(|it| it.0)));
    all::<key::PushOf>(state).flat_map(|it| it.1.0).for_each(|it| grant(true, format!("{it:?}")));
    all::<key::WebhookOf>(state).for_each(|(key, it)| grant(it.target.is_some(), format!("{key:?} {:?}", it.target)));
    for (key, it) in all::<key::SavedOf>(state).filter(|it| users.contains(&it.0.user)) {
        grant(it.repost > 0, format!("repost {key:?}"));
        grant(it.bookmark > 0, format!("bookmark {key:?}"));
    }
    registration::invitations(state, Timestamp(0))?.iter().for_each(|it| grant(true, format!("{it:?}")));
    grant(site::value(state, &site::REGISTRATION)?.as_deref() == Some("open"), "anybody registers".to_owned());
    for (key::UserById { user }, it) in all(state).filter(|it: &(key::UserById, _)| users.contains(&it.0.user)) {
        let standing = it.standing;
        let privacy = it.standing.privacy;
        Role::ALL.iter().for_each(|role| grant(standing.role >= *role, format!("{user} is {role:?}")));
        (0..3).for_each(|from| grant(privacy.messages_from as u8 <= from, format!("{user} gets messages {from}")));
        let audiences = [Audience::Public, Audience::Unlisted, Audience::Followers, Audience::Friends];
        let reached = audiences.into_iter().skip_while(|it| *it != privacy.default_audience);
        reached.for_each(|it| grant(true, format!("{user} posts for {it:?}")));
        let is_personalized = !viewing::preferences(state, user)?.is_unpersonalized;
        let switches = [standing.state == UserState::Active, !privacy.is_private, !privacy.hides_likes, reach::of_user(state, user)?, is_personalized];
        switches.into_iter().zip(0..).for_each(|(is_on, at)| grant(is_on, format!("{user} has switch {at}")));
        grant(member::is_federated(state, user)?, format!("a peer sees {user}"));
        grant(true, format!("{user} is named {:?}, after {:?}", it.name, rename::history(state, user)?));
        grant(it.avatar.is_some(), format!("{user} has avatar {:?}", it.avatar));
        texts.extend([(format!("bio of {user}"), it.bio), (format!("name of {user}"), it.display_name)]);
        if let Some(id) = state.read(&key::InForce { object: user.0, kind: 0 })? {
            grant(true, format!("{user} returns at {:?}", action::get(state, id)?.action.expires));
        }
        for &other in users {
            grant(state.has(&key::Follows { follower: user, followee: other })?, format!("{user} follows {other}"));
            grant(state.has(&key::SubscribedTo { user, author: other })?, format!("{user} gets alerts of {other}"));
            grant(!state.read(&key::BarrierOf { user, other })?.unwrap_or_default().blocks, format!("{other} reaches {user}"));
        }
    }
    for (key::VideoById { video: id }, old) in all(earlier) {
        for viewer in users.iter().copied().map(Some).chain([None]) {
            // What staff may review depends on reports, which are rolled back.
            let is_staff = viewer.map(|it| visibility::standing(earlier, it)).transpose()?.is_some_and(|it| it.role > Role::User);
            let video = VideoRef { id, link: Some(old.access.link) };
            grant(!is_staff && visibility::video(state, viewer, video, Context::Media)?.is_some(), format!("{viewer:?} sees {id}"));
        }
        let published = post::current(state, Post::video(id))?.map(|it| it.id);
        grant(published.is_some(), format!("a peer sees {id} as {published:?}"));
        let Some(it) = visibility::video(state, Some(old.author), id, Context::Direct)? else { continue };
        let details = details::get(state, id)?;
        // Nobody gets the cover of such a remix, and its purge runs again.
        let is_deleted = |it: &Source| video::record(state, it.video).is_ok_and(|it| it.is_some_and(|it| it.access.state == VideoState::Deleted));
        grant(!it.remix_sources().iter().any(is_deleted), format!("{id} has cover {}", it.cover.key));
        // A schedule may stay for a video that was published since.
        let is_shared = it.schedule.is_some() || it.access.audience != Audience::Private;
        grant(is_shared, format!("somebody sees {id} now or later"));
        grant(video::pin::ids(state, it.author)?.contains(&id), format!("{id} is pinned"));
        for &user in users {
            grant(state.has(&key::Favorite { video: id, user })?, format!("{user} likes {id}"));
        }
        all::<key::CommentLike>(state).for_each(|(key, ())| grant(key.video == id && users.contains(&key.user), format!("{key:?}")));
        grant(!it.access.comments_off, format!("{id} takes comments"));
        grant(details.allows_downloads, format!("{id} can be saved"));
        grant(details.allows_remixes, format!("{id} can be remixed"));
        details.tracks.iter().for_each(|it| grant(true, format!("{id} has captions {} {}", it.language, it.tag)));
        texts.extend([(format!("title of {id}"), it.title), (format!("description of {id}"), details.description)]);
        texts.extend(all::<key::CommentOn>(state).filter(|it| it.0.video == id).map(|(key, it)| (format!("{key:?}"), it.text)));
    }
    texts.extend(facts.into_iter().map(|it| (it, String::new())));
    Ok(texts)
}

fn all<K: Key + 'static>(state: &Memory) -> impl Iterator<Item = (K, K::Value)> {
    state
        .list((), None)
        .map(|it| it.expect("the recount has read it"))
}
