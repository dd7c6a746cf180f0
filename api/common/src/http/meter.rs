//! Caches the handles of request metrics, because looking up a counter by its labels costs more than incrementing
//! it.
use std::collections::HashMap;
use std::sync::Arc;

use metrics::{Counter, Histogram};
use parking_lot::RwLock;

use crate::traces::Slowest;

/// The metrics of requests with the same route, method and status.
#[derive(Clone)]
pub struct Meter {
    pub requests: Counter,
    pub seconds: Histogram,
    pub slowest: Arc<Slowest>,
}

/// Route, method, status. All three come from small sets, so that the table stays small.
type Labels = (&'static str, &'static str, u16);

/// The meters that were needed so far.
#[derive(Default)]
pub struct Meters(RwLock<HashMap<Labels, Meter>>);

impl Meters {
    pub fn of(&self, route: &'static str, method: &'static str, status: u16) -> Meter {
        let labels = (route, method, status);
        let known = self.0.read();
        if let Some(meter) = known.get(&labels) {
            return meter.clone();
        }
        drop(known);
        let meter = Meter {
            requests: metrics::counter!(
                "yin_http_requests_total",
                "route" => route, "method" => method, "status" => status.to_string()
            ),
            seconds: metrics::histogram!("yin_http_request_seconds", "route" => route),
            slowest: Arc::default(),
        };
        let mut known = self.0.write();
        known.entry(labels).or_insert(meter).clone()
    }
}
