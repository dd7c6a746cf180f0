//! Long lists, streamed and paginated.

use api_common::options::{Options, Rate, RateLimits};

use crate::support::client::{Client, User};
use crate::support::node::{Cluster, options};

async fn many_comments(client: &Client, user: &User, count: u64) -> u64 {
    let video = client.publish(user, "one").await;
    let mut tasks = tokio::task::JoinSet::new();
    for worker in 0..8 {
        let client = client.clone();
        let user = user.clone();
        tasks.spawn(async move {
            for number in (worker..count).step_by(8) {
                client.comment(&user, video, &number.to_string()).await.ok();
            }
        });
    }
    while let Some(done) = tasks.join_next().await {
        done.unwrap();
    }
    video
}

async fn ids(client: &Client, video: u64, paging: &str) -> Vec<u64> {
    let list = client
        .get(&format!("/douyin/comment/list/?video_id={video}{paging}"))
        .await
        .ok();
    list["comment_list"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["id"].as_u64().unwrap())
        .collect()
}

#[tokio::test]
async fn slow_a_long_list_comes_whole_or_in_pages() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let user = client.register("anna").await;
    let video = many_comments(&client, &user, 1_250).await;
    let all = ids(&client, video, "").await;
    assert_eq!(all.len(), 1_250);
    assert!(all.is_sorted_by(|left, right| left > right));
    let mut paged = Vec::new();
    let mut cursor = String::new();
    loop {
        let page = ids(&client, video, &format!("&limit=170{cursor}")).await;
        let Some(last) = page.last() else { break };
        cursor = format!("&cursor={last}");
        assert!(page.len() <= 170);
        paged.extend(page);
    }
    assert_eq!(paged, all);
    for limit in [1, 99, 100, 101, 600, 601, 1_249, 1_250, 5_000] {
        assert_eq!(
            ids(&client, video, &format!("&limit={limit}")).await,
            all[..all.len().min(limit)],
            "{limit}"
        );
    }
    client
        .get(&format!("/douyin/comment/list/?video_id={video}&limit=0"))
        .await
        .rejected(1003);
}

/// Returns two elements of a list of `user`, behind `cursor`.
async fn page(client: &Client, path: &str, user: &User, cursor: u64) -> Vec<u64> {
    let user = user.id;
    let path = format!("/douyin/{path}/list/?user_id={user}&limit=2&cursor={cursor}");
    let list = client.get(&path).await.ok();
    let items = list.get("video_list").or(list.get("user_list")).unwrap();
    let items = items.as_array().unwrap().iter();
    items.map(|it| it["id"].as_u64().unwrap()).collect()
}

/// The last element of a page is revoked before the next page is read.
#[tokio::test]
async fn a_page_continues_after_a_removed_element() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    // Both newest first, as the lists are.
    let mut videos = Vec::new();
    let mut others = Vec::new();
    for number in 0..5 {
        let video = client.publish(&anna, "x").await;
        client.like(&anna, video, 1).await.ok();
        videos.insert(0, video);
        let other = client.register(&format!("user{number}")).await;
        client.follow(&anna, other.id, 1).await.ok();
        client.follow(&other, anna.id, 1).await.ok();
        others.insert(0, other);
    }
    let users: Vec<u64> = others.iter().map(|other| other.id).collect();
    assert_eq!(page(&client, "favorite", &anna, 0).await, videos[..2]);
    for (gone, rest) in [(1, 2..4), (2, 3..5), (4, 5..5)] {
        let video = videos[gone];
        let other = &others[gone];
        client.like(&anna, video, 2).await.ok();
        client.follow(&anna, other.id, 2).await.ok();
        client.follow(other, anna.id, 2).await.ok();
        let liked = page(&client, "favorite", &anna, video).await;
        assert_eq!(liked, videos[rest.clone()], "{gone}");
        for list in ["relation/follow", "relation/follower"] {
            let listed = page(&client, list, &anna, other.id).await;
            assert_eq!(listed, users[rest.clone()], "{gone}");
        }
    }
    // With the first page again, such a client would go round in circles.
    let path = format!("/douyin/favorite/list/?user_id={}&cursor=77", anna.id);
    client.get(&path).await.rejected(1003);
}

#[tokio::test]
async fn the_operator_caps_lists() {
    let mut options = options();
    options.list_items_max = 120;
    let cluster = Cluster::with(1, options).await;
    let client = cluster.client();
    let user = client.register("anna").await;
    let video = many_comments(&client, &user, 150).await;
    assert_eq!(ids(&client, video, "").await.len(), 120);
    assert_eq!(ids(&client, video, "&limit=1000").await.len(), 120);
}

/// Reads a list of 450 until a limit rejects it, at most ten times. Returns the policy of that limit.
async fn limit_on_long_lists(limits: RateLimits) -> String {
    let cluster = Cluster::with(
        1,
        Options {
            limits,
            ..options()
        },
    )
    .await;
    let client = cluster.client();
    let user = client.register("anna").await;
    let video = many_comments(&client, &user, 450).await;
    let path = format!(
        "/douyin/comment/list/?video_id={video}&token={}",
        user.token
    );
    for round in 0..10 {
        let got = client.get(&path).await;
        if round > 0 && got.status != 200 {
            let rejected = got.failed(429, 4004);
            return rejected.header("ratelimit-policy").unwrap().to_owned();
        }
        assert_eq!(got.ok()["comment_list"].as_array().unwrap().len(), 450);
    }
    panic!("the list does not count by its length");
}

#[tokio::test]
async fn slow_a_long_list_stays_whole_and_counts_by_its_length() {
    let ten = Rate {
        per_second: 1,
        burst: 10,
    };
    let per_address = RateLimits {
        read_per_address: ten,
        ..RateLimits::default()
    };
    let per_user = RateLimits {
        read_per_user: ten,
        ..RateLimits::default()
    };
    let of_lists = RateLimits {
        list_per_address: ten,
        ..RateLimits::default()
    };
    for (limits, name) in [
        (per_address, "read_per_address"),
        (per_user, "read_per_user"),
        (of_lists, "list_per_address"),
    ] {
        let policy = limit_on_long_lists(limits).await;
        assert_eq!(policy, format!("\"{name}\";q=10;w=10"));
    }
}
