//! Signs and sends one activity, and classifies the response.
use std::sync::Arc;

use activitypub::key::PrivateKey;
use activitypub::signature;
use model::federation::site::{SigningKey, Site};
use tokio::time::{Instant, sleep_until};

use super::Federation;
use super::cursors::{Message, Outcome};
use crate::federation::client;
use crate::federation::client::{Request, Response, SendError};

/// What the requests that were rendered from one view have in common.
pub(super) struct Sender {
    pub(super) node: Federation,
    pub(super) site: Site,
    pub(super) allow_private: bool,
    /// The view has everything that was committed before this time.
    pub(super) read_at: Instant,
}

impl Sender {
    pub(super) async fn deliver(self: Arc<Self>, message: Message) -> Outcome {
        // The deadline is checked first, so that a process that was paused does not continue an old request.
        let outcome = tokio::select! {
            biased;
            () = sleep_until(self.read_at + self.node.timing.request) => Outcome::Failed("timeout".to_owned()),
            result = self.send(&message) => classify(result),
        };
        let result = match outcome {
            Outcome::Stale => return outcome,
            Outcome::Delivered => "ok",
            Outcome::Rejected(_) => "rejected",
            Outcome::Unauthorized
            | Outcome::NoInbox(_)
            | Outcome::Failed(_)
            | Outcome::Throttled(_) => "failed",
        };
        metrics::counter!("yin_federation_deliveries_total", "result" => result).increment(1);
        tracing::debug!(
            inbox = message.inbox,
            change = message.number,
            ?outcome,
            "sent an activity"
        );
        match outcome {
            Outcome::Unauthorized if message.retries_unauthorized => {
                Outcome::Failed("status 401".to_owned())
            }
            outcome => outcome,
        }
    }

    /// Returns `None` if it is too late to start.
    ///
    /// Up to the announcement of a new key, a peer is expected to have the previous one. But it may have fetched the
    /// new one earlier, or missed the announcement, so the other key is tried too.
    async fn send(&self, message: &Message) -> Result<Option<Response>, SendError> {
        let mut keys = Vec::from_iter(&self.site.previous);
        keys.push(&self.site.key);
        if message.number > self.site.replaced_at {
            keys.reverse();
        }
        let mut last = None;
        for key in keys {
            let request = self.sign(message, key.clone()).await?;
            if self.read_at.elapsed() > self.node.timing.request / 2 {
                break;
            }
            let response = self.node.client.send(request).await?;
            match response.status {
                // The response to the expected key decides whether to retry.
                400 | 401 | 403 => last = last.or(Some(response)),
                200..300 if message.needs_both_keys => last = Some(response),
                _ => return Ok(Some(response)),
            }
        }
        Ok(last)
    }

    async fn sign(&self, message: &Message, key: SigningKey) -> Result<Request, SendError> {
        let allow_private = self.allow_private;
        let now = self.node.clock.now();
        let url = client::parse_url(&message.inbox, allow_private)?;
        let key_id = message.key_id.clone();
        let body = message.body.clone();
        let signed = self.node.compute(move || {
            let key = PrivateKey::from_der(&key.0)?;
            anyhow::Ok(Request {
                headers: signature::sign(&key, &key_id, &url, Some(&body), now.0),
                url: url.into(),
                body: Some(body),
                allow_private,
            })
        });
        signed
            .await
            .flatten()
            .map_err(|error| SendError::Failed(format!("cannot sign: {error}")))
    }
}

fn classify(result: Result<Option<Response>, SendError>) -> Outcome {
    let Response {
        status,
        retry_after,
        ..
    } = match result {
        Ok(Some(response)) => response,
        Ok(None) => return Outcome::Stale,
        Err(SendError::Rejected(reason)) => return Outcome::Rejected(reason),
        Err(SendError::Failed(reason)) => return Outcome::Failed(reason),
    };
    match (status, retry_after) {
        (200..300, _) => Outcome::Delivered,
        (401, _) => Outcome::Unauthorized,
        (404 | 405, _) => Outcome::NoInbox(status),
        (429, _) | (503, Some(_)) => Outcome::Throttled(retry_after.unwrap_or_default()),
        // A temporary redirect usually leads to a maintenance page.
        (302 | 307 | 408 | 425 | 500 | 502.., _) => Outcome::Failed(format!("status {status}")),
        _ => Outcome::Rejected(format!("status {status}")),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_transient_failures_are_retried() {
        let of = |status, retry_after| {
            classify(Ok(Some(Response {
                status,
                retry_after,
                ..Response::default()
            })))
        };
        let pause = Duration::from_secs(7);
        for status in [301, 400, 403, 410, 422, 501] {
            assert!(
                matches!(of(status, Some(pause)), Outcome::Rejected(_)),
                "{status}"
            );
        }
        for status in [307, 408, 500, 502, 503, 522] {
            assert!(matches!(of(status, None), Outcome::Failed(_)), "{status}");
        }
        assert_eq!(of(404, None), Outcome::NoInbox(404));
        assert_eq!(of(429, None), Outcome::Throttled(Duration::ZERO));
        assert_eq!(of(503, Some(pause)), Outcome::Throttled(pause));
    }
}
