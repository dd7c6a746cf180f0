//! The for-you feed of viewers who watch, swipe and like. Each request goes to the next of three nodes.
use std::collections::BTreeMap;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use harness::viewers::{PAGE, Scenario, Site};
use model::account::token::TokenHash;
use model::engine::command::{Reply, RequestId};
use model::engine::level;
use model::video::Publish;
use raft::interface::Proposal;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::discovery::settle;
use super::{Api, id, start};
use crate::support::client::{Client, User};
use crate::support::node::{Cluster, TIMEOUT};

const END: u64 = 30_000;
const SKIP: u64 = 1_000;
const NEWCOMER: usize = 999;

struct Nodes {
    cluster: Cluster,
    clients: Vec<Client>,
    current: usize,
    users: BTreeMap<usize, User>,
    videos: Vec<String>,
}

impl Nodes {
    /// Publishes videos with these durations, each with its own author and hashtag.
    async fn start(durations_ms: &[u64]) -> Self {
        let (cluster, _) = start(3).await;
        let clients = cluster.nodes.iter().map(|it| it.client()).collect();
        let (current, users, videos) = Default::default();
        let mut nodes = Self {
            cluster,
            clients,
            current,
            users,
            videos,
        };
        for (number, duration_ms) in durations_ms.iter().enumerate() {
            nodes
                .publish(1_000 + number, Some(number), *duration_ms)
                .await;
        }
        nodes
    }

    /// Moves a user to the next node, once that has applied all earlier writes.
    async fn visit(&mut self, number: usize) -> Api {
        self.current = (self.current + 1) % self.clients.len();
        let client = self.clients[self.current].clone();
        let user = if let Some(user) = self.users.get(&number) {
            let replica = &self.cluster.nodes[self.current].replica;
            replica.propose(level::raise(0), TIMEOUT).await.unwrap();
            user.clone()
        } else {
            client.register(&format!("user{number}")).await
        };
        self.users.insert(number, user.clone());
        Api {
            client,
            user: Some(user),
        }
    }

    async fn all_watch(&mut self, users: Range<usize>, plays: &[(usize, u64)]) {
        for user in users {
            self.watch(user, plays).await;
        }
    }

    async fn feed(&mut self, user: usize, name: &str) -> Vec<usize> {
        let page = self
            .visit(user)
            .await
            .get(&format!("/feeds/{name}?limit={PAGE}"))
            .await;
        let number = |item| self.videos.iter().position(|it| it == id(item)).unwrap();
        page["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(number)
            .collect()
    }
}

impl Site for Nodes {
    /// Proposes the command itself, because no fixture is long enough.
    async fn publish(&mut self, author: usize, tag: Option<usize>, duration_ms: u64) {
        let token = self.visit(author).await.user.unwrap().token;
        let number = self.videos.len();
        let secret = URL_SAFE_NO_PAD.decode(token.rsplit('.').next().unwrap());
        let tag = tag.map(|it| format!(" #tag{it}")).unwrap_or_default();
        let mut publish = Publish {
            title: format!("{number}{tag}"),
            ..Publish::default()
        };
        publish.video.key = format!("v{number}");
        publish.cover.key = format!("c{number}");
        publish.properties.duration_ms = duration_ms;
        let proposal = Proposal {
            request: RequestId((number as u128).to_be_bytes()),
            issued: None,
            actor: Some(TokenHash(Sha256::digest(secret.unwrap()).into())),
            operation: publish.into(),
        };
        match self
            .cluster
            .first()
            .replica
            .write(proposal, TIMEOUT)
            .await
            .unwrap()
            .reply
        {
            Reply::Published { video, .. } => self.videos.push(video.to_string()),
            other => panic!("{other:?}"),
        }
    }

    async fn watch(&mut self, user: usize, plays: &[(usize, u64)]) {
        let api = self.visit(user).await;
        let view = |it: &(usize, u64)| json!({"video_id": self.videos[it.0], "watched_ms": it.1});
        for plays in plays.chunks(100) {
            let body = json!({"views": Value::from_iter(plays.iter().map(view))});
            assert_eq!(api.send("POST /views", body).await.status, 202);
        }
        api::views::flush(&self.cluster.nodes[self.current].app)
            .await
            .unwrap();
    }

    async fn like(&mut self, user: usize, video: usize) {
        let api = self.visit(user).await;
        let request = format!("PUT /videos/{}/like", self.videos[video]);
        api.call(&request).await.is(204);
    }

    async fn page(&mut self, user: usize) -> Vec<usize> {
        self.feed(user, "for-you").await
    }
}

#[tokio::test]
async fn slow_leaving_early_is_a_view_but_no_approval() {
    let mut site = Nodes::start(&[END; 2]).await;
    site.all_watch(0..15, &[(0, END)]).await;
    site.all_watch(0..30, &[(1, 4_000)]).await;
    for feed in ["for-you", "trending"] {
        assert_eq!(site.feed(NEWCOMER, feed).await, [0, 1], "{feed}");
    }
    site.watch(29, &[(1, END)]).await;
    settle(&site.cluster).await;
    let api = site.visit(29).await;
    assert_eq!(
        api.get(&format!("/videos/{}", site.videos[1])).await["view_count"],
        30
    );
    assert_eq!(api.titles("/me/history").await, "1 #tag1");
}

#[tokio::test]
async fn slow_quality_is_a_smoothed_rate() {
    // The duration, long views and impressions of a better video, and of a newer one.
    for videos in [
        [(END, 10, 10), (END, 12, 60)],
        [(END, 32, 40), (END, 1, 1)],
        [(120_000, 10, 10), (5_000, 10, 20)],
    ] {
        let mut site = Nodes::start(&videos.map(|it| it.0)).await;
        for (video, (duration_ms, long, all)) in videos.into_iter().enumerate() {
            site.all_watch(0..long, &[(video, duration_ms.min(50_000))])
                .await;
            site.all_watch(long..all, &[(video, SKIP)]).await;
        }
        assert_eq!(site.page(NEWCOMER).await, [0, 1], "{videos:?}");
    }
}

#[tokio::test]
async fn each_user_counts_once_with_the_best_outcome() {
    let mut site = Nodes::start(&[END; 3]).await;
    site.watch(0, &[(0, END), (2, END)]).await;
    site.watch(1, &[(0, SKIP), (2, SKIP)]).await;
    for watched_ms in [SKIP, 3_600_000, 4_000, END, SKIP] {
        site.watch(2, &[(1, watched_ms)]).await;
        site.visit(3).await.call("DELETE /me/history").await.is(204);
        site.watch(3, &[(1, SKIP); 10]).await;
    }
    // All are equally good, so the fresher comes first.
    assert_eq!(site.page(NEWCOMER).await, [2, 1, 0]);
}

#[tokio::test]
async fn taste_follows_watching_until_the_history_is_cleared() {
    let mut site = Nodes::start(&[]).await;
    for (video, tag) in [0, 1, 2, 0, 2].into_iter().enumerate() {
        site.publish(100 + video, Some(tag), END).await;
    }
    site.watch(0, &[(3, END), (4, 4_000)]).await;
    assert_eq!(site.page(0).await, [0, 1, 2, 3, 4]);
    let api = site.visit(0).await;
    let page = api.get("/feeds/for-you").await;
    assert_eq!(page["items"][0]["reason"]["title"], "3 #tag0");
    api.call("DELETE /me/history").await.is(204);
    assert_eq!(site.page(0).await, [3, 2, 1, 0, 4]);
}

#[tokio::test]
async fn slow_the_ranking_continues_behind_many_hidden_videos() {
    let mut site = Nodes::start(&[END; 2]).await;
    for video in 0..60 {
        site.publish(100 + video % 2, Some(2 + video % 2), END)
            .await;
    }
    // Enough to end both trials.
    site.all_watch(10..25, &[(1, SKIP)]).await;
    site.all_watch(10..11, &[(0, END)]).await;
    site.all_watch(11..30, &[(0, SKIP)]).await;
    let muted = json!({"muted_words": ["#tag2", "#tag3"]});
    site.visit(1)
        .await
        .send("PATCH /me/feed-preferences", muted)
        .await
        .is(200);
    assert_eq!(site.page(1).await, [0, 1]);
}

/// The trials of a node are random, so the median of three runs counts.
#[tokio::test]
async fn slow_a_newcomer_gets_what_similar_viewers_watch() {
    let site = Nodes::start(&[]).await;
    for (name, value, right) in Scenario::Groups(9).run(site, 1).await {
        assert!(right.contains(&value), "{name}: {value}");
    }
}

#[tokio::test]
#[ignore = "long: 2,000 pages"]
async fn simulated_viewers_get_the_right_videos() {
    for scenario in Scenario::ALL {
        let mut runs = Vec::new();
        for seed in 1..=3 {
            runs.push(scenario.run(Nodes::start(&[]).await, seed).await);
        }
        for (at, (name, _, right)) in runs[0].iter().enumerate() {
            let mut values = Vec::from_iter(runs.iter().map(|it| it[at].1));
            values.sort_by(f64::total_cmp);
            println!("{scenario:?}: {name}: {values:.2?}");
            assert!(right.contains(&values[1]));
        }
    }
}
