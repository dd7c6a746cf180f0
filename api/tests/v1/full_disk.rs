//! What a node of a cluster serves while it has no space for the log.
use std::sync::atomic::Ordering;

use harness::wait::{self, TIMEOUT};

use super::{Api, start};

#[tokio::test]
async fn a_node_that_cannot_store_a_deletion_stops_serving_the_video() {
    let (cluster, guest) = start(3).await;
    let author = guest.register("author").await;
    let viewer = guest.register("viewer").await;
    let path = author.publish("gone soon").await;
    let full = &cluster.nodes[2];
    let guest = Api::new(full.client());
    let viewer = Api {
        client: full.client(),
        ..viewer
    };
    let video = viewer.get(&path).await;
    let url = reqwest::Url::parse(video["play_url"].as_str().unwrap()).unwrap();
    let route = format!("GET {path}");
    let becomes = async |expected: [u16; 4]| {
        wait::until(&format!("{expected:?}"), TIMEOUT, || async {
            let statuses = [
                guest.call(&route).await.status,
                viewer.call(&route).await.status,
                guest.client.get(url.path()).await.status,
                guest.client.get("/readyz?for=reads").await.status,
            ];
            (statuses == expected).then_some(())
        })
        .await;
    };

    full.is_disk_low.store(true, Ordering::Relaxed);
    let is_low = || async { full.replica.status().is_disk_low.then_some(()) };
    wait::until("a low disk", TIMEOUT, is_low).await;
    becomes([200; 4]).await;

    author.run(format!("DELETE {path}")).await;
    becomes([503; 4]).await;
    guest.call(&route).await.problem(503, "disk_low", "");
    // The app can then move to another node.
    assert_eq!(guest.client.get("/").await.status, 200);
    let nearest = guest.client.get("/edge/nearest").await.json();
    assert_eq!(nearest["cut_off"], true);

    full.is_disk_low.store(false, Ordering::Relaxed);
    becomes([404, 404, 404, 200]).await;
}
