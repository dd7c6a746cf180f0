//! The cluster's automatic HTTPS certificate, and the progress of ordering it.
//!
//! The leader orders the certificate. It commits each step with a compare-and-set, so that its successor resumes
//! the order and a deposed leader cannot overwrite it.
use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;

/// All that the cluster stores about ACME. It contains no secret in clear text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeState {
    /// The number of updates so far.
    pub revision: u64,
    /// The thumbprint of the account's key, which responds challenges; empty without an account.
    pub thumbprint: String,
    /// The certificate chain in PEM; empty before the first one.
    pub chain: String,
    /// Why the latest attempt failed; `None` after a success.
    pub failure: Option<String>,
    /// The private keys and the open order, encrypted with the voters' seal key.
    pub sealed: Vec<u8>,
}

/// Stores `state` if its revision follows the stored one, and otherwise does nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateAcme {
    pub state: AcmeState,
}

/// Returns the stored state; revision 0 if there is none.
pub fn state(view: &impl View) -> Result<AcmeState, Fault> {
    Ok(view.read(&key::Acme {})?.unwrap_or_default())
}

impl UpdateAcme {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let stored = tx.db.read(&key::Acme {})?.map_or(0, |it| it.revision);
        if self.state.revision.checked_sub(1) == Some(stored) {
            tx.db.put(&key::Acme {}, &self.state);
        }
        Ok(Reply::Done)
    }
}
