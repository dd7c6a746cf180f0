//! The servers that follow the site in the profile `federation`.
//!
//! Like snac and GoToSocial, they apply activities in the order of arrival, even a `Create` after its `Delete`.
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use api::federation::client::{HttpClient, Request, Response, SendError};
use api::federation::outgoing::Timing;
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::clock;
use crate::invariants::Monitor;
use crate::invariants::federation::Permitted;
use crate::trace::{Trace, note};

const REQUEST_MS: u64 = 600;
pub(crate) const TIMING: Timing = Timing {
    poll: Duration::from_millis(50),
    request: Duration::from_millis(REQUEST_MS),
    first_retry: Duration::from_millis(50),
    retry_max: Duration::from_secs(1),
    settle: Duration::from_secs(1),
};
/// The start of every title that creators choose.
pub(crate) const TITLE_PREFIX: &str = "clip";

/// The inboxes that work in the end: one always, one unreliably, and two only after an outage.
pub(crate) const RETURNING: [&str; 4] = ["https://one.test/healthy", FLAKY, DOWN, PROXIED];
/// The inboxes that never work. The first shares its host with one that does.
pub(crate) const LOST: [&str; 2] = [BROKEN, HANGING];
const FLAKY: &str = "https://two.test/flaky";
const DOWN: &str = "https://three.test/down";
const BROKEN: &str = "https://one.test/broken";
const HANGING: &str = "https://four.test/hanging";
/// Its proxy responds with 404 during an outage.
pub(crate) const PROXIED: &str = "https://five.test/proxied";
/// Two comments by the owner of that inbox. The second is deleted without an announcement.
pub(crate) const KEPT_NOTE: &str = "https://five.test/kept";
pub(crate) const DELETED_NOTE: &str = "https://five.test/deleted";

pub(crate) struct Peers {
    pub(crate) permitted: Mutex<Permitted>,
    pub(crate) have_returned: AtomicBool,
    /// Whether [`DELETED_NOTE`] is gone. The outage of the proxy begins at the same time.
    pub(crate) has_deleted_note: AtomicBool,
    /// How many more fetches get 404 from the proxy.
    failing_fetches: AtomicU64,
    /// Titles, by inbox and object id.
    held: Mutex<BTreeMap<(String, String), String>>,
    rng: Mutex<Rng>,
    watch: Monitor,
    trace: Trace,
}

impl Peers {
    pub(crate) fn new(seed: u64, watch: Monitor, trace: Trace) -> Self {
        Self {
            permitted: Mutex::default(),
            have_returned: AtomicBool::new(false),
            has_deleted_note: AtomicBool::new(false),
            failing_fetches: AtomicU64::new(Rng::for_purpose(seed, "fetches").between(2, 9)),
            held: Mutex::default(),
            rng: Mutex::new(Rng::for_purpose(seed, "peers")),
            watch,
            trace,
        }
    }

    /// Checks that each inbox that works has exactly the videos that may leave.
    pub(crate) fn check(&self) -> Result<(), String> {
        let held = self.held.lock();
        RETURNING.into_iter().try_for_each(|inbox| {
            let own = held.iter().filter(|(key, _)| key.0 == inbox);
            let titles = Vec::from_iter(own.map(|(_, title)| title.as_str()));
            let checked = self.permitted.lock().check_held(&titles);
            checked.map_err(|reason| format!("{inbox} {reason}"))
        })
    }

    fn fetch(&self, url: &str) -> Response {
        let count = |left: u64| left.checked_sub(1);
        let has_deleted = self.has_deleted_note.load(Ordering::Relaxed);
        let is_down = has_deleted
            && self
                .failing_fetches
                .try_update(Ordering::Relaxed, Ordering::Relaxed, count)
                .is_ok();
        note!(self.trace, "{url} is fetched; down: {is_down}");
        let actor = format!("{PROXIED}/actor");
        let document = match url == actor {
            true => json!({"id": url, "type": "Person", "inbox": PROXIED}),
            false => {
                json!({"id": url, "type": "Note", "attributedTo": actor, "to": "as:Public", "content": url})
            }
        };
        Response {
            status: if is_down || (has_deleted && url == DELETED_NOTE) {
                404
            } else {
                200
            },
            content_type: activitypub::MEDIA_TYPE.to_owned(),
            body: document.to_string().into_bytes(),
            ..Response::default()
        }
    }

    fn apply(&self, inbox: &str, activity: &Value) {
        let kind = activity["type"].as_str();
        let id = activity["object"]["id"].to_string();
        note!(
            self.trace,
            "{inbox} applies {kind:?} {id} {:?}",
            title(activity)
        );
        let mut held = self.held.lock();
        let key = (inbox.to_owned(), id);
        match (kind, title(activity), held.contains_key(&key)) {
            (Some("Create"), Some(title), false) | (Some("Update"), Some(title), true) => {
                held.insert(key, title.to_owned());
            }
            (Some("Delete"), _, true) => {
                held.remove(&key);
                self.watch.count(|it| it.withdrawals += 1);
            }
            _ => {}
        }
    }
}

impl HttpClient for Peers {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, SendError>> {
        Box::pin(async move {
            let inbox = request.url.as_str();
            let Some(body) = request.body else {
                return Ok(self.fetch(inbox));
            };
            let activity: Value = serde_json::from_slice(&body).expect("an activity is JSON");
            if let Some(title) = title(&activity) {
                let known_ms = clock::now_ms().saturating_sub(REQUEST_MS / 2 + 1);
                let checked = self.permitted.lock().check_sent(title, known_ms);
                self.watch
                    .evaluate("no peer receives a restricted video", checked);
            }
            let luck = self.rng.lock().below(20);
            sleep(Duration::from_millis(luck)).await;
            let is_failing = !self.have_returned.load(Ordering::Relaxed);
            let reset = Err(SendError::Failed("connection reset".to_owned()));
            let respond = |status| {
                Ok(Response {
                    status,
                    ..Response::default()
                })
            };
            match (inbox, is_failing, luck) {
                (HANGING, ..) | (FLAKY, true, 0) => return std::future::pending().await,
                (BROKEN, ..) | (FLAKY, true, 1) => return respond(500),
                (FLAKY, true, 2) => return respond(429),
                (FLAKY, true, 3) => sleep(TIMING.request * 3 / 4).await,
                // It first gets some videos, which it must delete later.
                (DOWN, true, _) if self.watch.coverage().withdrawals > 5 => return reset,
                (PROXIED, true, _) if self.watch.coverage().withdrawals > 5 => return respond(404),
                (FLAKY, true, 5) => return respond(404),
                _ => {}
            }
            self.apply(inbox, &activity);
            match (inbox, is_failing, luck) {
                (FLAKY, true, 4) => reset,
                _ => respond(202),
            }
        })
    }
}

/// Returns the title of the post in `activity`; its whole content if no creator wrote it.
fn title(activity: &Value) -> Option<&str> {
    let content = activity["object"]["content"].as_str()?;
    let mut words = content.split(|it: char| !it.is_alphanumeric());
    words
        .find(|it| it.starts_with(TITLE_PREFIX))
        .or(Some(content))
}
