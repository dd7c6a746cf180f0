//! Every read route of the node, for every state and audience of a video, and every kind of viewer.
use std::collections::BTreeSet;
use std::time::Duration;

use api_common::options::Options;
use model::privacy::visibility::Role;
use reqwest::Method;
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};

use super::{Api, id, start};
use crate::support::client::TestResponse;
use crate::support::clip::H264;
use crate::support::node::{Cluster, options};

const AUTHORS: [&str; 4] = ["active", "private", "suspended", "deleted"];
const STATES: [&str; 4] = ["live", "hold", "take_down", "deleted"];
const AUDIENCES: [&str; 4] = ["public", "unlisted", "followers", "private"];
const MISSING: &str = "999";

/// A video whose title is `title-NAME. #t`, with the caption `spoken` and one comment `comment-NAME.`.
struct Case {
    author: &'static str,
    state: &'static str,
    audience: &'static str,
    name: String,
    /// As it was while it was live and public.
    video: Value,
    comment: String,
}

impl Case {
    /// Returns who may see it there: Author, Follower, Outsider, Blocked, Guest, Moderator.
    fn viewers(&self, place: &str) -> &'static str {
        match (self.author, self.state, self.audience, place) {
            ("deleted", ..) | (_, "deleted", ..) => "",
            // Only the private author follows the follower.
            ("private", _, "friends", "following") => "F",
            ("private", _, "friends", "list" | "direct" | "media") => "AF",
            ("active" | "private", "live", "public" | "followers", "following") => "F",
            (.., "following") => "",
            ("active", "live", "public", _) => "AFSGM",
            (.., "feed") => "",
            ("active" | "suspended", "take_down", "public", "media") => "M",
            (_, "take_down", _, "media") => "",
            ("suspended", .., "list")
            | (_, "hold" | "take_down", _, "list")
            | (_, _, "private", _) => "A",
            ("active" | "suspended", _, "public", _) | (_, "hold", ..) => "AM",
            ("suspended", ..) | (_, "take_down", ..) => "A",
            (_, _, "public" | "followers", _) => "AF",
            _ => "A",
        }
    }
}

struct Scene {
    author: Api,
    /// Likes every video, comments on it, and follows every author.
    fan: Api,
    cases: Vec<Case>,
}

impl Api {
    pub(super) async fn fetch(&self, path: &str) -> TestResponse {
        let request = self.client.request(Method::GET, path);
        let token = self.user.as_ref().map(|user| &user.token);
        let request = token
            .into_iter()
            .fold(request, |it, token| it.bearer_auth(token));
        self.client.send(request).await
    }

    /// Returns whether the file, the cover and the captions of `video` are served. They must agree.
    async fn gets_files(&self, video: &Value) -> bool {
        let mut statuses = BTreeSet::new();
        let urls = [&video["play_url"], &video["cover_url"]].into_iter();
        // The Douyin API has no captions.
        let captions = video["captions"].as_array().into_iter().flatten();
        for url in urls.chain(captions.map(|it| &it["url"])) {
            let url = url.as_str().unwrap();
            let got = self.fetch(&url[url.find("/media/").unwrap()..]).await;
            let is_private = got
                .header("cache-control")
                .is_some_and(|it| it.contains("private"));
            assert!(
                got.status != 200
                    || is_private == (url.contains('?') || url.contains("/captions/")),
                "{url}"
            );
            statuses.insert(got.status.as_u16());
        }
        assert!(
            statuses == [200].into() || statuses == [404].into(),
            "{statuses:?}"
        );
        if let Some(url) = video["download_url"].as_str() {
            let got = self.fetch(&url[url.find("/media/").unwrap()..]).await;
            assert!(statuses.contains(&got.status.as_u16()), "{url}");
        }
        statuses.contains(&200)
    }
}

/// Each video has a file of its own, because a takedown bars its file.
async fn upload_unique(author: &Api, title: &str) -> Value {
    let mut file = H264.to_vec();
    // The encoder's version string, in the first frame.
    let at = file.windows(4).position(|it| it == b"x264").unwrap();
    file[at..at + title.len()].copy_from_slice(title.as_bytes());
    let form = Form::new().part("file", Part::bytes(file));
    let video = author.upload(form.text("title", title.to_owned())).await;
    let path = format!("/videos/{}", id(&video.is(201)));
    author.caption(&path, "en", "spoken").await.is(204);
    author.get(&path).await
}

async fn scene(kind: &'static str, [follower, blocked, moderator]: [&Api; 3]) -> Scene {
    let author = follower.register(&format!("author-{kind}")).await;
    let fan = follower.register(&format!("fan-{kind}")).await;
    for user in [follower, blocked, &fan] {
        user.call(&format!("PUT /users/{}/follow", author.id()))
            .await
            .is(204);
    }
    if kind == "private" {
        author
            .run(format!("PUT /users/{}/follow", follower.id()))
            .await;
    }
    let mut cases = Vec::new();
    for (state, audience) in STATES
        .into_iter()
        .flat_map(|it| AUDIENCES.map(|to| (it, to)))
        .chain([("live", "friends")])
    {
        let name = format!("{kind}-{state}-{audience}.");
        let video = upload_unique(&author, &format!("title-{name} #t")).await;
        let path = format!("/videos/{}", id(&video));
        fan.call(&format!("PUT {path}/like")).await.is(204);
        for user in [follower, blocked] {
            user.watch(&[&path], 9_000).await;
            for action in ["like", "bookmark", "repost"] {
                user.call(&format!("PUT {path}/{action}")).await.is(204);
            }
        }
        let text = json!({"text": format!("comment-{name} @follower @outsider @blocked @warden")});
        let comment = fan
            .send(&format!("POST {path}/comments"), text)
            .await
            .is(201);
        // Moderators cannot act on a restricted video that nobody has reported.
        if ["hold", "take_down"].contains(&state) {
            let action = json!({"kind": state, "video_id": id(&video), "reason": "r"});
            moderator
                .send("POST /moderation/actions", action)
                .await
                .is(201);
        }
        let change = json!({"audience": audience, "downloads_enabled": true});
        author.send(&format!("PATCH {path}"), change).await.is(200);
        if let ("hold" | "take_down", "public") | ("live", "followers") = (state, audience) {
            author.run(format!("PUT {path}/pin")).await;
        }
        if state == "deleted" {
            author.call(&format!("DELETE {path}")).await.is(204);
        }
        let comment = id(&comment).to_owned();
        cases.push(Case {
            author: kind,
            state,
            audience,
            name,
            video,
            comment,
        });
    }
    for user in [blocked, moderator] {
        author
            .call(&format!("PUT /users/{}/block", user.id()))
            .await
            .is(204);
    }
    make(&author, kind, moderator).await;
    Scene { author, fan, cases }
}

/// Gives `author` the state `kind`.
async fn make(author: &Api, kind: &str, moderator: &Api) {
    let suspend = json!({"kind": "suspend", "user_id": author.id(), "reason": "r"});
    let password = json!({"password": format!("secret-author-{kind}")});
    let status = match kind {
        "private" => {
            author
                .send("PATCH /me/privacy", json!({"private": true}))
                .await
                .status
        }
        "suspended" => {
            moderator
                .send("POST /moderation/actions", suspend)
                .await
                .status
        }
        "deleted" => author.send("POST /me/deletion", password).await.status,
        _ => reqwest::StatusCode::OK,
    };
    assert!(status.is_success(), "{kind}: {status}");
}

/// Fills in a route. `None` for routes whose parameters name no user, video or comment, for media, and for
/// publications, which `federation.rs` tests.
pub(super) fn path(
    route: &str,
    user: &str,
    name: &str,
    video: &str,
    comment: &str,
) -> Option<String> {
    let others = [
        "/ap/videos/",
        "/app/",
        "/edge/",
        "/media/",
        "/static/",
        "/v1/exports/",
        "/v1/groups/",
        "/v1/oidc/",
        "/v1/reports/",
    ];
    if others.iter().any(|start| route.starts_with(start)) {
        return None;
    }
    let path = route
        .replace("/users/{id}", &format!("/users/{user}"))
        .replace("/videos/{id}", &format!("/videos/{video}"))
        .replace("/v/{id}", &format!("/v/{video}"))
        .replace("/embed/{id}", &format!("/embed/{video}"))
        .replace("{user_id}", user)
        .replace("{comment_id}", comment)
        .replace("{name}", name)
        .replace("{tag}", "t");
    let words = name.replace(
        "author",
        if route.ends_with("users") {
            "author"
        } else {
            "title"
        },
    );
    assert!(!path.contains('{'), "add {route} to this test");
    Some(format!(
        "{path}?limit=100&user_id={user}&to_user_id={user}&video_id={video}&name={name}&q={words}&url=/v/{video}"
    ))
}

fn is_about_a_video(route: &str) -> bool {
    [
        "/v1/videos/",
        "/v/",
        "/embed/",
        "/oembed",
        "/douyin/comment/",
    ]
    .iter()
    .any(|it| route.starts_with(it))
}

/// Returns the status and the body, without what differs between any two responses.
fn outcome(got: &TestResponse) -> (u16, String) {
    let mut body: Value =
        serde_json::from_str(&got.text).unwrap_or_else(|_| got.text.contains("og:title").into());
    body.as_object_mut().map(|it| it.remove("request_id"));
    (got.status.as_u16(), body.to_string())
}

async fn check_lists(scene: &Scene, viewer: &Api, letter: char) {
    let author = scene.author.id();
    let kind = scene.cases[0].author;
    let is_hidden =
        kind == "deleted" || letter == 'B' || (kind == "suspended" && !"AM".contains(letter));
    for route in api::read_routes().filter(|route| !is_about_a_video(route)) {
        let is_liked = route.ends_with("/likes") || route.contains("/favorite/");
        let user = if is_liked {
            scene.fan.id()
        } else {
            author.clone()
        };
        let Some(requested) = path(route, &user, &format!("author-{kind}"), "", "") else {
            continue;
        };
        let got = viewer.fetch(&requested).await;
        // These ignore tokens.
        let is_xml = route.rsplit('.').next() == Some("xml");
        let letter = if is_xml { 'G' } else { letter };
        if route == "/v1/search/videos" {
            let spoken = viewer.fetch(&requested.replace("q=", "q=spoken+")).await;
            let shown = |it: &TestResponse| {
                Vec::from_iter(scene.cases.iter().map(|case| it.text.contains(&case.name)))
            };
            assert_eq!(shown(&spoken), shown(&got), "{letter} {kind}");
        }
        let place = match route {
            "/v1/feeds/latest" | "/douyin/feed" => Some("feed"),
            _ if is_xml => Some("feed"),
            "/v1/feeds/trending" => Some("feed"),
            "/v1/me/bookmarks" | "/v1/me/reposts" if "FB".contains(letter) => Some("list"),
            "/v1/feeds/following" => Some("following"),
            "/v1/search/videos" | "/v1/tags/{tag}/videos" => Some("feed"),
            "/v1/users/{id}/videos" | "/douyin/publish/list" => Some("list"),
            _ => is_liked.then_some("list"),
        };
        for case in &scene.cases {
            let is_shown = got.text.contains(&case.name);
            let may_see = case.viewers(place.unwrap_or("direct")).contains(letter);
            assert!(
                is_shown == may_see || (may_see && place.is_none()),
                "{letter} {route} {}",
                case.name
            );
        }
        // Share pages ignore tokens, and the audit log names users by id.
        let is_guest_page = route.starts_with("/@") || is_xml;
        if (is_hidden && !is_guest_page || is_guest_page && !["active", "private"].contains(&kind))
            && !route.contains("/moderation/")
        {
            assert!(
                !got.text.contains(&format!("author-{kind}")),
                "{letter} {route} {kind}"
            );
            if !is_liked
                && (route.contains("user") || route.contains("/relation/") || is_guest_page)
            {
                let missing = viewer
                    .fetch(&path(route, MISSING, "nobody", "", "").unwrap())
                    .await;
                assert_eq!(outcome(&got), outcome(&missing), "{letter} {route} {kind}");
            }
        }
    }
}

async fn check_video(case: &Case, viewer: &Api, letter: char) {
    let what = format!("{letter} {}", case.name);
    for route in api::read_routes().filter(|route| is_about_a_video(route)) {
        let send = async |video| {
            viewer
                .fetch(&path(route, "", "", video, &case.comment).unwrap())
                .await
        };
        let got = send(id(&case.video)).await;
        let letter = if ["/v/{id}", "/embed/{id}", "/oembed"].contains(&route) {
            'G'
        } else {
            letter
        };
        if !case.viewers("direct").contains(letter) || (route.ends_with("/stats") && letter == 'G')
        {
            assert_eq!(
                outcome(&got),
                outcome(&send(MISSING).await),
                "{what} {route}"
            );
            continue;
        }
        if route.ends_with("/stats") {
            assert_eq!(got.status, if letter == 'A' { 200 } else { 403 }, "{what}");
            continue;
        }
        assert_eq!(got.status, 200, "{what} {route}");
        assert!(
            got.text.contains(&case.name)
                || route.ends_with("/replies")
                || route.ends_with("/remixes"),
            "{what} {route}"
        );
        if route == "/v1/videos/{id}" {
            let may_play = case.viewers("media").contains(letter);
            assert_eq!(viewer.gets_files(&got.json()).await, may_play, "{what}");
        }
    }
    // A token does not help with a URL that is not signed.
    let is_public = case.viewers("media").contains('G');
    assert_eq!(viewer.gets_files(&case.video).await, is_public, "{what}");
}

#[tokio::test]
async fn slow_every_route_shows_each_video_to_its_audience_only() {
    let (cluster, guest) = start(1).await;
    let follower = guest.register("follower").await;
    let blocked = guest.register("blocked").await;
    let outsider = guest.register("outsider").await;
    let moderator = guest.register_as(&cluster, "warden", Role::Moderator).await;
    for kind in AUTHORS {
        let mut mentioned = Vec::new();
        for (letter, name, viewer) in [
            ('F', "follower", &follower),
            ('S', "outsider", &outsider),
            ('B', "blocked", &blocked),
            ('M', "warden", &moderator),
        ] {
            mentioned.push((letter, name, viewer, viewer.event_id().await));
        }
        let scene = scene(kind, [&follower, &blocked, &moderator]).await;
        for (letter, name, viewer, last_id) in mentioned {
            // A push message is built from the same query as an event.
            let events = viewer.replay(&last_id, &scene.fan).await;
            let export = viewer.exported_lists(&format!("secret-{name}")).await;
            for case in &scene.cases {
                let may_see = case.viewers("list").contains(letter);
                assert_eq!(
                    events.contains(&case.name),
                    may_see,
                    "{letter} {}",
                    case.name
                );
                assert!(
                    may_see || !export.contains(&case.name),
                    "{letter} {}",
                    case.name
                );
            }
        }
        super::discovery::settle(&cluster).await;
        let viewers = [
            &scene.author,
            &follower,
            &outsider,
            &blocked,
            &guest,
            &moderator,
        ];
        // A deleted author has no session.
        for (letter, viewer) in "AFSBGM"
            .chars()
            .zip(viewers)
            .skip(usize::from(kind == "deleted"))
        {
            check_lists(&scene, viewer, letter).await;
            for case in &scene.cases {
                check_video(case, viewer, letter).await;
            }
        }
    }
}

async fn upload(api: &Api, audience: &'static str) -> TestResponse {
    let form = Form::new()
        .part("file", Part::bytes(H264))
        .text("title", "t");
    api.upload(form.text("audience", audience)).await
}

#[tokio::test]
async fn links_and_signed_urls_work_on_every_node_until_access_ends() {
    let (cluster, guest) = start(2).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let elsewhere = Api::new(cluster.nodes[1].client());
    upload(&anna, "family")
        .await
        .problem(400, "value_unknown", "audience");

    let video = upload(&anna, "unlisted").await.is(201);
    let path = format!("/videos/{}", id(&video));
    let share_url = video["share_url"].as_str().unwrap();
    let (_, key) = share_url.split_once('?').unwrap();
    guest.call(&format!("GET {path}?key=1")).await.is(404);
    let linked = guest.get(&format!("{path}?{key}")).await;
    assert!(elsewhere.gets_files(&linked).await);
    let page = guest.fetch(&format!("/v/{}?{key}", id(&video))).await;
    assert!(page.text.contains("og:video"));
    bert.send(&format!("POST {path}/comments"), json!({"text": "hi"}))
        .await
        .is(404);
    bert.send(
        &format!("POST {path}/comments?{key}"),
        json!({"text": "hi"}),
    )
    .await
    .is(201);

    let change = json!({"audience": "followers", "comments_enabled": false});
    anna.send(&format!("PATCH {path}"), change).await.is(200);
    assert!(!guest.gets_files(&linked).await);
    anna.send("PATCH /me/privacy", json!({"private": true}))
        .await
        .is(200);
    bert.call(&format!("PUT /users/{}/follow", anna.id()))
        .await
        .is(204);
    assert_eq!(
        bert.get(&format!("/users/{}", anna.id())).await["requested"],
        true
    );
    assert_eq!(anna.list("/me/follow-requests", "/name").await, ["bert"]);
    anna.call(&format!("PUT /me/follow-requests/{}", bert.id()))
        .await
        .is(204);
    let signed = bert.get(&path).await;
    assert!(guest.gets_files(&signed).await);
    let comment = bert
        .send(&format!("POST {path}/comments"), json!({"text": "hi"}))
        .await;
    comment.problem(403, "comments_off", "");
    let listed = bert
        .fetch(&format!("/douyin/publish/list/?user_id={}", anna.id()))
        .await;
    assert!(guest.gets_files(&listed.json()["video_list"][0]).await);

    anna.call(&format!("DELETE /me/followers/{}", bert.id()))
        .await
        .is(204);
    assert!(!guest.gets_files(&signed).await);
    let forged = signed.to_string().replace(
        &format!("viewer={}", bert.id()),
        &format!("viewer={}", anna.id()),
    );
    assert!(
        !guest
            .gets_files(&serde_json::from_str(&forged).unwrap())
            .await
    );
}

/// Returns whether `node` shows `video` to `viewer`. All routes must agree.
async fn is_shown_at(node: &Api, viewer: &Api, video: &Value) -> bool {
    // First, because the other requests bring the node up to date.
    let is_played = node.gets_files(video).await;
    let author = id(&video["author"]);
    let cover = format!("/media/cover/{}-", id(video));
    let mut results = Vec::new();
    for path in [
        format!("/v1/videos/{}", id(video)),
        format!("/v1/users/{author}/videos"),
        format!("/v1/conversations/{author}/messages"),
        format!("/douyin/publish/list/?user_id={author}"),
        "/v1/feeds/following".to_owned(),
        "/v1/me/bookmarks".to_owned(),
    ] {
        let request = node
            .client
            .request(Method::GET, &path)
            .bearer_auth(&viewer.user.as_ref().unwrap().token)
            .header("X-Yin-Consistency", "linearizable");
        results.push((path, node.client.send(request).await.text.contains(&cover)));
    }
    assert!(results.iter().all(|it| it.1 == is_played), "{results:?}");
    is_played
}

#[tokio::test]
async fn an_unfollow_by_either_friend_ends_access_on_every_node() {
    let (cluster, guest) = start(3).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let follow = |user: &Api| format!("/users/{}/follow", user.id());
    anna.run(format!("PUT {}", follow(&bert))).await;
    bert.run(format!("PUT {}", follow(&anna))).await;
    let video = upload(&anna, "friends").await.is(201);
    let path = format!("/videos/{}", id(&video));
    let signed = bert.get(&path).await;
    assert_eq!(signed["audience"], "friends");
    bert.run(format!("PUT {path}/bookmark")).await;
    assert!(
        bert.call(&format!("PUT {path}/repost"))
            .await
            .status
            .is_client_error()
    );
    let chat = format!("POST /conversations/{}/messages", bert.id());
    anna.send(&chat, json!({"video_id": id(&video)}))
        .await
        .is(201);
    super::discovery::settle(&cluster).await;

    let nodes = Vec::from_iter(cluster.nodes.iter().map(|it| Api::new(it.client())));
    for (user, other) in [(&anna, &bert), (&bert, &anna)] {
        for (method, is_shown) in [("DELETE", false), ("PUT", true)] {
            user.run(format!("{method} {}", follow(other))).await;
            for node in &nodes {
                assert_eq!(is_shown_at(node, &bert, &signed).await, is_shown);
            }
            let like = bert.call(&format!("PUT {path}/like")).await;
            like.is(if is_shown { 204 } else { 404 });
        }
    }
}

#[tokio::test]
async fn slow_a_node_that_is_cut_off_stops_serving_media_after_the_limit() {
    let options = Options {
        media_stale_s_max: 5,
        // The node that is cut off responds when this has passed.
        read_timeout_ms: 10_000,
        ..options()
    };
    let cluster = Cluster::with(3, options).await;
    let anna = Api::new(cluster.client()).register("anna").await;
    let path = anna.publish("t").await;
    let video = anna.get(&path).await;
    let connected = Api::new(cluster.nodes[1].client());
    let alone = Api::new(cluster.nodes[2].client());
    assert!(alone.gets_files(&video).await);
    let url = video["play_url"].as_str().unwrap();
    let status = async |api: &Api| api.fetch(&url[url.find("/media/").unwrap()..]).await.status;

    cluster.cut(1, 3);
    cluster.cut(2, 3);
    assert_eq!(status(&alone).await, 200);
    anna.call(&format!("DELETE {path}")).await.is(204);
    for (api, expected) in [(&connected, 404), (&alone, 503)] {
        let mut every = tokio::time::interval(Duration::from_millis(50));
        let stopped = async {
            while status(api).await != expected {
                every.tick().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), stopped)
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_mute_or_a_label_filter_changes_only_that_viewers_feed() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let path = anna.publish("t").await;
    anna.send(&format!("PATCH {path}"), json!({"sensitive": true}))
        .await
        .is(200);
    let mute = format!("/users/{}/mute", anna.id());
    for (route, body, is_shown) in [
        (format!("PUT {mute}"), json!({}), false),
        (format!("DELETE {mute}"), json!({}), true),
        (
            "PATCH /me/privacy".to_owned(),
            json!({"hide_sensitive": true}),
            false,
        ),
    ] {
        assert!(bert.send(&route, body).await.status.is_success());
        assert_eq!(
            bert.list("/me/mutes", "/name").await.len(),
            usize::from(route.starts_with("PUT"))
        );
        for feed in ["/v1/feeds/latest", "/douyin/feed/"] {
            assert!(guest.fetch(feed).await.text.contains("anna"));
            assert_eq!(
                bert.fetch(feed).await.text.contains("anna"),
                is_shown,
                "{route} {feed}"
            );
        }
        bert.get(&path).await;
    }
}
