//! Webhook events and push messages arrive at least once, although the leader that sends them changes.
//!
//! Each step registers a user, which causes a webhook event. It then subscribes a device, and follows or messages the
//! user, which causes a push message. The final read is what the [`Receiver`] got.
//!
//! Push is best effort, but its attempts span 40 s, and a partition lasts at most 12 s.
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use checkers::history::{Action, Kind};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::target::Request;
use crate::workload::Workload;
use crate::workload::client::{Boxed, Client};
use crate::workload::stage::{User, WorkloadContext};
use crate::world::receiver::Receiver;

/// The queues count as empty after this time without a request. A sender waits at most 30 s before a retry.
const DRAINED_AFTER: Duration = Duration::from_secs(45);
const KEY: &str = "delivered";

struct Outbox {
    stage: WorkloadContext,
    receiver: Receiver,
    sender: User,
    /// Any valid P-256 key, because the messages are not decrypted.
    device_key: Value,
    /// The deliveries that were requested, and whether the request was acknowledged.
    requested: Mutex<BTreeMap<String, bool>>,
    /// The start of the final reads. Earlier silence may be due to a fault.
    healed: OnceLock<Instant>,
}

pub(super) fn make(stage: &WorkloadContext) -> Boxed<'_, Result<Arc<dyn Workload>>> {
    Box::pin(async move {
        let world = stage.world()?;
        let url = format!("{}/webhook", world.receiver.origin);
        world
            .administer(&["webhook", "set", "moderation", &url])
            .await?;
        let site = stage
            .target
            .v1(0, stage.target.request(0, "GET", "/v1/site"));
        let site = site
            .await
            .map_err(|it| anyhow!("reading the site: {it:?}"))?;
        let made: Arc<dyn Workload> = Arc::new(Outbox {
            stage: stage.clone(),
            receiver: world.receiver.clone(),
            sender: stage.user("outbox").await?,
            device_key: serde_json::from_slice::<Value>(&site.body)?["push_public_key"].take(),
            requested: Mutex::default(),
            healed: OnceLock::new(),
        });
        Ok(made)
    })
}

impl Workload for Outbox {
    fn step<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // After a failure the user's id is unknown, so no delivery can be required.
            let Ok(user) = self.stage.user(&client.unique("outbox")).await else {
                return;
            };
            let event = self.expect(&format!("user.created {}", user.id), true);
            client.invoke(event.clone());
            client.end(Kind::Ok, event, None);
            client.roam();
            self.cause_push(client, &user).await;
        })
    }

    fn last_reads<'a>(&'a self, client: &'a mut Client) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            // One reader is enough, because no node is involved.
            if client.node > 0 {
                return true;
            }
            let (received, idle) = self.receiver.received();
            let idle = idle.min(self.healed.get_or_init(Instant::now).elapsed());
            let mut requested = self.requested.lock().clone();
            let is_missing =
                |(name, is_acknowledged): (_, &bool)| *is_acknowledged && !received.contains(name);
            if idle < DRAINED_AFTER && requested.iter().any(is_missing) {
                return false;
            }
            requested.retain(|name, _| received.contains(name));
            let action = |elements| Action::ReadSet {
                key: KEY.into(),
                elements,
            };
            client.invoke(action(None));
            client.end(
                Kind::Ok,
                action(Some(requested.into_keys().collect())),
                None,
            );
            true
        })
    }
}

impl Outbox {
    async fn cause_push(&self, client: &mut Client, user: &User) {
        let path = format!("/push/{}", user.id);
        let keys = json!({"p256dh": self.device_key, "auth": "A".repeat(22)});
        let device = json!({"endpoint": format!("{}{path}", self.receiver.origin), "keys": keys});
        let action = self.expect(&path, false);
        client.invoke(action.clone());
        let subscribe = client
            .target
            .request(client.node, "POST", "/v1/me/push-subscriptions");
        let subscribe = subscribe.bearer_auth(&user.token).json(&device);
        let route = ["/douyin/message/action/", "/douyin/relation/action/"][client.rng.index(2)];
        let cause = Request::new(route)
            .with("token", &self.sender.token)
            .with("to_user_id", &user.id)
            .with("action_type", "1")
            .with("content", &path);
        // A stranger's message is not pushed.
        let follow = client.target.request(
            client.node,
            "PUT",
            &format!("/v1/users/{}/follow", self.sender.id),
        );
        let prepared = async {
            client
                .target
                .v1(client.node, follow.bearer_auth(&user.token))
                .await?;
            client.target.v1(client.node, subscribe).await
        };
        let response = match prepared.await {
            Ok(_) => client.target.post(client.node, &cause).await,
            Err(response) => response,
        };
        self.expect(&path, client.wrote(response, action).is_some());
    }

    /// Records a delivery, and returns the action to record for its cause.
    fn expect(&self, name: &str, is_acknowledged: bool) -> Action {
        self.requested.lock().insert(name.into(), is_acknowledged);
        Action::Add {
            key: KEY.into(),
            element: name.into(),
        }
    }
}
