//! Which uses keep a session from expiring.
use model::cluster::setting::{self, ChangeSettings};

use super::alerts::job;
use super::fediverse::read;
use super::renditions::done;
use super::{Api, start};

const LIFETIME: &str = "token.lifetime_days";

async fn expiry(user: &Api) -> String {
    user.list("/me/sessions", "/expires_at").await.remove(0)
}

#[tokio::test]
async fn an_open_event_stream_extends_its_session() {
    let (cluster, guest) = start(1).await;
    // The short lifetime makes the sessions due for an extension as soon as it is removed.
    done(&cluster, ChangeSettings::one(LIFETIME, "1", 0)).await;
    let listener = guest.register("listener").await;
    let absent = guest.register("absent").await;
    let follower = guest.register("follower").await;
    let before = [expiry(&listener).await, expiry(&absent).await];
    let mut events = listener.events("", "ping").await;
    let seen = setting::revision_of(&read(&cluster).await.view, LIFETIME).unwrap();
    done(&cluster, ChangeSettings::one(LIFETIME, "", seen)).await;

    let follow = format!("PUT /users/{}/follow", listener.id());
    follower.run(follow).await;
    events.until("notification").await.unwrap();
    job(&cluster, "extend-sessions").work().await.unwrap();
    assert!(expiry(&listener).await > before[0]);
    assert_eq!(expiry(&absent).await, before[1]);
}
