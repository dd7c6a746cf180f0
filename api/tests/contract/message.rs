//! Chat.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use model::time::Timestamp;
use raft::clock::Clock;
use tokio::task::JoinHandle;

use crate::support::client::User;
use crate::support::node::{Cluster, Node, options};

fn contents(messages: &[serde_json::Value]) -> Vec<&str> {
    messages
        .iter()
        .map(|message| message["content"].as_str().unwrap())
        .collect()
}

#[tokio::test]
async fn a_chat_is_ascending_and_a_poll_brings_only_what_came_in() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    client.send_message(&anna, berta.id, "one").await.ok();
    client.send_message(&berta, anna.id, "two").await.ok();
    client.send_message(&anna, berta.id, "three").await.ok();
    let all = client.chat(&anna, berta.id, "").await;
    assert_eq!(contents(&all), ["one", "two", "three"]);
    assert_eq!(all, client.chat(&berta, anna.id, "0").await);
    let times: Vec<_> = all
        .iter()
        .map(|message| message["create_time"].as_u64().unwrap())
        .collect();
    assert!(times.is_sorted_by(|left, right| left < right), "{times:?}");
    assert_eq!(all[1]["from_user_id"], berta.id);
    assert_eq!(all[1]["to_user_id"], anna.id);

    let after = |index: usize| times[index].to_string();
    assert_eq!(
        contents(&client.chat(&anna, berta.id, &after(0)).await),
        ["two"]
    );
    assert!(client.chat(&anna, berta.id, &after(1)).await.is_empty());
    assert_eq!(
        contents(&client.chat(&berta, anna.id, &after(0)).await),
        ["three"]
    );
    assert_eq!(
        contents(
            &client
                .chat(&berta, anna.id, &format!("{}.0", times[0]))
                .await
        ),
        ["three"]
    );
    // A time in seconds means the end of that second.
    assert!(
        client
            .chat(&berta, anna.id, &(times[2] / 1_000).to_string())
            .await
            .is_empty()
    );
    for none in ["-5", "soon", "%ff"] {
        assert_eq!(client.chat(&anna, berta.id, none).await.len(), 3, "{none}");
    }
}

/// Milliseconds since 1970, which only the test advances.
struct ManualClock(AtomicU64);

impl Clock for ManualClock {
    fn now(&self) -> Timestamp {
        Timestamp(self.0.load(Ordering::Relaxed))
    }

    fn since_boot(&self) -> Duration {
        Duration::from_millis(self.now().0)
    }
}

/// A client that cuts off the milliseconds cannot tell which messages of a second it has.
#[tokio::test]
async fn a_poll_in_seconds_brings_each_message_once() {
    const COUNT: usize = 30;
    let mut after = 1_800_000_000;
    let clock = Arc::new(ManualClock(AtomicU64::new((after + 1) * 1_000)));
    let advance = |ms| clock.0.fetch_add(ms, Ordering::Relaxed);
    let cluster = Cluster::with_clock(clock.clone()).await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let mut seen = Vec::new();
    for number in 0..2 * COUNT {
        if number < COUNT {
            client
                .send_message(&anna, berta.id, &number.to_string())
                .await
                .ok();
        }
        advance(70);
        let page = client.chat(&berta, anna.id, &after.to_string()).await;
        if let Some(last) = page.last() {
            after = last["create_time"].as_u64().unwrap() / 1_000;
        }
        seen.extend(contents(&page).into_iter().map(str::to_owned));
    }
    let sent: Vec<_> = (0..COUNT).map(|number| number.to_string()).collect();
    assert_eq!(seen, sent);

    // A poll that waits gets the message when its second has ended, and not when its time is up.
    let poll = waiting_poll(cluster.first(), &berta, anna.id, after, LONG_MS);
    until_in_flight(cluster.first(), 1).await;
    client.send_message(&anna, berta.id, "last").await.ok();
    advance(2_000);
    assert_eq!(contents(&got(poll).await), ["last"]);
}

#[tokio::test]
async fn a_message_may_have_several_lines() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    client
        .send_message(&anna, berta.id, "one\r\ntwo\n")
        .await
        .ok();
    let got = client.chat(&berta, anna.id, "").await;
    assert_eq!(contents(&got), ["one\ntwo\n"]);
    for nothing in ["\r\n", "  ", "\u{200b}"] {
        client
            .send_message(&anna, berta.id, nothing)
            .await
            .rejected(1004);
    }
}

#[tokio::test]
async fn polls_skip_nothing_when_they_are_capped() {
    let mut options = options();
    options.chat_messages_max = 60;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    for number in 0..150 {
        client
            .send_message(&anna, berta.id, &number.to_string())
            .await
            .ok();
    }
    let latest = client.chat(&berta, anna.id, "").await;
    assert_eq!(latest.len(), 60);
    assert_eq!(latest[59]["content"], "149");
    let mut seen = Vec::new();
    let mut after = "1".to_owned();
    loop {
        let page = client.chat(&berta, anna.id, &after).await;
        let Some(last) = page.last() else { break };
        assert!(page.len() <= 60);
        after = last["create_time"].to_string();
        seen.extend(contents(&page).into_iter().map(str::to_owned));
    }
    assert_eq!(
        seen,
        (0..150)
            .map(|number| number.to_string())
            .collect::<Vec<_>>()
    );
}

#[tokio::test]
async fn a_cursor_leads_back_to_the_first_message() {
    let mut options = options();
    options.chat_messages_max = 60;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let sent: Vec<_> = (0..125).map(|number| number.to_string()).collect();
    for (text, (from, to)) in sent
        .iter()
        .zip([(&anna, &berta), (&berta, &anna)].iter().cycle())
    {
        client.send_message(from, to.id, text).await.ok();
    }
    for (more, size) in [("", 60), ("&limit=7&wait_ms=60000", 7)] {
        let mut seen = client.chat(&anna, berta.id, more).await;
        for _ in 0..=sent.len() / size {
            let older = format!("{more}&cursor={}", seen[0]["id"]);
            let page = client.chat(&anna, berta.id, &older).await;
            assert_eq!(page.len(), size.min(sent.len() - seen.len()));
            seen.splice(..0, page);
        }
        assert_eq!(contents(&seen), sent);
    }
    let token = &anna.token;
    let peer = berta.id;
    let both =
        format!("/douyin/message/chat/?token={token}&to_user_id={peer}&pre_msg_time=1&cursor=1");
    assert_eq!(client.get(&both).await.code(), 1003);
}

#[tokio::test]
async fn a_poll_may_include_ones_own() {
    let mut options = options();
    options.chat_poll_includes_own = true;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    client.send_message(&anna, berta.id, "one").await.ok();
    assert_eq!(client.chat(&anna, berta.id, "1").await.len(), 1);
}

#[tokio::test]
async fn messages_have_limits() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    client
        .send_message(&anna, berta.id, &"字".repeat(500))
        .await
        .ok();
    client
        .send_message(&anna, berta.id, &"字".repeat(501))
        .await
        .rejected(1004);
    client
        .send_message(&anna, berta.id, "")
        .await
        .rejected(1001);
    client
        .send_message(&anna, berta.id, "a\u{1b}[0m")
        .await
        .rejected(1004);
    client
        .send_message(&anna, anna.id, "x")
        .await
        .rejected(3006);
    client.send_message(&anna, 4_711, "x").await.rejected(3001);
    let path = format!(
        "/douyin/message/action/?token={}&to_user_id={}&content=x&action_type=2",
        anna.token, berta.id
    );
    client.post(&path).await.rejected(1005);
    client
        .get(&format!("/douyin/message/chat/?to_user_id={}", berta.id))
        .await
        .rejected(2001);
    client
        .get(&format!(
            "/douyin/message/chat/?to_user_id=4711&token={}",
            anna.token
        ))
        .await
        .rejected(3001);
}

#[tokio::test]
async fn a_cluster_may_want_friendship_first() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let change = model::cluster::setting::ChangeSettings::one("chat.friends_only", "true", 0);
    cluster.propose(change.into()).await;
    client
        .send_message(&anna, berta.id, "x")
        .await
        .rejected(3007);
    client.follow(&anna, berta.id, 1).await.ok();
    client.follow(&berta, anna.id, 1).await.ok();
    client.send_message(&anna, berta.id, "x").await.ok();
}

/// Starts a poll in the background that waits for messages after a time.
fn waiting_poll(
    node: &Node,
    user: &User,
    other: u64,
    after: u64,
    wait_ms: u64,
) -> JoinHandle<Vec<serde_json::Value>> {
    let client = node.client();
    let user = user.clone();
    let after = format!("{after}&wait_ms={wait_ms}");
    tokio::spawn(async move { client.chat(&user, other, &after).await })
}

async fn got(poll: JoinHandle<Vec<serde_json::Value>>) -> Vec<serde_json::Value> {
    tokio::time::timeout(SOON, poll).await.unwrap().unwrap()
}

/// Waits until `count` requests are in flight. Only a waiting poll stays in flight, and it is no load.
async fn until_in_flight(node: &Node, count: u64) {
    let reached = async {
        while node.load.in_flight() != count || api::LoadMeter::default().measure(&node.load) > 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(SOON, reached).await.unwrap();
}

/// Longer than any test.
const LONG_MS: u64 = 20_000;
const SOON: Duration = Duration::from_secs(10);

#[tokio::test]
async fn a_waiting_poll_is_served_when_a_message_arrives_on_its_node() {
    let cluster = Cluster::with(3, options()).await;
    let client = cluster.client();
    let far = &cluster.nodes[2];
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let carla = client.register("carla").await;
    let mut after = 1;
    for round in 0..20 {
        let poll = waiting_poll(far, &berta, anna.id, after, LONG_MS);
        // Half of the messages come while the poll waits, the others possibly while it still reads.
        if round % 2 == 0 {
            until_in_flight(far, 1).await;
        }
        client
            .send_message(&carla, berta.id, "not for this one")
            .await
            .ok();
        let text = format!("hello {round}");
        client.send_message(&anna, berta.id, &text).await.ok();
        let got = got(poll).await;
        assert_eq!(contents(&got), [text]);
        after = got[0]["create_time"].as_u64().unwrap();
    }
}

#[tokio::test]
async fn a_waiting_poll_ends_with_its_time_and_with_its_node() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let node = cluster.first();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    assert!(
        got(waiting_poll(node, &anna, berta.id, 1, 30))
            .await
            .is_empty()
    );
    let path = format!("/douyin/message/chat/?token={}&to_user_id=", anna.token);
    client
        .get(&format!("{path}{}&wait_ms=soon", berta.id))
        .await
        .rejected(1003);
    client
        .get(&format!("{path}99&wait_ms=9"))
        .await
        .rejected(3001);
    // A waiting poll ends when its node drains. A message that is already there is returned at
    // once.
    let poll = waiting_poll(node, &anna, berta.id, 1, LONG_MS);
    until_in_flight(node, 1).await;
    node.draining.send_replace(true);
    assert!(got(poll).await.is_empty());
    client.send_message(&berta, anna.id, "one").await.ok();
    let poll = waiting_poll(node, &anna, berta.id, 1, LONG_MS);
    assert_eq!(contents(&got(poll).await), ["one"]);
}

#[tokio::test]
async fn a_waiting_poll_gets_no_message_after_its_session_has_ended() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let path = format!(
        "/douyin/message/chat/?token={}&to_user_id={}&pre_msg_time=1&wait_ms={LONG_MS}",
        anna.token, berta.id
    );
    let log_out_and_send = async {
        until_in_flight(cluster.first(), 1).await;
        let logout = client.request(reqwest::Method::DELETE, "/v1/me/sessions/current");
        let logout = client.send(logout.bearer_auth(&anna.token)).await;
        assert_eq!(logout.status, 204);
        client.send_message(&berta, anna.id, "private").await.ok();
    };
    let (poll, ()) = tokio::join!(client.get(&path), log_out_and_send);
    poll.rejected(2002);
}

#[tokio::test]
async fn waiting_polls_are_bounded_and_freed_on_disconnect() {
    let mut options = options();
    options.chat_waiting_max = 1;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let node = cluster.first();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    for _ in 0..3 {
        let first = waiting_poll(node, &anna, berta.id, 1, LONG_MS);
        // The second poll to arrive is served at once; it may be either.
        let second = waiting_poll(node, &berta, anna.id, 1, LONG_MS);
        let either = futures_util::future::select(first, second);
        let either = tokio::time::timeout(SOON, either).await.unwrap();
        let (done, waits) = either.into_inner();
        assert!(done.unwrap().is_empty());
        until_in_flight(node, 1).await;
        waits.abort();
        until_in_flight(node, 0).await;
    }
}

#[tokio::test]
async fn a_poll_waits_no_longer_than_a_request_may_take() {
    let mut options = options();
    options.request_timeout_ms = options.read_timeout_ms + 100;
    let cluster = Cluster::with(1, options).await;
    let anna = cluster.client().register("anna").await;
    let berta = cluster.client().register("berta").await;
    let poll = waiting_poll(cluster.first(), &anna, berta.id, 1, LONG_MS);
    assert!(got(poll).await.is_empty());
}
