//! Distributes the seal key to the voters, and replaces it in a key rotation.
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use jobs::rotation::KeyGenerator;
use jobs::{Job, Spec};
use model::cluster::secrets::{self, RotateKeys, SigningSecret};
use model::id::NodeId;
use raft::interface::Consistency;
use transport::identity::SealKey;
use transport::network::{HandlerFuture, PeerId, TrafficClass};
use transport::rpc::{self, Responder, Rpc};
use yin_data::random;

use crate::membership::admission::{ClusterAdmission, reject};

/// Carries a seal key from a voter. With an empty body, a voter asks to be sent the current one.
pub(crate) const SEAL: Rpc<Bytes, (), rpc::Raw, rpc::Postcard> =
    Rpc::new(66, TrafficClass::Forward, "seal");

const TIMEOUT: Duration = Duration::from_secs(5);
const MISSING: &str = "this voter lacks the current seal key: start another voter, or copy seal.json from its data directory";

/// Handles [`SEAL`], and sends its requests.
#[derive(Clone)]
pub(crate) struct SealExchange(pub(crate) ClusterAdmission);

/// Generates the keys of rotations on the leader.
pub(crate) struct NewKeys {
    pub(crate) exchange: SealExchange,
    /// The seal key of an unfinished rotation, so that retries do not enlarge the voters' files.
    pub(crate) attempted: Option<(u64, SealKey)>,
}

impl SealExchange {
    /// Returns when `to` has stored the current key.
    ///
    /// # Errors
    /// When this node lacks the key, there is no quorum, or the other node does not respond.
    pub(crate) async fn send_current(&self, to: NodeId) -> Result<()> {
        let view = self
            .0
            .replica
            .read(Consistency::Linearizable, TIMEOUT)
            .await?
            .view;
        let (_, key) = self.0.directory.unseal(&view)?.context(MISSING)?;
        self.send(to, &key.0).await
    }

    /// Returns the job with which a voter obtains the key of a rotation that it has missed.
    pub(crate) fn fetch_job(self) -> Box<dyn Job> {
        let spec = Spec::every_node("fetch-seal-key").every(Duration::from_secs(2));
        spec.run(move || self.clone().fetch())
    }

    async fn fetch(self) -> Result<()> {
        let view = self.0.replica.read(Consistency::Local, TIMEOUT).await?.view;
        let me = NodeId(self.0.network.me().0);
        let voters = self.0.replica.status().voters;
        // An unreadable file is replaced too.
        if !voters.contains(&me) || matches!(self.0.directory.unseal(&view), Ok(Some(_))) {
            return Ok(());
        }
        let mut result = Ok(());
        for voter in voters.into_iter().filter(|it| *it != me) {
            result = self.send(voter, &[]).await.context(MISSING);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    async fn send(&self, to: NodeId, body: &[u8]) -> Result<()> {
        let body = Bytes::copy_from_slice(body);
        SEAL.call(&*self.0.network, PeerId(to.0), &body, TIMEOUT)
            .await?;
        Ok(())
    }

    async fn exchange(&self, from: NodeId, body: &[u8]) -> Result<()> {
        let is_voter = self.0.replica.status().voters.contains(&from);
        ensure!(is_voter, "only a voter may send or request the seal key");
        if body.is_empty() {
            // Not in the response: this node may have accepted the request before it learnt of a rotation.
            return self.send_current(from).await;
        }
        let key = body.try_into().context("a seal key must have 32 bytes")?;
        self.0.directory.add_seal_key(&SealKey(key))
    }
}

impl Responder<Bytes, ()> for SealExchange {
    fn respond(&self, from: PeerId, body: Bytes, _left: Duration) -> HandlerFuture<'_, ()> {
        Box::pin(async move { self.exchange(NodeId(from.0), &body).await.map_err(reject) })
    }
}

impl KeyGenerator for NewKeys {
    fn generate(&mut self, rotation: u64) -> BoxFuture<'_, Result<RotateKeys>> {
        Box::pin(async move {
            let node = &self.exchange.0;
            let me = NodeId(node.network.me().0);
            let view = node
                .replica
                .read(Consistency::Linearizable, TIMEOUT)
                .await?
                .view;
            let (mut authority, _) = node.directory.unseal(&view)?.context(MISSING)?;
            let status = node.replica.status();
            let recorded = secrets::node_keys(&view)?;
            // Right after an upgrade, the rotation would lock these nodes out.
            for member in status.addresses.keys() {
                let is_ready =
                    recorded.contains_key(member) || node.replica.survey().silent.contains(member);
                ensure!(is_ready, "node {member} has not recorded its key yet");
            }

            self.attempted.take_if(|it| it.0 != rotation);
            let (_, seal) = &*self
                .attempted
                .get_or_insert_with(|| (rotation, SealKey::generate()));
            node.directory.add_seal_key(seal)?;
            let others = status.voters.iter().filter(|it| **it != me);
            let results = join_all(others.map(|it| self.exchange.send(*it, &seal.0))).await;
            let errors = results.into_iter().filter_map(Result::err);
            let errors: Vec<_> = errors.map(|it| it.to_string()).collect();
            ensure!(
                2 * errors.len() < status.voters.len(),
                "a majority of the voters must store the new seal key: {}",
                errors.join("; ")
            );
            Ok(RotateKeys {
                rotation,
                signing: SigningSecret(random::bytes()),
                issuer: authority.rotate(rotation).public,
                sealed_ca_key: authority.seal(seal),
            })
        })
    }
}
