//! Fuzzes the ActivityPub inbox as another server: the request, the activity behind a valid signature, and the actor's
//! document that a node then fetches.
use std::net::Ipv4Addr;

use futures_util::future::join_all;
use harness::client::{clip, expect_response};
use harness::cluster::Node;
use harness::rng::Rng;
use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};

use crate::fuzz::REQUEST_TIMEOUT;
use crate::fuzz::http::{evaluate, exchange};
use crate::fuzz::mutate::{end, mutate};
use crate::fuzz::record::Record;
use crate::fuzz::requests::odd_value;
use crate::peer::{self, get};

pub const INBOX: &str = "inbox";
const DOCUMENTS: &str = "actors";
/// Mutated requests for each kind of activity in a round.
const BATCH: usize = 32;
/// Mutated documents of actors in a round.
const ACTORS: usize = 16;
const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 3, 1);

/// Another server that sends mutated activities.
pub struct Peer {
    server: peer::Peer,
    /// The `Note` of a video of the site.
    video: Value,
}

impl Peer {
    /// Turns federation on, and publishes a video. Each node needs a public URL.
    ///
    /// # Panics
    /// If the cluster rejects any of that.
    pub async fn start(node: &Node) -> Self {
        let video = publish(node).await;
        let id = video["id"].as_str().expect("an id");
        let server = peer::Peer::start(ADDRESS, id).await;
        Self { server, video }
    }

    /// Runs `rounds` rounds. Each batch of mutated activities follows a valid one, which must be accepted.
    pub async fn fuzz(&self, nodes: &[Node], record: &Record, seed: u64, rounds: u64) {
        let rng = &mut Rng::for_purpose(seed, INBOX);
        let rounds = (0..rounds).take_while(|_| record.faults().is_empty());
        for (round, node) in rounds.zip(nodes.iter().cycle()) {
            let send = async |request: Vec<u8>, timeout| {
                record.sent(INBOX, &request);
                let response = exchange(ADDRESS, node.http, &request, timeout).await;
                evaluate(record, INBOX, &response);
                // A long run exceeds the rate of reports.
                let is_limited = String::from_utf8_lossy(&response).contains("rate_limited");
                (response.starts_with(b"HTTP/1.1 202") || is_limited).then_some(())
            };
            let actor = format!("http://{}/{round}", self.server.address);
            for number in 0..ACTORS {
                let actor = format!("{actor}-{number}");
                let document = mutated(&self.server.actor(&actor), rng);
                record.sent(DOCUMENTS, &document);
                *self.server.document.lock() = document;
                let follow = self.activities(&actor)[0].to_string();
                send(self.server.request(&actor, follow.as_bytes()), TIMEOUT).await;
            }
            *self.server.document.lock() = self.server.actor(&actor).to_string().into_bytes();
            for activity in self.activities(&actor) {
                let valid = self.server.request(&actor, activity.to_string().as_bytes());
                if wait::within(TIMEOUT, || send(valid.clone(), TIMEOUT))
                    .await
                    .is_none()
                {
                    return record.fault(format!("the inbox does not accept {activity}"));
                }
                let batch = (0..BATCH).map(|_| {
                    if rng.in_thousand(700) {
                        return self.server.request(&actor, &mutated(&activity, rng));
                    }
                    let mut request = valid.clone();
                    mutate(&mut request, rng);
                    request
                });
                join_all(batch.map(|request| send(request, REQUEST_TIMEOUT))).await;
            }
        }
        // An ignored activity gets 202 too.
        let author = self.video["attributedTo"].as_str().expect("an id");
        let route = format!(
            "GET /users/{}",
            author.rsplit('/').next().unwrap_or_default()
        );
        if nodes[0].v1("", &route, Value::Null).await.1["follower_count"] == 0 {
            record.fault("no Follow took effect".to_owned());
        }
    }

    fn activities(&self, actor: &str) -> [Value; 11] {
        let activity = |kind: &str, object: &Value| json!({"type": kind, "id": format!("{actor}/{kind}"), "actor": actor, "object": object, "content": "a text"});
        let video = &self.video["id"];
        let author = &self.video["attributedTo"];
        let note = json!({
            "type": "Note", "id": format!("{actor}/note"), "attributedTo": actor, "inReplyTo": video,
            "to": ["as:Public"], "summary": "a warning", "content": "<p>@creator 你好<br>&lt;#3</p>",
            "tag": [{"type": "Mention", "href": author}], "updated": "2026-01-01T00:00:00Z",
        });
        [
            activity("Follow", author),
            activity("Like", video),
            activity("Create", &note),
            activity("Update", &note),
            activity("Flag", &json!([author, video])),
            activity("Undo", &activity("Like", video)),
            activity("Undo", &activity("Follow", author)["id"]),
            activity("Delete", &json!({"type": "Tombstone", "id": note["id"]})),
            activity("Block", author),
            activity("Update", &self.server.actor(actor)),
            activity("Delete", &json!(actor)),
        ]
    }
}

/// Returns the `Note` of a new video.
async fn publish(node: &Node) -> Value {
    peer::enable_federation(node).await;
    let client = node.client();
    let login = client.register("creator").await;
    node.call(
        &login.token,
        "PUT /me/federation",
        json!({"handle": "creator"}),
        204,
    )
    .await;
    expect_response("publish", client.publish(&login, "a clip", clip()).await);
    let list = get(node, &format!("/douyin/publish/list/?user_id={}", login.id)).await;
    get(node, &format!("/v/{}", list["video_list"][0]["id"])).await
}

/// Changes one member of a document, and sometimes its syntax too.
fn mutated(document: &Value, rng: &mut Rng) -> Vec<u8> {
    let mut document = document.clone();
    mutate_member(&mut document, rng);
    let mut bytes = document.to_string().into_bytes();
    if rng.in_thousand(150) {
        mutate(&mut bytes, rng);
    }
    bytes
}

fn mutate_member(value: &mut Value, rng: &mut Rng) {
    if value.get("object").is_some() && rng.in_thousand(600) {
        return mutate_member(&mut value["object"], rng);
    }
    let mut members = match &mut *value {
        Value::Object(members) => Vec::from_iter(members.values_mut()),
        Value::Array(items) => Vec::from_iter(items),
        _ => Vec::new(),
    };
    if !members.is_empty() && rng.in_thousand(900) {
        return mutate_member(members.swap_remove(rng.index(members.len())), rng);
    }
    let old = value.take();
    *value = match rng.below(3) {
        0 => json!([null, {}, [], [old, old], {"id": old}, end(rng)])[rng.index(6)].take(),
        1 => String::from_utf8_lossy(&odd_value(rng)).into(),
        _ => {
            let mut bytes = old.as_str().unwrap_or_default().as_bytes().to_vec();
            mutate(&mut bytes, rng);
            String::from_utf8_lossy(&bytes).into()
        }
    };
}
