//! Editing a user's public profile: display name, bio and avatar. Also the language, which is private.
//!
//! A replaced avatar is no longer served. Its blob is swept once no backup
//! references it: see [`crate::video::replaced`].
use serde::{Deserialize, Serialize};

use crate::cluster::bucket;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::UserId;
use crate::moderation::outbox::{self, Hook};
use crate::privacy::visibility;
use crate::video::BlobRef;
use crate::video::replaced::{self, ReplacedFile};

/// Identifies an avatar by its user and content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AvatarId {
    pub user: UserId,
    /// The first 8 bytes of the image's SHA-256, big-endian.
    pub tag: u64,
}

/// Changes the fields that are `Some`; an empty string clears one. The texts are already validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditProfile {
    pub display_name: Option<String>,
    pub bio: Option<String>,
    #[serde(skip)]
    pub avatar: Option<SetAvatar>,
}

/// Sets the actor's avatar to an image that is already in the bucket. `None` restores the default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAvatar {
    pub image: Option<BlobRef>,
}

/// Sets the language of the actor's mails to a validated BCP 47 tag. An empty one clears it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetLanguage {
    pub language: String,
}

/// Returns the BCP 47 tag that `user` has set. It need not have a translation.
pub fn language(view: &impl View, user: UserId) -> Result<Option<String>, Fault> {
    view.read(&key::LanguageOf { user })
}

/// Returns the image of an avatar, if it is the current one of a user whom guests can see.
pub fn current_avatar(view: &impl View, id: AvatarId) -> Result<Option<BlobRef>, Fault> {
    let AvatarId { user, tag } = id;
    let record = visibility::user(view, None, user)?;
    if record.is_none_or(|record| record.avatar != Some(tag)) {
        return Ok(None);
    }
    view.read(&key::AvatarOf { user, tag })
}

/// Returns the [`AvatarId::tag`] of an image.
#[must_use]
pub fn avatar_tag(image: &BlobRef) -> u64 {
    let bytes = image.sha256.iter().take(8);
    bytes.fold(0, |tag, byte| tag << 8 | u64::from(*byte))
}

impl EditProfile {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (user, old) = actor_record(tx)?;
        let new = record::User {
            display_name: self.display_name.unwrap_or(old.display_name),
            bio: self.bio.unwrap_or(old.bio),
            ..old
        };

        if let Some(avatar) = self.avatar {
            return avatar.store(tx, user, new);
        }
        tx.db.put(&key::UserById { user }, &new);
        tx.emit(Event::ProfileEdited { user });
        Ok(Reply::Done)
    }
}

impl SetLanguage {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let key = key::LanguageOf { user: tx.actor()? };
        match self.language.is_empty() {
            true => tx.db.delete(&key),
            false => tx.db.put(&key, &self.language),
        }
        Ok(Reply::Done)
    }
}

impl SetAvatar {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (user, record) = actor_record(tx)?;
        self.store(tx, user, record)
    }

    pub(crate) fn store(
        self,
        tx: &mut Transaction<'_, impl View>,
        user: UserId,
        mut record: record::User,
    ) -> RuleResult {
        record.avatar = self.image.as_ref().map(avatar_tag);
        // If the user still has this image, its first blob is used again and the new one is swept.
        if let Some((image, tag)) = self.image.zip(record.avatar)
            && !tx.db.has(&key::AvatarOf { user, tag })?
        {
            bucket::check_unreferenced(&tx.db, &image.key)?;
            tx.db.put(&key::AvatarOf { user, tag }, &image);
            let used = key::UsedAvatar { key: image.key };
            tx.db.put(&used, &AvatarId { user, tag });
        }
        release_avatars(tx, user, record.avatar)?;
        tx.db.put(&key::UserById { user }, &record);
        tx.emit(Event::ProfileEdited { user });
        Ok(Reply::Done)
    }
}

/// Marks the user's avatars other than `current` as replaced, unless they are evidence.
pub(crate) fn release_avatars(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    current: Option<u64>,
) -> Result<(), Fault> {
    let avatars = tx.db.list::<key::AvatarOf>(user, None);
    for (key, image) in avatars.collect::<Result<Vec<_>, _>>()? {
        if Some(key.tag) != current {
            outbox::push(tx, Hook::Cdn, outbox::Subject::AvatarRemoved(user))?;
            if !crate::moderation::case::has_avatar(&tx.db, user, key.tag)? {
                release_avatar(tx, &key, image);
            }
        }
    }
    Ok(())
}

pub(crate) fn release_avatar(
    tx: &mut Transaction<'_, impl View>,
    key: &key::AvatarOf,
    image: BlobRef,
) {
    tx.db.delete(key);
    tx.db.delete(&key::UsedAvatar {
        key: image.key.clone(),
    });
    let file = ReplacedFile {
        video: None,
        file: image,
    };
    replaced::add(tx, key.user, file);
}

fn actor_record(tx: &Transaction<'_, impl View>) -> Result<(UserId, record::User), Error> {
    let user = tx.active_actor()?;
    let record = tx.db.read(&key::UserById { user })?;
    let missing = || Fault(format!("user {user} has a session but no record"));
    Ok((user, record.ok_or_else(missing)?))
}
