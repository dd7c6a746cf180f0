//! Sample data: six people with follows, chats and a group, and the videos of the [catalog](crate::catalog) with their
//! views, likes and comments. All of it goes through the public API.
//!
//! After an interrupted run, only the plays of guests can be added twice.
mod group;
pub(crate) mod remixes;

use anyhow::{Context, ensure};
use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde_json::{Value, json};

use crate::catalog::Clip;
use crate::http::{Api, ApiResponse};
use crate::layout::NODES;
use crate::progress::Progress;

/// The password of all sample users. The service listens only on loopback and holds no secrets.
pub(crate) const PASSWORD: &str = "yin-demo";

pub(crate) const PEOPLE: [&str; 6] = ["mei", "anton", "李雷", "sofia", "kofi", "noor"];

pub(crate) const ADMIN: &str = PEOPLE[0];

/// The cluster settings that "About this site" shows.
pub(crate) const ABOUT: [(&str, &str); 4] = [
    (
        "site.description",
        "Short videos of cats, mountains, the ocean, space and travel. This demo runs on three nodes on your \
         computer, and continues if one fails. Its people are fictional; scripts made its pictures and music.",
    ),
    (
        "site.rules",
        "1. Be kind, also when you disagree.\n\
         2. Post only what you have made yourself.\n\
         3. Do not advertise, not even tickets to Mars.",
    ),
    (
        "site.privacy",
        "What you post is stored on this computer, and \"make clean-data\" deletes it. The sample accounts share \
         a published password, so keep nothing private here.",
    ),
    (
        "site.contact",
        "Ask mei, the admin. She can change these texts in the admin area.",
    ),
];

/// The display name, biography and photo of each of [`PEOPLE`].
const PROFILES: [(&str, &str, &[u8]); 6] = [
    (
        "Mei Lin",
        "Early mornings, high places, and a cat called Mochi.",
        include_bytes!("../clips/portraits/mei.png"),
    ),
    (
        "Anton",
        "Usually looking up.",
        include_bytes!("../clips/portraits/anton.png"),
    ),
    (
        "李雷",
        "记录生活里的光。",
        include_bytes!("../clips/portraits/lilei.png"),
    ),
    (
        "Sofía",
        "Happiest near water.",
        include_bytes!("../clips/portraits/sofia.png"),
    ),
    (
        "Kofi",
        "One more trail.",
        include_bytes!("../clips/portraits/kofi.png"),
    ),
    (
        "Noor",
        "Night owl. Two cats.",
        include_bytes!("../clips/portraits/noor.png"),
    ),
];

/// How long guests watch, in milliseconds. Most clips last four seconds.
const GUEST_PLAYS_MS: [u32; 11] = [
    6_000, 400, 6_000, 2_400, 6_000, 800, 3_200, 6_000, 1_600, 6_000, 400,
];

/// (follower, followed). Two users that follow each other are friends.
const FOLLOWS: [(usize, usize); 12] = [
    (0, 1),
    (1, 0),
    (0, 2),
    (2, 0),
    (0, 3),
    (1, 3),
    (3, 1),
    (4, 0),
    (5, 0),
    (4, 5),
    (5, 4),
    (2, 3),
];

/// (sender, receiver, text), in order.
const MESSAGES: [(usize, usize, &str); 8] = [
    (0, 1, "Did you see Sofía's whales?"),
    (1, 0, "Twice. Now I want to learn to dive."),
    (0, 1, "Come along on Saturday!"),
    (0, 2, "灯笼是你做的吗？"),
    (2, 0, "是的，用了一个下午。"),
    (4, 5, "Cats again?"),
    (5, 4, "Cats for ever."),
    (1, 3, "How close did the whales come?"),
];

const VERIFY_TRIES: usize = 5;

/// One registered person.
struct Person {
    id: String,
    token: String,
}

/// Fills an empty service, or completes the data after an interrupted run.
pub(crate) async fn seed(api: &Api, clips: &[Clip], progress: &Progress) -> anyhow::Result<()> {
    progress.set_total(2 * PEOPLE.len() + clips.len() + FOLLOWS.len() + MESSAGES.len() + 1);

    progress.begin("people register", PEOPLE.len());
    let mut people = Vec::with_capacity(PEOPLE.len());
    for name in PEOPLE {
        people.push(
            register(api, name)
                .await
                .with_context(|| format!("registering {name}"))?,
        );
        progress.step();
    }
    progress.begin("adding follows", FOLLOWS.len());
    for (follower, followed) in FOLLOWS {
        act(
            api,
            "/douyin/relation/action/",
            &people[follower],
            ("to_user_id", &people[followed].id),
        )
        .await?;
        progress.step();
    }
    progress.begin("uploading clips", clips.len());
    // Imports are ordered by their dates, so they can be added concurrently. New uploads are ordered by arrival.
    let (imports, uploads): (Vec<&Clip>, Vec<&Clip>) =
        clips.iter().partition(|clip| clip.days_ago.is_some());
    let (older, newer) = imports.split_at(imports.len() / 2);
    tokio::try_join!(
        Box::pin(add_videos(api, &people, older, progress)),
        Box::pin(add_videos(api, &people, newer, progress)),
    )?;
    add_videos(api, &people, &uploads, progress).await?;
    progress.begin("people chat", MESSAGES.len() + 1);
    for (from, to, text) in MESSAGES {
        send(api, &people[from], &people[to], text).await?;
        progress.step();
    }
    group::add(api, &people).await.context("adding the group")?;
    progress.step();
    progress.begin("adding profiles", PEOPLE.len());
    for (person, (name, bio, photo)) in people.iter().zip(PROFILES) {
        let profile = json!({"display_name": name, "bio": bio}).to_string();
        api.send(
            Method::PATCH,
            "/v1/me",
            Some(&person.token),
            profile.as_bytes(),
        )
        .await?;
        api.send(Method::PUT, "/v1/me/avatar", Some(&person.token), photo)
            .await?;
        progress.step();
    }
    Ok(())
}

async fn add_videos(
    api: &Api,
    people: &[Person],
    clips: &[&Clip],
    progress: &Progress,
) -> anyhow::Result<()> {
    for clip in clips {
        let added = add_video(api, people, clip).await;
        added.with_context(|| format!("adding {}", clip.file.display()))?;
        progress.step();
    }
    Ok(())
}

async fn add_video(api: &Api, people: &[Person], clip: &Clip) -> anyhow::Result<()> {
    let author = named(people, &clip.author)?;
    let video = publish(api, author, clip).await?;
    for (language, file) in &clip.captions {
        let path = format!("/v1/videos/{video}/captions/{language}");
        api.send(Method::PUT, &path, Some(&author.token), file.as_bytes())
            .await?;
    }
    let view = |ms: &u32| json!({"video_id": video, "watched_ms": ms});
    for name in &clip.fans {
        let fan = named(people, name)?;
        act(api, "/douyin/favorite/action/", fan, ("video_id", &video)).await?;
        api.submit(
            "/v1/views",
            Some(&fan.token),
            &json!({"views": [view(&18_000)]}),
        )
        .await?;
    }
    // A node counts at most 20 plays and 20 skips from one address. The title only varies the number.
    let count = 6 + 5 * clip.fans.len() + clip.title.len() % 6;
    let plays: Vec<_> = GUEST_PLAYS_MS
        .iter()
        .cycle()
        .take(count)
        .map(view)
        .collect();
    api.submit("/v1/views", None, &json!({"views": plays}))
        .await?;
    add_comments(api, people, clip, &video).await?;
    // While a report is open, repeating it changes nothing.
    for (name, text) in &clip.reports {
        let report = json!({"video_id": video, "category": "spam", "text": text});
        api.submit("/v1/reports", Some(&named(people, name)?.token), &report)
            .await?;
    }
    Ok(())
}

fn named<'a>(people: &'a [Person], name: &str) -> anyhow::Result<&'a Person> {
    let index = PEOPLE.iter().position(|it| *it == name);
    Ok(&people[index.with_context(|| format!("{name} is not a sample user"))?])
}

/// Checks that every node shows the same clips in the feed, and that each can be fetched.
pub(crate) async fn verify(api: &Api) -> anyhow::Result<()> {
    let viewer = login(api, PEOPLE[0]).await?;
    // A video that was processing, such as a sample remix, may become ready between two requests.
    for _ in 1..VERIFY_TRIES {
        if compare_feeds(api, &viewer).await.is_ok() {
            return Ok(());
        }
    }
    compare_feeds(api, &viewer).await
}

async fn compare_feeds(api: &Api, viewer: &Person) -> anyhow::Result<()> {
    let mut first = None;
    for node in 0..NODES {
        // With a token, because an anonymous reader may get a slightly older feed.
        let feed = api
            .get_from(node, "/douyin/feed/", &[("token", &viewer.token)])
            .await?;
        let videos = list(&feed, "video_list");
        // The data may be from an earlier version, and users may have changed it.
        let ids: Vec<_> = videos.iter().map(|video| number(video, "id")).collect();
        let is_same = ids == *first.get_or_insert_with(|| ids.clone());
        ensure!(is_same && !ids.is_empty(), "node{} shows {ids:?}", node + 1);
        for (kind, video) in ["play_url", "cover_url"].into_iter().zip(videos) {
            let url = video[kind].as_str().unwrap_or_default();
            ensure!(
                api.is_there(url).await?,
                "node{} returned {url}, which cannot be downloaded",
                node + 1
            );
        }
    }
    Ok(())
}

async fn register(api: &Api, name: &str) -> anyhow::Result<Person> {
    let credentials = [("username", name), ("password", PASSWORD)];
    match api.post("/douyin/user/register/", &credentials).await? {
        ApiResponse::Done(body) => Ok(person(&body)),
        // The name is taken: by an earlier run, or by another user. In that case the login fails.
        ApiResponse::Rejected(_) => login(api, name).await,
    }
}

async fn login(api: &Api, name: &str) -> anyhow::Result<Person> {
    let credentials = [("username", name), ("password", PASSWORD)];
    let body = api
        .post("/douyin/user/login/", &credentials)
        .await?
        .done()?;
    Ok(person(&body))
}

fn person(body: &Value) -> Person {
    Person {
        id: number(body, "user_id"),
        token: text(body, "token").to_owned(),
    }
}

/// Uploads a clip unless its author already has one with that title. Returns its id.
async fn publish(api: &Api, author: &Person, clip: &Clip) -> anyhow::Result<String> {
    let title = &clip.title;
    if let Some(id) = published(api, author, title).await? {
        return Ok(id);
    }
    let mut fields = vec![
        ("title", title.clone()),
        ("remixes_enabled", "true".to_owned()),
    ];
    if let Some(days) = clip.days_ago {
        let created = Timestamp::now() - SignedDuration::from_hours(24 * i64::from(days));
        fields.extend([
            ("import_key", title.clone()),
            ("created_at", created.to_string()),
        ]);
    }
    api.publish(&author.token, &fields, &std::fs::read(&clip.file)?)
        .await?;
    // Read it back at once, from another node.
    published(api, author, title)
        .await?
        .context("the video is missing from its author's list")
}

async fn published(api: &Api, author: &Person, title: &str) -> anyhow::Result<Option<String>> {
    let parameters = [("user_id", author.id.as_str()), ("token", &author.token)];
    let body = api.get("/douyin/publish/list/", &parameters).await?;
    let video = list(&body, "video_list")
        .iter()
        .find(|video| video["title"] == title);
    Ok(video.map(|video| number(video, "id")))
}

/// Likes or follows. Repeating it changes nothing.
async fn act(api: &Api, path: &str, person: &Person, what: (&str, &str)) -> anyhow::Result<()> {
    let parameters = [("token", person.token.as_str()), what, ("action_type", "1")];
    api.post(path, &parameters)
        .await?
        .done()
        .map(drop)
        .context(path.to_owned())
}

/// Adds the comments and the reply that the video lacks.
async fn add_comments(
    api: &Api,
    people: &[Person],
    clip: &Clip,
    video: &str,
) -> anyhow::Result<()> {
    let token = named(people, &clip.author)?.token.as_str();
    let parameters = [("token", token), ("video_id", video)];
    // This list includes the replies.
    let body = api.get("/douyin/comment/list/", &parameters).await?;
    let existing = list(&body, "comment_list");
    let find = |text: &str| existing.iter().find(|it| it["content"] == text);
    let mut last = None;
    for (name, text) in &clip.comments {
        last = Some(match find(text) {
            Some(found) => number(found, "id"),
            None => comment(api, named(people, name)?, video, text).await?,
        });
    }
    if let Some(text) = clip.reply.as_deref().filter(|it| find(it).is_none()) {
        let parent = last.context("a reply needs a comment")?;
        let reply = json!({"text": text, "reply_to": parent});
        let path = format!("/v1/videos/{video}/comments");
        api.submit(&path, Some(token), &reply).await?;
    }
    Ok(())
}

/// Returns the id of the new comment.
async fn comment(api: &Api, author: &Person, video: &str, text: &str) -> anyhow::Result<String> {
    let token = author.token.as_str();
    let parameters = [
        ("token", token),
        ("video_id", video),
        ("action_type", "1"),
        ("comment_text", text),
    ];
    api.post("/douyin/comment/action/", &parameters)
        .await?
        .done()
        .map(|body| number(&body["comment"], "id"))
        .context("commenting")
}

async fn send(api: &Api, from: &Person, to: &Person, text: &str) -> anyhow::Result<()> {
    let token = from.token.as_str();
    let there = api
        .get(
            "/douyin/message/chat/",
            &[("token", token), ("to_user_id", &to.id)],
        )
        .await?;
    if list(&there, "message_list")
        .iter()
        .any(|message| message["content"] == text)
    {
        return Ok(());
    }
    let parameters = [
        ("token", token),
        ("to_user_id", to.id.as_str()),
        ("action_type", "1"),
        ("content", text),
    ];
    api.post("/douyin/message/action/", &parameters)
        .await?
        .done()
        .map(drop)
        .context("chatting")
}

fn list<'a>(body: &'a Value, name: &str) -> &'a [Value] {
    body[name].as_array().map_or(&[], Vec::as_slice)
}

fn text<'a>(body: &'a Value, name: &str) -> &'a str {
    body[name].as_str().unwrap_or_default()
}

/// Ids are JSON numbers below 2^53.
fn number(body: &Value, name: &str) -> String {
    body[name].as_u64().unwrap_or_default().to_string()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_catalog_names_only_people_and_files_that_exist() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("clips");
        for clip in crate::catalog::read(&folder, None).unwrap() {
            let title = &clip.title;
            assert!(clip.file.is_file(), "{title}");
            assert!((1..=100).contains(&title.chars().count()), "{title}");
            assert!(clip.reply.is_none() || !clip.comments.is_empty(), "{title}");
            let writers = clip.comments.iter().chain(&clip.reports).map(|it| &it.0);
            for name in writers.chain(&clip.fans).chain([&clip.author]) {
                assert!(PEOPLE.contains(&name.as_str()), "{title}: {name}");
            }
        }
    }
}
