//! The clients of the service. They use HTTP, like the clients of the cluster.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use load::client::{ApiRequest, Client};
use load::world::pair;
use load::{LoadError, Node, Sizes, Work};

use super::schema::id;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// A like in five round trips.
    Like,
    /// A like in one round trip.
    LikeByProcedure,
    /// The newest page for a viewer.
    Feed,
    /// The same page with Redis as cache.
    CachedFeed,
}

impl RequestKind {
    pub(crate) const ALL: [Self; 4] = [
        Self::Like,
        Self::LikeByProcedure,
        Self::Feed,
        Self::CachedFeed,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Like => "mariadb-like",
            Self::LikeByProcedure => "mariadb-like-procedure",
            Self::Feed => "mariadb-feed",
            Self::CachedFeed => "redis-feed",
        }
    }
}

/// The size of the tables and the next like. Every like changes something.
pub(crate) struct Rows {
    sizes: Sizes,
    likes: AtomicU64,
}

impl Rows {
    pub(super) fn of(sizes: Sizes) -> Self {
        Self {
            sizes,
            likes: AtomicU64::new(sizes.likes),
        }
    }

    fn next_like(&self) -> String {
        let Sizes { users, videos, .. } = self.sizes;
        let number = self.likes.fetch_add(1, Ordering::Relaxed);
        let (user, video, is_on) = pair(number, users, videos - 1);
        let action = if is_on { 1 } else { 2 };
        let user = id(user as u64);
        let video = id(video as u64);
        format!("?user={user}&video={video}&action={action}")
    }

    fn viewer(&self, client: &mut Client) -> String {
        let user = client.rng.index(self.sizes.users);
        format!("?user={}", id(user as u64))
    }
}

#[derive(Clone)]
pub(crate) struct StackClient {
    pub(crate) nodes: Vec<Node>,
    pub(crate) rows: Arc<Rows>,
    pub(crate) kind: RequestKind,
}

impl Work for StackClient {
    type Client = Client;

    fn name(&self) -> &str {
        self.kind.name()
    }

    async fn connect(&self, index: usize, seed: u64) -> Result<Client, LoadError> {
        let node = self.nodes.get(index % self.nodes.len().max(1));
        let node = node.ok_or_else(|| LoadError::Broken("no service is available".to_owned()))?;
        let mut client = Client::new(index, node.clone(), seed);
        client.connect().await?;
        Ok(client)
    }

    async fn perform(&self, client: &mut Client) -> Result<(), LoadError> {
        let request = match self.kind {
            RequestKind::Like => ApiRequest::post(format!("/like{}", self.rows.next_like())),
            RequestKind::LikeByProcedure => {
                ApiRequest::post(format!("/like-procedure{}", self.rows.next_like()))
            }
            RequestKind::Feed => ApiRequest::get(format!("/feed{}", self.rows.viewer(client))),
            RequestKind::CachedFeed => {
                ApiRequest::get(format!("/cached-feed{}", self.rows.viewer(client)))
            }
        };
        client.send(request).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn likes_continue_where_loading_ended_and_are_then_undone() {
        let rows = Rows::of(Sizes {
            users: 2,
            videos: 2,
            likes: 1,
            follows: 0,
        });
        let next: Vec<String> = (0..3).map(|_| rows.next_like()).collect();
        assert_eq!(
            next,
            [
                "?user=2&video=1&action=1",
                "?user=1&video=1&action=2",
                "?user=2&video=1&action=2",
            ]
        );
    }
}
