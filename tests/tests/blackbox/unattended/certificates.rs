//! Renewals of the HTTPS certificate, against the limits of Let's Encrypt.
use harness::clock::Clock;
use harness::wait::{self, TIMEOUT};
use tests::cluster::Cluster;

use super::ca::Ca;
use super::{DAY_S, warns};

#[tokio::test]
async fn slow_a_name_that_the_ca_has_paused_does_not_end_https_for_the_other() {
    let dir = tempfile::tempdir().unwrap();
    let clock = Clock::build(dir.path()).unwrap();
    let (ca, flags) = Ca::start(dir.path(), "good.example,lapsed.example");
    let cluster = Cluster::start_with(1, |_, node| {
        node.extra.clone_from(&flags);
        node.environment = clock.true_environment();
    })
    .await;
    let node = &cluster.nodes[0];
    for (day, names) in [(0, 2), (70, 1), (135, 1), (137, 2)] {
        ca.lock().paused = (names == 1).then_some("lapsed.example");
        ca.lock().ahead_s = day * DAY_S;
        clock.set_ahead(day * DAY_S).unwrap();
        let issued = wait::until(
            &format!("the certificate of day {day}"),
            TIMEOUT,
            || async {
                let issued = Ca::served(&ca, node).await?;
                (issued.ends_s > ca.lock().now_s() + 89 * DAY_S).then_some(issued)
            },
        )
        .await;
        assert_eq!(
            (issued.names[0].as_str(), issued.names.len()),
            ("good.example", names)
        );
        if names == 1 {
            warns(node, "omits lapsed.example").await;
        }
    }
    assert!(ca.lock().rejections <= 6);
}

#[tokio::test]
async fn slow_the_next_order_waits_as_long_as_the_ca_asks() {
    let dir = tempfile::tempdir().unwrap();
    let (ca, flags) = Ca::start(dir.path(), "a.example,b.example");
    ca.lock().wait_s = Some(2 * DAY_S.unsigned_abs());
    let cluster = Cluster::start_with(1, |_, node| node.extra.clone_from(&flags)).await;
    let warning = warns(&cluster.nodes[0], "The next attempt is at ").await;
    let day = &warning.split_once("The next attempt is at ").unwrap().1[..10];
    let tomorrow = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(36);
    assert!(*day >= tomorrow.to_string()[..10], "{warning}");
    assert_eq!(ca.lock().rejections, 1);
}

#[tokio::test]
async fn slow_a_validation_that_never_ends_does_not_block_the_other_name() {
    let dir = tempfile::tempdir().unwrap();
    let (ca, flags) = Ca::start(dir.path(), "good.example,lapsed.example");
    ca.lock().unreachable = Some("lapsed.example");
    let cluster = Cluster::start_with(1, |_, node| node.extra.clone_from(&flags)).await;
    let node = &cluster.nodes[0];
    let issued = wait::until("HTTPS", TIMEOUT, || Ca::served(&ca, node)).await;
    assert_eq!(issued.names, ["good.example"]);
    warns(node, "omits lapsed.example").await;
}
