//! Finds candidates in this node's search index or, while that is being built, in the index of a peer.
//!
//! Indexes hold only what guests may see, and all nodes rank alike. So a peer needs no viewer, and cursors stay valid.
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use index::search::{Query, Search, Tag};
use model::id::{UserId, VideoId};
use model::moderation::spam::{AccountFilter, Shortlist};
use model::page::Page;
use raft::position::Position;
use serde::{Deserialize, Serialize};

use crate::service::app::NodeParts;
use crate::service::discovery::indexes::Followed;

/// The order of variants is a wire format: append only.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Target {
    Videos,
    TaggedVideos,
    /// With the user whose name is the text.
    Users(Option<UserId>),
    Tags,
}

/// One page of a search, as sent between nodes.
#[derive(Debug, Serialize, Deserialize)]
pub struct SearchRequest {
    pub(crate) target: Target,
    pub(crate) text: String,
    pub(crate) after: Option<u64>,
    pub(crate) limit: usize,
    /// The epoch and the log index that the search index must have reached.
    pub(crate) position: (u32, u64),
}

/// The candidates for a [`SearchRequest`], in the field of its target. They may be hidden from the viewer.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Candidates {
    pub(crate) videos: Vec<VideoId>,
    pub(crate) users: Vec<UserId>,
    pub(crate) tags: Vec<Tag>,
    pub(crate) next: Option<u64>,
}

/// The other nodes of the cluster.
pub trait SearchPeers: Send + Sync + 'static {
    /// Returns the result of [`Searcher::find_locally`] on a peer; `None` if none has one within a few seconds.
    fn find<'a>(&'a self, request: &'a SearchRequest) -> BoxFuture<'a, Option<Candidates>>;
}

/// This node's search index.
pub struct Searcher {
    index: Followed<Search>,
    peers: OnceLock<Box<dyn SearchPeers>>,
}

impl Searcher {
    pub(crate) fn start(parts: &NodeParts) -> Arc<Self> {
        let executors = [parts.hashing.clone(), parts.blocking.clone()];
        let coverage = parts.memory.indexes;
        let index = Followed::start("search", coverage, parts.replica.subscribe(), executors);
        Arc::new(Self {
            index,
            peers: OnceLock::new(),
        })
    }

    /// Sets where searches go while the index is not ready. Only the first call has an effect.
    pub fn set_peers(&self, peers: impl SearchPeers) {
        self.peers.get_or_init(|| Box::new(peers));
    }

    /// Returns `None` at once during a build, and after a second if the index is behind the request.
    pub async fn find_locally(&self, request: &SearchRequest) -> Option<Candidates> {
        let SearchRequest {
            after,
            limit,
            position: (epoch, index),
            ..
        } = *request;
        let query = Query::new(&request.text);
        let mut found = Candidates::default();
        let find = |index: &Search| match request.target {
            Target::Videos => take(index.videos(&query, after, limit), &mut found.videos),
            Target::TaggedVideos => take(index.tagged(&query, after, limit), &mut found.videos),
            Target::Users(named) => {
                take(index.users(&query, named, after, limit), &mut found.users)
            }
            Target::Tags => take(index.tags(&query, after, limit), &mut found.tags),
        };
        let next = self.index.read(Position { epoch, index }, find).await?;
        Some(Candidates { next, ..found })
    }

    /// Returns what this node's index knows about a moderator's search, which is nothing during a build.
    pub(crate) async fn accounts(
        &self,
        position: Position,
        filter: AccountFilter<'_>,
        after: Option<u64>,
    ) -> Shortlist {
        let found = self.index.read(position, |it| it.accounts(filter, after));
        found.await.unwrap_or_default()
    }

    /// Returns `None` if no node's index is ready.
    pub(crate) async fn find(&self, request: &SearchRequest) -> Option<Candidates> {
        let mut found = self.find_locally(request).await;
        if let (None, Some(peers)) = (&found, self.peers.get()) {
            found = peers.find(request).await;
        }
        if found.is_none() && self.index.built().await {
            found = self.find_locally(request).await;
        }
        found.or_else(|| match (request.target, request.after) {
            (Target::Users(Some(named)), None) => Some(Candidates {
                users: vec![named],
                ..Candidates::default()
            }),
            _ => None,
        })
    }
}

fn take<T>(page: Page<T>, items: &mut Vec<T>) -> Option<u64> {
    *items = page.items;
    page.next
}
