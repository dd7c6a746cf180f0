//! Which servers become known, and how many activities they are sent.
use std::sync::Arc;
use std::time::Duration;

use activitypub::key::PrivateKey;
use activitypub::signature;
use api::federation::outgoing::{Federation, Timing};
use api_common::runtime::{SystemRandom, ThreadPool};
use futures_util::future::join_all;
use harness::wait;
use jobs::Job;
use model::federation::{change, delivery};
use raft::clock::SystemClock;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::fediverse::{ORIGIN, Remote, Site, read, set};
use crate::support::client::now_ms;

/// A site whose delivery job runs only on request.
struct Sender {
    site: Site,
    job: Mutex<Box<dyn Job>>,
}

impl Sender {
    async fn start() -> Self {
        let site = Site::start(1).await;
        let node = site.cluster.first();
        let federation = Federation {
            replica: node.replica.clone(),
            public_url: None,
            client: site.cluster.internet.clone(),
            clock: Arc::new(SystemClock),
            random: Arc::new(SystemRandom),
            blocking: Arc::new(ThreadPool),
            generate_key: PrivateKey::generate,
            timing: Timing {
                first_retry: Duration::ZERO,
                settle: Duration::ZERO,
                ..Timing::default()
            },
        };
        let [_, job, _] = federation.jobs(&node.app);
        // A job that starts with unfinished changes would wait for the requests of an earlier leader.
        let cursor = change::bounds(&read(&site.cluster).await.view)
            .unwrap()
            .next;
        let progress = delivery::Progress {
            cursor,
            ..Default::default()
        };
        site.cluster
            .propose(delivery::SettleDeliveries { progress }.into())
            .await;
        let sender = Self {
            site,
            job: Mutex::new(job),
        };
        sender.deliver_all().await;
        sender
    }

    fn peer(&self, host: &str) -> Remote {
        let peer = self.site.remote(host, "ann");
        self.set_status(&peer, 202);
        peer
    }

    fn set_status(&self, peer: &Remote, status: u16) {
        self.site
            .cluster
            .internet
            .change(&inbox(peer), |it| it.status = status);
    }

    async fn edit(&self, body: Value) {
        let route = format!("PATCH {}", self.site.video);
        self.site.mei.send(&route, body).await.is(200);
    }

    async fn deliver_all(&self) {
        wait::until("the deliveries", wait::TIMEOUT, || async {
            self.job.lock().await.work().await.unwrap();
            let bounds = change::bounds(&read(&self.site.cluster).await.view).unwrap();
            (bounds.first == bounds.next).then_some(())
        })
        .await;
    }

    /// Delivers the queue, and returns the types of the activities that `peer` has accepted since the last call.
    async fn received(&self, peer: &Remote) -> String {
        self.deliver_all().await;
        let all = self.site.cluster.internet.take_accepted(&inbox(peer));
        Vec::from_iter(all.iter().map(|it| it["type"].as_str().unwrap())).join(" ")
    }

    async fn await_host(&self, host: &str) {
        wait::until(host, wait::TIMEOUT, || async {
            delivery::host(&read(&self.site.cluster).await.view, host).unwrap()
        })
        .await;
    }
}

fn inbox(peer: &Remote) -> String {
    format!("{}/inbox", peer.id)
}

async fn fetch(peer: &Remote, url: &str) {
    let mut request = peer
        .client
        .request(Method::GET, url.trim_start_matches(ORIGIN));
    for (name, value) in signature::sign(
        &peer.key,
        &peer.key_id,
        &url.parse().unwrap(),
        None,
        now_ms(),
    ) {
        request = request.header(name, value);
    }
    peer.client.send(request).await.is(200);
}

#[tokio::test]
async fn forged_and_repeated_fetches_and_boosts_add_no_entry() {
    let sender = Sender::start().await;
    let site = &sender.site;
    set(
        &site.cluster,
        "federation.blocked_domains",
        "blocked.example",
    )
    .await;
    let before = read(&site.cluster).await.position.index;
    let forger = sender.peer("forged.example").with_key(2);
    for peer in [
        &forger,
        &sender.peer("blocked.example"),
        &sender.peer("10.0.0.1"),
        &sender.peer("a.example"),
    ] {
        join_all((0..10).map(|_| fetch(peer, &site.note))).await;
    }
    sender.await_host("a.example").await;
    forger.gets(401, "Announce", &*site.note).await;
    let booster = sender.peer("b.example");
    join_all((0..10).map(|_| booster.gets(202, "Announce", &*site.note))).await;
    let after = read(&site.cluster).await;
    assert_eq!(after.position.index - before, 2);
    assert_eq!(delivery::hosts(&after.view).count(), 2);
    assert_eq!(site.cluster.internet.requests(""), 4);
}

#[tokio::test]
async fn a_deletion_reaches_every_server_that_fetched_even_if_it_is_verified_later() {
    let sender = Sender::start().await;
    let site = &sender.site;
    let internet = &site.cluster.internet;
    let mut early = sender.peer("a.example");
    early.key_id = format!("{}/main-key", early.id);
    internet.serve(&early.document());
    internet.serve(&early.document()["publicKey"]);
    fetch(&early, &format!("{}/outbox?page=first", site.actor)).await;
    sender.await_host("a.example").await;
    let late = sender.peer("hangs.example");
    fetch(
        &late,
        &format!("{ORIGIN}{}", site.video.replace("/videos/", "/v/")),
    )
    .await;
    sender.edit(json!({"audience": "private"})).await;
    assert_eq!(sender.received(&early).await, "Delete");
    internet.recovered.cancel();
    sender.await_host("hangs.example").await;
    assert_eq!(sender.received(&late).await, "Delete");
    assert_eq!(sender.received(&early).await, "");

    site.mei
        .send("PATCH /me", json!({"bio": "Potter"}))
        .await
        .is(200);
    site.mei.call("DELETE /me/federation").await.is(204);
    sender.deliver_all().await;
    let actor = &internet.take_accepted(&inbox(&early))[0]["object"];
    assert_eq!([&actor["name"], &actor["summary"]], ["", ""]);
    assert!(actor["icon"].is_null() && actor["indexable"] == false);
}

#[tokio::test]
async fn closing_the_site_deletes_its_posts_elsewhere_and_sends_no_new_ones() {
    let sender = Sender::start().await;
    let site = &sender.site;
    let peer = sender.peer("a.example");
    fetch(&peer, &format!("{}/outbox?page=first", site.actor)).await;
    sender.await_host("a.example").await;
    super::members::set_access(&site.cluster, "members").await;
    site.mei.publish("for members").await;
    sender.deliver_all().await;
    let sent = site.cluster.internet.take_accepted(&inbox(&peer));
    let kinds = Vec::from_iter(sent.iter().map(|it| it["type"].as_str().unwrap()));
    assert!(
        kinds.contains(&"Delete") && !kinds.contains(&"Create"),
        "{kinds:?}"
    );
    let actor = peer.client.get(site.actor.trim_start_matches(ORIGIN));
    assert_eq!(actor.await.status, 404);
}

#[tokio::test]
async fn a_follow_is_answered_at_the_followers_own_inbox() {
    let sender = Sender::start().await;
    let site = &sender.site;
    let internet = &site.cluster.internet;
    let follower = sender.peer("a.example");
    let shared = "https://a.example/inbox";
    let mut actor = follower.document();
    actor["endpoints"] = json!({"sharedInbox": shared});
    internet.serve(&actor);
    internet.change(shared, |it| it.status = 202);

    follower.gets(202, "Follow", &*site.actor).await;
    assert_eq!(sender.received(&follower).await, "Accept");
    sender.edit(json!({"title": "For all"})).await;
    assert_eq!(sender.received(&follower).await, "");
    let for_all = internet.take_accepted(shared);
    assert_eq!(for_all.len(), 1);
    assert_eq!(for_all[0]["type"], "Update");
}

#[tokio::test]
async fn thirty_changes_cost_few_deliveries() {
    let sender = Sender::start().await;
    let site = &sender.site;
    let follower = sender.peer("a.example");
    let booster = sender.peer("b.example");
    follower.gets(202, "Follow", &*site.actor).await;
    booster.gets(202, "Announce", &*site.note).await;
    assert_eq!(sender.received(&follower).await, "Accept");

    sender.set_status(&follower, 404);
    for number in 0..30 {
        sender.edit(json!({"title": number.to_string()})).await;
    }
    wait::until("a retry", wait::TIMEOUT, || async {
        sender.job.lock().await.work().await.unwrap();
        (site.cluster.internet.requests("/inbox") > 2).then_some(())
    })
    .await;
    sender.set_status(&follower, 202);
    assert_eq!(sender.received(&follower).await, "Update");

    // A UTC day, and with it the allowance, must not end during the test.
    site.skip_seconds(86_400 - now_ms() / 1_000 % 86_400);
    for audience in ["private", "public"].repeat(15) {
        sender.edit(json!({"audience": audience})).await;
        sender.deliver_all().await;
    }
    assert_eq!(
        sender.received(&follower).await,
        "Delete Create Delete Create Delete"
    );
    assert_eq!(sender.received(&booster).await, "Delete Delete Delete");
}

#[tokio::test]
async fn search_is_a_separate_choice_whose_end_reaches_every_server() {
    let sender = Sender::start().await;
    let site = &sender.site;
    let mei = &site.mei;
    let flags = |actor: &Value| ["discoverable", "indexable"].map(|it| actor[it] == true);
    let shown = async || flags(&site.document(&site.actor).await.is(200));
    assert_eq!(shown().await, [false; 2]);
    let peers = ["follows", "boosts", "blocked"].map(|it| sender.peer(&format!("{it}.example")));
    let [follower, booster, blocked] = &peers;
    follower.gets(202, "Follow", &*site.actor).await;
    for peer in [booster, blocked] {
        peer.gets(202, "Announce", &*site.note).await;
    }
    let domains = "federation.blocked_domains";
    set(&site.cluster, domains, "blocked.example").await;
    assert_eq!(sender.received(follower).await, "Accept");
    let update = async |peer: &Remote| {
        sender.deliver_all().await;
        site.cluster.internet.take_accepted(&inbox(peer))[0]["object"].clone()
    };

    mei.call("PUT /me/federation/searchable").await.is(204);
    assert_eq!(mei.get("/me").await["federation_searchable"], true);
    assert_eq!(shown().await, [true; 2]);
    assert_eq!(flags(&update(follower).await), [true; 2]);

    // A withdrawal needs no federation, and is sent when that returns.
    set(&site.cluster, "federation.mode", "off").await;
    mei.call("DELETE /me/federation/searchable").await.is(204);
    set(&site.cluster, "federation.mode", "open").await;
    for (peer, name) in [(follower, "mei"), (booster, "mei"), (blocked, "")] {
        let actor = update(peer).await;
        assert_eq!((flags(&actor), &actor["name"]), ([false; 2], &json!(name)));
    }

    mei.call("PUT /me/federation/searchable").await.is(204);
    mei.call("DELETE /me/federation").await.is(204);
    assert_eq!(mei.get("/me").await["federation_searchable"], false);
    mei.call("PUT /me/federation/searchable").await.is(409);
}
