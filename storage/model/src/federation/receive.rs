//! Incoming activities. One command runs the rules for members on behalf of a [remote account](super::remote).
//!
//! An inbox calls [`Activity::is_relevant`] before it verifies a request, and [`Receive::dry_run`] before it proposes
//! the command. Activities are compared with the state, not deduplicated by id, because servers reuse ids.
//!
//! The order of all variants in this file is the log's format: append only.
pub mod edge;
pub mod ended;
pub mod recheck;

use serde::{Deserialize, Serialize};

use self::edge::Edge;
use super::note::{self, Note};
use super::policy::Policy;
use super::remote::{self, Actor};
use super::{member, post};
use crate::engine::command::Reply;
use crate::engine::overlay::Overlay;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::{Error, Fault, Rejection};
use crate::id::{CommentId, UserId, VideoId};
use crate::moderation::report::{Category, add_text};
use crate::moderation::{FileReport, Subject};
use crate::privacy::deletion;
use crate::social::comment::{self, DeleteComment};

/// The maximum number of reports that one `Flag` becomes.
const FLAGGED_MAX: usize = 10;

/// Applies an activity whose signature the entry node has verified. Needs no session.
///
/// One that changes nothing is rejected with `ActionNotApplicable`, so that it creates no account. One from a domain
/// that the policy does not permit is rejected with `FederationOff`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receive {
    /// The actor's id.
    pub actor: String,
    /// The actor's current document, if the entry node has it. An unknown actor needs one.
    pub document: Option<Box<Actor>>,
    pub activity: Activity,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Activity {
    /// A `Follow`, `Like` or `Block` with its id, which may be empty.
    Add {
        id: String,
        relation: Relation,
    },
    /// An `Undo` that embeds the earlier activity without its id.
    Undo(Relation),
    /// An `Undo` that has only the id of the earlier activity.
    UndoId(String),
    Create {
        parent: Post,
        note: Note,
    },
    Update(Note),
    /// Deletes the note with this id.
    Delete(String),
    /// Reports the posts, or the users if it names no visible post.
    Flag {
        id: String,
        users: Vec<UserId>,
        posts: Vec<Post>,
        text: String,
    },
    /// Stores [`Receive::document`]. If that changes anything, the actor is [fetched again](recheck).
    UpdateActor,
    /// The actor's id cannot be used again.
    DeleteActor,
    /// An `Undo` that embeds the earlier activity with its id. Needs level 14.
    UndoActivity {
        id: String,
        relation: Relation,
    },
    /// The leader has made a [due](recheck::due) fetch. The document is absent if that has failed. Needs level 14.
    Rechecked,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Relation {
    Follow(UserId),
    Like(Post),
    Block(UserId),
}

/// What a URL in an activity names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Post {
    Video(VideoId),
    Comment(VideoId, CommentId),
    /// A URL of another server, which may be the id of a known note.
    Remote(String),
}

/// What a [`Receive`] would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Nothing,
    Rejected(Rejection),
    Write,
    /// A write that also creates the actor's account.
    NewAccount,
}

impl Receive {
    /// Applies the command to `view` at the time of the latest entry, and discards the changes.
    pub fn dry_run(&self, view: &impl View) -> Result<Effect, Fault> {
        let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
        let stamp = totals.stamped;
        let mut tx = Transaction::new(Overlay::new(view), totals, stamp, None);
        match self.clone().apply(&mut tx) {
            Ok(_) if view.has(&remote::actor_key(&self.actor))? => Ok(Effect::Write),
            Ok(_) => Ok(Effect::NewAccount),
            Err(Error::Rejected(Rejection::ActionNotApplicable)) => Ok(Effect::Nothing),
            Err(Error::Rejected(reason)) => Ok(Effect::Rejected(reason)),
            Err(Error::Fault(fault)) => Err(fault),
        }
    }

    /// Returns whether it withdraws something, or ends work of the leader, and creates no account.
    pub(crate) fn is_essential(&self) -> bool {
        use Activity as A;
        match self.activity {
            A::Undo(_) | A::UndoId(_) | A::Delete(_) | A::DeleteActor | A::Rechecked => true,
            A::UndoActivity { .. } => self.document.is_none(),
            A::Add { .. } | A::Create { .. } | A::Update(_) | A::Flag { .. } | A::UpdateActor => {
                self.is_suspension()
            }
        }
    }

    pub(crate) fn is_suspension(&self) -> bool {
        self.document.as_ref().is_some_and(|it| it.is_suspended)
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let host = remote::host_of(&self.actor);
        if host.is_empty() || host.contains('@') || !Policy::read(&tx.db)?.permits(&host) {
            return Err(Rejection::FederationOff.into());
        }
        if !self.activity.is_relevant(&tx.db, &self.actor)? {
            return Err(Rejection::ActionNotApplicable.into());
        }
        let (user, is_updated) = match (remote::find(&tx.db, &self.actor)?, self.document) {
            (Some((user, old)), Some(new)) => (user, remote::update(tx, user, &old, *new)?),
            (Some((user, _)), None) => (user, false),
            (None, Some(new)) => (remote::create(tx, &self.actor, *new)?, false),
            (None, None) => return Err(Rejection::UserNotFound.into()),
        };
        if is_updated && self.activity == Activity::UpdateActor {
            recheck::start(tx, user);
        }
        tx.act_as(user, tx.stamp);
        match self.activity.apply(tx, user, &host)? || is_updated {
            true => Ok(Reply::Done),
            false => Err(Rejection::ActionNotApplicable.into()),
        }
    }
}

impl Activity {
    /// Returns whether this activity of the actor with this id concerns anything here. The sender is not verified
    /// yet, so the result does not depend on blocks or likes.
    pub fn is_relevant(&self, view: &impl View, actor: &str) -> Result<bool, Fault> {
        let known = remote::find(view, actor)?.map(|(user, _)| user);
        let is_known = known.is_some();
        if !is_known && view.has(&remote::actor_key(actor))? {
            return Ok(false);
        }
        Ok(match self {
            Self::Add { relation, .. } => relation.may_begin(view)?,
            Self::Create { parent, .. } => parent.published(view)?.is_some(),
            Self::Update(Note { id, .. }) | Self::Delete(id) => {
                is_known && note::find(view, id)?.is_some()
            }
            Self::Flag { users, posts, .. } => !flagged(view, users, posts)?.is_empty(),
            Self::Undo(relation) => is_known && relation.edge(view)?.is_some(),
            Self::UndoId(_) | Self::UpdateActor | Self::DeleteActor => is_known,
            // It may have overtaken the actor's first activity.
            Self::UndoActivity { relation, .. } => {
                (is_known && relation.edge(view)?.is_some()) || relation.may_begin(view)?
            }
            Self::Rechecked => known.map_or(Ok(false), |it| recheck::is_due(view, it))?,
        })
    }

    /// Returns whether it answers a note of another server that has never arrived here, and mentions a member.
    pub fn lacks_parent(&self, view: &impl View) -> Result<bool, Fault> {
        if let Self::Create { parent, note } = self
            && let Post::Remote(parent) = parent
            && !view.has(&note::id_key(parent))?
        {
            for &user in &note.mentions {
                if member::is_federated(view, user)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Returns the feature level that this variant needs in addition to that of its command.
    pub(crate) fn level(&self) -> u32 {
        match self {
            Self::UndoActivity { .. } | Self::Rechecked => level::V0_13,
            _ => level::UNSET,
        }
    }

    /// Applies a relevant activity of `user` at `host`. Returns whether it has changed anything.
    fn apply(
        self,
        tx: &mut Transaction<'_, impl View>,
        user: UserId,
        host: &str,
    ) -> Result<bool, Error> {
        match self {
            Self::Add { id, relation } => relation
                .edge(&tx.db)?
                .map_or(Ok(false), |it| it.add(tx, user, id)),
            Self::Undo(relation) => relation
                .edge(&tx.db)?
                .map_or(Ok(false), |it| it.undo(tx, user)),
            Self::UndoActivity { id, relation } => relation
                .edge(&tx.db)?
                .map_or(Ok(false), |it| it.undo_activity(tx, user, &id)),
            Self::UndoId(id) => match Edge::find(&tx.db, user, &id)? {
                Some(edge) => edge.undo_activity(tx, user, &id),
                None => Ok(ended::await_activity(tx, user, remote::short_hash(&id))?),
            },
            // Otherwise a server could occupy the id of another server's note.
            Self::Create { note, .. } if remote::host_of(&note.id) != host => {
                Err(Rejection::NotTheAuthor.into())
            }
            Self::Create { parent, note } => parent
                .find(&tx.db)?
                .map_or(Ok(false), |it| note.create(tx, it)),
            Self::Update(note) => note.update(tx),
            Self::Delete(id) => note::find(&tx.db, &id)?.map_or(Ok(false), |(comment, note)| {
                let video = note.video;
                DeleteComment { video, comment }.apply(tx).map(|_| true)
            }),
            Self::Flag {
                id,
                users,
                posts,
                text,
            } => {
                let mut is_new = false;
                for subject in flagged(&tx.db, &users, &posts)? {
                    is_new |= report(tx, &id, subject, &text)?;
                }
                Ok(is_new)
            }
            Self::UpdateActor => Ok(false),
            Self::Rechecked => Ok(recheck::advance(tx, user).map(|()| true)?),
            Self::DeleteActor => Ok(deletion::delete_account(tx, user)?.is_some()),
        }
    }
}

impl Relation {
    fn may_begin(&self, view: &impl View) -> Result<bool, Fault> {
        Ok(match self {
            Self::Follow(user) => member::is_federated(view, *user)?,
            Self::Like(post) => post.published(view)?.is_some(),
            Self::Block(user) => member::of(view, *user)?.is_some(),
        })
    }

    fn edge(&self, view: &impl View) -> Result<Option<Edge>, Fault> {
        Ok(match self {
            Self::Follow(user) => Some(Edge::Follow(*user)),
            Self::Block(user) => Some(Edge::Block(*user)),
            Self::Like(post) => post.find(view)?.map(|it| match it.comment {
                Some(comment) => Edge::CommentLike(it.video, comment),
                None => Edge::Like(it.video),
            }),
        })
    }
}

impl Post {
    /// Returns the ids, which may be those of a hidden or missing post.
    fn find(&self, view: &impl View) -> Result<Option<post::Post>, Fault> {
        Ok(match self {
            Self::Video(video) => Some(post::Post::video(*video)),
            Self::Comment(video, id) => Some(post::Post::comment(*video, *id)),
            Self::Remote(id) => {
                note::find(view, id)?.map(|(id, it)| post::Post::comment(it.video, id))
            }
        })
    }

    /// Returns the ids if other servers may see the post now.
    fn published(&self, view: &impl View) -> Result<Option<post::Post>, Fault> {
        let Some(found) = self.find(view)? else {
            return Ok(None);
        };
        let is_published = match (self, found.comment) {
            (Self::Remote(_), Some(id)) => {
                post::current(view, post::Post::video(found.video))?.is_some()
                    && comment::visible(view, None, found.video, id)?.is_some()
            }
            _ => post::current(view, found)?.is_some(),
        };
        Ok(is_published.then_some(found))
    }
}

/// Returns the subjects of a `Flag`. Servers list the account beside its posts, which must not open a second case.
fn flagged(view: &impl View, users: &[UserId], posts: &[Post]) -> Result<Vec<Subject>, Fault> {
    let mut subjects = Vec::new();
    for post in posts.iter().take(FLAGGED_MAX) {
        subjects.extend(post.published(view)?.map(|it| match it.comment {
            Some(comment) => Subject::Comment(it.video, comment),
            None => Subject::Video(it.video),
        }));
    }
    if subjects.is_empty() {
        for &user in users.iter().take(FLAGGED_MAX) {
            subjects.extend(member::is_federated(view, user)?.then_some(Subject::User(user)));
        }
    }
    Ok(subjects)
}

/// Files a report, which is never urgent. Returns false if it was sent before, or adds nothing to the actor's report
/// in the open case.
fn report(
    tx: &mut Transaction<'_, impl View>,
    id: &str,
    subject: Subject,
    text: &str,
) -> Result<bool, Error> {
    let user = tx.active_actor()?;
    let open = subject.open_case();
    let hash = remote::short_hash(&format!("{} {} {id} {text}", open.kind, open.object));
    let case = tx.db.read(&open)?.map(key::Newest);
    if tx.db.has(&key::FlagBy { user, hash })? {
        return Ok(false);
    }
    // Servers send the reports of all their users as one actor.
    if let Some(case) = case
        && let Some(earlier) = tx.db.read(&key::ReportBy { user, case })?
        && !(tx.has_v0_12() && add_text(tx, earlier, text)?)
    {
        return Ok(false);
    }
    tx.db.put(&key::FlagBy { user, hash }, &());
    let report = FileReport {
        group: None,
        subject,
        link: None,
        category: Category::Other,
        text: text.to_owned(),
        is_guest: false,
    };
    report.apply(tx).map(|_| true)
}
