//! Counts failed logins for the whole cluster, in the leader's memory.
//!
//! Each node queries the leader before it checks a password, and reports the outcome afterwards. If the
//! leader is unreachable, the node counts locally.
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use api::login_attempts::{LoginAttempt, LoginOutcome, Logins, Tally, Verdict};
use futures_util::future::BoxFuture;
use model::id::NodeId;
use raft::interface::Status;
use raft::replica::Replica;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use transport::network::{HandlerFuture, Network, PeerId, TrafficClass};
use transport::rpc::{Responder, Rpc};

/// Queries whether a password may be tried, or reports the result.
pub(crate) const LOGINS: Rpc<LoginMessage, LoginResponse> =
    Rpc::new(67, TrafficClass::Forward, "logins");

/// How long a node waits for a response. A leader responds within 0.2 s.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Results that can be on their way at once. Further ones are not reported, so their tries count as wrong.
const REPORTS_MAX: usize = 1_024;

/// The message between nodes. A new field must be the last one, because older builds ignore the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoginMessage {
    attempt: LoginAttempt,
    /// `None` asks whether the try may begin. The response is a [`Verdict`].
    outcome: Option<LoginOutcome>,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum LoginResponse {
    Verdict(Verdict),
    Recorded,
}

/// The cluster's count, as one node uses it. Clones share it.
#[derive(Clone)]
pub(crate) struct ClusterLogins {
    /// The count that this node keeps as leader, or without a leader.
    own: Arc<Tally>,
    replica: Replica,
    network: Arc<dyn Network>,
    reports: Arc<Semaphore>,
}

impl ClusterLogins {
    pub(crate) fn new(replica: &Replica, network: &Arc<dyn Network>) -> Self {
        Self {
            own: Arc::default(),
            replica: replica.clone(),
            network: network.clone(),
            reports: Arc::new(Semaphore::new(REPORTS_MAX)),
        }
    }

    fn is_me(&self, node: NodeId) -> bool {
        node.0 == self.network.me().0
    }

    async fn query_leader(&self, leader: NodeId, attempt: LoginAttempt) -> Result<Verdict> {
        let message = LoginMessage {
            attempt,
            outcome: None,
        };
        let query = LOGINS.returning::<Verdict>();
        let verdict = query.call(&*self.network, PeerId(leader.0), &message, TIMEOUT);
        Ok(verdict.await?)
    }
}

impl Logins for ClusterLogins {
    fn begin(&self, mut attempt: LoginAttempt) -> BoxFuture<'_, Verdict> {
        attempt.is_known = self.own.knows(attempt);
        Box::pin(async move {
            let leader = self.replica.status().leader;
            if let Some(leader) = leader.filter(|leader| !self.is_me(*leader)) {
                match self.query_leader(leader, attempt).await {
                    Ok(verdict) => return verdict,
                    Err(error) => tracing::debug!(
                        error = format!("{error:#}"),
                        "the leader did not count a login attempt; counting it locally"
                    ),
                }
            }
            self.own.begin(attempt).await
        })
    }

    fn end(&self, attempt: LoginAttempt, outcome: LoginOutcome) {
        self.own.end(attempt, outcome);
        let Status { leader, voters, .. } = self.replica.status();
        let mut others = match outcome {
            // Each voter may be the next leader. It should know then where the owner of the account logs in.
            LoginOutcome::Right | LoginOutcome::Registered => voters,
            LoginOutcome::Wrong | LoginOutcome::GivenUp => leader.into_iter().collect(),
        };
        others.retain(|node| !self.is_me(*node));
        // The runtime is gone when the process ends.
        let Ok(runtime) = Handle::try_current() else {
            return;
        };
        for node in others {
            let Ok(permit) = self.reports.clone().try_acquire_owned() else {
                tracing::debug!(peer = %node, "too many login outcomes are in flight; dropping one");
                return;
            };
            let network = self.network.clone();
            runtime.spawn(async move {
                let message = LoginMessage {
                    attempt,
                    outcome: Some(outcome),
                };
                let report = LOGINS.returning::<()>();
                let sent = report.call(&*network, PeerId(node.0), &message, TIMEOUT);
                if let Err(error) = sent.await {
                    tracing::debug!(%error, peer = %node, "could not report a login outcome");
                }
                drop(permit);
            });
        }
    }
}

impl Responder<LoginMessage, LoginResponse> for ClusterLogins {
    fn respond(
        &self,
        _from: PeerId,
        message: LoginMessage,
        _left: Duration,
    ) -> HandlerFuture<'_, LoginResponse> {
        Box::pin(async move {
            if let Some(outcome) = message.outcome {
                self.own.end(message.attempt, outcome);
                return Ok(LoginResponse::Recorded);
            }
            Ok(LoginResponse::Verdict(
                self.own.begin(message.attempt).await,
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_fields_are_skipped() {
        let attempt = LoginAttempt {
            name: [7; 16],
            address: [10, 0, 0, 1].into(),
            is_known: true,
        };
        for outcome in [
            None,
            Some(LoginOutcome::Right),
            Some(LoginOutcome::Registered),
        ] {
            let message = LoginMessage { attempt, outcome };
            let mut body = postcard::to_vec(&message).unwrap();
            body.extend(b"more");
            assert_eq!(postcard::from_bytes::<LoginMessage>(&body), Ok(message));
        }
    }
}
