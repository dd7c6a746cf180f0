//! Remixes in responses, media requests and exports. The tests commit the results of their jobs, without ffmpeg.
mod hiding;

use model::id::{NodeId, UserId, VideoId};
use model::privacy::purge::{Purge, PurgeId};
use model::privacy::visibility::Role;
use model::video::details::{AnnounceTranscriber, Captions, Cue, Cues};
use model::video::job::{AnnounceTranscoder, FinishJob, JobResult, Task};
use model::video::ladder::Transcoded;
use model::video::media::{Fragments, Need, Properties, Rendition};
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};

use super::renditions::{claim, done, fetch, store};
use super::site::set;
use super::{Api, id, start};
use crate::support::client::TestResponse;
use crate::support::clip::H264;
use crate::support::node::Cluster;

/// A site that transcodes, where anna has a video that allows remixes.
struct Site {
    cluster: Cluster,
    guest: Api,
    anna: Api,
    bert: Api,
    source: Value,
}

fn form(fields: &[(&str, &str)]) -> Form {
    let form = Form::new().part("file", Part::bytes(H264));
    let fields = [("title", "own title")].iter().chain(fields);
    fields.fold(form, |form, (name, value)| {
        form.text(name.to_string(), value.to_string())
    })
}

fn path(video: &Value) -> String {
    format!("/videos/{}", id(video))
}

async fn status_of(url: &Value) -> u16 {
    let response = reqwest::get(url.as_str().unwrap()).await.unwrap();
    response.status().as_u16()
}

impl Site {
    async fn start() -> Self {
        let (cluster, guest) = start(1).await;
        let anna = guest.register("anna").await;
        let bert = guest.register("bert").await;
        let source = form(&[("title", "the source"), ("remixes_enabled", "true")]);
        let source = anna.upload(source).await.is(201);
        let site = Self {
            cluster,
            guest,
            anna,
            bert,
            source,
        };
        site.announce(true).await;
        site
    }

    async fn announce(&self, is_available: bool) {
        let node = NodeId(1);
        done(&self.cluster, AnnounceTranscoder { node, is_available }).await;
    }

    /// Uploads a remix of the source as bert.
    async fn remix(&self, kind: &str, fields: &[(&str, &str)]) -> TestResponse {
        let recipe = [("remix_of", id(&self.source)), ("remix_kind", kind)];
        self.bert.upload(form(&[&recipe, fields].concat())).await
    }

    async fn finish(&self, video: &Value, task: Task, result: JobResult) {
        let job = claim(&self.cluster, video, task).await;
        let lease = 1;
        done(&self.cluster, FinishJob { job, lease, result }).await;
    }

    /// Gives a video a rendition and a cover with these contents, whose first letters must differ.
    async fn render(&self, video: &Value, [file, cover]: [&'static str; 2]) {
        let largest = Rendition {
            file: store(&self.cluster, file, "video/mp4").await,
            width: 720,
            height: 640,
            fragments: Some(Fragments::default()),
        };
        let transcoded = Transcoded {
            properties: Properties {
                width: 720,
                height: 640,
                duration_ms: 1_000,
                need: Need::Withheld,
            },
            largest: Some(largest),
            cover: Some(store(&self.cluster, cover, "image/jpeg").await),
            needs_smaller: false,
        };
        let result = JobResult::Transcoded(Box::new(transcoded));
        self.finish(video, Task::Transcode, result).await;
    }

    /// Returns a ready duet by bert with a muted microphone, as he sees it.
    async fn duet(&self) -> Value {
        let duet = self.remix("duet", &[("own_volume", "0")]).await.is(201);
        self.render(&duet, ["mixed", "both"]).await;
        self.bert.get(&path(&duet)).await
    }

    async fn edit_source(&self, change: Value) {
        let route = format!("PATCH {}", path(&self.source));
        self.anna.send(&route, change).await.is(200);
    }

    /// Deletes the source, and runs its purge and that of `remix`.
    async fn purge_source(&self, remix: &Value) {
        self.anna
            .run(format!("DELETE {}", path(&self.source)))
            .await;
        let ids = |video: &Value| {
            let author = UserId(id(&video["author"]).parse().unwrap());
            (author, VideoId(id(video).parse().unwrap()))
        };
        let (anna, source) = ids(&self.source);
        let (bert, remix) = ids(remix);
        for id in [
            PurgeId::of_video(anna, source),
            PurgeId::of_remix(bert, remix),
        ] {
            done(&self.cluster, Purge { id, limit: 100 }).await;
        }
    }

    /// Asserts that the first `play_url` of a remix, which names its upload, does not serve that file.
    async fn assert_upload_is_withheld(&self, published: &Value) {
        let response = reqwest::get(published["play_url"].as_str().unwrap());
        let body = response.await.unwrap().bytes().await.unwrap();
        assert!(!body.windows(4).any(|it| it == b"moov"));
    }
}

#[tokio::test]
async fn a_remix_is_an_ordinary_video_that_names_its_source() {
    let site = Site::start().await;
    let Site { guest, anna, .. } = &site;
    assert_eq!(site.source["remixes_enabled"], true);
    assert_eq!(site.source.get("remix"), None);
    let published = site.remix("duet", &[]).await.is(201);
    assert_eq!(published["status"], "processing");
    assert_eq!(published["remixes_enabled"], false);
    assert_eq!(published["sources"], json!([]));
    site.assert_upload_is_withheld(&published).await;
    let remixes = format!("{}/remixes", path(&site.source));
    assert!(guest.list(&remixes, "/id").await.is_empty());
    assert_eq!(anna.get("/notifications").await["items"], json!([]));

    site.render(&published, ["mixed", "both"]).await;
    let shown = guest.get(&path(&published)).await;
    let source = guest.get(&path(&site.source)).await;
    let relation =
        json!({"kind": "duet", "source_id": source["id"], "source_author": source["author"]});
    assert_eq!(shown["remix"], relation);
    assert_eq!(source["remix_count"], 1);
    assert_eq!(fetch(&published["play_url"]).await, b"mixed");
    let douyin = guest.fetch("/douyin/feed/").await.json();
    assert_eq!(fetch(&douyin["video_list"][0]["play_url"]).await, b"mixed");
    let told = anna.get("/notifications").await["items"][0].take();
    assert_eq!(told["kind"], "mention");
    assert_eq!(told["video"]["id"], published["id"]);

    let second = site.remix("sound", &[]).await.is(201);
    site.render(&second, ["sound", "cover"]).await;
    let third = site.remix("stitch", &[]).await.is(201);
    site.render(&third, ["joined", "first"]).await;
    let own_ms = source["duration_ms"].as_u64().unwrap();
    assert_eq!(third["duration_ms"], 2 * own_ms);
    let listed = guest.list(&remixes, "/remix/kind").await;
    assert_eq!(listed, ["stitch", "sound", "duet"]);
}

#[tokio::test]
async fn a_bad_recipe_is_rejected_before_anything_is_stored() {
    let site = Site::start().await;
    let stored = site.cluster.blobs.keys();
    let source = id(&site.source);
    let stitch = [("remix_of", source), ("remix_kind", "stitch")];
    let with = |name, value| [&stitch[..], &[(name, value)]].concat();
    for (fields, name, field) in [
        (vec![("own_volume", "0")], "parameter_missing", "own_volume"),
        (
            vec![("remix_kind", "duet")],
            "parameter_missing",
            "remix_kind",
        ),
        (
            vec![("remix_of", source)],
            "parameter_missing",
            "remix_kind",
        ),
        (with("remix_kind", "trio"), "value_unknown", "remix_kind"),
        (with("own_volume", "101"), "number_invalid", "own_volume"),
        (
            with("source_volume", "-1"),
            "number_invalid",
            "source_volume",
        ),
        (
            with("remix_start_ms", "0.5"),
            "number_invalid",
            "remix_start_ms",
        ),
        (
            with("remix_start_ms", "18446744073709551615"),
            "number_invalid",
            "remix_start_ms",
        ),
        (
            with("remix_end_ms", "5001"),
            "number_invalid",
            "remix_end_ms",
        ),
        (with("remix_end_ms", "0"), "number_invalid", "remix_end_ms"),
        (with("import_key", "k"), "number_invalid", "remix_of"),
    ] {
        let response = site.bert.upload(form(&fields)).await;
        response.problem(400, name, field);
    }
    let response = site.remix("duet", &[("remix_end_ms", "100")]).await;
    response.problem(400, "number_invalid", "remix_end_ms");

    site.edit_source(json!({"remixes_enabled": false})).await;
    let response = site.remix("duet", &[]).await;
    response.problem(403, "remix_not_allowed", "");
    site.edit_source(json!({"remixes_enabled": true, "audience": "private"}))
        .await;
    let response = site.remix("duet", &[]).await;
    response.problem(404, "video_not_found", "");
    assert_eq!(site.cluster.blobs.keys(), stored);
}

#[tokio::test]
async fn a_retry_returns_the_first_remix_even_after_a_withdrawal_and_cannot_change_it() {
    let site = Site::start().await;
    let send = async |volume| {
        let fields = [
            ("remix_of", id(&site.source)),
            ("remix_kind", "sound"),
            ("own_volume", volume),
        ];
        let request = site.bert.request("POST /videos").multipart(form(&fields));
        let request = request.header("idempotency-key", "k");
        site.bert.client.send(request).await
    };
    let first = send("100").await.is(201);
    send("0").await.is(422);
    site.edit_source(json!({"audience": "private"})).await;
    let again = send("100").await.is(201);
    assert_eq!(again["id"], first["id"]);
    assert_eq!(again["status"], "source_unavailable");
}

#[tokio::test]
async fn without_a_transcoder_nothing_is_offered() {
    let site = Site::start().await;
    let has_feature = async |api: &Api| {
        let features = api.get("/site").await["features"].take();
        features.as_array().unwrap().contains(&json!("remixes"))
    };
    assert!(has_feature(&site.guest).await);
    let duet = site.duet().await;
    site.announce(false).await;
    assert!(!has_feature(&site.guest).await);
    let response = site.remix("duet", &[]).await;
    response.problem(400, "number_invalid", "remix_of");
    let response = site
        .bert
        .call(&format!("DELETE {}/remix", path(&duet)))
        .await;
    response.problem(403, "remix_not_allowed", "");
    assert_eq!(fetch(&duet["play_url"]).await, b"mixed");
}

#[tokio::test]
async fn no_route_shows_a_remix_of_a_hidden_source_and_its_author_gets_no_files() {
    let site = Site::start().await;
    let Site {
        guest, anna, bert, ..
    } = &site;
    let fan = guest.register("fan").await;
    let moderator = guest
        .register_as(&site.cluster, "mo", Role::Moderator)
        .await;
    let duet = site.duet().await;
    fan.run(format!("PUT /users/{}/follow", bert.id())).await;
    for action in ["like", "bookmark", "repost"] {
        fan.run(format!("PUT {}/{action}", path(&duet))).await;
    }
    bert.run(format!("PUT {}/pin", path(&duet))).await;
    bert.caption(&path(&duet), "en", "written").await.is(204);
    let duet = bert.get(&path(&duet)).await;
    let routes_with_it = async |viewer: &Api| {
        let mut found = Vec::new();
        for route in api::read_routes() {
            for (user, video) in [(bert.id(), &duet), (fan.id(), &site.source)] {
                if let Some(requested) =
                    super::visibility::path(route, &user, "bert", id(video), "1")
                    && viewer.fetch(&requested).await.text.contains("own title")
                {
                    found.push(route);
                }
            }
        }
        found
    };
    assert!(routes_with_it(&fan).await.len() >= 8);

    site.edit_source(json!({"audience": "followers"})).await;
    for viewer in [guest, anna, &fan, &moderator] {
        assert_eq!(routes_with_it(viewer).await, [""; 0]);
    }
    let own = bert.get(&path(&duet)).await;
    assert_eq!(own["status"], "source_unavailable");
    assert_eq!(own["remix"], json!({"kind": "duet"}));
    assert_eq!([&own["sources"], &own["captions"]], [&json!([]); 2]);
    for member in ["hls_url", "download_url", "failure_reason"] {
        assert_eq!(own.get(member), None);
    }
    // The signature is valid for all files of the video.
    let query = own["cover_url"]
        .as_str()
        .unwrap()
        .split_once('?')
        .unwrap()
        .1;
    let captions = &duet["captions"][0]["url"];
    for url in [
        &duet["play_url"],
        &duet["cover_url"],
        &duet["hls_url"],
        captions,
    ] {
        let signed = json!(format!("{}?{query}", url.as_str().unwrap()));
        assert_eq!([status_of(url).await, status_of(&signed).await], [404; 2]);
    }

    site.edit_source(json!({"audience": "public"})).await;
    assert!(routes_with_it(&fan).await.len() >= 8);
    assert_eq!(fetch(&duet["play_url"]).await, b"mixed");
}

#[tokio::test]
async fn cached_feeds_do_not_name_a_source_to_a_viewer_whom_its_author_blocks() {
    let site = Site::start().await;
    let blocked = site.guest.register("blocked").await;
    site.anna
        .run(format!("PUT /users/{}/block", blocked.id()))
        .await;
    let remix = site.remix("sound", &[]).await.is(201);
    site.render(&remix, ["mixed", "own"]).await;
    for feed in ["/feeds/latest?limit=1", "/feeds/trending"] {
        for (viewer, sees_source) in [(&site.guest, true), (&blocked, false), (&site.guest, true)] {
            let items = viewer.get(feed).await["items"].take();
            let mut items = items.as_array().unwrap().iter();
            let shown = items.find(|it| it["id"] == remix["id"]).unwrap();
            assert_eq!(
                shown["remix"].get("source_author").is_some(),
                sees_source,
                "{feed}"
            );
        }
    }
}

#[tokio::test]
async fn a_remix_can_be_saved_only_while_its_source_can() {
    let site = Site::start().await;
    let duet = site.duet().await;
    let route = format!("PATCH {}", path(&duet));
    site.bert
        .send(&route, json!({"downloads_enabled": true}))
        .await
        .is(200);
    for is_on in [false, true, false] {
        site.edit_source(json!({"downloads_enabled": is_on})).await;
        for viewer in [&site.guest, &site.bert] {
            for feed in ["/feeds/latest", "/feeds/trending"] {
                let items = viewer.get(feed).await["items"].take();
                let mut items = items.as_array().unwrap().iter();
                let shown = items.find(|it| it["id"] == duet["id"]).unwrap();
                assert_eq!(shown.get("download_url").is_some(), is_on, "{feed}");
            }
        }
    }
}

#[tokio::test]
async fn after_a_deletion_the_author_keeps_the_own_part_with_its_likes() {
    let site = Site::start().await;
    let Site {
        guest, anna, bert, ..
    } = &site;
    let published = site.remix("duet", &[("own_volume", "0")]).await.is(201);
    site.render(&published, ["mixed", "both"]).await;
    let duet = guest.get(&path(&published)).await;
    anna.run(format!("PUT {}/like", path(&duet))).await;
    let removal = format!("DELETE {}/remix", path(&duet));
    anna.call(&removal).await.problem(403, "not_the_author", "");
    site.purge_source(&duet).await;
    let told = bert.get("/notifications").await["items"].take();
    let told = told
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["kind"] == "upload");
    let own = &told.unwrap()["video"];
    assert_eq!(own["status"], "source_unavailable");
    assert!(own["failure_reason"].as_str().unwrap().contains("deleted"));

    // A repeat changes nothing.
    bert.run(removal.clone()).await;
    bert.run(removal).await;
    let waiting = guest.get(&path(&duet)).await;
    assert_eq!(waiting["status"], "processing");
    assert_eq!(waiting.get("remix"), None);
    for video in [&duet, &waiting] {
        assert_eq!(status_of(&video["play_url"]).await, 404);
        assert_eq!(status_of(&video["cover_url"]).await, 404);
    }
    site.assert_upload_is_withheld(&published).await;

    site.render(&duet, ["own part", "alone"]).await;
    assert_eq!(guest.get(&path(&duet)).await["like_count"], 1);
    assert_eq!(fetch(&duet["play_url"]).await, b"own part");
    assert_eq!(fetch(&duet["cover_url"]).await, b"alone");
    site.assert_upload_is_withheld(&published).await;
}

#[tokio::test]
async fn an_export_always_has_the_upload_and_never_an_unavailable_source() {
    let site = Site::start().await;
    done(&site.cluster, AnnounceTranscriber { node: NodeId(1) }).await;
    let duet = site.duet().await;
    let cue = Cue {
        start_ms: 0,
        end_ms: 500,
        text: "the source speaks".to_owned(),
    };
    let transcript = Captions {
        language: "en".to_owned(),
        cues: Cues(vec![cue]),
    };
    site.finish(&duet, Task::Transcribe, JobResult::Transcript(transcript))
        .await;
    site.bert
        .caption(&path(&duet), "de", "written")
        .await
        .is(204);
    let folder = format!(".{}", path(&duet));
    let files = async || site.bert.exported_names("secret-bert", &folder).await;
    let own = ["captions.de.vtt", "video.json", "video.mp4"];
    let all = [
        "captions.de.vtt",
        "captions.en.vtt",
        "cover.jpg",
        "video.json",
        "video.mp4",
    ];
    assert_eq!(files().await, all);
    let [details] = site
        .bert
        .exported("secret-bert", [&format!("{folder}/video.json")])
        .await;
    assert_eq!(details["remix"]["source_id"], site.source["id"]);
    assert_eq!(details["remix"]["own_volume"], 0);

    site.anna
        .run(format!("PUT /users/{}/block", site.bert.id()))
        .await;
    assert_eq!(files().await, own);
    site.purge_source(&duet).await;
    assert_eq!(files().await, own);
    site.bert.run(format!("DELETE {}/remix", path(&duet))).await;
    assert_eq!(files().await, own);
}

#[tokio::test]
async fn a_reported_remix_keeps_its_files_for_moderators_when_its_source_is_removed() {
    let site = Site::start().await;
    let Site {
        guest, anna, bert, ..
    } = &site;
    let moderator = guest
        .register_as(&site.cluster, "mo", Role::Moderator)
        .await;
    let duet = site.duet().await;
    let report = json!({"video_id": id(&duet), "category": "harassment"});
    anna.send("POST /reports", report).await.is(201);

    bert.run(format!("DELETE {}/remix", path(&duet))).await;
    let own = bert.get(&path(&duet)).await;
    assert_eq!(own["status"], "processing");
    assert_eq!(own["sources"], json!([]));
    assert_eq!(status_of(&duet["play_url"]).await, 404);
    let reviewed = moderator.get(&path(&duet)).await;
    assert_eq!(fetch(&reviewed["play_url"]).await, b"mixed");
}

#[tokio::test]
async fn a_remix_stays_off_other_sites_while_the_author_of_its_source_limits_reach() {
    let site = Site::start().await;
    let duet = site.duet().await;
    for (method, is_offered) in [("PUT", false), ("DELETE", true)] {
        site.anna.run(format!("{method} /me/reach-limit")).await;
        let embedded = site.guest.fetch(&format!("/embed/{}", id(&duet))).await;
        assert_eq!(embedded.status == 200, is_offered);
        let feed = site.guest.fetch("/@bert/feed.xml").await;
        assert_eq!(feed.text.contains("own title"), is_offered);
    }
}

#[tokio::test]
async fn the_list_of_remixes_omits_muted_users() {
    let site = Site::start().await;
    site.duet().await;
    let remixes = format!("{}/remixes", path(&site.source));
    assert_eq!(site.anna.list(&remixes, "/id").await.len(), 1);
    site.anna
        .run(format!("PUT /users/{}/mute", site.bert.id()))
        .await;
    assert!(site.anna.list(&remixes, "/id").await.is_empty());
}

#[tokio::test]
async fn the_approval_of_a_remix_does_not_cover_its_own_part_alone() {
    let site = Site::start().await;
    let moderator = site
        .guest
        .register_as(&site.cluster, "mo", Role::Moderator)
        .await;
    set(&site.cluster, &[("review", "all")]).await;
    let duet = site.duet().await;
    let seen = moderator.queue("review").await[0]["version"].take();
    site.bert.run(format!("DELETE {}/remix", path(&duet))).await;
    let approval =
        json!({"kind": "approve", "video_id": id(&duet), "reason": "r", "version": seen});
    let response = moderator.send("POST /moderation/actions", approval).await;
    response.problem(409, "subject_changed", "");
}

#[tokio::test]
async fn an_edit_with_a_used_key_is_not_taken_for_a_withdrawal_of_a_permission() {
    let site = Site::start().await;
    for name in ["remixes_enabled", "downloads_enabled"] {
        for (is_on, status) in [(true, 200), (true, 200), (false, 422)] {
            let request = site.anna.request(&format!("PATCH {}", path(&site.source)));
            let request = request.header("idempotency-key", name);
            let request = request.body(json!({name: is_on}).to_string());
            site.anna.client.send(request).await.is(status);
        }
    }
}

#[tokio::test]
async fn a_remix_says_when_its_source_prevents_further_remixes() {
    let site = Site::start().await;
    let duet = site.duet().await;
    assert_eq!(duet["remix"].get("closed"), None);
    site.edit_source(json!({"remixes_enabled": false})).await;
    assert_eq!(site.guest.get(&path(&duet)).await["remix"]["closed"], true);
    let recipe = [("remix_of", id(&duet)), ("remix_kind", "duet")];
    let response = site.bert.upload(form(&recipe)).await;
    response.problem(403, "remix_not_allowed", "");
}

#[tokio::test]
async fn a_remix_keeps_its_source_while_it_is_taken_down() {
    let site = Site::start().await;
    let moderator = site
        .guest
        .register_as(&site.cluster, "mo", Role::Moderator)
        .await;
    let duet = site.duet().await;
    let removal = format!("DELETE {}/remix", path(&duet));
    let decide = async |kind| {
        let action = json!({"kind": kind, "video_id": id(&duet), "reason": "r"});
        let response = moderator.send("POST /moderation/actions", action).await;
        response.is(201);
    };

    decide("take_down").await;
    let response = site.bert.call(&removal).await;
    response.problem(403, "remix_not_allowed", "");
    decide("restore").await;
    site.bert.run(removal).await;
}
