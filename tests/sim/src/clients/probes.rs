//! Sends the availability probes. They have their own users, so they do not affect the history.
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use checkers::availability::timeline::{PROBE_TIMEOUT_MS, Probe, Service, Span, write_body};
use http::{Method, Request};
use http_body_util::Full;
use serde_json::Value;

use super::{ClientContext, request};
use crate::clock;
use crate::endpoints::{CallResult, Endpoints};

const INTERVAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_millis(PROBE_TIMEOUT_MS);

pub(crate) struct Prober {
    endpoints: Endpoints,
    /// Each node, and the token of its user.
    tokens: Vec<(u64, String)>,
    play_url: String,
}

impl ClientContext {
    /// Registers a user for each node. `video` must be public.
    pub(crate) async fn prober(self, video: u64) -> Result<Prober, String> {
        let mut tokens = Vec::new();
        for node in self.endpoints.nodes() {
            tokens.push((node, self.register(&format!("probe{node}")).await?.token));
        }
        let get = request(Method::GET, &format!("/v1/videos/{video}"), None);
        let CallResult::HttpResponse(got) = self.endpoints.send_request(1, get, TIMEOUT).await
        else {
            return Err("node 1 does not respond".into());
        };
        let video: Value = serde_json::from_slice(&got.body).map_err(|it| it.to_string())?;
        Ok(Prober {
            endpoints: self.endpoints,
            tokens,
            play_url: video["play_url"].as_str().ok_or("no play_url")?.into(),
        })
    }
}

impl Prober {
    /// Probes each service of each node until `end_ms`, without waiting for responses. Returns the results by node.
    pub(crate) async fn run(self, end_ms: u64) -> BTreeMap<String, Vec<Probe>> {
        let mut sent = tokio::task::JoinSet::new();
        while clock::now_ms() < end_ms {
            for (node, token) in &self.tokens {
                for service in Service::ALL {
                    let node = *node;
                    let endpoints = self.endpoints.clone();
                    let request = self.request(service, token);
                    let from_ms = clock::now_ms();
                    sent.spawn(async move {
                        let got = endpoints.send_request(node, request, TIMEOUT).await;
                        let probe = Probe {
                            service,
                            span: Span::new(from_ms, clock::now_ms()),
                            is_ok: matches!(got, CallResult::HttpResponse(it) if it.status.is_success()),
                        };
                        (node, probe)
                    });
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
        let mut probes = BTreeMap::<_, Vec<_>>::new();
        for (node, probe) in sent.join_all().await {
            probes.entry(format!("n{node}")).or_default().push(probe);
        }
        probes
    }

    fn request(&self, service: Service, token: &str) -> Request<Full<Bytes>> {
        let (method, body) = match service {
            Service::Write => (Method::PATCH, write_body(clock::now_ms())),
            Service::Read => (Method::GET, String::new()),
            Service::Video => return request(Method::GET, &self.play_url, None),
        };
        let mut request = request(method, "/v1/me", None).map(|_| Full::from(body));
        let bearer = format!("Bearer {token}").parse().expect("tokens are ASCII");
        request.headers_mut().insert("authorization", bearer);
        request
    }
}
