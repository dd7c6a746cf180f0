//! Which push subscriptions are accepted, and how many pushes a user gets. `tests/clients/push.py` covers their content.
use std::cmp::Reverse;
use std::time::Duration;

use api_common::options::Options;
use axum::http::{StatusCode, Uri};
use futures_util::future::join_all;
use harness::rng::Rng;
use jobs::Job;
use model::engine::command::Reply;
use model::social::push::Lane;
use model::video::Publish;
use raft::interface::Consistency;
use serde_json::json;
use tokio::sync::mpsc;

use super::Api;
use super::alerts::job;
use crate::support::node::{Cluster, TIMEOUT, options};

pub(super) struct PushService {
    origin: String,
    /// The paths of the requests.
    pub(super) received: mpsc::Receiver<String>,
}

/// A user with a subscribed device, and that user's fans.
struct Creator {
    cluster: Cluster,
    service: PushService,
    job: Box<dyn Job>,
    anna: Api,
    /// The path of each video, and its number of likes.
    videos: Vec<(String, usize)>,
    fans: Vec<Api>,
}

impl PushService {
    /// Starts a service, and a node that trusts it.
    pub(super) async fn start() -> (Cluster, Self) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let origin = format!("http://{}", listener.local_addr().unwrap());
        let (sender, received) = mpsc::channel(2_000);
        let router = axum::Router::new().fallback(move |uri: Uri| async move {
            sender.send(uri.path().to_owned()).await.unwrap();
            StatusCode::CREATED
        });
        tokio::spawn(axum::serve(listener, router).into_future());
        let options = Options {
            push_trusted_origins: vec![origin.clone()],
            ..options()
        };
        (Cluster::with(1, options).await, Self { origin, received })
    }

    pub(super) async fn subscribe(&self, user: &Api, path: &str) {
        let point = &user.get("/site").await["push_public_key"];
        let keys = json!({"p256dh": point, "auth": "A".repeat(22)});
        let body = json!({"endpoint": format!("{}/{path}", self.origin), "keys": keys});
        let subscribed = user.send("POST /me/push-subscriptions", body).await;
        assert_eq!(subscribed.status, 201, "{}", subscribed.text);
    }
}

/// Only what stays unread for 10 s is pushed.
pub(super) async fn pass_delay() {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(10)).await;
    tokio::time::resume();
}

impl Creator {
    async fn start(videos: usize) -> Self {
        let (cluster, service) = PushService::start().await;
        let anna = Api::new(cluster.client()).register("anna").await;
        let publish = async |number: usize| {
            let mut publish = Publish::default();
            publish.video.key = format!("v{number}");
            publish.cover.key = format!("c{number}");
            let token = anna.user.as_ref().map(|it| it.token.as_str());
            match cluster.propose_as(token, publish.into()).await.reply {
                Reply::Published { video, .. } => (format!("/videos/{video}"), 0),
                other => panic!("{other:?}"),
            }
        };
        let mut all = Vec::new();
        for numbers in Vec::from_iter(0..videos).chunks(100) {
            all.extend(join_all(numbers.iter().copied().map(publish)).await);
        }
        service.subscribe(&anna, "anna").await;
        Self {
            job: job(&cluster, "web-push"),
            cluster,
            service,
            anna,
            videos: all,
            fans: Vec::new(),
        }
    }

    /// Gives one like to the video at each of `indexes`.
    async fn like(&mut self, indexes: impl IntoIterator<Item = usize>) {
        let mut likes = Vec::new();
        for index in indexes {
            let (path, count) = &mut self.videos[index];
            if *count == self.fans.len() {
                let fan = self.anna.register(&format!("fan{count}")).await;
                self.fans.push(fan);
            }
            likes.push((*count, format!("PUT {path}/like")));
            *count += 1;
        }
        for chunk in likes.chunks(20) {
            let like = |(fan, route): &(usize, String)| self.fans[*fan].run(route.clone());
            join_all(chunk.iter().map(like)).await;
        }
    }

    async fn comment(&self, index: usize, text: &str) -> String {
        let route = format!("POST {}/comments", self.videos[index].0);
        let comment = self.fans[0].send(&route, json!({"text": text})).await;
        super::id(&comment.is(201)).to_owned()
    }

    /// Empties the queue, and returns the number of pushes that this has caused.
    async fn pushes(&mut self) -> usize {
        self.job.work().await.unwrap();
        pass_delay().await;
        let replica = &self.cluster.first().replica;
        let emptied = tokio::time::timeout(TIMEOUT, async {
            loop {
                self.job.work().await.unwrap();
                let reading = replica.read(Consistency::Local, TIMEOUT).await.unwrap();
                let queue = Lane::Main.bounds(&reading.view).unwrap();
                if queue.first == queue.next {
                    return;
                }
                tokio::task::yield_now().await;
            }
        });
        emptied.await.unwrap();
        std::iter::from_fn(|| self.service.received.try_recv().ok()).count()
    }

    /// Returns the likes of the ten best videos that the inbox counts, and all of them.
    async fn best_likes(&self) -> (u64, u64) {
        let mut best = self.videos.clone();
        best.sort_by_key(|(_, likes)| Reverse(*likes));
        best.truncate(10);
        let mut pages = vec![self.anna.get("/notifications?limit=100").await];
        if let Some(cursor) = pages[0]["next_cursor"].as_str() {
            let path = format!("/notifications?limit=100&cursor={cursor}");
            pages.push(self.anna.get(&path).await);
        }
        let items = pages.iter().flat_map(|it| it["items"].as_array().unwrap());
        let counted = items.filter_map(|item| {
            let path = format!("/videos/{}", super::id(&item["video"]));
            best.iter().find(|it| it.0 == path)?;
            item["actor_count"].as_u64()
        });
        (counted.sum(), best.iter().map(|it| it.1 as u64).sum())
    }
}

/// `--nocapture` prints the figures.
#[tokio::test]
async fn slow_a_creator_with_1000_active_videos_gets_few_pushes_and_sees_the_best_news() {
    let mut creator = Creator::start(1_000).await;
    let weights = (0..1_000).flat_map(|index| std::iter::repeat_n(index, 100_000 / (index + 1)));
    let zipf = Vec::from_iter(weights);
    let mut rng = Rng::new(1);
    let mut rounds = Vec::new();
    for likes in [1_200, 600] {
        creator
            .like((0..likes).map(|_| zipf[rng.index(zipf.len())]))
            .await;
        let pushes = creator.pushes().await;
        let (counted, all) = creator.best_likes().await;
        println!(
            "{likes} likes: {pushes} pushes; the inbox counts {counted} of the best videos' {all} likes"
        );
        rounds.push((pushes, counted * 100 / all));
    }
    assert!(
        matches!(rounds[..], [(1..=5, 80..), (0..=5, 80..)]),
        "{rounds:?}"
    );
}

#[tokio::test]
async fn a_flood_of_one_kind_silences_only_that_kind_until_the_user_reads() {
    let mut creator = Creator::start(20).await;
    creator.like([0]).await;
    assert_eq!(creator.pushes().await, 1, "the first like");
    creator.like(1..20).await;
    assert_eq!(creator.pushes().await, 2, "further likes");
    assert_eq!(creator.anna.get("/me/unread").await["notifications"], 20);
    for index in 0..5 {
        creator.comment(index, "nice").await;
        creator.comment(index, "@anna").await;
    }
    assert_eq!(creator.pushes().await, 6, "comments and mentions");

    let anna = creator.anna.clone();
    let fan = creator.fans[0].clone();
    fan.publish("with @anna").await;
    fan.run(format!("PUT /users/{}/follow", anna.id())).await;
    assert_eq!(
        creator.pushes().await,
        2,
        "a mention in a video, and a follow"
    );
    anna.run(format!("PUT /users/{}/follow", fan.id())).await;
    creator.comment(5, "from a friend").await;
    assert_eq!(creator.pushes().await, 1, "a comment of a followed user");
    for _ in 0..4 {
        let route = format!("POST /conversations/{}/messages", anna.id());
        fan.send(&route, json!({"text": "hi"})).await.is(201);
        assert_eq!(creator.pushes().await, 1, "a message");
    }
    let password = json!({"password": "secret-anna"});
    let changed = anna.send("POST /me/recovery-codes", password).await;
    assert!(changed.status.is_success(), "{}", changed.text);
    assert_eq!(creator.pushes().await, 1, "a security alert");

    anna.call("PUT /notifications/read").await.is(204);
    creator.like(0..20).await;
    assert_eq!(creator.pushes().await, 1, "likes after reading");
}

#[tokio::test]
async fn only_what_is_pushed_counts_against_the_limit() {
    let mut creator = Creator::start(5).await;
    creator.like([0]).await;
    assert_eq!(creator.pushes().await, 1);
    let delete = async |creator: &Creator, index: usize, id| {
        let route = format!("DELETE {}/comments/{id}", creator.videos[index].0);
        creator.fans[0].run(route).await;
    };
    for index in 0..5 {
        let id = creator.comment(index, "oops").await;
        delete(&creator, index, id).await;
    }
    assert_eq!(creator.pushes().await, 0);
    // Each of these comments replaces a hidden group with a new one.
    for expected in [1, 1, 1, 0] {
        let id = creator.comment(0, "again").await;
        assert_eq!(creator.pushes().await, expected);
        delete(&creator, 0, id).await;
    }
}

#[tokio::test]
async fn a_subscription_needs_a_public_endpoint_and_valid_keys() {
    let (_cluster, guest) = super::start(1).await;
    let site = guest.get("/site").await;
    let anna = guest.register("anna").await;
    let point = site["push_public_key"].as_str().unwrap();
    let auth = "A".repeat(22);
    let off_the_curve = "B".to_owned() + &"A".repeat(86);
    for (endpoint, p256dh, auth, field) in [
        ("https://10.0.0.1/", point, &*auth, "endpoint"),
        ("https://a.example/", &off_the_curve, &auth, "keys"),
        ("https://a.example/", point, "AAAA", "keys"),
    ] {
        let body = json!({"endpoint": endpoint, "keys": {"p256dh": p256dh, "auth": auth}});
        let got = anna.send("POST /me/push-subscriptions", body).await;
        got.problem(400, "push_subscription_invalid", field);
    }
}
