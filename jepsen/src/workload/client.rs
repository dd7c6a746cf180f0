//! A client performs one operation at a time, and records each one.
use std::pin::Pin;

use checkers::history::{Action, Kind};
use checkers::rejections::REJECTED;
use harness::rng::Rng;
use serde_json::Value;

use crate::record::Recorder;
use crate::target::{ApiResponse, Body, Request, Target};

/// A future behind a function pointer.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub(crate) struct Client {
    pub(crate) target: Target,
    recorder: Recorder,
    pub(crate) rng: Rng,
    /// Among the clients of its workload, from 0.
    pub(crate) number: usize,
    process: u64,
    pub(crate) node: usize,
    /// It never changes its node.
    is_bound: bool,
    count: u64,
}

impl Client {
    pub(crate) fn new(target: Target, recorder: Recorder, number: usize, seed: u64) -> Self {
        Self {
            process: recorder.new_process(),
            target,
            recorder,
            rng: Rng::new(seed),
            number,
            node: 0,
            is_bound: false,
            count: 0,
        }
    }

    /// Creates a client that only uses this node.
    pub(crate) fn at(target: Target, recorder: Recorder, node: usize) -> Self {
        Self {
            node,
            is_bound: true,
            ..Self::new(target, recorder, node, node as u64)
        }
    }

    /// Makes another client of the same history that can act at the same time.
    pub(crate) fn fork(&mut self) -> Self {
        let seed = self.rng.below(u64::MAX);
        let target = self.target.clone();
        Self::new(target, self.recorder.clone(), self.number, seed)
    }

    /// Goes to a random node, if possible without many stuck requests.
    pub(crate) fn roam(&mut self) {
        const TRIES: usize = 4;
        if self.is_bound {
            return;
        }
        for _ in 0..TRIES {
            self.node = self.rng.index(self.target.node_count());
            if !self.target.is_stuck(self.node) {
                return;
            }
        }
    }

    pub(crate) fn next_number(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    /// Returns a text that is unique in this history.
    pub(crate) fn unique(&mut self, run: &str) -> String {
        let number = self.next_number();
        format!("{run}-{}-{number}", self.number)
    }

    pub(crate) fn invoke(&mut self, action: Action) {
        let node = self.target.name(self.node);
        self.recorder
            .note(self.process, Kind::Invoke, action, node, None);
    }

    /// After `Info`, this client continues as a new process.
    pub(crate) fn end(&mut self, kind: Kind, action: Action, error: Option<String>) {
        let node = self.target.name(self.node);
        self.recorder
            .note(self.process, kind, action, node, error.map(shorten));
        if kind == Kind::Info {
            self.process = self.recorder.new_process();
        }
    }

    /// Sends and records a write. Returns the response if it was done.
    pub(crate) async fn write(&mut self, request: &Request, action: Action) -> Option<Body> {
        self.invoke(action.clone());
        let response = self.target.post(self.node, request).await;
        self.wrote(response, action)
    }

    pub(crate) fn wrote(&mut self, response: ApiResponse, action: Action) -> Option<Body> {
        match response {
            ApiResponse::Done(body) => {
                self.end(Kind::Ok, action, None);
                return Some(body);
            }
            ApiResponse::Rejected(code, reason) => {
                self.end(Kind::Fail, action, Some(rejected(code, &reason)));
            }
            ApiResponse::NotDone(reason) => self.end(Kind::Fail, action, Some(reason)),
            ApiResponse::Unknown(reason) => self.end(Kind::Info, action, Some(reason)),
        }
        None
    }

    /// Sends and records a read. `action` makes the record from the response (`None`: before it, or
    /// if the read failed). A failed read changed nothing, so its outcome is never unknown.
    pub(crate) async fn read(
        &mut self,
        request: &Request,
        action: impl Fn(Option<&Value>) -> Action,
    ) -> Option<Body> {
        self.invoke(action(None));
        let response = self.target.get(self.node, request).await;
        self.has_read(response, action)
    }

    /// Like [`Client::read`], for a path of `/v1`, as a guest.
    pub(crate) async fn read_v1(
        &mut self,
        path: &str,
        action: impl Fn(Option<&Value>) -> Action,
    ) -> Option<Body> {
        self.invoke(action(None));
        let request = self.target.request(self.node, "GET", path);
        let response = self.target.v1(self.node, request).await;
        self.has_read(response.map_or_else(|it| it, ApiResponse::from), action)
    }

    /// Records the end of a read.
    pub(crate) fn has_read(
        &mut self,
        response: ApiResponse,
        action: impl Fn(Option<&Value>) -> Action,
    ) -> Option<Body> {
        match response {
            ApiResponse::Done(body) => {
                self.end(Kind::Ok, action(Some(&body.json)), None);
                Some(body)
            }
            ApiResponse::Rejected(code, reason) => {
                self.end(Kind::Fail, action(None), Some(rejected(code, &reason)));
                None
            }
            ApiResponse::NotDone(reason) | ApiResponse::Unknown(reason) => {
                self.end(Kind::Fail, action(None), Some(reason));
                None
            }
        }
    }
}

/// Returns the error for the history.
pub(crate) fn rejected(code: i64, reason: &str) -> String {
    format!("{REJECTED}{code} {reason}")
}

/// The beginning of an error is enough for a reader.
fn shorten(error: String) -> String {
    const CHARACTERS_MAX: usize = 200;
    match error.char_indices().nth(CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &error[..end]),
        None => error,
    }
}

pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[][..], Vec::as_slice)
}

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns the video with this id from the response.
pub(crate) fn find<'a>(body: &'a Value, video: &str) -> Option<&'a Value> {
    let mut videos = items(&body["video_list"]).iter();
    videos.find(|listed| id(&listed["id"]) == video)
}

/// Returns an id as queries need it.
pub(crate) fn id(value: &Value) -> String {
    value.to_string()
}
