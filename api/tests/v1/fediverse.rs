//! A site that federates, and accounts on other servers.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use activitypub::key::PrivateKey;
use activitypub::{MEDIA_TYPE, signature};
use model::cluster::setting::{self, ChangeSettings};
use model::engine::command::Reply;
use model::federation::site::{self, SetFederationKey, SigningKey};
use model::time::Timestamp;
use raft::clock::{Clock, SystemClock};
use raft::interface::{Consistency, Reading};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::Api;
use crate::support::client::{Client, TestResponse, now_ms};
use crate::support::node::{Cluster, TIMEOUT, options};

/// No request has this host, as behind a proxy that rewrites it.
pub(super) const ORIGIN: &str = "https://yin.example";

/// A site where `mei` has opted in and published a video.
pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) guest: Api,
    pub(super) mei: Api,
    /// The video's path below `/v1`.
    pub(super) video: String,
    /// The ids of `mei` and of the video in ActivityPub.
    pub(super) actor: String,
    pub(super) note: String,
    clock: Arc<SkippingClock>,
}

/// An account on another server, which sends to the node of `client`.
#[derive(Clone)]
pub(super) struct Remote {
    pub(super) id: String,
    pub(super) key_id: String,
    pub(super) key: PrivateKey,
    pub(super) client: Client,
}

/// The system's clock plus a number of seconds.
#[derive(Default)]
struct SkippingClock(AtomicU64);

pub(super) async fn read(cluster: &Cluster) -> Reading {
    let replica = &cluster.first().replica;
    replica
        .read(Consistency::Linearizable, TIMEOUT)
        .await
        .unwrap()
}

pub(super) async fn set(cluster: &Cluster, name: &str, value: &str) {
    let stored = setting::stored(&read(cluster).await.view).unwrap();
    let change = ChangeSettings::one(name, value, stored.get(name).map_or(0, |it| it.revision));
    let reply = cluster.propose(change.into()).await.reply;
    assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
}

/// Turns federation on, and stores a key as the leader's job would.
pub(super) async fn activate(cluster: &Cluster) {
    set(cluster, "federation.mode", "open").await;
    let command = SetFederationKey {
        origin: ORIGIN.to_owned(),
        key: SigningKey(PrivateKey::for_tests(0).der().to_vec()),
        rotation: site::needs_key(&read(cluster).await.view).unwrap().unwrap(),
    };
    cluster.propose(command.into()).await;
}

impl Site {
    pub(super) async fn start(nodes: u64) -> Self {
        let mut options = options();
        let clock = Arc::new(SkippingClock::default());
        options.public_url = Some(ORIGIN.to_owned());
        let cluster = Cluster::start(nodes, options, clock.clone(), None).await;
        activate(&cluster).await;
        let guest = Api::new(cluster.client());
        let mei = guest.register("mei").await;
        mei.send("PUT /me/federation", json!({"handle": "mei"}))
            .await
            .is(204);
        let video = mei.publish("a clip").await;
        let note = document(&guest.client, &video.replace("/videos/", "/v/"))
            .await
            .is(200);
        let [actor, note] = ["attributedTo", "id"].map(|it| note[it].as_str().unwrap().to_owned());
        Self {
            cluster,
            guest,
            mei,
            video,
            actor,
            note,
            clock,
        }
    }

    /// Creates an account whose server responds with its document.
    pub(super) fn remote(&self, host: &str, name: &str) -> Remote {
        let id = format!("https://{host}/users/{name}");
        let remote = Remote {
            key_id: format!("{id}#key"),
            id,
            key: PrivateKey::for_tests(1),
            client: self.guest.client.clone(),
        };
        self.cluster.internet.serve(&remote.document());
        remote
    }

    /// Requests a URL or a path of this site as another server would.
    pub(super) async fn document(&self, url: &str) -> TestResponse {
        document(&self.guest.client, url.trim_start_matches(ORIGIN)).await
    }

    pub(super) fn skip_seconds(&self, seconds: u64) {
        self.clock.0.fetch_add(seconds, Ordering::Relaxed);
    }
}

impl Remote {
    pub(super) fn document(&self) -> Value {
        let key = json!({"id": self.key_id, "owner": self.id, "publicKeyPem": self.key.public_key().to_pem()});
        json!({"type": "Person", "id": self.id, "inbox": format!("{}/inbox", self.id), "publicKey": key})
    }

    /// Returns a public note that replies to the object `to`.
    pub(super) fn reply(&self, number: u32, to: &str, html: &str) -> Value {
        let id = format!("{}/notes/{number}", self.id);
        json!({"type": "Note", "id": id, "attributedTo": self.id, "to": "as:Public", "inReplyTo": to, "content": html})
    }

    /// Returns an activity. All those of one kind have the same id.
    pub(super) fn activity(&self, kind: &str, object: impl Into<Value>) -> Value {
        let id = format!("{}/{kind}", self.id);
        let object: Value = object.into();
        json!({"type": kind, "id": id, "actor": self.id, "object": object})
    }

    /// Returns a request that is signed for the inbox of the site at `origin`.
    pub(super) fn signed(&self, origin: &str, activity: &Value, time_ms: u64) -> RequestBuilder {
        let url = format!("{origin}/ap/inbox").parse().unwrap();
        let body = activity.to_string();
        let headers = signature::sign(
            &self.key,
            &self.key_id,
            &url,
            Some(body.as_bytes()),
            time_ms,
        );
        let request = self.client.request(Method::POST, "/ap/inbox").body(body);
        let headers = headers.into_iter().filter(|it| it.0 != "host");
        headers.fold(request, |request, (name, value)| {
            request.header(name, value)
        })
    }

    pub(super) async fn send(&self, kind: &str, object: impl Into<Value>) -> TestResponse {
        let request = self.signed(ORIGIN, &self.activity(kind, object), now_ms());
        self.client.send(request).await
    }
}

impl Clock for SkippingClock {
    fn now(&self) -> Timestamp {
        Timestamp(SystemClock.now().0 + 1_000 * self.0.load(Ordering::Relaxed))
    }

    fn since_boot(&self) -> Duration {
        SystemClock.since_boot() + Duration::from_secs(self.0.load(Ordering::Relaxed))
    }
}

async fn document(client: &Client, path: &str) -> TestResponse {
    client
        .send(
            client
                .request(Method::GET, path)
                .header("accept", MEDIA_TYPE),
        )
        .await
}
