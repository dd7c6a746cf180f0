//! The access that an intruder at a node may have arranged, and that a revocation does not end.
//!
//! No record names the node that wrote it, so only the operator can tell. No list has a limit, because an intruder
//! could exceed it to hide an entry.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::engine::key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::UserId;
use model::moderation::outbox::{self, Hook};
use serde::{Deserialize, Serialize};

use crate::admin::config_changes::RevisionInfo;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct AccessReview {
    /// For how many seconds the revoked node had been silent; `None`: ever since the responding node started.
    pub(crate) silent_s: Option<u64>,
    /// Includes service accounts, and suspended staff.
    pub(crate) staff: Vec<AccountInfo>,
    /// The accounts for which an operator or an admin has issued a reset code that is still valid.
    pub(crate) reset_codes: Vec<AccountInfo>,
    /// The number of valid invitations.
    pub(crate) invitations: u64,
    /// The URL of each webhook, by its name.
    pub(crate) webhooks: BTreeMap<String, String>,
    /// The latest change of each setting, the latest first.
    pub(crate) settings: Vec<RevisionInfo>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AccountInfo {
    pub(crate) id: u64,
    pub(crate) name: String,
    pub(crate) role: String,
    pub(crate) is_service: bool,
}

impl AccessReview {
    /// Scans the recovery data of all accounts, and the history of settings. Blocks.
    pub(super) fn read(view: &impl View, silence: Option<Duration>) -> Result<Self, Fault> {
        let now = model::time::log_time(view)?;
        let mut review = Self {
            silent_s: silence.map(|it| it.as_secs()),
            settings: latest_changes(view)?,
            ..Self::default()
        };
        for entry in view.list::<key::Staff>((), None) {
            review.staff.extend(account(view, entry?.0.user)?);
        }
        for entry in view.list::<key::RecoveryOf>((), None) {
            let (key, recovery) = entry?;
            if recovery.operator_reset.is_some_and(|it| it.expires > now) {
                review.reset_codes.extend(account(view, key.user)?);
            }
        }
        for entry in view.list::<key::Invited>((), None) {
            review.invitations += u64::from(entry?.1.expires > now);
        }
        for hook in Hook::ALL {
            if let Some(target) = outbox::webhook(view, hook)?.target {
                review.webhooks.insert(hook.name().to_owned(), target.url);
            }
        }
        Ok(review)
    }
}

fn account(view: &impl View, user: UserId) -> Result<Option<AccountInfo>, Fault> {
    let is_service = view.has(&key::ServiceAccount { user })?;
    Ok(view.read(&key::UserById { user })?.map(|it| AccountInfo {
        id: user.0,
        name: it.name,
        role: it.standing.role.name().to_owned(),
        is_service,
    }))
}

fn latest_changes(view: &impl View) -> Result<Vec<RevisionInfo>, Fault> {
    let mut names = BTreeSet::new();
    let mut changes = model::cluster::history(view, usize::MAX)?;
    changes.retain(|it| names.insert(it.name.clone()));
    Ok(changes.into_iter().map(RevisionInfo::from).collect())
}
