//! The state of ActivityPub federation. Formats and HTTP are in other crates.
//!
//! A [`member`] opts in. While a video or comment may leave the site, it has a publication ([`post`]). Each start, edit
//! and end of one appends a [`change`], which the leader sends to other servers ([`delivery`]).
//!
//! The activities of [`remote`] accounts arrive through [`receive`], and their comments are [notes](note).
//!
//! Other rules do not maintain publications. After each command, the keys that it wrote show which posts to evaluate
//! again, and a [`review`] does so in steps if they are many. While the mode is off, nothing is evaluated; turning it on
//! starts a review of the whole site.
pub mod change;
pub mod delivery;
pub mod follow;
pub mod member;
pub mod note;
pub mod policy;
pub mod post;
pub mod receive;
pub mod remote;
pub mod review;
pub mod site;

use std::collections::{BTreeMap, BTreeSet};

use self::post::{Cause, Post};
use self::review::Scope;
use crate::cluster::site::{ACCESS, REACH};
use crate::engine::event::Event;
use crate::engine::key::{self, Key as _};
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::reach;

/// Something that the predicate or a published document depends on. Each variant may depend on the earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Input {
    Site,
    User(UserId),
    Post(Post),
}

/// Updates the publications after the running command. It reads nothing unless that command wrote an [`Input`].
pub(crate) fn follow_writes(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    follow::follow_events(tx)?;
    let mut inputs = BTreeSet::new();
    for key in tx.db.written() {
        if let Some(input) = Input::of(key)? {
            inputs.insert(input);
        }
    }
    for event in &tx.events {
        if let Event::RemixReviewed { video } = *event {
            inputs.insert(Input::Post(Post::video(video)));
        }
    }
    if inputs.is_empty() {
        return Ok(());
    }
    reconcile(tx, inputs)
}

fn reconcile(tx: &mut Transaction<'_, impl View>, inputs: BTreeSet<Input>) -> Result<(), Fault> {
    if !policy::is_on(&tx.db)? {
        return Ok(());
    }
    let causes = causes(tx);
    for input in inputs {
        match input {
            Input::Site => {
                if !reach::of_site(&tx.db)? {
                    let sequence = tx.next_sequence();
                    tx.db.put(&key::ReachEnded {}, &sequence);
                }
                review::enqueue_site(tx)?;
            }
            Input::User(user) => {
                if member::reconcile(tx, user)? {
                    review::enqueue(tx, Scope::User(user));
                }
            }
            Input::Post(post) => {
                let cause = causes.get(&post).copied().unwrap_or(Cause::Written);
                post::reconcile(tx, post, cause)?;
            }
        }
    }
    if tx
        .db
        .written()
        .any(|it| it.starts_with(key::QueuedReview::TAG))
    {
        review::run(tx, review::FIRST_STEP)?;
    }
    Ok(())
}

/// Returns the posts that the running command has not merely written.
fn causes(tx: &Transaction<'_, impl View>) -> BTreeMap<Post, Cause> {
    let mut causes = BTreeMap::new();
    for event in &tx.events {
        match *event {
            Event::CommentAdded { video, comment } if !tx.is_import() => {
                causes.insert(Post::comment(video, comment), Cause::Shared);
            }
            Event::VideoAccessChanged { video, old, new }
                if new.is_published() && !old.is_published() && !old.is_source_unavailable =>
            {
                causes.insert(Post::video(video), Cause::Shared);
            }
            Event::RemixReviewed { video } => {
                causes.entry(Post::video(video)).or_insert(Cause::Remixed);
            }
            _ => {}
        }
    }
    causes
}

impl Input {
    #[inline]
    fn of(bytes: &[u8]) -> Result<Option<Self>, Fault> {
        // All these kinds have tags of one byte.
        Ok(Some(match &bytes[..1] {
            key::UserById::TAG => Self::User(key::UserById::decode(bytes)?.user),
            key::LimitedReach::TAG => Self::User(key::LimitedReach::decode(bytes)?.user),
            key::VideoById::TAG => Self::Post(Post::video(key::VideoById::decode(bytes)?.video)),
            key::DetailsOf::TAG => Self::Post(Post::video(key::DetailsOf::decode(bytes)?.video)),
            key::QueuedJob::TAG => Self::Post(Post::video(key::QueuedJob::decode(bytes)?.video)),
            key::CommentOn::TAG => {
                let key = key::CommentOn::decode(bytes)?;
                Self::Post(Post::comment(key.video, key.comment.0))
            }
            key::Configured::TAG => {
                let name = key::Configured::decode(bytes)?.name;
                let inputs = [policy::MODE.name, REACH.name, ACCESS.name];
                return Ok(inputs.contains(&name.as_str()).then_some(Self::Site));
            }
            _ => return Ok(None),
        }))
    }
}
