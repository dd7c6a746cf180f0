//! An HTTP server that accepts the cluster's webhook events and push messages.
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use axum::extract::State;
use axum::http::Uri;
use axum::routing::post;
use axum::{Json, Router};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::net::TcpListener;

/// Serves `/webhook` and `/push/NAME` until the harness exits. Clones share it.
#[derive(Clone)]
pub(crate) struct Receiver {
    /// Where the nodes reach it, such as `http://10.0.0.1:4000`.
    pub(crate) origin: String,
    /// The names of the deliveries, and the time of the latest request.
    received: Arc<Mutex<(BTreeSet<String>, Instant)>>,
}

impl Receiver {
    pub(crate) async fn start(ip: IpAddr) -> Result<Self> {
        let listener = TcpListener::bind((ip, 0))
            .await
            .context("starting the receiver")?;
        let receiver = Self {
            origin: format!("http://{}", listener.local_addr()?),
            received: Arc::new(Mutex::new((BTreeSet::new(), Instant::now()))),
        };
        let routes = Router::new()
            .route("/webhook", post(webhook))
            .route("/push/{name}", post(push));
        tokio::spawn(axum::serve(listener, routes.with_state(receiver.clone())).into_future());
        Ok(receiver)
    }

    /// Returns `TYPE USER_ID` for each webhook event and the path of each push message, and the time since the latest.
    pub(crate) fn received(&self) -> (BTreeSet<String>, Duration) {
        let (names, latest) = &*self.received.lock();
        (names.clone(), latest.elapsed())
    }

    fn record(&self, name: String) {
        let (names, latest) = &mut *self.received.lock();
        names.insert(name);
        *latest = Instant::now();
    }
}

async fn webhook(receiver: State<Receiver>, event: Json<Value>) {
    let words = [&event["type"], &event["data"]["user_id"]];
    receiver.record(words.map(|it| it.as_str().unwrap_or_default()).join(" "));
}

async fn push(receiver: State<Receiver>, uri: Uri) {
    receiver.record(uri.path().into());
}
