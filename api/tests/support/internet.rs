//! Other servers, in memory.
use std::collections::BTreeMap;

use api::federation::client::{HttpClient, Request, Response, SendError};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

/// Responds with 404 to unknown URLs, and to those of the domain `hangs.example` only after `recovered` is cancelled.
#[derive(Default)]
pub(crate) struct Internet {
    pub(crate) recovered: CancellationToken,
    responses: Mutex<BTreeMap<String, Response>>,
    requested: Mutex<Vec<String>>,
    /// The activities that got 202, by inbox.
    accepted: Mutex<BTreeMap<String, Vec<Value>>>,
}

impl Internet {
    pub(crate) fn serve(&self, document: &Value) {
        self.change(document["id"].as_str().unwrap(), |response| {
            response.status = 200;
            response.content_type = activitypub::MEDIA_TYPE.to_owned();
            response.body = document.to_string().into_bytes();
        });
    }

    pub(crate) fn change(&self, url: &str, change: impl FnOnce(&mut Response)) {
        change(self.responses.lock().entry(url.to_owned()).or_default());
    }

    /// Returns the activities that an inbox has accepted since the last call.
    pub(crate) fn take_accepted(&self, inbox: &str) -> Vec<Value> {
        self.accepted.lock().remove(inbox).unwrap_or_default()
    }

    /// Counts the requests so far whose URL contains `part`.
    pub(crate) fn requests(&self, part: &str) -> usize {
        self.requested
            .lock()
            .iter()
            .filter(|url| url.contains(part))
            .count()
    }
}

impl HttpClient for Internet {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, SendError>> {
        Box::pin(async move {
            assert!(request.headers.iter().any(|it| it.0 == "signature"));
            self.requested.lock().push(request.url.clone());
            if request.url.contains("hangs.example") {
                self.recovered.cancelled().await;
            }
            // Lets concurrent requests overlap.
            tokio::task::yield_now().await;
            let found = self.responses.lock().get(&request.url).cloned();
            if let (Some(Response { status: 202, .. }), Some(body)) = (&found, request.body) {
                let activity = serde_json::from_slice(&body).unwrap();
                self.accepted
                    .lock()
                    .entry(request.url)
                    .or_default()
                    .push(activity);
            }
            Ok(found.unwrap_or(Response {
                status: 404,
                ..Response::default()
            }))
        })
    }
}
