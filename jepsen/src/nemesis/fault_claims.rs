//! Tracks the resources affected by active faults, so that faults are not combined in meaningless ways.
//!
//! A fault claims what it affects: nodes by name, [`NETWORK`], [`BUCKET`] or [`LOAD`]. A fault that
//! corrupts synced data also claims [`DATA`] until the cluster has recovered. At most one node at a time
//! has therefore lost acknowledged data, and data synced by a quorum always survives.
use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use super::InjectionError;

/// The links between members.
pub(crate) const NETWORK: &str = "the network";
/// The S3 server.
pub(crate) const BUCKET: &str = "the bucket";
/// The request rate of the clients.
pub(crate) const LOAD: &str = "the load";
/// The synced data of any node.
pub(crate) const DATA: &str = "synced data";

/// The current claims. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct FaultClaims(Arc<Mutex<BTreeSet<String>>>);

/// Ends when it is dropped.
pub(crate) struct Claim {
    fault_claims: FaultClaims,
    what: Vec<String>,
}

impl FaultClaims {
    /// Claims all of it, or nothing.
    ///
    /// # Errors
    /// [`InjectionError::Skip`] if a part of it is already claimed.
    pub(crate) fn claim<T: AsRef<str>>(&self, what: &[T]) -> Result<Claim, InjectionError> {
        let mut claimed = self.0.lock();
        let taken = what.iter().find(|one| claimed.contains(one.as_ref()));
        if let Some(taken) = taken {
            let taken = taken.as_ref();
            return Err(InjectionError::Skip(format!(
                "{taken} is already affected by a fault"
            )));
        }
        let what: Vec<String> = what.iter().map(|one| one.as_ref().to_owned()).collect();
        claimed.extend(what.iter().cloned());
        Ok(Claim {
            fault_claims: self.clone(),
            what,
        })
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.0.lock().is_empty()
    }
}

impl Claim {
    /// Keeps the claim until the end of the run, because the corruption was not repaired.
    pub(crate) fn keep(mut self) {
        self.what.clear();
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut claimed = self.fault_claims.0.lock();
        for what in &self.what {
            claimed.remove(what);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_is_exclusive_until_released() {
        let fault_claims = FaultClaims::default();
        let claim = fault_claims.claim(&["n1", "n2"]).unwrap();
        assert!(matches!(
            fault_claims.claim(&["n3", "n2"]),
            Err(InjectionError::Skip(_))
        ));
        drop(fault_claims.claim(&["n3"]).expect("all or nothing"));
        drop(claim);
        assert!(fault_claims.is_quiet());
        fault_claims.claim(&[DATA]).unwrap().keep();
        assert!(!fault_claims.is_quiet(), "kept for good");
    }
}
