//! The keys that a cluster replaces after a theft, and the node keys that remain valid.
//!
//! An operator's [`RequestRotation`] is durable, so any leader completes it: with [`RotateKeys`], once no revoked node
//! receives the log, and then with [`MarkExposedTotp`]. SECURITY.md lists all secrets.
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::account::alert::Alert;
use crate::account::methods;
use crate::account::registration::FIRST_ADMIN;
use crate::cluster;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{NodeId, SLOT_BITS, UserId, VideoId};
use crate::time::Timestamp;

/// How long a replaced signing key remains valid for videos that are playing, in milliseconds.
pub const PLAYBACK_GRACE_MS: u64 = 15 * 60 * 1000;
/// The number of accounts that one [`MarkExposedTotp`] examines.
pub const ACCOUNTS_PER_STEP: usize = 200;

/// The secret from which the keys for signed URLs derive. `Debug` does not show it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningSecret(pub [u8; 32]);

/// The progress and the result of key rotations, which are numbered from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    pub requested: u64,
    /// At most `requested`. One rotation satisfies all earlier requests.
    pub completed: u64,
    /// `None`: the position key of the cluster's identity.
    pub signing: Option<SigningSecret>,
    pub replaced: Option<ReplacedSecret>,
    /// The public key that endorses node certificates. `None`: the CA's signature suffices.
    pub issuer: Option<[u8; 32]>,
    /// The accounts with a higher id still await [`MarkExposedTotp`].
    pub unmarked_after: Option<UserId>,
}

/// The signing secret before the latest rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplacedSecret {
    pub secret: SigningSecret,
    /// By the leader's clock.
    pub replaced: Timestamp,
    /// The counter of video ids at that time.
    pub videos: u64,
}

/// The key of a node's certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKey {
    /// SHA-256 of the public key.
    pub digest: [u8; 32],
    /// The rotation whose issuer has endorsed the certificate; 0 for none.
    pub rotation: u64,
}

/// Asks the leader to replace the keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestRotation {}

/// Replaces the keys, if `rotation` is the latest request and is not completed. Otherwise it does nothing: the keys may
/// have been given to a node that was revoked since.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotateKeys {
    pub rotation: u64,
    pub signing: SigningSecret,
    pub issuer: [u8; 32],
    /// The keys of the CA and of the issuer, encrypted with a new seal key that a majority of the voters has stored.
    pub sealed_ca_key: Vec<u8>,
}

/// Asks the next users with an authenticator app to enrol again, and cancels their unfinished enrolments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkExposedTotp {}

/// Records the key that a node uses, with which it can return after any number of rotations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordNodeKey {
    pub node: NodeId,
    pub key: NodeKey,
}

/// Returns the state of key rotations.
pub fn rotation(view: &impl View) -> Result<Rotation, Fault> {
    Ok(view.read(&key::RotatedKeys {})?.unwrap_or_default())
}

/// Returns the current signing secret; `None` before the cluster is bootstrapped.
pub fn signing_secret(view: &impl View) -> Result<Option<SigningSecret>, Fault> {
    match rotation(view)?.signing {
        None => Ok(cluster::identity(view)?.map(|it| SigningSecret(it.position_key))),
        secret => Ok(secret),
    }
}

/// Returns the previous signing secret, if `video` is older than the rotation, and the wall-clock time `now` is within
/// [`PLAYBACK_GRACE_MS`] of it.
pub fn playback_secret(
    view: &impl View,
    video: VideoId,
    now: Timestamp,
) -> Result<Option<SigningSecret>, Fault> {
    let valid = rotation(view)?.replaced.filter(|it| {
        video.0 >> SLOT_BITS <= it.videos && now.0.abs_diff(it.replaced.0) < PLAYBACK_GRACE_MS
    });
    Ok(valid.map(|it| it.secret))
}

/// Returns the latest one or two keys of each node that has recorded any, newest first.
pub fn node_keys(view: &impl View) -> Result<BTreeMap<NodeId, Vec<NodeKey>>, Fault> {
    let listed = view.list::<key::KeysOfNode>((), None);
    listed
        .map(|entry| entry.map(|(key, keys)| (key.node, keys)))
        .collect()
}

/// Returns whether `key` is among the recorded keys of `node`.
pub fn is_recorded(view: &impl View, node: NodeId, key: NodeKey) -> Result<bool, Fault> {
    let keys = view.read(&key::KeysOfNode { node })?;
    Ok(keys.is_some_and(|keys| keys.contains(&key)))
}

impl fmt::Debug for SigningSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SigningSecret")
    }
}

impl Rotation {
    /// Returns whether a request awaits [`RotateKeys`].
    #[must_use]
    pub fn is_pending(&self) -> bool {
        self.completed < self.requested
    }
}

impl RequestRotation {
    /// Replies with the number of the rotation.
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {} = self;
        let mut state = rotation(&tx.db)?;
        state.requested += 1;
        tx.db.put(&key::RotatedKeys {}, &state);
        Ok(Reply::Recorded {
            id: state.requested,
        })
    }
}

impl RotateKeys {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let old = rotation(&tx.db)?;
        let is_due = old.is_pending() && self.rotation == old.requested;
        let Some(mut identity) = cluster::identity(&tx.db)?.filter(|_| is_due) else {
            return Ok(Reply::Done);
        };
        let replaced = signing_secret(&tx.db)?.map(|secret| ReplacedSecret {
            secret,
            replaced: tx.stamp,
            videos: tx.totals.videos,
        });
        let new = Rotation {
            requested: self.rotation,
            completed: self.rotation,
            signing: Some(self.signing),
            replaced,
            issuer: Some(self.issuer),
            unmarked_after: Some(UserId(0)),
        };
        identity.sealed_ca_key = self.sealed_ca_key;
        tx.db.put(&key::ClusterIdentity {}, &identity);
        tx.db.put(&key::RotatedKeys {}, &new);
        // The code of this invitation derives from the old seal key.
        for entry in tx.db.list::<key::Invited>((), None).collect::<Vec<_>>() {
            let (key, invitation) = entry?;
            if invitation.note == FIRST_ADMIN {
                tx.db.delete(&key);
            }
        }
        tx.emit(Event::NodeKeysChanged);
        Ok(Reply::Done)
    }
}

impl MarkExposedTotp {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {} = self;
        let mut state = rotation(&tx.db)?;
        let Some(after) = state.unmarked_after.map(|user| key::MethodsOf { user }) else {
            return Ok(Reply::Done);
        };
        let accounts = tx.db.list((), Some(&after)).take(ACCOUNTS_PER_STEP);
        let accounts = accounts.collect::<Result<Vec<_>, _>>()?;
        state.unmarked_after = accounts.get(ACCOUNTS_PER_STEP - 1).map(|it| it.0.user);
        tx.db.put(&key::RotatedKeys {}, &state);
        for (key::MethodsOf { user }, mut own) in accounts {
            own.pending_totp = None;
            methods::store(tx, user, &own)?;
            if own.totp.is_some() && !methods::is_totp_exposed(&tx.db, user)? {
                tx.db.put(&key::ExposedTotp { user }, &());
                Alert::TotpExposed.send(tx, user)?;
            }
        }
        Ok(Reply::Done)
    }
}

impl RecordNodeKey {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { node, key } = self;
        let known = tx.db.read(&key::Member { node })?;
        let active = known.filter(|it| !it.is_retired);
        active.ok_or(Rejection::NodeNotFound)?;
        let mut keys = tx.db.read(&key::KeysOfNode { node })?.unwrap_or_default();
        if !keys.contains(&key) {
            // Open connections still use the previous key.
            keys.insert(0, key);
            keys.truncate(2);
            tx.db.put(&key::KeysOfNode { node }, &keys);
            tx.emit(Event::NodeKeysChanged);
        }
        Ok(Reply::Done)
    }
}
