//! The metrics that this crate records.
use metrics::{Unit, counter, describe_counter};

/// Describes the metrics, and lets the counters begin at zero.
pub fn describe() {
    describe_counter!(
        "yin_federation_deliveries_total",
        Unit::Count,
        "Delivery attempts of this node, by result (ok, failed, or rejected permanently)"
    );
    describe_counter!(
        "yin_federation_abandoned_total",
        Unit::Count,
        "Deliveries that this node abandoned because of their age, by kind (deletion or other)"
    );
    for result in ["ok", "failed", "rejected"] {
        counter!("yin_federation_deliveries_total", "result" => result).absolute(0);
    }
    for kind in ["deletion", "other"] {
        counter!("yin_federation_abandoned_total", "kind" => kind).absolute(0);
    }
}
