//! Administrative commands: creating a join token, and admitting and retiring nodes.
use std::time::Duration;

use harness::rng::Rng;
use model::account::token::TokenHash;
use model::cluster::{AdmitNode, CreateJoinToken, NodeInfo, RetireNode};
use model::engine::command::{Operation, Reply};
use model::id::NodeId;
use model::time::Timestamp;
use raft::interface::Proposal;
use tokio::time::sleep;

use super::ClientContext;
use super::stage::proposal;

const TOKEN: TokenHash = TokenHash([7; 32]);
/// Time limit for one attempt, and the pause before the next one.
const TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);
/// Number of attempts.
const TRIES: usize = 200;

impl ClientContext {
    /// Makes the token, and admits all first nodes except the founder.
    pub(super) async fn admit_first(&self, rng: &mut Rng) -> Result<(), String> {
        let token = CreateJoinToken {
            token: TOKEN,
            expires: Timestamp(u64::MAX),
            uses: u32::MAX,
        };
        self.propose(proposal(rng, Operation::CreateJoinToken(token)))
            .await?;
        for node in 2..=self.run_config.nodes {
            match self.propose(proposal(rng, admission())).await?.reply {
                Reply::Admitted { node: id } if id.0 == node => {}
                other => return Err(format!("admitting node {node}: {other:?}")),
            }
        }
        Ok(())
    }

    /// Admits a new node and returns its id, or `None` if no node responds for a long time.
    pub(crate) async fn admit(&self, mut rng: Rng) -> Option<u64> {
        let proposal = proposal(&mut rng, admission());
        match self.propose_until_applied(proposal, &mut rng).await? {
            Reply::Admitted { node } => Some(node.0),
            _ => None,
        }
    }

    /// Writes to the log that a node is retired. Returns whether that succeeded.
    pub(crate) async fn retire(&self, node: u64, mut rng: Rng) -> bool {
        let node = NodeId(node);
        let proposal = proposal(&mut rng, Operation::RetireNode(RetireNode { node }));
        self.propose_until_applied(proposal, &mut rng).await == Some(Reply::Done)
    }

    /// Proposes at one random node after another until one returns a result.
    pub(crate) async fn propose_until_applied(
        &self,
        proposal: Proposal,
        rng: &mut Rng,
    ) -> Option<Reply> {
        for _ in 0..TRIES {
            if let Some(node) = rng.pick(&self.endpoints.nodes()).copied() {
                let proposal = proposal.clone();
                let writing = self.endpoints.on(node, move |replica| async move {
                    replica.write(proposal, TIMEOUT).await
                });
                if let Some(Ok(written)) = writing.await {
                    return Some(written.reply);
                }
            }
            sleep(PAUSE).await;
        }
        None
    }
}

fn admission() -> Operation {
    Operation::AdmitNode(AdmitNode {
        token: Some(TOKEN),
        replaces: None,
        node: NodeInfo {
            incarnation: [1; 16],
            zone: String::new(),
        },
    })
}
