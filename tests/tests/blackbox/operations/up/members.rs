//! `yin up --members-only`.
use std::process::Command;

use harness::cluster::hide_settings;
use harness::process::{run_within, yin};
use harness::wait::TIMEOUT;

use super::{empty_server, run_admin, sign_up, start, up};
use crate::social::members::guest_gets;

#[tokio::test]
async fn slow_the_flag_closes_a_new_site_and_respects_a_later_decision() {
    let mut cluster = empty_server(None).await;
    let closed = || {
        let mut up = Command::new(yin());
        hide_settings(&mut up);
        up.args(["up", "--members-only"]);
        up
    };
    let code = start(&mut cluster, closed()).await;
    assert_eq!(guest_gets(&cluster.nodes[0]).await, 401);
    let admin = sign_up(&cluster.nodes[0].client(), "ada", code.as_deref()).await;
    admin.expect("the admin");
    cluster.kill(0);
    up(&mut cluster).await;
    assert_eq!(guest_gets(&cluster.nodes[0]).await, 401);

    let opening = run_admin(&cluster, "config set site.access public --open-site");
    opening.await.expect("opened");
    cluster.stop(0).await;
    start(&mut cluster, closed()).await;
    assert_eq!(guest_gets(&cluster.nodes[0]).await, 200);
    assert!(cluster.nodes[0].log().contains("Anybody can watch"));

    let mut serve = Command::new(yin());
    serve.arg("serve").env("YIN_MEMBERS_ONLY", "true");
    let error = run_within(TIMEOUT, serve).await.expect_err("refused");
    assert!(format!("{error:#}").contains("only `yin up` reads"));
}
