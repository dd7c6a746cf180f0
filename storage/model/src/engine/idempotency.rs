//! Idempotency keys: a write that a client repeats with the same key is applied once.
//!
//! A request id recognises the retries of one entry node, see [`mod@crate::engine::apply`]. A client that
//! got no response sends a new request, perhaps to another node. Only its key shows the repeat.
//!
//! ```text
//! node 1   key "k"   comment "hi"    Commented c1, but the response is lost
//! node 2   key "k"   comment "hi"    Commented c1, the stored reply
//! node 2   key "k"   comment "ho"    rejected: KeyReused
//! ```
use serde::{Deserialize, Serialize};

use crate::account::profile::SetAvatar;
use crate::engine::command::{Operation, Reply};
use crate::engine::key;
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::slot;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Rejection;

/// A hash of the key that a client chose. Keys are scoped to the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IdempotencyKey(pub [u8; 16]);

/// Runs `operation`, unless the actor has used `key` within the last hour. Then nothing happens, and
/// the reply is the first one.
///
/// A rejected write does not use up its key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idempotent {
    pub key: IdempotencyKey,
    pub operation: Box<Operation>,
    /// Identifies what the client sent, which can differ from `operation`, for example by a masked word.
    /// `None`: the [`fingerprint`] of `operation`.
    #[serde(skip)]
    pub fingerprint: Option<u64>,
}

/// The reply to the first write with a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyedReply {
    /// Distinguishes a retry from a different write.
    pub fingerprint: u64,
    pub reply: Reply,
}

impl Idempotent {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let key = self.key;
        let operation = self.operation;
        let fingerprint = self.fingerprint.unwrap_or_else(|| fingerprint(&operation));
        let user = tx.actor()?;
        let used = key::UsedKey { user, key };
        // Repeats are rare, so the engine need not cache this read.
        if let Some(first) = tx.db.read_once(&used)? {
            if first.fingerprint != fingerprint {
                return Err(Rejection::KeyReused.into());
            }
            return Ok(first.reply.with_text_of(*operation));
        }

        let reply = operation.dispatch(tx)?;
        let mut first = KeyedReply { fingerprint, reply };
        let text = first.reply.take_text(tx.totals.level);
        tx.db.put(&used, &first);
        first.reply.put_text(text);
        Ok(Reply::Keyed {
            user,
            key,
            reply: Box::new(first.reply),
        })
    }
}

impl Reply {
    /// Returns the reply as its caller gets it.
    pub(crate) fn into_client_reply(self) -> Self {
        match self {
            Self::Keyed { reply, .. } => *reply,
            other => other,
        }
    }

    /// Takes the text of a comment out of a reply that is about to be stored, so that the text is gone once
    /// the comment is deleted. A repeated request contains it again: see [`Reply::with_text_of`].
    pub(crate) fn take_text(&mut self, level: u32) -> Option<String> {
        let text = self.text().filter(|_| level >= level::COMMUNITY);
        text.map(std::mem::take)
    }

    /// Undoes [`Reply::take_text`].
    pub(crate) fn put_text(&mut self, text: Option<String>) {
        if let (Some(place), Some(text)) = (self.text().filter(|it| it.is_empty()), text) {
            *place = text;
        }
    }

    /// Completes a stored reply with the text of the repeated `operation`.
    pub(crate) fn with_text_of(mut self, operation: Operation) -> Self {
        match operation {
            Operation::Idempotent(it) => return self.with_text_of(*it.operation),
            Operation::WithLink(it) => return self.with_text_of(*it.operation),
            Operation::AddComment(it) => self.put_text(Some(it.text)),
            Operation::AddReply(it) => self.put_text(Some(it.text)),
            _ => {}
        }
        self
    }

    fn text(&mut self) -> Option<&mut String> {
        match self {
            Self::Commented { comment } | Self::Replied { comment, .. } => Some(&mut comment.text),
            Self::Keyed { reply, .. } => reply.text(),
            _ => None,
        }
    }

    /// Returns the key that is forgotten together with this remembered reply.
    pub(crate) fn used_key(&self) -> Option<key::UsedKey> {
        match *self {
            Self::Keyed { user, key, .. } => Some(key::UsedKey { user, key }),
            _ => None,
        }
    }
}

/// Returns a hash of what the client sent. Never change it: replicas compare it with stored ones.
#[must_use]
pub fn fingerprint(operation: &Operation) -> u64 {
    match operation {
        // The entry node makes up the names of the files, and the cover.
        Operation::Publish(it) if !it.is_current && it.upload.is_none() => {
            hash(&(&it.title, it.video.sha256))
        }
        Operation::PublishUncleaned(it) => hash(&(&it.title, it.video.sha256)),
        Operation::CreateUpload(it) => hash(&(it.length, &it.metadata)),
        Operation::SetAvatar(SetAvatar { image: Some(it) }) => hash(&it.sha256),
        Operation::EditVideo(it) => {
            let audience = it.sharing.audience;
            let comments_off = it.sharing.comments_off;
            let edit = hash(&(it.video, &it.title, audience, comments_off, it.labels));
            let edit = it.publish_at.map_or(edit, |at| hash(&(at, edit)));
            let edit = it.cover_ms.map_or(edit, |ms| hash(&(edit, ms)));
            match &it.details {
                None => edit,
                // The encoding of `changes` omits the permissions.
                Some(changes) if changes.permissions == Default::default() => {
                    hash(&(edit, changes))
                }
                Some(changes) => hash(&(edit, changes, changes.permissions)),
            }
        }
        other => hash(other),
    }
}

fn hash(value: &impl Serialize) -> u64 {
    let bytes = postcard::to_vec(value);
    slot::fnv1a(&bytes.expect("our commands are plain data, which postcard always encodes"))
}
