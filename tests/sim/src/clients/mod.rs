//! The simulated clients. Each user moves from node to node, likes, follows, comments and chats,
//! and checks that acknowledged writes are there.
mod chat;
mod comments;
pub(crate) mod creators;
pub(crate) mod finish;
mod groups;
mod joining;
mod likes;
mod linger;
mod names;
mod probes;
pub(crate) mod remixes;
mod settings;
pub(crate) mod stage;
mod uploads;
mod videos;
mod views;
mod visibility;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use checkers::visibility::requests::Subject;
use harness::rng::Rng;
use http::{HeaderMap, HeaderValue, Method, Request};
use http_body_util::Full;
use parking_lot::Mutex;
use serde_json::Value;
use storage::blob::memory::MemoryBlobs;
use tokio::time::sleep;

use self::groups::Group;
use self::stage::{Setup, User};
use super::endpoints::{CallResult, Endpoints};
use super::invariants::{Monitor, clocks};
use super::record::{Invocation, Record};
use super::run_config::RunConfig;

const POSITION: &str = "x-yin-session";
const CONSISTENCY: &str = "x-yin-consistency";
const STALENESS: &str = "x-yin-staleness-ms";
const OUTCOME: &str = "x-yin-outcome";
/// The code for a position beyond the end of the log.
const NO_SUCH_POSITION: i64 = 2008;

/// What all clients share.
#[derive(Clone)]
pub(crate) struct ClientContext {
    pub(crate) endpoints: Endpoints,
    pub(crate) record: Record,
    pub(crate) watch: Monitor,
    pub(crate) run_config: Arc<RunConfig>,
    pub(crate) is_over: Arc<AtomicBool>,
    pub(crate) blobs: MemoryBlobs,
    /// The videos that clients restrict and delete, oldest first.
    pub(crate) subjects: Arc<Mutex<Vec<Subject>>>,
    /// The groups that get no more changes, oldest first.
    pub(crate) groups: Arc<Mutex<Vec<Group>>>,
}

/// The result of a request.
pub(crate) enum Reply {
    Done(Value),
    /// Certainly not done.
    No(i64),
    Unknown,
}

/// What a client knows of something that only it changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Known {
    #[default]
    Off,
    On,
    Unsure,
}

/// One client.
pub(crate) struct Client {
    context: ClientContext,
    stage: Arc<Setup>,
    me: User,
    rng: Rng,
    /// The last position that it got from a node.
    position: Option<String>,
    texts: u64,
    likes: BTreeMap<u64, Known>,
    follows: BTreeMap<u64, Known>,
    mine: comments::OwnComments,
    /// By peer: the messages read so far.
    heard: BTreeMap<u64, Vec<String>>,
    /// By peer: its own messages, and when each was acknowledged.
    sent: BTreeMap<u64, BTreeMap<String, u64>>,
    /// The group that it changes.
    group: Option<Group>,
    /// It does not know its user's earlier writes.
    is_guest: bool,
    /// It sends only its token, as existing apps do.
    is_app: bool,
    /// For apps: the node, the one before, and the number of requests until it moves.
    stay: (u64, u64, u64),
    /// The beginning of its texts, unique to it.
    mark: String,
}

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// With everything that was committed when it began.
    Newest,
    /// With at least what this client has seen.
    Session,
    /// The same, without a position: the nodes have to know.
    Token,
}

impl Client {
    pub(crate) fn new(context: ClientContext, stage: Arc<Setup>, number: usize, rng: Rng) -> Self {
        let me = stage.users[number].clone();
        Self {
            context,
            mark: me.id.to_string(),
            me,
            stage,
            rng,
            position: None,
            texts: 0,
            likes: BTreeMap::new(),
            follows: BTreeMap::new(),
            mine: comments::OwnComments::default(),
            heard: BTreeMap::new(),
            sent: BTreeMap::new(),
            group: None,
            is_guest: false,
            is_app: number % 2 == 1,
            stay: (0, 0, 0),
        }
    }

    /// A client without memory of earlier writes.
    pub(crate) fn guest(self) -> Self {
        Self {
            is_guest: true,
            ..self
        }
    }

    /// Acts until the run has ended.
    pub(crate) async fn run(mut self) {
        while !self.context.is_over.load(Ordering::Relaxed) {
            let (low, high) = self.context.run_config.think_ms;
            sleep(Duration::from_millis(self.rng.between(low, high))).await;
            let Some(node) = self.node() else {
                continue;
            };
            match self.rng.below(26) {
                0..=2 => {
                    self.like(node).await;
                    self.view(node).await;
                }
                3..=4 => self.follow(node).await,
                5..=7 => self.comment(node).await,
                8 => self.use_remixes(node).await,
                9 => self.uncomment(node).await,
                10..=11 => self.talk(node).await,
                12 => self.use_groups(node).await,
                13..=14 => self.read_likes(node).await,
                15 => self.read_follows(node).await,
                16..=17 => self.read_comments(node).await,
                18 if self.rng.below(3) == 0 => self.upload().await.unwrap_or_default(),
                18 => self.publish(node).await,
                19 => self.read_published(node).await,
                20 => self.claim_name(node).await,
                21 if self.rng.below(12) == 0 => self.rotate_keys(node).await,
                21 => self.change_settings(node).await,
                22 => self.listen(node).await,
                23 => self.restrict(node).await,
                24 => self.read_subject(node).await,
                _ if self.is_app => self.write_elsewhere(node).await,
                _ => self.read_stale(node).await,
            }
        }
        self.context.groups.lock().extend(self.group.take());
    }

    /// Lets `home` hold the session, which takes a lease period without requests at other nodes. Then writes at another
    /// node, and reads at `home` again.
    async fn write_elsewhere(&mut self, home: u64) {
        self.read_likes(home).await;
        sleep(self.context.run_config.limits.lease).await;
        self.read_likes(home).await;
        if let Some(&other) = self.rng.pick(&self.context.endpoints.nodes()) {
            self.like(other).await;
        }
        // Each read checks one video.
        for _ in 0..self.stage.videos.len() {
            self.read_likes(home).await;
        }
    }

    /// Some node; it may be down. An app stays for a while. Then it often goes back to the node before, which
    /// may not have noticed that the app was away.
    fn node(&mut self) -> Option<u64> {
        let nodes = self.context.endpoints.nodes();
        let (at, before, left) = self.stay;
        if self.is_app && left > 0 && nodes.contains(&at) {
            self.stay.2 -= 1;
            return Some(at);
        }
        let next = match self.rng.below(2) {
            0 if self.is_app && nodes.contains(&before) => before,
            _ => self.rng.pick(&nodes).copied()?,
        };
        self.stay = (next, at, self.rng.below(12));
        Some(next)
    }

    fn freshness(&mut self) -> Freshness {
        if self.is_app {
            Freshness::Token
        } else if self.position.is_none() || self.rng.below(2) == 0 {
            Freshness::Newest
        } else {
            Freshness::Session
        }
    }

    /// A text that no other client sends.
    fn text(&mut self) -> String {
        self.texts += 1;
        format!("{}-{}", self.mark, self.texts)
    }

    /// Sends a request with this client's token; remembers the returned position.
    async fn send_request(
        &mut self,
        node: u64,
        method: Method,
        path: &str,
        fresh: Freshness,
    ) -> Reply {
        let glue = if path.contains('?') { '&' } else { '?' };
        let uri = format!("{path}{glue}token={}", self.me.token);
        let position = match fresh {
            Freshness::Session => self.position.clone(),
            Freshness::Newest | Freshness::Token => None,
        };
        let mut request = request(method, &uri, position.as_deref());
        if fresh == Freshness::Newest {
            let level = HeaderValue::from_static("linearizable");
            request.headers_mut().insert(CONSISTENCY, level);
        }
        let timeout = Duration::from_millis(self.context.run_config.write_timeout_ms + 1_000);
        let heard = self
            .context
            .endpoints
            .send_request(node, request, timeout)
            .await;
        let returned = match &heard {
            CallResult::HttpResponse(response) => {
                header(&response.headers, POSITION).map(str::to_owned)
            }
            CallResult::Rejected | CallResult::Nothing => None,
        };
        let reply = parse_reply(heard);
        if let Reply::No(code) = &reply {
            self.evaluate(
                "clock skew never causes a rejection",
                clocks::check(node, *code),
            );
        }
        self.evaluate_position(node, position.as_deref(), &reply);
        // After a failure without a position, the node returns its own, which may be older.
        let is_new = position.is_some() || matches!(reply, Reply::Done(_));
        if returned.is_some() && is_new && !self.is_app {
            self.position = returned;
        }
        reply
    }

    async fn post(&mut self, node: u64, path: &str) -> Reply {
        let fresh = self.freshness();
        self.send_request(node, Method::POST, path, fresh).await
    }

    /// Sends a write and records its end. Returns what is known then.
    async fn write(
        &mut self,
        node: u64,
        begun: Invocation,
        path: &str,
        wanted: Known,
    ) -> Option<Known> {
        match self.post(node, path).await {
            Reply::Done(_) => {
                self.context.record.ok(begun);
                Some(wanted)
            }
            Reply::No(_) => {
                self.context.record.fail(begun);
                None
            }
            Reply::Unknown => {
                self.context.record.unknown(begun);
                Some(Known::Unsure)
            }
        }
    }

    /// No node may reject a position that another one returned.
    fn evaluate_position(&self, node: u64, position: Option<&str>, reply: &Reply) {
        let evaluated = match (position, reply) {
            (Some(position), Reply::No(NO_SUCH_POSITION)) => Err(format!(
                "node {node} does not recognize the session position {position}"
            )),
            _ => Ok(()),
        };
        self.evaluate("every issued session position is recognized", evaluated);
    }

    /// Reports a check.
    fn evaluate(&self, invariant: &'static str, evaluated: Result<(), String>) {
        self.context.watch.evaluate(invariant, evaluated);
    }
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

pub(crate) fn request(method: Method, uri: &str, position: Option<&str>) -> Request<Full<Bytes>> {
    let mut request = Request::builder()
        .method(method)
        .uri(uri)
        .header("host", "yin.test");
    if let Some(position) = position {
        request = request.header(POSITION, position);
    }
    request
        .body(Full::default())
        .expect("a request of our own making is well formed")
}

pub(crate) fn parse_reply(heard: CallResult) -> Reply {
    let response = match heard {
        CallResult::HttpResponse(response) => response,
        CallResult::Rejected => return Reply::No(-1),
        CallResult::Nothing => return Reply::Unknown,
    };
    if header(&response.headers, OUTCOME) == Some("unknown") {
        return Reply::Unknown;
    }
    let Ok(body) = serde_json::from_slice::<Value>(&response.body) else {
        return Reply::Unknown;
    };
    match body["status_code"].as_i64() {
        Some(0) if response.status.is_success() => Reply::Done(body),
        code => Reply::No(code.unwrap_or(-1)),
    }
}

/// The values of a field in a list of objects.
pub(crate) fn column<T>(
    body: &Value,
    list: &str,
    field: &str,
    read: impl Fn(&Value) -> Option<T>,
) -> Vec<T> {
    let list = body[list].as_array().map_or(&[][..], Vec::as_slice);
    list.iter().filter_map(|item| read(&item[field])).collect()
}
