//! The leader's job that completes a requested key rotation; see [`model::cluster::secrets`].
use std::time::Duration;

use anyhow::{Result, bail};
use futures_util::future::BoxFuture;
use model::cluster::secrets::{self, MarkExposedTotp, RotateKeys};
use model::engine::command::{Operation, Reply};
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Generates the keys of a rotation.
pub trait KeyGenerator: Send + 'static {
    /// Returns the command for this rotation, once the cluster can survive it. It is called again after an error.
    fn generate(&mut self, rotation: u64) -> BoxFuture<'_, Result<RotateKeys>>;
}

pub struct KeyRotation {
    pub replica: Replica,
    pub generator: Box<dyn KeyGenerator>,
}

impl Job for KeyRotation {
    fn spec(&self) -> Spec {
        Spec::leader("rotate-keys").every(Duration::from_millis(500))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            let rotation = secrets::rotation(&view)?;
            let operation: Operation = if rotation.is_pending() {
                let members = self.replica.status().addresses;
                let mut nodes = model::cluster::nodes(&view)?.into_iter();
                // A revoked node must not receive the new keys. The membership plan removes it.
                if nodes.any(|(id, node)| node.is_retired && members.contains_key(&id)) {
                    return Ok(Progress::Done);
                }
                self.generator.generate(rotation.requested).await?.into()
            } else if rotation.unmarked_after.is_some() {
                MarkExposedTotp {}.into()
            } else {
                return Ok(Progress::Done);
            };
            match self.replica.propose(operation, TIMEOUT).await? {
                Reply::Rejected(rejection) => bail!(rejection),
                _ => Ok(Progress::More),
            }
        })
    }
}
