//! The interface between the driver and an operation: how a client connects, and what it sends.
use std::future::Future;
use std::sync::Arc;
use std::time::Instant;

use crate::client::{Client, Node};
use crate::error::LoadError;
use crate::scenario::Scenario;
use crate::world::World;

/// A kind of operation and its clients. Clones share their data.
pub trait Work: Clone + Send + 'static {
    /// One connection and its state; it stays on its thread.
    type Client: 'static;

    fn name(&self) -> &str;

    /// Creates client number `index` and connects it.
    fn connect(
        &self,
        index: usize,
        seed: u64,
    ) -> impl Future<Output = Result<Self::Client, LoadError>>;

    /// Does one operation.
    fn perform(&self, client: &mut Self::Client) -> impl Future<Output = Result<(), LoadError>>;

    /// Called after each operation, for callers that need more than the aggregated results. Latency
    /// counts from `due`.
    fn note(&self, _due: Instant, _end: Instant, _became: &Result<(), LoadError>) {}

    /// Returns `true` to end an open loop early, when its length is not known beforehand. Checked
    /// before each arrival.
    fn is_enough(&self) -> bool {
        false
    }
}

/// A scenario at some nodes. Each connection keeps its node; the connections are spread evenly.
#[derive(Clone)]
pub struct Api {
    pub nodes: Vec<Node>,
    pub world: Arc<World>,
    pub scenario: Scenario,
}

impl Work for Api {
    type Client = Client;

    fn name(&self) -> &str {
        self.scenario.name()
    }

    async fn connect(&self, index: usize, seed: u64) -> Result<Client, LoadError> {
        let mut client = self.connect_to(index, index, seed).await?;
        if self.scenario.takes_two() {
            let other = self.connect_to(index + 1, index, seed).await?;
            client.other = Some(Box::new(other));
        }
        Ok(client)
    }

    async fn perform(&self, client: &mut Client) -> Result<(), LoadError> {
        let became = self.scenario.perform(&self.world, client).await;
        self.world.count_done();
        became
    }
}

impl Api {
    async fn connect_to(
        &self,
        position: usize,
        index: usize,
        seed: u64,
    ) -> Result<Client, LoadError> {
        let node = self.nodes.get(position % self.nodes.len().max(1));
        let node = node.ok_or_else(|| LoadError::Broken("no node was specified".to_owned()))?;
        let mut client = Client::new(index, node.clone(), seed);
        client.connect().await?;
        Ok(client)
    }
}
