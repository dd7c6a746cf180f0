//! Pagination, including with concurrently removed elements and with cursors in seconds.
use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use harness::client::{Client, Login, answered, clip};
use harness::wait::{PATIENCE, PAUSE};
use serde_json::Value;
use tests::cluster::Cluster;
use tokio::time;

const COMMENT: &str = "/douyin/comment/action/";

fn now_s() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.expect("it is after 1970").as_secs()
}

fn ids(list: &Value) -> Vec<u64> {
    let list = list.as_array().expect("a list");
    let ids = list.iter().map(|it| it["id"].as_u64());
    ids.map(|id| id.expect("an id")).collect()
}

/// Returns two elements of a list behind `cursor`, and from its start if that is 0.
async fn page(client: &Client, path: &str, name: &str, of: (&str, u64), cursor: u64) -> Vec<u64> {
    let (id, cursor) = (of.1.to_string(), cursor.to_string());
    let parameters = [("limit", "2"), (of.0, &id), ("cursor", &cursor)];
    ids(&client.get_newest(path, &parameters).await[name])
}

async fn add_comment(client: &Client, author: &Login, video: u64) -> u64 {
    let comment = answered("comment", client.comment(author, video, "hi").await);
    comment["comment"]["id"].as_u64().expect("an id")
}

async fn delete_comment(client: &Client, author: &Login, video: u64, comment: u64) {
    let (video, comment) = (video.to_string(), comment.to_string());
    let parameters = [
        ("token", author.token.as_str()),
        ("video_id", &video),
        ("comment_id", &comment),
        ("action_type", "2"),
    ];
    let deleted = client.post(COMMENT, &parameters).await;
    assert_eq!(deleted["status_code"], 0, "{deleted}");
}

/// The last element of the first page is taken back before the second page is asked for.
#[tokio::test]
async fn a_page_goes_on_behind_an_element_that_is_gone() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let anna = client.register("anna").await;
    // The newest first, as the lists are.
    let (mut videos, mut users, mut comments) = (Vec::new(), Vec::new(), Vec::new());
    for number in 0..4 {
        let user = client.register(&format!("user{number}")).await;
        answered("publish", client.publish(&user, "a clip", clip()).await);
        let video = ids(&client.get_newest("/douyin/feed/", &[]).await["video_list"])[0];
        answered("like", client.favorite(&anna, video, true).await);
        answered("follow", client.follow(&anna, user.id, true).await);
        answered("follow", client.follow(&user, anna.id, true).await);
        videos.insert(0, video);
        users.insert(0, user);
    }
    let discussed = videos[0];
    for _ in 0..4 {
        comments.insert(0, add_comment(&client, &anna, discussed).await);
    }
    let user_ids: Vec<u64> = users.iter().map(|user| user.id).collect();
    let (of_anna, of_video) = (("user_id", anna.id), ("video_id", discussed));
    let lists = [
        ("/douyin/favorite/list/", "video_list", of_anna, &videos),
        (
            "/douyin/relation/follow/list/",
            "user_list",
            of_anna,
            &user_ids,
        ),
        (
            "/douyin/relation/follower/list/",
            "user_list",
            of_anna,
            &user_ids,
        ),
        ("/douyin/comment/list/", "comment_list", of_video, &comments),
    ];
    for (path, name, of, all) in lists {
        let first = page(&client, path, name, of, 0).await;
        assert_eq!(first, all[..2], "{path}");
    }
    answered("unlike", client.favorite(&anna, videos[1], false).await);
    answered("unfollow", client.follow(&anna, user_ids[1], false).await);
    answered("unfollow", client.follow(&users[1], anna.id, false).await);
    delete_comment(&client, &anna, discussed, comments[1]).await;
    for (path, name, of, all) in lists {
        let second = page(&client, path, name, of, all[1]).await;
        assert_eq!(second, all[2..], "{path}");
    }
}

#[tokio::test]
async fn a_feed_in_seconds_ends_and_lacks_no_video() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let author = client.register("anna").await;
    for _ in 0..5 {
        answered("publish", client.publish(&author, "a clip", clip()).await);
        time::sleep(10 * PAUSE).await;
    }
    let author = author.id.to_string();
    let own = [("user_id", author.as_str())];
    let own = client.get_newest("/douyin/publish/list/", &own).await;
    let published: BTreeSet<u64> = ids(&own["video_list"]).into_iter().collect();
    let paging = async {
        let (mut seen, mut bound) = (BTreeSet::new(), now_s());
        loop {
            let latest = bound.to_string();
            let latest = [("latest_time", latest.as_str())];
            let page = client.get_newest("/douyin/feed/", &latest).await;
            let found = ids(&page["video_list"]);
            if found.is_empty() {
                return seen;
            }
            seen.extend(found);
            bound = page["next_time"].as_u64().expect("a time") / 1_000;
            // A page may come again while its second lasts.
            time::sleep(PAUSE).await;
        }
    };
    let seen = time::timeout(PATIENCE, paging).await.expect("paging ends");
    assert_eq!(seen, published);
}
