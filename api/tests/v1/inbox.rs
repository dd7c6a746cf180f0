//! Activities from other servers: their effects, their costs, and forgeries.
use activitypub::key::PrivateKey;
use api_common::options::WordAction;
use futures_util::future::join_all;
use harness::wait;
use jobs::Progress;
use model::privacy::visibility::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::fediverse::{ORIGIN, Remote, Site, read, set};
use crate::support::client::now_ms;
use crate::support::node::{TIMEOUT, options};

impl Remote {
    /// Sends an activity, and asserts the status.
    pub(super) async fn gets(&self, status: u16, kind: &str, object: impl Into<Value>) {
        let object: Value = object.into();
        let response = self.send(kind, object.clone()).await;
        assert_eq!(
            response.status, status,
            "{}: {kind} {object}: {}",
            self.id, response.text
        );
    }

    fn suspended(&self, is_suspended: bool) -> Value {
        let mut document = self.document();
        document["suspended"] = is_suspended.into();
        document
    }

    pub(super) fn with_key(&self, index: usize) -> Self {
        Self {
            key: PrivateKey::for_tests(index),
            ..self.clone()
        }
    }
}

impl Site {
    /// Returns the numbers of followers, likes and comments.
    pub(super) async fn counts(&self) -> [u64; 3] {
        read(&self.cluster).await;
        let user = self.mei.get(&format!("/users/{}", self.mei.id())).await;
        let video = self.mei.get(&self.video).await;
        [
            &user["follower_count"],
            &video["like_count"],
            &video["comment_count"],
        ]
        .map(|it| it.as_u64().unwrap())
    }

    /// Returns the sorted strings at `pointer` in the video's comments.
    pub(super) async fn comments(&self, pointer: &str) -> Vec<String> {
        let mut found = self
            .mei
            .list(&format!("{}/comments", self.video), pointer)
            .await;
        found.sort();
        found
    }
}

#[tokio::test]
async fn activities_take_effect_and_are_reversed() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let actor = &*site.actor;
    let note = &*site.note;
    let mut direct = ann.reply(2, note, "secret");
    direct["to"] = actor.into();
    ann.gets(202, "Create", direct).await;
    ann.gets(202, "Follow", actor).await;
    ann.gets(202, "Like", note).await;
    ann.gets(202, "Create", ann.reply(1, note, &"长".repeat(501)))
        .await;
    assert_eq!(site.counts().await, [1, 1, 1]);
    let text = site.comments("/text").await.remove(0);
    assert!(
        text.chars().count() == 500 && text.ends_with("/notes/1"),
        "{text}"
    );

    let edited = ann.reply(1, note, "<p>a &amp; b</p>");
    site.cluster.internet.serve(&edited);
    ann.gets(202, "Update", edited["id"].clone()).await;
    assert_eq!(site.comments("/text").await, ["a & b"]);
    ann.gets(202, "Delete", edited["id"].clone()).await;
    ann.gets(202, "Undo", ann.activity("Like", note)).await;
    ann.gets(202, "Undo", ann.activity("Follow", actor)["id"].clone())
        .await;
    assert_eq!(site.counts().await, [0, 0, 0]);

    ann.gets(202, "Like", note).await;
    ann.gets(202, "Follow", actor).await;
    assert_eq!(site.counts().await, [1, 1, 0]);
    ann.gets(202, "Flag", json!([actor, note])).await;
    let ada = site
        .guest
        .register_as(&site.cluster, "ada", Role::Admin)
        .await;
    assert_eq!(
        ada.list("/moderation/reports", "/target/kind").await,
        ["video"]
    );
    ann.gets(202, "Block", actor).await;
    assert_eq!(site.counts().await[0], 0);
}

#[tokio::test]
async fn slow_irrelevant_and_repeated_activities_cost_few_entries() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let bob = site.remote("b.example", "bob");
    let note = site.note.as_str();
    let before = read(&site.cluster).await.position.index;
    for (sender, kind, object) in [
        (&ann, "Like", json!(note)),
        (&ann, "Follow", json!(site.actor)),
        (&ann, "Create", ann.reply(1, note, "hello")),
        (&ann, "Update", ann.reply(1, note, "hello")),
        (&ann, "Update", ann.document()),
        (&ann, "Flag", json!(note)),
        (&bob, "Like", json!(format!("{note}0"))),
        (&bob, "Announce", json!(format!("{note}0"))),
        (&bob, "Delete", json!(bob.id)),
        (&bob, "Create", bob.reply(1, "https://c.example/1", "hello")),
    ] {
        join_all((0..40).map(|_| sender.gets(202, kind, object.clone()))).await;
    }
    let entries = read(&site.cluster).await.position.index - before;
    println!("400 activities cost {entries} log entries");
    assert!(entries < 10, "{entries}");
    assert_eq!(site.counts().await, [1, 1, 1]);
    assert_eq!(site.cluster.internet.requests(""), 1);
}

#[tokio::test]
async fn only_the_owner_changes_an_object() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let note = &*site.note;
    let reply = ann.reply(1, note, "mine");
    let like = ann.activity("Like", note);
    ann.gets(202, "Create", reply.clone()).await;
    ann.gets(202, "Like", note).await;
    for (host, status, key_status) in [("b.example", 403, 403), ("a.example", 202, 401)] {
        let eve = site.remote(host, "eve");
        eve.gets(202, "Follow", &*site.actor).await;
        let mut forged = eve.reply(1, note, "forged");
        forged["id"] = reply["id"].clone();
        eve.gets(status, "Update", forged.clone()).await;
        eve.gets(status, "Create", forged).await;
        eve.gets(status, "Delete", reply["id"].clone()).await;
        eve.gets(status, "Delete", &*ann.id).await;
        eve.gets(status, "Undo", like["id"].clone()).await;
        eve.gets(403, "Create", ann.reply(2, note, "forged")).await;
        eve.gets(403, "Undo", like.clone()).await;
        eve.gets(403, "Update", ann.with_key(2).document()).await;
        eve.gets(403, "Delete", note).await;
        let forwarder = Remote {
            id: ann.id.clone(),
            ..eve
        };
        forwarder.gets(key_status, "Delete", &*ann.id).await;
    }
    ann.with_key(2).gets(401, "Delete", &*ann.id).await;
    assert_eq!(site.counts().await, [2, 1, 1]);
    assert_eq!(site.comments("/text").await, ["mine"]);
}

#[tokio::test]
async fn invalid_requests_get_a_reason_and_use_up_no_limit_of_the_domain() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let client = &site.guest.client;
    let flag = ann.activity("Flag", &*site.note);
    let signed = || ann.signed(ORIGIN, &flag, now_ms());
    let inbox = format!("/ap/users/{}/inbox", site.mei.id());
    for (request, status) in [
        (signed().body("{"), 400),
        (signed().body(" ".repeat((256 << 10) + 1)), 413),
        (signed().body(format!("{flag} ")), 401),
        (ann.signed(ORIGIN, &flag, now_ms() - 86_400_000), 401),
        (client.request(Method::POST, &inbox).json(&flag), 401),
    ] {
        assert!(client.send(request).await.is(status)["detail"].is_string());
    }
    assert_eq!(site.cluster.internet.requests(""), 0);
    // More than a domain may report.
    for _ in 0..40 {
        let replayed = ann.signed("https://b.example", &flag, now_ms());
        let response = client.send(replayed.header("host", "b.example")).await;
        response.problem(401, "signature_invalid", "");
    }
    ann.gets(202, "Flag", &*site.note).await;
}

#[tokio::test]
async fn forbidden_servers_are_not_contacted() {
    let site = Site::start(1).await;
    let internet = &site.cluster.internet;
    let actor = &*site.actor;
    set(&site.cluster, "federation.blocked_domains", "b.example").await;
    for host in "www.b.example yin.example 10.0.0.1 [::1] localhost a.example:22".split(' ') {
        site.remote(host, "eve").gets(403, "Follow", actor).await;
    }
    let [moved, looping, upload, relay, alias] =
        ["a", "b", "c", "d", "e"].map(|it| site.remote("a.example", it));
    for (from, to) in [(&moved.id, "https://10.0.0.1/"), (&looping.id, "b")] {
        internet.change(from, |it| {
            it.status = 302;
            it.location = Some(to.into());
        });
    }
    internet.change(&upload.id, |it| it.content_type = "application/json".into());
    let mut document = relay.document();
    document["inbox"] = "https://10.0.0.1/inbox".into();
    internet.serve(&document);
    internet.change(&alias.id, |it| {
        it.body = upload.document().to_string().into();
    });
    let mut prober = site.remote("a.example", "f");
    prober.key_id = "https://10.0.0.1/key".to_owned();
    prober.gets(403, "Follow", actor).await;
    for remote in [moved, looping, upload, relay, alias] {
        remote.gets(401, "Follow", actor).await;
    }
    for (mode, status) in [("allowlist", 403), ("off", 404)] {
        set(&site.cluster, "federation.mode", mode).await;
        site.remote("c.example", "cy")
            .gets(status, "Follow", actor)
            .await;
    }
    assert_eq!(["", "//a.example/"].map(|it| internet.requests(it)), [7, 7]);
    assert_eq!(site.counts().await, [0, 0, 0]);
}

#[tokio::test]
async fn a_changed_key_is_fetched_but_not_for_every_request() {
    let site = Site::start(1).await;
    let internet = &site.cluster.internet;
    let note = &*site.note;
    let first = site.remote("a.example", "ann");
    for status in [404, 502] {
        internet.change(&first.id, |it| it.status = status);
        join_all((0..5).map(|_| first.gets(429, "Like", note))).await;
        site.skip_seconds(10);
    }
    internet.serve(&first.document());
    first
        .gets(202, "Create", first.reply(1, note, "hello"))
        .await;

    let second = first.with_key(2);
    internet.serve(&second.document());
    second.gets(202, "Like", note).await;
    join_all((0..5).map(|_| first.gets(401, "Like", note))).await;
    let third = first.with_key(3);
    second.gets(202, "Update", third.document()).await;
    third.gets(202, "Like", note).await;
    assert_eq!(internet.requests(""), 5);

    // The account is deleted after another change of its key.
    internet.change(&first.id, |it| it.status = 410);
    first.gets(401, "Like", note).await;
    first.gets(202, "Delete", &*first.id).await;
    assert!(site.comments("/text").await.is_empty());
}

#[tokio::test]
async fn a_hanging_server_leaves_slots_to_others() {
    let site = Site::start(1).await;
    let internet = &site.cluster.internet;
    let note = &*site.note;
    for number in 0..80 {
        let eve = site.remote(&format!("s{number}.hangs.example"), "eve");
        tokio::spawn(
            eve.signed(ORIGIN, &eve.activity("Like", note), now_ms())
                .send(),
        );
    }
    wait::until("the requests to arrive", TIMEOUT, || async {
        let node = site.cluster.first();
        // On a slow machine, the first ones may time out before the last ones arrive.
        (node.load.in_flight() >= 80 || !node.app.rejections.most(1).is_empty()).then_some(())
    })
    .await;
    site.remote("a.example", "ann")
        .gets(202, "Like", note)
        .await;
    assert!(internet.requests("hangs") < 64);
}

#[tokio::test]
async fn an_undo_waits_for_the_activity_that_needs_a_key() {
    let site = Site::start(1).await;
    let ann = site.remote("hangs.example", "ann");
    let internet = &site.cluster.internet;
    let like = ann.activity("Like", &*site.note);
    let start = |activity: &Value| tokio::spawn(ann.signed(ORIGIN, activity, now_ms()).send());
    let first = start(&like);
    wait::until("the fetch", TIMEOUT, || async {
        (internet.requests("") > 0).then_some(())
    })
    .await;
    let second = start(&ann.activity("Undo", like));
    wait::until("the Undo to arrive", TIMEOUT, || async {
        (second.is_finished() || site.cluster.first().load.in_flight() == 2).then_some(())
    })
    .await;
    internet.recovered.cancel();
    first.await.unwrap().unwrap();
    assert_eq!(second.await.unwrap().unwrap().status(), 202);
    assert_eq!(site.counts().await, [0, 0, 0]);
}

#[tokio::test]
async fn slow_a_domain_has_a_limited_number_of_hosts() {
    let site = Site::start(1).await;
    for number in 0..=256 {
        let eve = site.remote(&format!("s{number}.b.example"), "eve");
        eve.gets(if number < 256 { 202 } else { 403 }, "Like", &*site.note)
            .await;
    }
    for host in ["s0.b.example", "ab.example"] {
        site.remote(host, "ann")
            .gets(202, "Like", &*site.note)
            .await;
    }
}

#[tokio::test]
async fn a_node_that_is_cut_off_does_not_drop_an_undo() {
    let site = Site::start(3).await;
    let mut ann = site.remote("a.example", "ann");
    let lagging = &site.cluster.nodes[2];
    let mut impatient = options();
    impatient.read_timeout_ms = 100;
    lagging.app.set_options(impatient).unwrap();
    site.cluster.cut(1, 3);
    site.cluster.cut(2, 3);
    deliver(&ann, "Like", &json!(site.note)).await;
    ann.client = lagging.client();
    let like = ann.activity("Like", &*site.note);
    ann.gets(503, "Undo", like.clone()).await;
    lagging.app.set_options(options()).unwrap();
    site.cluster.hub.heal();
    deliver(&ann, "Undo", &like).await;
    assert_eq!(site.counts().await, [0, 0, 0]);
}

#[tokio::test]
async fn a_members_only_site_takes_withdrawals_and_nothing_new() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let reply = ann.reply(1, &site.note, "Hello");
    ann.gets(202, "Create", reply.clone()).await;
    ann.gets(202, "Like", &*site.note).await;
    let counts = async || {
        let video = site.mei.get(&site.video).await;
        ["like_count", "comment_count"].map(|it| video[it].as_u64().unwrap())
    };
    super::members::set_access(&site.cluster, "members").await;
    ann.gets(202, "Create", ann.reply(2, &site.note, "Again"))
        .await;
    assert_eq!(counts().await, [1, 1]);
    ann.gets(202, "Delete", reply["id"].clone()).await;
    ann.gets(202, "Undo", ann.activity("Like", &*site.note))
        .await;
    assert_eq!(counts().await, [0, 0]);
}

/// Retries as a server would.
async fn deliver(from: &Remote, kind: &str, object: &Value) {
    wait::until(kind, wait::TIMEOUT, || async {
        (from.send(kind, object.clone()).await.status == 202).then_some(())
    })
    .await;
}

#[tokio::test]
async fn the_word_filter_applies() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "spam");
    let mut options = options();
    options.words.list = Some("spam".to_owned());
    for (number, action) in [(1, WordAction::Mask), (2, WordAction::Reject)] {
        options.words.comments = action;
        site.cluster
            .first()
            .app
            .set_options(options.clone())
            .unwrap();
        ann.gets(
            202,
            "Create",
            ann.reply(number, &site.note, "a s<b>p</b>&#97;m"),
        )
        .await;
    }
    ann.gets(202, "Update", ann.reply(1, &site.note, "more spam"))
        .await;
    assert_eq!(site.comments("/text").await, ["a ****"]);
    assert_eq!(site.comments("/author/name").await, ["***@a.example"]);
}

#[tokio::test]
async fn unannounced_deletions_and_edits_are_found_unless_federation_is_off() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let internet = &site.cluster.internet;
    for status in [200_u16, 401, 404, 410, 503] {
        let mut reply = ann.reply(status.into(), &site.note, &status.to_string());
        ann.gets(202, "Create", reply.clone()).await;
        reply["content"] = "edited".into();
        internet.serve(&reply);
        internet.change(reply["id"].as_str().unwrap(), |it| it.status = status);
    }
    set(&site.cluster, "erasure.deadline_s", "10").await;
    site.skip_seconds(3);
    let mut refetcher = api::federation::refetch::job(&site.cluster.first().app);
    for (mode, requests) in [("off", 0), ("allowlist", 0), ("open", 6)] {
        set(&site.cluster, "federation.mode", mode).await;
        assert_eq!(refetcher.work().await.unwrap(), Progress::Done);
        assert_eq!(internet.requests("/notes/"), requests);
        site.skip_seconds(3);
    }
    assert_eq!(site.comments("/text").await, ["401", "503", "edited"]);
}

#[tokio::test]
async fn checks_outlast_an_outage_and_find_unannounced_suspensions() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let internet = &site.cluster.internet;
    let reply = ann.reply(1, &site.note, "hello");
    internet.serve(&reply);
    ann.gets(202, "Create", reply.clone()).await;
    let mut refetcher = api::federation::refetch::job(&site.cluster.first().app);
    let steps = [
        (404, 404, false, 1),
        (404, 404, false, 1),
        (403, 200, true, 0),
        (404, 200, true, 0),
        (200, 200, false, 1),
        (404, 410, false, 0),
    ];
    for (step, (note, author, is_suspended, shown)) in steps.into_iter().enumerate() {
        internet.serve(&ann.suspended(is_suspended));
        internet.change(&ann.id, |it| it.status = author);
        internet.change(reply["id"].as_str().unwrap(), |it| it.status = note);
        site.skip_seconds(5);
        set(
            &site.cluster,
            "erasure.deadline_s",
            &(10 + step).to_string(),
        )
        .await;
        refetcher.work().await.unwrap();
        assert_eq!(site.comments("/text").await.len(), shown, "{step}");
    }
}

#[tokio::test]
async fn a_slow_server_gets_a_limited_number_of_checks() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let internet = &site.cluster.internet;
    for number in 0..30 {
        let reply = ann.reply(number, &site.note, &number.to_string());
        internet.change(reply["id"].as_str().unwrap(), |it| it.status = 410);
        ann.gets(202, "Create", reply).await;
    }
    site.skip_seconds(3);
    set(&site.cluster, "erasure.deadline_s", "10").await;
    let mut refetcher = api::federation::refetch::job(&site.cluster.first().app);
    let mut step = refetcher.work();
    // Two seconds pass during each request.
    let slowed = std::future::poll_fn(|context| {
        let before = internet.requests("");
        let result = step.as_mut().poll(context);
        site.skip_seconds(2 * u64::from(internet.requests("") > before));
        result
    });
    assert_eq!(slowed.await.unwrap(), Progress::Done);
    let fetched = internet.requests("/notes/") as u64;
    assert!((16..24).contains(&fetched), "{fetched}");
    assert_eq!(site.counts().await, [0, 0, 30 - fetched]);
}

#[tokio::test]
async fn only_listed_keys_count_and_alternating_them_costs_no_entries() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let internet = &site.cluster.internet;
    // All three key documents name `ann` as their owner.
    let [first, second, unlisted] = [1, 2, 3].map(|index| {
        let mut signer = ann.with_key(index);
        signer.key_id = format!("https://a.example/keys/{index}");
        internet.serve(&signer.document()["publicKey"]);
        signer
    });
    let mut document = ann.document();
    document["publicKey"] = json!([first.key_id, second.key_id]);
    internet.serve(&document);
    unlisted.gets(401, "Like", &*site.note).await;
    let before = read(&site.cluster).await.position.index;
    for signer in [&first, &second].repeat(5) {
        signer.gets(202, "Like", &*site.note).await;
    }
    assert!(read(&site.cluster).await.position.index - before < 5);
    assert_eq!(site.counts().await, [0, 1, 0]);
}

#[tokio::test]
async fn a_hanging_server_causes_no_server_error() {
    let site = Site::start(1).await;
    let mut options = options();
    // The inbox gives up a tenth earlier, and that margin must outlast a pause of this process.
    options.request_timeout_ms = 5_000;
    site.cluster.first().app.set_options(options).unwrap();
    let eve = site.remote("hangs.example", "eve");
    eve.gets(429, "Like", &*site.note).await;
}

#[tokio::test]
async fn remote_accounts_are_marked_and_work_in_douyin() {
    let site = Site::start(1).await;
    let ann = site.remote("a.example", "ann");
    let mei = &site.mei;
    let reply = ann.reply(1, &site.note, "@mei@other.example");
    ann.gets(202, "Create", reply.clone()).await;
    let comment = &mei.get(&format!("{}/comments", site.video)).await["items"][0];
    assert_eq!(comment["remote_url"], reply["id"]);
    assert_eq!(comment["mentions"], json!([]));
    assert_eq!(comment["author"]["remote_url"], ann.id);
    let id = comment["author"]["id"].as_str().unwrap().parse().unwrap();
    let client = &mei.client;
    let user = mei.user.as_ref().unwrap();
    assert!(
        mei.douyin(&format!("user/?user_id={id}"))
            .await
            .contains("ann@a.example")
    );
    assert_eq!(
        client.get(&format!("/static/avatar/{id}.png")).await.status,
        200
    );
    client.follow(user, id, 1).await.rejected(3001);
    client.send_message(user, id, "hi").await.rejected(3022);
}

/// The run of hidden comments is long enough to be cached as a gap, and its first comment stays hidden.
#[tokio::test]
async fn lifting_a_block_or_a_suspension_shows_all_comments() {
    let site = Site::start(1).await;
    for (host, count) in [("a.example", 44), ("b.example", 1)] {
        let ann = site.remote(host, "ann");
        for number in 0..count {
            ann.gets(202, "Create", ann.reply(number, &site.note, "hi"))
                .await;
        }
    }
    let ann = site.remote("a.example", "ann");
    for (domains, is_suspended, limit, count) in [
        (Some("example"), false, 1, 0),
        (Some("b.example"), false, 50, 44),
        (None, true, 1, 0),
        (None, false, 50, 44),
    ] {
        match domains {
            Some(domains) => set(&site.cluster, "federation.blocked_domains", domains).await,
            None => ann.gets(202, "Update", ann.suspended(is_suspended)).await,
        }
        for _ in 0..2 {
            let page = site
                .mei
                .get(&format!("{}/comments?limit={limit}", site.video))
                .await;
            assert_eq!(page["items"].as_array().unwrap().len(), count);
        }
    }
}
