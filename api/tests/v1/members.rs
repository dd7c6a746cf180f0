//! A members-only site: every route as a guest and as a suspended user, its files, and its list of people.
use std::collections::BTreeSet;

use model::cluster::setting::{self, ChangeSettings};
use model::engine::level;
use model::moderation::action::Measure;
use model::privacy::visibility::Role;
use reqwest::Method;
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};

use super::admin::{operator, start_with_admin};
use super::fediverse::read;
use super::renditions::done;
use super::{Api, id, start};
use crate::support::client::TestResponse;
use crate::support::clip::H264;
use crate::support::node::Cluster;

const MARK: &str = "zebra";
const MISSING: &str = "999";

/// The routes that respond to a guest with anything but 401 or 404. A route that is added here must show no user's data.
const FOR_GUESTS: &str = "
    GET /                     GET /v/{id}                 GET /@{name}              GET /robots.txt
    GET /about                GET /terms                  GET /privacy              GET /manifest.webmanifest
    GET /static/site/{file}   GET /static/{kind}/{file}   GET /app/release.json     GET /app/{version}/{*file}
    GET /healthz              GET /readyz                 GET /edge/nearest         GET /edge/probe
    POST /edge/probe          GET /v1/site                GET /v1/openapi.json      GET /v1/docs
    GET /v1/reports/{id}      GET /v1/oidc/callback       POST /douyin/user/login   POST /douyin/user/register
";

pub(super) async fn set_access(cluster: &Cluster, value: &str) {
    let seen = setting::revision_of(&read(cluster).await.view, "site.access").unwrap();
    done(cluster, ChangeSettings::one("site.access", value, seen)).await;
}

/// A site with marked texts everywhere, to which `outcast` was related in every way.
struct Scene {
    cluster: Cluster,
    guest: Api,
    author: Api,
    outcast: Api,
    /// As a guest saw it while the site was public.
    video: Value,
    comment: String,
    group: String,
}

impl Scene {
    async fn start() -> Self {
        let (cluster, guest) = start(1).await;
        let author = guest.register(MARK).await;
        let outcast = guest.register("outcast").await;
        let profile = json!({"display_name": MARK, "bio": MARK});
        author.send("PATCH /me", profile).await.is(200);
        let (_, picture) = author
            .download(&author.get("/me").await["avatar_url"])
            .await;
        author.put_avatar(picture).await.is(200);
        let path = author.publish(&format!("{MARK} #{MARK}")).await;
        author.caption(&path, "en", MARK).await.is(204);
        let text = json!({"text": format!("{MARK} @outcast")});
        let route = format!("POST {path}/comments");
        let comment = id(&author.send(&route, text.clone()).await.is(201)).to_owned();
        for action in ["like", "bookmark", "repost"] {
            outcast.run(format!("PUT {path}/{action}")).await;
        }
        for [from, to] in [[&author, &outcast], [&outcast, &author]] {
            from.run(format!("PUT /users/{}/follow", to.id())).await;
        }
        let route = format!("POST /conversations/{}/messages", outcast.id());
        author.send(&route, text).await.is(201);
        let group = json!({"name": MARK, "member_ids": [outcast.id()]});
        let group = id(&author.send("POST /groups", group).await.is(201)).to_owned();
        let video = guest.get(&path).await;
        Self {
            cluster,
            guest,
            author,
            outcast,
            video,
            comment,
            group,
        }
    }

    /// Requests a route about the marked objects, or about missing ones.
    async fn request(&self, who: &Api, method: &str, route: &str, exists: bool) -> TestResponse {
        let author = self.author.id();
        let [user, name, video, comment, group] = match exists {
            true => [&author, MARK, id(&self.video), &self.comment, &self.group],
            false => [MISSING, "nobody", MISSING, MISSING, MISSING],
        };
        let object = match route {
            _ if route.contains("/users/") => user,
            _ if route.contains("/groups/") => group,
            _ => video,
        };
        let parts = route.split('/').map(|part| match part {
            "{id}" => object.to_owned(),
            "{user_id}" => user.to_owned(),
            "{comment_id}" => comment.to_owned(),
            "{tag}" | "{name}" => name.to_owned(),
            "@{name}" => format!("@{name}"),
            _ if part.starts_with('{') => "1".to_owned(),
            _ => part.to_owned(),
        });
        let path = Vec::from_iter(parts).join("/");
        let query = format!(
            "user_id={user}&to_user_id={user}&video_id={video}&name={name}&q={name}&url=/v/{video}&action_type=1&comment_text=a&content=a"
        );
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let mut request = who.client.request(method, &format!("{path}?{query}"));
        if let Some(user) = &who.user {
            request = request.bearer_auth(&user.token);
        }
        if route == "/douyin/publish/action" {
            let form = Form::new().text("title", "a");
            request = request.multipart(form.part("data", Part::bytes(H264)));
        }
        who.client.send(request).await
    }

    /// Requests every route, and returns those for which `is_refused` does not hold.
    async fn walk(&self, who: &Api, is_refused: fn(&TestResponse) -> bool) -> BTreeSet<String> {
        let avatar = self.video["author"]["avatar_url"].as_str().unwrap();
        let picture = avatar.rsplit('/').next().unwrap();
        let mut open = BTreeSet::new();
        for (method, route) in api::routes() {
            let found = self.request(who, method, route, true).await;
            for mark in [MARK, picture, "/media/video/", "/media/cover/"] {
                let is_description = ["/v1/openapi.json", "/v1/docs"].contains(&route);
                assert!(
                    is_description || !found.text.contains(mark),
                    "{route}: {}",
                    found.text
                );
            }
            let is_own = route.starts_with("/v1/me") || route.starts_with("/v1/sessions");
            if route.contains('{') || route.starts_with("/douyin/") && !is_own {
                let missing = self.request(who, method, route, false).await;
                let shown = |it: &TestResponse| (it.status, without_request_id(&it.text));
                assert_eq!(shown(&found), shown(&missing), "{method} {route}");
            }
            open.extend((!is_refused(&found)).then(|| format!("{method} {route}")));
        }
        open
    }
}

fn without_request_id(text: &str) -> Value {
    let mut body = serde_json::from_str(text).unwrap_or_else(|_| json!({"text": text}));
    body.as_object_mut().map(|it| it.remove("request_id"));
    body
}

fn has_code(response: &TestResponse, codes: &[u64]) -> bool {
    let body = without_request_id(&response.text);
    let code = body["code"].as_u64().or(body["status_code"].as_u64());
    code.is_some_and(|it| codes.contains(&it))
}

fn files(video: &Value) -> Vec<&str> {
    let urls = [
        &video["play_url"],
        &video["cover_url"],
        &video["captions"][0]["url"],
        &video["author"]["avatar_url"],
    ];
    urls.map(|it| it.as_str().unwrap()).into()
}

/// Returns the status of each URL. A shared cache must keep none of them.
async fn statuses(urls: &[&str]) -> Vec<u16> {
    let mut statuses = Vec::new();
    for url in urls {
        let response = reqwest::get(*url).await.unwrap();
        let keep = response.headers()["cache-control"].to_str().unwrap();
        assert!(!keep.contains("public"), "{url}");
        statuses.push(response.status().as_u16());
    }
    statuses
}

#[tokio::test]
async fn no_route_shows_a_guest_anything() {
    let scene = Scene::start().await;
    let Scene { guest, video, .. } = &scene;
    for route in [
        "/v1/feeds/latest",
        "/douyin/feed",
        "/v/{id}",
        "/sitemap.xml",
    ] {
        let public = scene.request(guest, "GET", route, true).await;
        assert!(public.text.contains(MARK), "{route}");
    }
    set_access(&scene.cluster, "members").await;

    let is_refused =
        |it: &TestResponse| matches!(it.status.as_u16(), 401 | 404) || has_code(it, &[2001, 2002]);
    let mut forger = scene.author.clone();
    for token in [None, Some("yin1.1"), Some("yin1.99999999")] {
        let secret = "A".repeat(43);
        forger.user.as_mut().unwrap().token = format!("{}.{secret}", token.unwrap_or_default());
        let open = scene
            .walk(token.map_or(guest, |_| &forger), is_refused)
            .await;
        let words = Vec::from_iter(FOR_GUESTS.split_whitespace());
        let public = api::route_scopes().filter(|it| it.2 == "public" && it.0 == "POST");
        let allowed = words.chunks(2).map(|it| it.join(" "));
        let allowed = allowed
            .chain(public.map(|it| format!("POST {}", it.1)))
            .collect();
        assert_eq!(Vec::from_iter(open.difference(&allowed)), [""; 0]);
    }
    assert_eq!(statuses(&files(video)).await, [404; 4]);
    let site = guest.get("/site").await;
    assert_eq!(site["access"], "members");
    assert!(!site["features"].to_string().contains("reach"));
    let page = guest.client.get(&format!("/v/{}", id(video))).await;
    assert!(page.status == 200 && page.text.contains("noindex"));

    set_access(&scene.cluster, "public").await;
    assert_eq!(guest.get(&format!("/videos/{}", id(video))).await, *video);
}

#[tokio::test]
async fn a_suspended_user_keeps_only_their_own_account() {
    let scene = Scene::start().await;
    let Scene {
        cluster, outcast, ..
    } = &scene;
    set_access(cluster, "members").await;
    let path = format!("/videos/{}", id(&scene.video));
    let video = outcast.get(&path).await;
    assert_eq!(statuses(&files(&video)).await, [200; 4]);
    let mut events = outcast.events("", "ping").await;

    outcast.decide(cluster, Measure::Suspend(None)).await;
    let route = format!("POST /conversations/{}/messages", scene.group);
    scene
        .author
        .send(&route, json!({"text": MARK}))
        .await
        .is(201);
    events.until("message").await.unwrap_err();
    assert_eq!(statuses(&files(&video)[..3]).await, [404; 3]);
    let open = scene
        .walk(outcast, |it| it.status == 404 || has_code(it, &[2021]))
        .await;
    for route in ["GET /v1/me", "GET /v1/me/actions", "POST /v1/me/deletion"] {
        assert!(open.contains(route), "{route}: {open:?}");
    }
    let is_about_others = |it: &&String| {
        ["/videos", "/feed", "/groups", "/users/"]
            .iter()
            .any(|part| it.contains(part))
    };
    assert_eq!(open.iter().find(is_about_others), None);
    outcast.get(&format!("/users/{}", outcast.id())).await;
    let action = outcast.get("/me/actions").await["items"][0].take();
    let appeal = json!({"action_id": id(&action), "text": "Sorry"});
    assert!(
        outcast
            .send("POST /appeals", appeal)
            .await
            .status
            .is_success()
    );
    let password = "secret-outcast";
    let group = format!("messages/{}.json", scene.group);
    let names = ["conversations.json", "notifications.json", &group];
    let exported = json!(outcast.exported(password, names).await).to_string();
    assert!(
        exported.contains(&scene.group) && !exported.contains(MARK),
        "{exported}"
    );

    outcast.decide(cluster, Measure::Unsuspend).await;
    assert_eq!(statuses(&files(&video)).await, [200; 4]);
}

#[tokio::test]
async fn members_get_what_a_public_site_shows_with_urls_that_work() {
    let scene = Scene::start().await;
    let member = &scene.outcast;
    let lists = async || {
        let mut lists = Vec::new();
        for (method, route) in api::routes().filter(|it| it.0 == "GET" && it.1 != "/v1/events") {
            let response = scene.request(member, method, route, true).await;
            let is_api = route.starts_with("/v1/") || route.starts_with("/douyin/");
            lists
                .extend((is_api && response.text.contains(MARK)).then_some((route, response.text)));
        }
        lists
    };
    let before = lists().await;
    set_access(&scene.cluster, "members").await;
    let after = lists().await;
    let routes = |lists: &[(&'static str, String)]| Vec::from_iter(lists.iter().map(|it| it.0));
    assert_eq!(routes(&after), routes(&before));
    assert!(after.len() > 20, "{}", after.len());
    let texts = after.iter().flat_map(|it| it.1.split('"'));
    let urls = BTreeSet::from_iter(texts.filter(|it| it.contains("/media/")));
    for url in urls {
        assert_eq!(statuses(&[url]).await, [200], "{url}");
        assert_eq!(statuses(&[url.split_once('?').unwrap().0]).await, [404]);
    }
    // Douyin apps send the token in a form, too.
    let token = member.user.as_ref().unwrap().token.clone();
    let feed = member.client.request(Method::GET, "/douyin/feed/");
    let feed = crate::support::client::with_form(feed, &[("token", &token)]);
    assert!(member.client.send(feed).await.text.contains(MARK));
}

#[tokio::test]
async fn a_guests_signed_url_and_an_earlier_closings_avatar_end() {
    let scene = Scene::start().await;
    let path = format!("/videos/{}", id(&scene.video));
    let unlisted = json!({"audience": "unlisted"});
    let unlisted = scene
        .author
        .send(&format!("PATCH {path}"), unlisted)
        .await
        .is(200);
    let key = unlisted["share_url"]
        .as_str()
        .unwrap()
        .split_once('?')
        .unwrap()
        .1;
    let of_guest = scene.guest.get(&format!("{path}?{key}")).await;
    assert_eq!(statuses(&files(&of_guest)[..3]).await, [200; 3]);
    set_access(&scene.cluster, "members").await;
    assert_eq!(statuses(&files(&of_guest)).await, [404; 4]);
    let of_member = scene.outcast.get(&format!("{path}?{key}")).await;
    assert_eq!(statuses(&files(&of_member)).await, [200; 4]);
    for access in ["public", "members"] {
        set_access(&scene.cluster, access).await;
    }
    assert_eq!(statuses(&files(&of_member)).await, [200, 200, 200, 404]);
}

#[tokio::test]
async fn an_open_stream_has_urls_that_work_after_each_closing() {
    let scene = Scene::start().await;
    let mut events = scene.outcast.events("", "ping").await;
    let route = format!("POST /conversations/{}/messages", scene.outcast.id());
    for closing in 1..=2 {
        for access in ["public", "members"] {
            set_access(&scene.cluster, access).await;
        }
        let share = json!({"video_id": id(&scene.video), "text": "Look"});
        scene.author.send(&route, share).await.is(201);
        let event = events.until("message").await.unwrap();
        let urls = files(&event["message"]["video"]);
        assert_eq!(statuses(&urls).await, [200; 4], "{closing}");
    }
}

#[tokio::test]
async fn opening_needs_a_confirmation() {
    let (_cluster, admin, _node) = start_with_admin().await;
    let put = async |body| admin.send("PUT /admin/settings/site.access", body).await;
    for value in ["public", "members", "members"] {
        assert_eq!(put(json!({"value": value})).await.is(200)["value"], value);
    }
    put(json!({"value": "public", "confirm": true}))
        .await
        .is(200);
    for _ in 0..2 {
        let close = admin.request("PUT /admin/settings/site.access");
        let close = close.header("idempotency-key", "close");
        let close = close.body(r#"{"value": "members"}"#);
        admin.client.send(close).await.is(200);
    }
    for value in ["public", " public ", ""] {
        for body in [
            json!({"value": value}),
            json!({"value": value, "confirm": false}),
        ] {
            put(body).await.problem(409, "confirmation_required", "");
        }
    }
    assert_eq!(admin.get("/site").await["access"], "members");
    put(json!({"value": "", "confirm": true})).await.is(200);
    assert_eq!(admin.get("/site").await["access"], "public");
}

#[tokio::test]
async fn closing_is_refused_during_an_upgrade() {
    let cluster = Cluster::at_level(level::PREVIOUS).await;
    let node = operator();
    cluster.first().app.set_operator(&node);
    let guest = Api::new(cluster.client());
    let admin = guest.register_as(&cluster, "ada", Role::Admin).await;
    let close = admin.send(
        "PUT /admin/settings/site.access",
        json!({"value": "members"}),
    );
    assert_eq!(close.await.json()["name"], "upgrade_in_progress");
    assert!(
        !guest.get("/site").await["features"]
            .to_string()
            .contains("members_only")
    );
}

#[tokio::test]
async fn slow_a_lagging_node_that_catches_up_with_the_closing_shows_a_guest_nothing() {
    let (cluster, guest) = start(3).await;
    let author = guest.register("anna").await;
    set_access(&cluster, "members").await;
    for round in 0..10 {
        set_access(&cluster, "public").await;
        set_access(&cluster, "members").await;
        let video = author.publish(MARK).await;
        let member = guest.register(&format!("member-{round}")).await;
        for node in &cluster.nodes {
            let got = guest.at(node).call(&format!("GET {video}")).await;
            got.problem(401, "token_missing", "");
            assert_eq!(member.at(node).get(&video).await["title"], MARK);
        }
    }
}

#[tokio::test]
async fn the_list_of_people_has_the_authors_and_then_all_other_members() {
    let (cluster, guest) = start(1).await;
    let me = guest.register("me").await;
    let mut users = std::collections::BTreeMap::new();
    for name in "author old followed muted blocked blocker suspended private new".split(' ') {
        users.insert(name, guest.register(name).await);
    }
    users["author"].publish("a").await;
    for (action, name) in [
        ("follow", "followed"),
        ("mute", "muted"),
        ("block", "blocked"),
    ] {
        me.run(format!("PUT /users/{}/{action}", users[name].id()))
            .await;
    }
    users["blocker"]
        .run(format!("PUT /users/{}/block", me.id()))
        .await;
    users["suspended"]
        .decide(&cluster, Measure::Suspend(None))
        .await;
    let private = users["private"].send("PATCH /me/privacy", json!({"private": true}));
    private.await.is(200);
    assert_eq!(me.list("/search/users", "/name").await, ["author"]);

    set_access(&cluster, "members").await;
    for limit in 1..=5 {
        let mut names = Vec::new();
        let mut query = Some(String::new());
        for _ in 0..10 {
            let Some(cursor) = query else { break };
            let page = me
                .get(&format!("/search/users?limit={limit}{cursor}"))
                .await;
            let items = page["items"].as_array().unwrap();
            assert!(items.len() <= limit);
            names.extend(items.iter().map(|it| it["name"].clone()));
            query = page["next_cursor"]
                .as_str()
                .map(|it| format!("&cursor={it}"));
        }
        assert_eq!(names, ["author", "new", "private", "old"], "{limit}");
    }
}
