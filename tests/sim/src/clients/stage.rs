//! Prepares a run: bootstraps the cluster, registers users and publishes videos.
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use harness::rng::Rng;
use http::Method;
use model::account::token::TokenHash;
use model::cluster::setting::ChangeSettings;
use model::cluster::site::{AV1_VIEWS, RELEASE_ORIGINALS};
use model::cluster::{Bootstrap, Identity, NodeInfo};
use model::engine::command::{Operation, Reply as Replied, RequestId};
use model::id::NodeId;
use model::video::media::{Need, Properties};
use model::video::{BlobRef, Publish};
use parking_lot::Mutex;
use raft::interface::{Error, Proposal, Written};
use raft::replica::Replica;
use serde_json::Value;
use sha2::{Digest, Sha256};
use storage::blob::Blobs;
use tokio::time::sleep;
use transport::memory::address_of;
use transport::network::PeerId;

use super::groups::reference::USERS;
use super::remixes::reference::{REMIXERS, Story};
use super::{ClientContext, Reply, parse_reply, request};

/// A user with a token.
#[derive(Clone, Debug)]
pub(crate) struct User {
    pub(crate) id: u64,
    pub(crate) token: String,
}

pub(crate) struct Setup {
    pub(crate) users: Vec<User>,
    pub(crate) videos: Vec<u64>,
    /// The users of all groups. They follow each other throughout the run.
    pub(crate) friends: Vec<User>,
    pub(crate) remixers: Vec<User>,
    /// `None` while a client continues it, and for ever after a change with an unknown outcome.
    pub(crate) story: Mutex<Option<Story>>,
}

const TIMEOUT: Duration = Duration::from_secs(10);
const VIDEOS: u64 = 5;
/// Number of attempts at each step. There are no faults yet, but elections take time.
const TRIES: usize = 20;

type Step<T> = Result<T, String>;

/// Returns a proposal with a new request id.
pub(crate) fn proposal(rng: &mut Rng, operation: Operation) -> Proposal {
    let mut request = [0; 16];
    for part in request.chunks_mut(8) {
        part.copy_from_slice(&rng.next_u64().to_le_bytes());
    }
    Proposal {
        request: RequestId(request),
        issued: None,
        actor: None,
        operation,
    }
}

impl ClientContext {
    /// Bootstraps a cluster, with users and videos.
    pub(crate) async fn set_stage(&self, mut rng: Rng) -> Step<Setup> {
        self.bootstrap(&mut rng).await?;
        if self.run_config.is_planned {
            self.admit_first(&mut rng).await?;
        }
        self.form().await?;
        self.await_level().await?;
        // A video is refined only while it has its original.
        let release_after = if rng.below(2) == 0 { "0d" } else { "never" };
        for (setting, value) in [(RELEASE_ORIGINALS, release_after), (AV1_VIEWS, "1")] {
            let change = ChangeSettings::one(setting.name, value, 0);
            self.propose(proposal(&mut rng, change.into())).await?;
        }
        let mut users = Vec::new();
        for number in 0..self.run_config.clients {
            users.push(self.register(&format!("user{number}")).await?);
        }
        let mut videos = Vec::new();
        let author = users.first().cloned().ok_or("no users")?;
        for number in 0..VIDEOS {
            videos.push(self.publish(&mut rng, &author, number).await?);
        }
        let friends = self.register_friends().await?;
        let mut remixers = Vec::new();
        for number in 0..REMIXERS {
            remixers.push(self.register(&format!("remixer{number}")).await?);
        }
        Ok(Setup {
            users,
            videos,
            friends,
            remixers,
            story: Mutex::new(Some(Story::default())),
        })
    }

    async fn register_friends(&self) -> Step<Vec<User>> {
        let mut friends: Vec<User> = Vec::new();
        for number in 0..USERS {
            let new = self.register(&format!("friend{number}")).await?;
            for old in &friends {
                self.follow(&new, old).await?;
                self.follow(old, &new).await?;
            }
            friends.push(new);
        }
        Ok(friends)
    }

    async fn follow(&self, follower: &User, followed: &User) -> Step<()> {
        let uri = format!(
            "/douyin/relation/action/?token={}&to_user_id={}&action_type=1",
            follower.token, followed.id
        );
        self.post(&uri).await.map(drop)
    }

    async fn bootstrap(&self, rng: &mut Rng) -> Step<()> {
        for _ in 0..TRIES {
            if self.endpoints.nodes().contains(&1) {
                break;
            }
            sleep(Duration::from_millis(50)).await;
        }
        self.on(1, |replica| async move {
            replica.bootstrap(address_of(PeerId(1))).await
        })
        .await?;
        let found = proposal(rng, bootstrap());
        self.propose(found).await.map(|_| ())
    }

    async fn form(&self) -> Step<()> {
        let nodes = self.run_config.nodes;
        let voters = self.run_config.voters;
        for id in 2..=nodes {
            self.on(1, move |replica| async move {
                replica
                    .add_learner(NodeId(id), address_of(PeerId(id)))
                    .await
            })
            .await?;
        }
        self.on(1, move |replica| async move {
            let voters = (1..=voters).map(NodeId).collect();
            replica
                .set_voters(voters, replica.status().membership)
                .await
        })
        .await
    }

    /// Waits until the feature level is that of the oldest build.
    async fn await_level(&self) -> Step<()> {
        for _ in 0..TRIES {
            let survey = self
                .endpoints
                .on(1, |replica| async move { replica.survey() });
            if survey
                .await
                .is_some_and(|survey| survey.level == self.run_config.level(1, 1))
            {
                return Ok(());
            }
            sleep(Duration::from_millis(500)).await;
        }
        Err("the feature level was not raised".to_owned())
    }

    pub(super) async fn register(&self, name: &str) -> Step<User> {
        let uri = format!("/douyin/user/register/?username={name}&password=secret");
        let body = self.post(&uri).await?;
        Ok(User {
            id: body["user_id"].as_u64().ok_or("no user id")?,
            token: body["token"].as_str().ok_or("no token")?.to_owned(),
        })
    }

    /// Repeats a request at the first node until it succeeds.
    async fn post(&self, uri: &str) -> Step<Value> {
        for _ in 0..TRIES {
            let heard = self
                .endpoints
                .send_request(1, request(Method::POST, uri, None), TIMEOUT);
            if let Reply::Done(body) = parse_reply(heard.await) {
                return Ok(body);
            }
            sleep(Duration::from_millis(100)).await;
        }
        Err(format!("POST {uri} did not succeed"))
    }

    async fn publish(&self, rng: &mut Rng, author: &User, number: u64) -> Step<u64> {
        // Outside the cluster's folder, so that no sweep can make the setup fail.
        let operation = self.upload("", &format!("video{number}")).await?;
        let proposal = Proposal {
            actor: Some(token_hash(&author.token)?),
            ..proposal(rng, operation)
        };
        match self.propose(proposal).await?.reply {
            Replied::Published { video, .. } => Ok(video.0),
            other => Err(format!("publishing: {other:?}")),
        }
    }

    /// Stores the bytes of a video in the bucket. Returns the operation that publishes it.
    pub(crate) async fn upload(&self, folder: &str, title: &str) -> Step<Operation> {
        let [video, cover] = ["v", "c"].map(|kind| format!("{folder}{kind}/{title}"));
        for key in [&video, &cover] {
            let body = Bytes::from(key.clone());
            let put = self.blobs.put(key, "video/mp4", body).await;
            put.map_err(|error| error.to_string())?;
        }
        Ok(Operation::Publish(Publish {
            title: title.to_owned(),
            video: blob(video),
            cover: blob(cover),
            properties: Properties {
                need: Need::Smaller,
                ..Properties::default()
            },
            ..Publish::default()
        }))
    }

    pub(super) async fn propose(&self, proposal: Proposal) -> Step<Written> {
        self.on(1, move |replica| {
            let proposal = proposal.clone();
            async move { replica.write(proposal, TIMEOUT).await }
        })
        .await
    }

    /// Repeats `action` at a node until it succeeds.
    async fn on<T, F>(
        &self,
        node: u64,
        action: impl Fn(Replica) -> F + Clone + Send + 'static,
    ) -> Step<T>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
        T: Send + 'static,
    {
        let mut reason = "it is not there".to_owned();
        for _ in 0..TRIES {
            match self.endpoints.on(node, action.clone()).await {
                Some(Ok(done)) => return Ok(done),
                Some(Err(error)) => reason = error.to_string(),
                None => {}
            }
            sleep(Duration::from_millis(100)).await;
        }
        Err(format!("preparing test data on node {node}: {reason}"))
    }
}

/// Returns the hash by which the log knows a token.
pub(crate) fn token_hash(token: &str) -> Step<TokenHash> {
    let secret = token.rsplit('.').next().ok_or("no token")?;
    let secret = URL_SAFE_NO_PAD
        .decode(secret)
        .map_err(|error| error.to_string())?;
    Ok(TokenHash(Sha256::digest(secret).into()))
}

fn blob(key: String) -> BlobRef {
    BlobRef {
        bytes: key.len() as u64,
        sha256: Sha256::digest(&key).into(),
        key,
        content_type: "video/mp4".to_owned(),
    }
}

fn bootstrap() -> Operation {
    Operation::Bootstrap(Bootstrap {
        identity: Identity {
            cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
            epoch: 1,
            position_key: [9; 32],
            ca_certificate: vec![1],
            sealed_ca_key: vec![2],
        },
        node: NodeInfo {
            incarnation: [1; 16],
            zone: String::new(),
        },
    })
}
