//! The commands that occur only in logs up to level 10.
use serde::{Deserialize, Serialize};

use crate::account::login::Proof;
use crate::account::token::TokenHash;
use crate::account::user::{self, Login};
use crate::account::{quota, registration};
use crate::cluster::bucket;
use crate::cluster::setting::{self, ChangeSettings};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Rejection;
use crate::id::{UserId, VideoId};
use crate::video::{self, BlobRef, EditVideo, Publish};

/// The number of videos that one [`CountVideos`] reads.
const COUNTED_MAX: usize = 1_000;

/// Creates an account without recovery codes, and a session without a record of its start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterUntracked {
    pub name: String,
    pub password_hash: String,
    pub token: TokenHash,
}

/// A [`Login`] that does not record the start of its session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginUntracked {
    pub user: UserId,
    pub verified_hash: String,
    pub rehashed: Option<String>,
    pub token: TokenHash,
}

/// Publishes a file as it was uploaded. Like an imported one, it is cleaned later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishUncleaned {
    pub title: String,
    pub video: BlobRef,
    pub cover: BlobRef,
}

/// Sets one of the settings that commands read, whatever its revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigureUnchecked {
    pub name: String,
    pub value: String,
}

/// An [`EditVideo`] that changes only the title.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditTitle {
    pub video: VideoId,
    pub title: Option<String>,
}

/// Adds the next videos from before level 9 to their authors' stored bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountVideos {}

/// Records the operator's promise that no other cluster has blobs without a prefix in the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimBucket {}

impl RegisterUntracked {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        registration::check_admission(&tx.db, None, None, tx.now)?;
        let user = user::create(tx, self.name, self.password_hash.clone(), tx.stamp)?;
        let login = LoginUntracked {
            user,
            verified_hash: self.password_hash,
            rehashed: None,
            token: self.token,
        };
        login.apply(tx)?;
        Ok(Reply::Registered { user })
    }
}

impl LoginUntracked {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let login = Login {
            user: self.user,
            verified_hash: self.verified_hash,
            rehashed: self.rehashed,
            token: self.token,
            user_agent: String::new(),
            proof: Proof::Password,
            code: None,
        };
        let reply = login.apply(tx)?;
        tx.db.delete(&key::SessionStart { token: self.token });
        Ok(reply)
    }
}

impl PublishUncleaned {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let publish = Publish {
            title: self.title,
            video: self.video,
            cover: self.cover,
            ..Publish::default()
        };
        let (video, published) = publish.insert(tx, None)?;
        Ok(Reply::Published { video, published })
    }
}

impl ConfigureUnchecked {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { name, value } = self;
        let reject = |rule: &str| Rejection::InvalidSetting(format!("{name} {rule}"));
        let mut specs = setting::applied_at(tx.totals.level).iter();
        let spec = specs.find(|spec| spec.name == name);
        let kind = spec.ok_or_else(|| reject("is no setting"))?.kind;
        let checked = kind.check(&value);
        let value = checked.ok_or_else(|| reject(&format!("is {}", kind.range())))?;
        let stored = tx.db.read(&key::Configured { name: name.clone() })?;
        ChangeSettings::one(&name, &value, stored.map_or(0, |it| it.revision)).apply(tx)
    }
}

impl EditTitle {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        EditVideo::title(self.video, self.title).apply(tx)
    }
}

impl CountVideos {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let after = tx.db.read(&key::VideosCounted {})?.unwrap_or(VideoId(0));
        let videos = video::records(&tx.db, after).take(COUNTED_MAX);
        let videos = videos.collect::<Result<Vec<_>, _>>()?;
        for (video, record) in &videos {
            quota::count(tx, *video, record)?;
        }
        let last = videos.get(COUNTED_MAX - 1).map(|it| it.0);
        tx.db
            .put(&key::VideosCounted {}, &last.unwrap_or(VideoId(u64::MAX)));
        Ok(Reply::Done)
    }
}

impl ClaimBucket {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut bucket = bucket::known(&tx.db)?;
        bucket.is_claimed = true;
        tx.db.put(&key::BucketKnown {}, &bucket);
        Ok(Reply::Done)
    }
}
