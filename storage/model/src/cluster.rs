//! What the cluster stores about itself: its identity, settings, join tokens and nodes.
pub mod access;
pub mod acme;
pub mod backup;
pub mod bucket;
pub mod import;
pub mod rebootstrap;
pub mod secrets;
pub mod setting;
pub mod site;
pub mod timeline;
pub mod traffic;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::account::token::{self, TokenHash};
use crate::cluster::setting::{CHAT_FRIENDS_ONLY, TOKEN_LIFETIME_DAYS, VOTERS};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::{self, Expiring};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::NodeId;
use crate::time::Timestamp;

/// The first command of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bootstrap {
    pub identity: Identity,
    /// The first node, which gets the first node id (1).
    pub node: NodeInfo,
}

/// The identity of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Lower-case hexadecimal, 32 digits.
    pub cluster_id: String,
    /// Increases when the cluster is restored from a backup, which invalidates earlier session
    /// positions.
    pub epoch: u32,
    /// The key of the MAC that protects session positions. The Web Push key and passkey handles derive from it, so it
    /// never changes. It is also the first [`secrets::signing_secret`].
    pub position_key: [u8; 32],
    /// Certificate of the cluster's CA, DER.
    pub ca_certificate: Vec<u8>,
    /// The CA's private key, encrypted under a key that only voters hold.
    pub sealed_ca_key: Vec<u8>,
}

/// What a node reports about itself when it joins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// A random number, made together with the data directory.
    pub incarnation: [u8; 16],
    /// The label of the node's zone; may be empty.
    pub zone: String,
}

/// Allows up to `uses` nodes to join until `expires` (log time).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateJoinToken {
    /// SHA-256 of the token's secret.
    pub token: TokenHash,
    pub expires: Timestamp,
    pub uses: u32,
}

/// Admits a node under an id that was never used before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdmitNode {
    /// The right to join: a join token, or the certificate of the node that is replaced.
    pub token: Option<TokenHash>,
    pub replaces: Option<NodeId>,
    pub node: NodeInfo,
}

/// Marks a node as removed. Its id is never used again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetireNode {
    pub node: NodeId,
}

/// Records a node's next certificate. From then on, only this and the previous certificate are
/// accepted. Repeating the command changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewNode {
    pub node: NodeId,
    pub renewal: Renewal,
}

/// The newest certificate of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// How often the certificate was renewed, from 1 on.
    pub count: u64,
    /// SHA-256 of its public key.
    pub key: [u8; 32],
}

/// Revokes a join token before it expires.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawJoinToken {
    pub token: TokenHash,
}

/// The settings that commands and the leader's plan read; see [`APPLIED`](crate::cluster::setting::APPLIED).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `chat.friends_only`: only friends can send each other messages. Default false.
    pub chat_friends_only: bool,
    /// `cluster.voters`: how many nodes vote; 1, 3 or 5. Default 3.
    pub voters: u32,
    /// `token.lifetime_days`: how long a session token is valid; 1 to 3650. Default 90.
    pub token_lifetime_days: u32,
}

/// A node as the log knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub info: NodeInfo,
    pub admitted: Timestamp,
    pub is_retired: bool,
    pub replaced_by: Option<NodeId>,
}

/// A join token that admits nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidJoinToken {
    pub token: TokenHash,
    /// By log time.
    pub expires: Timestamp,
    /// How many more nodes may join with it.
    pub uses: u32,
}

/// One change of a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingRevision {
    /// Counts the changes of all settings, from 1 on.
    pub revision: u64,
    pub name: String,
    /// `None`: the setting had its default.
    pub old: Option<String>,
    /// Empty: reset to the default.
    pub new: String,
    pub changed: Timestamp,
    /// The operator; empty if not known.
    pub author: String,
    pub reason: String,
}

/// Returns the cluster's identity; `None` before the cluster is bootstrapped.
pub fn identity(view: &impl View) -> Result<Option<Identity>, Fault> {
    view.read(&key::ClusterIdentity {})
}

/// Returns the current settings.
pub fn settings(view: &impl View) -> Result<Settings, Fault> {
    Ok(Settings {
        chat_friends_only: chat_friends_only(view)?,
        voters: setting::applied(view, &VOTERS)?,
        token_lifetime_days: token_lifetime_days(view)?,
    })
}

/// Returns the changes of settings, latest first, at most `limit`.
pub fn history(view: &impl View, limit: usize) -> Result<Vec<SettingRevision>, Fault> {
    let listed = view.list::<key::ConfiguredAt>((), None).take(limit);
    let changes = listed.map(|entry| {
        let (
            key,
            record::SettingChange {
                name,
                old,
                new,
                changed,
                author,
                reason,
            },
        ) = entry?;
        Ok(SettingRevision {
            revision: key.revision.0,
            name,
            old,
            new,
            changed,
            author,
            reason,
        })
    });
    changes.collect()
}

/// Returns every node that was ever admitted.
pub fn nodes(view: &impl View) -> Result<BTreeMap<NodeId, Node>, Fault> {
    let listed = view.list::<key::Member>((), None);
    listed
        .map(|entry| entry.map(|(key, node)| (key.node, node)))
        .collect()
}

/// Returns the newest certificate of each node. Nodes that still use their first one are omitted.
pub fn renewals(view: &impl View) -> Result<BTreeMap<NodeId, Renewal>, Fault> {
    let listed = view.list::<key::Renewed>((), None);
    listed
        .map(|entry| entry.map(|(key, renewal)| (key.node, renewal)))
        .collect()
}

/// Returns the join tokens that are valid now, in no particular order.
pub fn join_tokens(view: &impl View) -> Result<Vec<ValidJoinToken>, Fault> {
    let now = crate::time::log_time(view)?;
    let listed = view.list::<key::Joining>((), None);
    let join_tokens = listed.map(|entry| {
        let (key::Joining { token }, record::JoinToken { expires, uses }) = entry?;
        Ok(ValidJoinToken {
            token,
            expires,
            uses,
        })
    });
    let is_valid = |join_token: &Result<ValidJoinToken, Fault>| match join_token {
        Ok(join_token) => join_token.expires > now,
        Err(_) => true,
    };
    join_tokens.filter(is_valid).collect()
}

/// Returns only `chat.friends_only`, which each message needs.
pub fn chat_friends_only(view: &impl View) -> Result<bool, Fault> {
    setting::applied(view, &CHAT_FRIENDS_ONLY)
}

/// Returns only `token.lifetime_days`, which each login needs.
pub(crate) fn token_lifetime_days(view: &impl View) -> Result<u32, Fault> {
    setting::applied(view, &TOKEN_LIFETIME_DAYS)
}

impl Bootstrap {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        if tx.db.has(&key::ClusterIdentity {})? {
            return Err(Rejection::AlreadyBootstrapped.into());
        }

        tx.db.put(&key::ClusterIdentity {}, &self.identity);
        admit(tx, self.node)
    }
}

impl CreateJoinToken {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {
            token,
            expires,
            uses,
        } = self;
        if uses == 0 || expires <= tx.now {
            return Err(Rejection::InvalidJoinToken.into());
        }
        token::check_unused(tx, token)?;

        tx.db.put(
            &key::Joining { token },
            &record::JoinToken { expires, uses },
        );
        tx.db
            .put(&key::Expiry { expires, token }, &Expiring::Joining);
        Ok(Reply::Done)
    }
}

impl AdmitNode {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let join_token = match self.token {
            Some(token) => Some((token, valid_join_token(tx, token)?)),
            None => None,
        };
        let replaced = match self.replaces {
            Some(node) => Some((
                node,
                tx.db
                    .read(&key::Member { node })?
                    .ok_or(Rejection::NodeNotFound)?,
            )),
            None => None,
        };
        let may_replace = replaced.as_ref().is_some_and(|(_, node)| !node.is_retired);
        if join_token.is_none() && !may_replace {
            return Err(Rejection::InvalidJoinToken.into());
        }

        if let Some((token, join_token)) = join_token {
            use_once(tx, token, join_token);
        }
        if let Some((node, mut old)) = replaced {
            old.is_retired = true;
            old.replaced_by = Some(NodeId(tx.totals.nodes + 1));
            tx.db.put(&key::Member { node }, &old);
            tx.emit(Event::NodeRetired);
        }
        admit(tx, self.node)
    }
}

impl RetireNode {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let key = key::Member { node: self.node };
        let mut node = tx.db.read(&key)?.ok_or(Rejection::NodeNotFound)?;
        if node.is_retired {
            return Ok(Reply::Done);
        }

        node.is_retired = true;
        tx.db.put(&key, &node);
        tx.emit(Event::NodeRetired);
        Ok(Reply::Done)
    }
}

impl RenewNode {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { node, renewal } = self;
        let known = tx.db.read(&key::Member { node })?;
        // A retired node gets no new certificate.
        known
            .filter(|node| !node.is_retired)
            .ok_or(Rejection::NodeNotFound)?;
        let before = tx.db.read(&key::Renewed { node })?;
        if before.is_some_and(|before| renewal.count <= before.count) {
            return Ok(Reply::Done);
        }

        tx.db.put(&key::Renewed { node }, &renewal);
        tx.emit(Event::NodeRenewed);
        Ok(Reply::Done)
    }
}

impl WithdrawJoinToken {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { token } = self;
        let join_token = tx.db.read(&key::Joining { token })?;
        let record::JoinToken { expires, .. } = join_token.ok_or(Rejection::InvalidJoinToken)?;

        tx.db.delete(&key::Joining { token });
        tx.db.delete(&key::Expiry { expires, token });
        Ok(Reply::Done)
    }
}

fn valid_join_token(
    tx: &Transaction<'_, impl View>,
    token: TokenHash,
) -> Result<record::JoinToken, Error> {
    let join_token = tx.db.read(&key::Joining { token })?;
    let valid = join_token.filter(|join_token| join_token.uses > 0 && join_token.expires > tx.now);
    Ok(valid.ok_or(Rejection::InvalidJoinToken)?)
}

fn use_once(tx: &mut Transaction<'_, impl View>, token: TokenHash, join_token: record::JoinToken) {
    let record::JoinToken { expires, uses } = join_token;
    if uses > 1 {
        tx.db.put(
            &key::Joining { token },
            &record::JoinToken {
                expires,
                uses: uses - 1,
            },
        );
    } else {
        tx.db.delete(&key::Joining { token });
        tx.db.delete(&key::Expiry { expires, token });
    }
}

/// Adds a node, with the next id. Node ids are counted from 1, have no slot, and are never reused.
fn admit(tx: &mut Transaction<'_, impl View>, info: NodeInfo) -> RuleResult {
    tx.totals.nodes += 1;
    let node = NodeId(tx.totals.nodes);
    let admitted = tx.stamp;
    let record = Node {
        info,
        admitted,
        is_retired: false,
        replaced_by: None,
    };
    tx.db.put(&key::Member { node }, &record);
    tx.emit(Event::NodeAdmitted);
    Ok(Reply::Admitted { node })
}
