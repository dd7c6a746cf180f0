//! Notifications, shared videos, read marks, and the event stream.
use model::privacy::visibility::Role;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Api, id, start};
use crate::support::node::{Node, TIMEOUT};

/// A client of `GET /v1/events`.
pub(super) struct Events {
    response: reqwest::Response,
    buffer: Vec<u8>,
    pub(super) last_id: String,
}

impl Api {
    pub(super) fn at(&self, node: &Node) -> Self {
        let client = node.client();
        let user = self.user.clone();
        Self { client, user }
    }

    /// Opens a stream, and checks its first event.
    pub(super) async fn events(&self, last_id: &str, first: &str) -> Events {
        let request = self.request("GET /events").header("last-event-id", last_id);
        let request = request.header("accept-encoding", "gzip");
        let response = request.send().await.unwrap();
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        let (buffer, last_id) = Default::default();
        let mut events = Events {
            response,
            buffer,
            last_id,
        };
        assert_eq!(events.any().await.unwrap()["kind"], first);
        events
    }

    /// Returns the current position of the event stream.
    pub(super) async fn event_id(&self) -> String {
        self.events("", "ping").await.last_id
    }

    /// Returns the events after `last_id`, up to a notification that `other` causes now.
    pub(super) async fn replay(&self, last_id: &str, other: &Api) -> String {
        other.put(format!("/users/{}/follow", self.id())).await;
        let mut events = self.events(last_id, "ping").await;
        let mut text = String::new();
        loop {
            let event = events.any().await.unwrap();
            if event["notification"]["kind"] == "follow" {
                self.call("PUT /notifications/read").await.is(204);
                return text;
            }
            text += &event.to_string();
        }
    }

    async fn put(&self, path: String) {
        self.call(&format!("PUT {path}")).await.is(204);
    }

    async fn send_message(&self, to: &Api, body: Value) -> Value {
        let route = format!("POST /conversations/{}/messages", to.id());
        self.send(&route, body).await.is(201)
    }
}

impl Events {
    /// Returns the next event. At the end of the stream, returns whether it was aborted.
    pub(super) async fn any(&mut self) -> Result<Value, bool> {
        loop {
            if let Some(end) = self.buffer.windows(2).position(|it| it == b"\n\n") {
                let text = String::from_utf8(self.buffer.drain(..end + 2).collect()).unwrap();
                let lines: Vec<_> = text.lines().filter_map(|it| it.split_once(": ")).collect();
                let [("event", kind), ("data", data), ("id", id)] = lines[..] else {
                    panic!("{text}");
                };
                let data: Value = serde_json::from_str(data).unwrap();
                assert_eq!(data["kind"], kind);
                id.clone_into(&mut self.last_id);
                return Ok(data);
            }
            let chunk = timeout(TIMEOUT, self.response.chunk()).await.unwrap();
            self.buffer.extend(chunk.map_err(|_| true)?.ok_or(false)?);
        }
    }

    /// Skips to the next event of a kind, or to the end of the stream.
    pub(super) async fn until(&mut self, kind: &str) -> Result<Value, bool> {
        let deadline = Instant::now() + 2 * TIMEOUT;
        loop {
            let event = timeout_at(deadline, self.any()).await.expect(kind)?;
            if event["kind"] == kind {
                return Ok(event);
            }
        }
    }

    /// Returns the member of the next event of a kind that has its name.
    async fn next(&mut self, kind: &str) -> Value {
        self.until(kind).await.unwrap()[kind].take()
    }
}

#[tokio::test]
async fn notifications_are_listed_streamed_and_read_on_all_devices() {
    let (cluster, guest) = start(2).await;
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    let video = ann.publish("one").await;
    let mut phone = ann.at(&cluster.nodes[1]).events("", "ping").await;
    let counts = |notifications| json!({"notifications": notifications, "messages": 0, "request_messages": 0});
    assert_eq!(phone.next("unread").await, counts(0));

    bob.put(format!("{video}/like")).await;
    let first = phone.next("notification").await;
    assert_eq!(phone.next("unread").await, counts(1));
    let cat = guest.register("cat").await;
    cat.put(format!("{video}/like")).await;
    let like = phone.next("notification").await;
    let seen = json!([like["id"], like["actor"]["name"], like["actor_count"]]);
    assert_eq!(seen, json!([first["id"], "cat", 2]));
    let comment = format!("POST {video}/comments");
    bob.send(&comment, json!({"text": "nice"})).await.is(201);
    assert_eq!(phone.next("notification").await["comment"]["text"], "nice");
    assert_eq!(phone.next("unread").await, counts(2));

    let mark = json!({"up_to": id(&like)});
    ann.send("PUT /notifications/read", mark).await.is(204);
    assert_eq!(phone.next("unread").await, counts(1));
    let off = json!({"follows": false});
    let changed = ann.send("PATCH /me/notification-preferences", off).await;
    let stored = ann.get("/me/notification-preferences").await;
    assert!(changed.is(200) == stored && stored["follows"] == false && stored["likes"] == true);
    bob.put(format!("/users/{}/follow", ann.id())).await;
    let kinds = ann.list("/notifications", "/kind").await;
    assert_eq!(kinds, ["comment", "like"]);
    assert_eq!(ann.get("/me/unread").await, counts(1));
    ann.put(format!("/users/{}/mute", bob.id())).await;
    assert_eq!(phone.next("unread").await, counts(0));
}

#[tokio::test]
async fn a_shared_video_is_shown_while_it_is_visible_and_the_sender_sees_the_read_mark() {
    let (_cluster, guest) = start(1).await;
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    let edit = format!("PATCH {}", ann.publish("one").await);
    let audience = |name| json!({"audience": name});
    let video = ann.send(&edit, audience("unlisted")).await.is(200);
    let mut anns = ann.events("", "ping").await;
    let mut bobs = bob.events("", "ping").await;
    let sent = ann
        .send_message(&bob, json!({"video_id": id(&video)}))
        .await;
    assert_eq!(anns.until("message").await.unwrap()["user_id"], bob.id());
    assert_eq!(bobs.next("message").await["video"]["title"], "one");
    assert_eq!(bobs.next("unread").await["messages"], 1);
    let user = bob.user.as_ref().unwrap();
    let peer = ann.id().parse().unwrap();
    let douyin = bob.client.chat(user, peer, "0").await;
    assert_eq!(douyin[0]["content"], "[video]");

    let chat = format!("/conversations/{}/messages", bob.id());
    assert_eq!(ann.get(&chat).await.get("peer_read_up_to"), None);
    let before = anns.last_id.clone();
    bob.put(format!("/conversations/{peer}/read")).await;
    let read = json!({"kind": "read", "user_id": bob.id(), "up_to": id(&sent)});
    for mut events in [anns, ann.events(&before, "ping").await] {
        assert_eq!(events.until("read").await.unwrap(), read);
    }
    assert_eq!(ann.get(&chat).await["peer_read_up_to"], id(&sent));

    ann.send(&edit, audience("private")).await.is(200);
    let last = &bob.get("/conversations").await["items"][0]["last_message"];
    assert_eq!((last.get("video"), &last["video_id"]), (None, &video["id"]));
}

#[tokio::test]
async fn a_mention_that_is_edited_away_no_longer_notifies() {
    let (_cluster, guest) = start(1).await;
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    let video = bob.publish("@ann").await;
    let comment = bob
        .send(&format!("POST {video}/comments"), json!({"text": "@ann"}))
        .await
        .is(201);
    let comment = format!("{video}/comments/{}", id(&comment));
    for (path, change, count) in [
        (&comment, json!({"text": "hello @Ann"}), 2),
        (&comment, json!({"text": "hello @anna"}), 1),
        (&video, json!({"title": "t", "description": "@ann"}), 1),
        (&video, json!({"description": ""}), 0),
        (&comment, json!({"text": "@ann again"}), 1),
    ] {
        bob.send(&format!("PATCH {path}"), change).await.is(200);
        assert_eq!(ann.list("/notifications", "/kind").await.len(), count);
        assert_eq!(ann.get("/me/unread").await["notifications"], count);
    }
}

#[tokio::test]
async fn other_devices_learn_that_a_conversation_has_moved() {
    let (_cluster, guest) = start(1).await;
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    bob.send_message(&ann, json!({"text": "hi"})).await;
    // No unread count changes from here on.
    ann.put(format!("/conversations/{}/read", bob.id())).await;
    let mut phone = ann.events("", "ping").await;
    for (route, folder) in [
        (
            format!("DELETE /me/message-requests/{}", bob.id()),
            "declined",
        ),
        (format!("PUT /users/{}/follow", bob.id()), "accepted"),
    ] {
        ann.run(route).await;
        let moved = json!({"kind": "folder", "user_id": bob.id(), "folder": folder});
        assert_eq!(phone.until("folder").await, Ok(moved));
    }
}

#[tokio::test]
async fn a_notice_names_its_decision() {
    let (cluster, guest) = start(1).await;
    let ann = guest.register_as(&cluster, "ann", Role::Admin).await;
    assert_eq!(
        ann.list("/notifications", "/action_kind").await,
        ["set_role"]
    );
    assert_eq!(ann.list("/notifications", "/role").await, ["admin"]);
}

#[tokio::test]
async fn a_mention_ends_at_a_change_of_script() {
    let (_cluster, guest) = start(1).await;
    let mina = guest.register("mina").await;
    let bob = guest.register("bob").await;
    let video = bob.publish("@mina快来看").await;
    assert_eq!(guest.get(&video).await["mentions"], json!(["mina"]));
    assert_eq!(mina.list("/notifications", "/kind").await, ["mention"]);
}

#[tokio::test]
async fn slow_a_stream_resumes_after_every_event_at_any_node() {
    let (cluster, guest) = start(3).await;
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    let cat = guest.register("cat").await;
    let video = bob.publish("one").await;
    let mut last_id = ann.events("", "ping").await.last_id;
    let mut expected = Vec::new();
    // More than one batch, in two conversations and both directions.
    for (from, to) in [(&bob, &ann), (&cat, &ann), (&ann, &bob)].repeat(12) {
        expected.push(from.send_message(to, json!({"text": "hi"})).await["id"].take());
    }
    let route = format!("POST {video}/comments");
    for text in ["@ann 1", "@ann 2", "@ann 3"] {
        cat.send(&route, json!({"text": text})).await.is(201);
        ann.call("PUT /notifications/read").await.is(204);
    }
    let mut whole = ann.events(&last_id, "ping").await;
    for id in &expected {
        assert_eq!(whole.next("message").await["id"], *id);
    }

    let mut messages = Vec::new();
    let mut comments = Vec::new();
    for node in cluster.nodes.iter().cycle().take(expected.len() + 3) {
        let mut events = ann.at(node).events(&last_id, "ping").await;
        let event = events.any().await.unwrap();
        messages.extend(event.pointer("/message/id").cloned());
        comments.extend(event.pointer("/notification/comment/text").cloned());
        last_id = events.last_id;
    }
    assert_eq!(messages, expected);
    assert_eq!(comments, ["@ann 1", "@ann 2", "@ann 3"]);

    // Another timeline, and the future of this one.
    for lost in ["2.0000000a-0-0", "1-0-99999"] {
        let mut events = ann.events(lost, "reset").await;
        assert_eq!(events.any().await.unwrap()["kind"], "unread");
    }
    // The oldest of these notifications are no longer stored.
    for number in 0..=model::social::notification::STORED_MAX {
        let text = json!({"text": format!("@ann {number}!")});
        bob.send(&route, text).await.is(201);
        ann.call("PUT /notifications/read").await.is(204);
    }
    let mut late = ann.events(&last_id, "ping").await;
    assert_eq!(late.any().await.unwrap()["kind"], "reset");
}

#[tokio::test]
async fn slow_a_stream_ends_with_its_session_at_a_drain_and_in_a_partition() {
    let (mut cluster, guest) = start(3).await;
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    let mut revoked = ann.events("", "ping").await;
    ann.call("DELETE /me/sessions/current").await.is(204);
    bob.send_message(&ann, json!({"text": "secret"})).await;
    assert_eq!(revoked.until("message").await, Err(false));

    let mut isolated = bob.at(&cluster.nodes[2]).events("", "ping").await;
    cluster.cut(1, 3);
    cluster.cut(2, 3);
    let mut open = Vec::new();
    for _ in 0..32 {
        open.push(bob.events("", "ping").await);
    }
    assert_eq!(cluster.first().load.in_flight(), 0);
    bob.call("GET /events")
        .await
        .problem(429, "rate_limited", "");
    cluster.first().draining.send_replace(true);
    for mut events in open {
        assert_eq!(events.until("message").await, Err(true));
    }
    // A client that a proxy keeps sending to a draining node still gets its events.
    let mut late = bob.events("1-0-0", "ping").await;
    assert_eq!(late.next("message").await["text"], "secret");
    cluster.nodes[0].stop().await.unwrap().unwrap();
    assert_eq!(isolated.until("message").await, Err(true));
}

#[tokio::test]
async fn a_backlog_is_sent_in_batches_that_begin_small_and_grow() {
    let (cluster, guest) = start(1).await;
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    let last_id = ann.event_id().await;
    let text = "😀".repeat(500);
    for _ in 0..80 {
        bob.send_message(&ann, json!({"text": text})).await;
    }
    let mut socket = TcpStream::connect(cluster.first().address).await.unwrap();
    let token = &ann.user.as_ref().unwrap().token;
    let head =
        format!("GET /v1/events?after={last_id} HTTP/1.1\r\nAuthorization: Bearer {token}\r\n\r\n");
    socket.write_all(head.as_bytes()).await.unwrap();

    // Each batch is a chunk, which begins with its size. The unread counts follow the last message.
    let mut received = Vec::new();
    while !received.windows(13).any(|it| it == b"event: unread") {
        let read = timeout(TIMEOUT, socket.read_buf(&mut received)).await;
        assert_ne!(read.unwrap().unwrap(), 0);
    }
    let received = String::from_utf8_lossy(&received);
    assert_eq!(received.matches(&text).count(), 80);
    let sizes = received
        .split("\r\n")
        .map(|it| usize::from_str_radix(it, 16));
    let sizes = Vec::from_iter(sizes.flatten());
    assert!(sizes[..3].iter().all(|it| *it < 20_000), "{sizes:?}");
    assert!(sizes.iter().any(|it| *it > 25_000), "{sizes:?}");
}

#[tokio::test]
async fn slow_a_client_that_does_not_read_is_disconnected() {
    let (cluster, guest) = start(1).await;
    let ann = guest.register("ann").await;
    let bob = guest.register("bob").await;
    let connect = async |last_id: &str, buffer_bytes| {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(buffer_bytes).unwrap();
        let mut socket = socket.connect(cluster.first().address).await.unwrap();
        let token = &ann.user.as_ref().unwrap().token;
        let request = format!("GET /v1/events?after={last_id} HTTP/1.1");
        let head = format!("{request}\r\nAuthorization: Bearer {token}\r\n\r\n");
        socket.write_all(head.as_bytes()).await.unwrap();
        socket
    };
    let last_id = ann.event_id().await;
    let mut sockets = vec![connect(&last_id, 4_096).await];
    for _ in 0..200 {
        bob.send_message(&ann, json!({"text": "😀".repeat(500)}))
            .await;
    }
    // These get full batches. Their buffers differ, so the server is left with different parts of the last one.
    for kilobytes in 2..20 {
        sockets.push(connect(&last_id, kilobytes << 10).await);
    }
    // Writing to a closed connection fails, even though its data is still unread.
    let mut ticks = tokio::time::interval(TIMEOUT / 100);
    let deadline = Instant::now() + 2 * TIMEOUT;
    for mut socket in sockets {
        while socket.write_all(b"\r\n").await.is_ok() {
            assert!(ticks.tick().await < deadline, "it is still open");
        }
    }
}
