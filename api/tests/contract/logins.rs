//! Login throttling slows down password guessing without locking out the account's owner.
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use crate::support::client::{Client, TestResponse};
use crate::support::node::{Cluster, TIMEOUT};

/// An address that the node takes for another machine.
const fn from(last: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(127, 0, 0, last))
}

async fn login(client: &Client, name: &str, password: &str) -> TestResponse {
    let path = format!("/douyin/user/login/?username={name}&password={password}");
    client.post(&path).await
}

/// Tries wrong passwords until one is rejected without a check. Returns how many were checked, and
/// the last response.
async fn guess(client: &Client, name: &str) -> (usize, TestResponse) {
    let mut checked = 0;
    loop {
        let got = login(client, name, "wrong").await;
        if got.status != 200 {
            return (checked, got.failed(429, 4004));
        }
        got.rejected(2003);
        checked += 1;
    }
}

#[tokio::test]
async fn wrong_passwords_make_outsiders_wait_and_not_the_owner() {
    let cluster = Cluster::one().await;
    let owner = cluster.first().client_from(from(2));
    owner.register("anna").await;
    let outsider = cluster.first().client_from(from(3));
    // An unknown name behaves like a known one.
    for name in ["anna", "nobody"] {
        let (checked, rejected) = guess(&outsider, name).await;
        // If the machine stalls for a second, one more try passes.
        assert!((10..13).contains(&checked), "{checked}");
        assert_eq!(rejected.header("x-yin-outcome"), Some("not_applied"));
        let body = rejected.json();
        assert_eq!((&body["user_id"], &body["token"]), (&0.into(), &"".into()));
    }
    for _ in 0..20 {
        login(&owner, "ANNA", "secret-anna").await.ok();
    }
    let gets_in = async {
        while login(&outsider, "anna", "secret-anna").await.status != 200 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, gets_in)
        .await
        .expect("after the pause the right password lets in from everywhere");
    login(&outsider, "anna", "secret-anna").await.ok();
}

#[tokio::test]
async fn a_hundred_right_logins_at_once_from_a_new_address_all_pass() {
    let cluster = Cluster::one().await;
    let owner = cluster.first().client_from(from(2));
    owner.register("anna").await;
    let elsewhere = cluster.first().client_from(from(3));
    let logins = (0..100).map(|_| login(&elsewhere, "anna", "secret-anna"));
    for got in join_all(logins).await {
        got.ok();
    }
}
