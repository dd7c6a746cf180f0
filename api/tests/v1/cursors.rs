//! Property: a cursor neither skips nor repeats an item whose sort key is unchanged, while the list changes and
//! successive pages come from different nodes, one of which lags. `YIN_SEED` repeats the choices of a run.
use std::collections::BTreeSet;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use transport::memory::Link;
use transport::network::PeerId;

use super::{Api, id, start};

/// The kind of a list's items, which determines how the list can change.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Video,
    Like,
    Follower,
    Followed,
    Comment,
    Reply,
    Conversation,
    Message,
    Session,
}

/// Every route with a cursor, below `/v1`.
const LISTS: [(&str, Kind); 12] = [
    ("/search/videos?q=clip", Kind::Video),
    ("/feeds/latest", Kind::Video),
    ("/users/{id}/videos", Kind::Video),
    ("/users/{id}/likes", Kind::Like),
    ("/users/{id}/followers", Kind::Follower),
    ("/users/{id}/following", Kind::Followed),
    ("/videos/{id}/comments", Kind::Comment),
    ("/videos/{id}/comments/{comment_id}/replies", Kind::Reply),
    ("/conversations", Kind::Conversation),
    ("/conversations/{user_id}/messages", Kind::Message),
    ("/conversations/{user_id}/messages?after=0", Kind::Message),
    ("/me/sessions", Kind::Session),
];
/// Lists whose items never move. `lists_with_fixed_keys_are_paged_completely` walks them.
const FIXED: [&str; 11] = [
    "/moderation/users",
    "/moderation/users/{id}/comments",
    "/notifications",
    "/me/blocks",
    "/me/mutes",
    "/me/follow-requests",
    "/me/reports",
    "/me/actions",
    "/moderation/reports",
    "/moderation/actions",
    "/invites",
];
/// Lists that `discovery.rs` walks.
const DISCOVERY: [&str; 4] = [
    "/feeds/for-you",
    "/feeds/trending",
    "/feeds/following",
    "/me/history",
];
const WALKS_PER_LIST: usize = 4;
/// The changes during one walk. With the initial items, all lists fit into one page of 100.
const CHANGES_MAX: usize = 5;
/// The delay of the log on its way to the third node. A slow machine hides it, so `conventions.rs` also tests
/// a cursor on an isolated node.
const LAG: Duration = Duration::from_millis(40);

struct World {
    rng: StdRng,
    /// The user whose lists are read. All writes go to the first node.
    owner: Api,
    /// The owner's clients of all nodes.
    nodes: Vec<Api>,
    others: Vec<Api>,
    /// The paths of all videos. The first has the comments.
    videos: Vec<String>,
    /// The id of the comment that has the replies.
    thread: String,
}

fn key(kind: Kind, item: &Value) -> String {
    match kind {
        Kind::Conversation => id(&item["user"]).to_owned(),
        _ => id(item).to_owned(),
    }
}

fn keys(kind: Kind, page: &Value) -> Vec<String> {
    let items = page["items"].as_array().unwrap();
    items.iter().map(|item| key(kind, item)).collect()
}

impl World {
    fn path(&self, route: &str) -> String {
        route
            .replace("/users/{id}", &format!("/users/{}", self.owner.id()))
            .replace("/videos/{id}", &self.videos[0])
            .replace("{comment_id}", &self.thread)
            .replace("{user_id}", &self.others[0].id())
    }

    /// Sets or removes the relation to the video or user `key`.
    async fn relate(&self, kind: Kind, method: &str, key: &str) {
        let (actor, path) = match kind {
            Kind::Like => (&self.owner, format!("/videos/{key}/like")),
            Kind::Followed => (&self.owner, format!("/users/{key}/follow")),
            _ => {
                let follower = self.others.iter().find(|it| it.id() == key);
                (follower.unwrap(), self.path("/users/{id}/follow"))
            }
        };
        actor.call(&format!("{method} {path}")).await.is(204);
    }

    /// Sends a message between the owner and the user `peer`, in either direction.
    async fn chat(&mut self, peer: &str) {
        let peer = self.others.iter().find(|it| it.id() == peer).unwrap();
        let (from, to) = *[(peer, &self.owner), (&self.owner, peer)]
            .choose(&mut self.rng)
            .unwrap();
        let route = format!("POST /conversations/{}/messages", to.id());
        from.send(&route, json!({"text": "hi"})).await.is(201);
    }

    async fn comment(&self, is_reply: bool) -> Value {
        let body = json!({"text": "hi", "reply_to": is_reply.then_some(&self.thread)});
        let route = self.path("POST /videos/{id}/comments");
        self.owner.send(&route, body).await.is(201)
    }

    /// Adds an item, or repeats a relation, which must not move it. Returns the key of an item that may have moved.
    async fn add(&mut self, kind: Kind) -> Option<String> {
        let other = self.others.choose(&mut self.rng).unwrap().id();
        match kind {
            Kind::Video => self.videos.push(self.owner.publish("a clip").await),
            Kind::Like => {
                let video = self.videos.choose(&mut self.rng).unwrap();
                self.relate(kind, "PUT", video.trim_start_matches("/videos/"))
                    .await;
            }
            Kind::Follower | Kind::Followed => self.relate(kind, "PUT", &other).await,
            Kind::Comment | Kind::Reply => {
                // Comments and replies are interleaved.
                self.comment(false).await;
                self.comment(true).await;
            }
            Kind::Conversation => {
                self.chat(&other).await;
                return Some(other);
            }
            Kind::Message => self.chat(&self.others[0].id()).await,
            Kind::Session => {
                let login = json!({"name": "owner", "password": "secret-owner"});
                self.owner.send("POST /sessions", login).await.is(201);
            }
        }
        None
    }

    /// Removes or moves `item`, if the API can. Returns whether it did.
    async fn disturb(&mut self, kind: Kind, item: &Value) -> bool {
        let key = key(kind, item);
        match kind {
            Kind::Like | Kind::Follower | Kind::Followed => {
                self.relate(kind, "DELETE", &key).await;
                if self.rng.random() {
                    self.relate(kind, "PUT", &key).await;
                }
            }
            Kind::Comment | Kind::Reply if key != self.thread => {
                let route = format!("DELETE {}/comments/{key}", self.videos[0]);
                self.owner.call(&route).await.is(204);
            }
            Kind::Session if item["current"] == false => {
                let route = format!("DELETE /me/sessions/{key}");
                self.owner.call(&route).await.is(204);
            }
            Kind::Conversation => self.chat(&key).await,
            Kind::Video => {
                // An edit must not move the video.
                let route = format!("PATCH /videos/{key}");
                let title = json!({"title": "edited clip"});
                self.owner.send(&route, title).await.is(200);
                return false;
            }
            Kind::Comment | Kind::Reply | Kind::Session | Kind::Message => return false,
        }
        true
    }

    /// Reads a page. Only the cursor keeps a later page from being stale.
    async fn page(&self, node: usize, path: &str, limit: usize, cursor: Option<&str>) -> Value {
        let api = &self.nodes[node % self.nodes.len()];
        let request = api.request(&format!("GET {path}"));
        let request = match cursor {
            None => request.header("x-yin-consistency", "linearizable"),
            Some(cursor) => request
                .header("x-yin-consistency", "local")
                .query(&[("cursor", cursor)]),
        };
        let request = request.query(&[("limit", limit)]);
        api.client.send(request).await.is(200)
    }

    /// Pages through a list while changing it, and compares the result with a single page that was read before.
    /// Returns the number of cursors used.
    async fn walk(&mut self, route: &str, kind: Kind) -> usize {
        let path = self.path(route);
        let whole = self.page(0, &path, 100, None).await;
        assert!(whole["next_cursor"].is_null(), "{route} is too long");
        let mut seen = Vec::new();
        let mut disturbed = BTreeSet::new();
        let mut cursor = None::<String>;
        let mut cursors = 0;
        let mut changes = 0;
        let mut node = self.rng.random_range(0..2);
        loop {
            let limit = self.rng.random_range(1..=3);
            let page = self.page(node, &path, limit, cursor.as_deref()).await;
            seen.extend(keys(kind, &page));
            let Some(next) = page["next_cursor"].as_str() else {
                break;
            };
            cursor = Some(next.to_owned());
            cursors += 1;
            assert!(cursors < 200, "{route} does not end: {seen:?}");
            node += self.rng.random_range(1..=2);
            while changes < CHANGES_MAX && self.rng.random_bool(0.6) {
                changes += 1;
                let victim = match self.rng.random_range(0..3) {
                    0 => page["items"].as_array().unwrap().last(),
                    1 => whole["items"].as_array().unwrap().choose(&mut self.rng),
                    _ => None,
                };
                match victim.filter(|it| !disturbed.contains(&key(kind, it))) {
                    Some(item) if self.disturb(kind, item).await => {
                        disturbed.insert(key(kind, item));
                    }
                    _ => disturbed.extend(self.add(kind).await),
                }
            }
        }
        let mut expected = keys(kind, &whole);
        expected.retain(|key| !disturbed.contains(key));
        seen.retain(|key| !disturbed.contains(key));
        let distinct = BTreeSet::from_iter(&seen).len();
        assert_eq!(distinct, seen.len(), "{route} repeats an item: {seen:?}");
        seen.retain(|key| expected.contains(key));
        assert_eq!(seen, expected, "{route} skips or reorders an item");
        cursors
    }
}

#[tokio::test]
async fn every_list_is_covered() {
    let (_cluster, api) = start(1).await;
    let document = api.get("/openapi.json").await;
    let paths = document["paths"].as_object().unwrap().iter();
    let lists = paths.filter(|(_, item)| {
        let mut parameters = item["get"]["parameters"].as_array().into_iter().flatten();
        parameters.any(|parameter| parameter["name"] == "cursor")
    });
    let lists: BTreeSet<_> = lists.map(|(path, _)| &path["/v1".len()..]).collect();
    let covered = LISTS.map(|(route, _)| route.split('?').next().unwrap());
    // `muted_words.rs`, `search.rs`, `admin.rs` and `remixes.rs` page through these.
    let covered = covered.into_iter().chain([
        "/me/bookmarks",
        "/me/reposts",
        "/search/users",
        "/search/tags",
        "/tags/{tag}/videos",
        "/admin/setting-changes",
        "/videos/{id}/remixes",
    ]);
    let covered = covered.chain(FIXED).chain(DISCOVERY).collect();
    assert_eq!(lists, covered, "add the new list to LISTS");
}

#[tokio::test]
async fn lists_with_fixed_keys_are_paged_completely() {
    let (cluster, api) = start(1).await;
    let owner = api
        .register_as(
            &cluster,
            "owner",
            model::privacy::visibility::Role::Moderator,
        )
        .await;
    let admin = api
        .register_as(&cluster, "chief", model::privacy::visibility::Role::Admin)
        .await;
    owner
        .send("PATCH /me/privacy", json!({"private": true}))
        .await
        .is(200);
    let comment = format!("POST {}/comments", admin.publish("t").await);
    for number in 0..5 {
        owner.send(&comment, json!({"text": "t"})).await.is(201);
        let other = api.register(&format!("user{number}")).await;
        let report = json!({"user_id": other.id(), "category": "spam"});
        owner.send("POST /reports", report).await.is(201);
        for kind in ["block", "mute"] {
            owner
                .call(&format!("PUT /users/{}/{kind}", other.id()))
                .await
                .is(204);
        }
        let fan = api.register(&format!("fan{number}")).await;
        fan.call(&format!("PUT /users/{}/follow", owner.id()))
            .await
            .is(204);
        owner.call("POST /invites").await.is(201);
        for user in [&owner, &fan] {
            let action = json!({"kind": "reset_bio", "user_id": user.id(), "reason": "r"});
            admin.send("POST /moderation/actions", action).await.is(201);
        }
    }
    for list in FIXED {
        let list = &list.replace("{id}", &owner.id());
        let whole = owner.get(list).await;
        let whole: Vec<_> = whole["items"].as_array().unwrap().iter().map(id).collect();
        assert!(whole.len() >= 5, "{list}");
        assert_eq!(owner.list(list, "/id").await, whole, "{list}");
    }
}

#[tokio::test]
async fn slow_cursors_neither_skip_nor_repeat_while_lists_change() {
    let seed = harness::tier::seed();
    println!("YIN_SEED={seed}");
    let (cluster, api) = start(3).await;
    let owner = api.register("owner").await;
    let mut others = Vec::new();
    for number in 0..12 {
        others.push(api.register(&format!("user{number}")).await);
    }
    let nodes = cluster.nodes.iter().map(|node| Api {
        client: node.client(),
        ..owner.clone()
    });
    let mut world = World {
        rng: StdRng::seed_from_u64(seed),
        nodes: nodes.collect(),
        videos: vec![owner.publish("a clip").await],
        owner,
        others,
        thread: String::new(),
    };
    world.thread = id(&world.comment(false).await).to_owned();
    let slow = Link {
        delay: LAG,
        ..Link::default()
    };
    cluster.hub.set_link(PeerId(1), PeerId(3), slow);
    for (route, kind) in LISTS {
        let mut cursors = 0;
        for _ in 0..WALKS_PER_LIST {
            // The lagging node does not have these when the walk begins. Uploads are slow, so add fewer videos.
            for _ in 0..if kind == Kind::Video { 1 } else { 4 } {
                world.add(kind).await;
            }
            cursors += world.walk(route, kind).await;
        }
        assert!(cursors > 0, "{route} always had a single page");
    }
}
