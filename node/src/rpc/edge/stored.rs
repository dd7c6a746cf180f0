//! Stores the client URLs of the other members, so that a node that starts while it is cut off can name them.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use api::edge::Edge;
use api::edge::nodes::{EdgeNode, NodeMap};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::id::NodeId;
use serde::{Deserialize, Serialize};
use yin_data::directory::DataDirectory;

use super::{url_source, url_source_name};

const FILE: &str = "urls.json";

/// The job that rewrites the file after a change.
pub(super) struct StoreUrls {
    me: NodeId,
    edge: Edge,
    directory: Arc<DataDirectory>,
    stored: BTreeMap<u64, StoredUrl>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct StoredUrl {
    url: String,
    source: String,
    zone: String,
}

impl StoreUrls {
    /// Gives `edge` the stored nodes, as unreachable ones.
    pub(super) fn restore(me: NodeId, edge: Edge, directory: Arc<DataDirectory>) -> Self {
        let stored = directory.load(FILE).unwrap_or_else(|error| {
            let error = error.root_cause().to_string();
            tracing::warn!(
                error,
                "could not read urls.json; it will be rebuilt from gossip"
            );
            None
        });
        let stored: BTreeMap<u64, StoredUrl> = stored.unwrap_or_default();
        let nodes = stored.clone().into_iter().map(|(id, it)| {
            (
                NodeId(id),
                EdgeNode::unreachable(it.url, url_source(&it.source), it.zone),
            )
        });
        let nodes = nodes.collect();
        edge.set_nodes(me, NodeMap { nodes });
        Self {
            me,
            edge,
            directory,
            stored,
        }
    }
}

impl Job for StoreUrls {
    fn spec(&self) -> Spec {
        Spec::every_node("store-client-urls").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let mut urls = BTreeMap::new();
            for (id, it) in &self.edge.nodes().nodes {
                if *id != self.me && !it.url.is_empty() {
                    let url = it.url.clone();
                    let zone = it.zone.clone();
                    let source = url_source_name(it.url_source).to_owned();
                    urls.insert(id.0, StoredUrl { url, source, zone });
                }
            }
            if urls != self.stored {
                let directory = self.directory.clone();
                let save = move || directory.save(FILE, &urls).map(|()| urls);
                self.stored = tokio::task::spawn_blocking(save).await??;
            }
            Ok(Progress::Done)
        })
    }
}
