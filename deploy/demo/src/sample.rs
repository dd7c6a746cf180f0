//! Sample data: six people, twelve clips, captions, follows, likes, views, comments, chats and a report. All of it goes
//! through the public API.
//!
//! Each step first checks whether an interrupted run has already done it.
use std::path::Path;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::http::{Api, ApiResponse};
use crate::layout::NODES;
use crate::progress::Progress;

/// The password of all sample users. The service listens only on loopback and holds no secrets.
pub(crate) const PASSWORD: &str = "yin-demo";

pub(crate) const PEOPLE: [&str; 6] = ["mei", "anton", "李雷", "sofia", "kofi", "noor"];

pub(crate) const ADMIN: &str = PEOPLE[0];

/// Author (index in [`PEOPLE`]), file, title. The last clip looks best. It is also the most liked and the most
/// watched, so every feed opens on it.
const CLIPS: [(usize, &str, &str); 12] = [
    (0, "clip1.mp4", "One: a slow blue morning #colour #calm"),
    (1, "clip2.mp4", "Two: test bars, but dancing #colour"),
    (2, "clip3.mp4", "三：红色方块掉下来 #shapes #几何"),
    (3, "clip4.mp4", "Four: Conway's garden #shapes with @mei"),
    (4, "clip5.mp4", "Five: a ring that grows #shapes"),
    (5, "clip6.mp4", "Six: stripes on the move #shapes #colour"),
    (0, "clip7.mp4", "Seven goes for a walk #colour"),
    (3, "clip8.mp4", "Eight: time passes #calm"),
    (1, "../app/clips/sea.mp4", "By the sea #travel #calm"),
    (4, "../app/clips/dunes.mp4", "Dunes #travel"),
    (5, "../app/clips/city.mp4", "City lights #travel"),
    (2, "../app/clips/lanterns.mp4", "元宵节的灯笼 #travel #旅行"),
];

/// The captions of the last clip, by language.
const CAPTIONS: [(&str, &str); 2] = [
    (
        "zh",
        "00:00,000 --> 00:03,000\n每盏灯笼都带着一个愿望。\n\n00:03,000 --> 00:06,000\n看，我们的飞得最高！",
    ),
    (
        "en",
        "00:00,000 --> 00:03,000\nEvery lantern carries a wish.\n\n00:03,000 --> 00:06,000\nLook, ours is the highest!",
    ),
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

/// (user, clip).
const LIKES: [(usize, usize); 14] = [
    (0, 8),
    (1, 0),
    (1, 10),
    (1, 11),
    (2, 3),
    (2, 9),
    (3, 2),
    (3, 9),
    (3, 11),
    (4, 5),
    (4, 10),
    (4, 11),
    (5, 4),
    (5, 11),
];

/// The clips that each user has watched. mei has only begun with travel, and is recommended the rest of it.
const VIEWS: [&[usize]; 6] = [
    &[8],
    &[8, 11, 10, 9],
    &[2, 3, 4, 5],
    &[9, 8, 11, 0],
    &[8, 11, 10],
    &[11],
];

/// (user, clip, text).
const COMMENTS: [(usize, usize, &str); 11] = [
    (1, 0, "What a colour!"),
    (2, 0, "早安"),
    (4, 0, "Where was this?"),
    (0, 1, "I could watch this all day."),
    (5, 2, "Down it goes."),
    (0, 3, "A glider, bottom left!"),
    (1, 3, "It never gets old."),
    (3, 4, "Like a pond."),
    (4, 6, "Keep walking, seven."),
    (3, 11, "I could watch this all evening."),
    (5, 11, "What did you wish for?"),
];

/// (sender, receiver, text), in order.
const MESSAGES: [(usize, usize, &str); 8] = [
    (0, 1, "Did you see Conway's garden?"),
    (1, 0, "Twice. The glider got away."),
    (0, 1, "They always do."),
    (0, 2, "红色方块是你做的吗？"),
    (2, 0, "是的，用了一个下午。"),
    (4, 5, "Stripes again?"),
    (5, 4, "Stripes for ever."),
    (1, 3, "How long does the garden live?"),
];

/// One registered person.
struct Person {
    id: String,
    token: String,
}

/// Fills an empty service, or completes the data after an interrupted run.
pub(crate) async fn seed(api: &Api, clips: &Path, progress: &Progress) -> anyhow::Result<()> {
    let total = PEOPLE.len() + CLIPS.len() + FOLLOWS.len() + LIKES.len() + COMMENTS.len();
    progress.set_total(total + MESSAGES.len() + VIEWS.len());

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
    progress.begin("uploading clips", CLIPS.len());
    let mut videos = Vec::with_capacity(CLIPS.len());
    for (author, file, title) in CLIPS {
        let path = clips.join(file);
        let clip = std::fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
        let video = publish(api, &people[author], title, file, &clip).await;
        videos.push(video.with_context(|| format!("uploading {file}"))?);
        progress.step();
    }
    add_captions(api, &people, &videos).await?;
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
    progress.begin("adding likes", LIKES.len());
    for (fan, clip) in LIKES {
        act(
            api,
            "/douyin/favorite/action/",
            &people[fan],
            ("video_id", &videos[clip]),
        )
        .await?;
        progress.step();
    }
    progress.begin("adding comments", COMMENTS.len());
    for (author, clip, text) in COMMENTS {
        comment(api, &people[author], &videos[clip], text).await?;
        progress.step();
    }
    progress.begin("people chat", MESSAGES.len());
    for (from, to, text) in MESSAGES {
        send(api, &people[from], &people[to], text).await?;
        progress.step();
    }
    progress.begin("people watch", VIEWS.len());
    for (person, clips) in people.iter().zip(VIEWS) {
        let view = |&clip: &usize| json!({"video_id": videos[clip], "watched_ms": 18_000});
        let body = json!({"views": Value::from_iter(clips.iter().map(view))});
        api.submit("/v1/views", &person.token, &body).await?;
        progress.step();
    }
    // While the report is open, repeating it changes nothing.
    let text = "This is a test pattern, posted to fill the feed.";
    let report = json!({"video_id": videos[1], "category": "spam", "text": text});
    api.submit("/v1/reports", &people[5].token, &report).await
}

async fn add_captions(api: &Api, people: &[Person], videos: &[String]) -> anyhow::Result<()> {
    let last = CLIPS.len() - 1;
    for (language, file) in CAPTIONS {
        let path = format!("/v1/videos/{}/captions/{language}", videos[last]);
        api.put(&path, &people[CLIPS[last].0].token, file).await?;
    }
    Ok(())
}

/// Checks that every node shows the same clips in the feed, and that each can be fetched.
pub(crate) async fn verify(api: &Api) -> anyhow::Result<()> {
    let viewer = login(api, PEOPLE[0]).await?;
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
async fn publish(
    api: &Api,
    author: &Person,
    title: &str,
    file: &str,
    clip: &[u8],
) -> anyhow::Result<String> {
    if let Some(id) = published(api, author, title).await? {
        return Ok(id);
    }
    api.publish(&author.token, title, file, clip)
        .await?
        .done()?;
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

async fn comment(api: &Api, author: &Person, video: &str, text: &str) -> anyhow::Result<()> {
    let token = author.token.as_str();
    let there = api
        .get(
            "/douyin/comment/list/",
            &[("token", token), ("video_id", video)],
        )
        .await?;
    if list(&there, "comment_list")
        .iter()
        .any(|comment| comment["content"] == text)
    {
        return Ok(());
    }
    let parameters = [
        ("token", token),
        ("video_id", video),
        ("action_type", "1"),
        ("comment_text", text),
    ];
    api.post("/douyin/comment/action/", &parameters)
        .await?
        .done()
        .map(drop)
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
    use super::*;

    #[test]
    fn the_story_names_only_people_and_clips_that_exist() {
        let people = FOLLOWS.iter().flat_map(|&(a, b)| [a, b]);
        let people = people.chain(MESSAGES.iter().flat_map(|&(from, to, _)| [from, to]));
        let people = people.chain(LIKES.iter().map(|&(fan, _)| fan));
        let people = people.chain(COMMENTS.iter().map(|&(author, ..)| author));
        let mut people = people.chain(CLIPS.iter().map(|&(author, ..)| author));
        assert!(people.all(|person| person < PEOPLE.len()));
        let clips = LIKES.iter().map(|&(_, clip)| clip);
        let mut clips = clips.chain(COMMENTS.iter().map(|&(_, clip, _)| clip));
        assert!(clips.all(|clip| clip < CLIPS.len()));
        assert!(
            FOLLOWS.iter().chain([(0, 1)].iter()).all(|(a, b)| a != b),
            "nobody follows oneself"
        );
    }

    #[test]
    fn the_clips_are_in_the_tree() {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures");
        for (_, file, title) in CLIPS {
            assert!(fixtures.join(file).is_file(), "{file}");
            assert!((1..=100).contains(&title.chars().count()), "{title}");
        }
    }
}
