//! The response of `yin show hold`: what a legal hold has kept.
use model::engine::key::{self, Key as _};
use model::engine::read::Read as _;
use model::engine::record::{Record as _, Video};
use model::engine::view::View;
use model::error::Fault;
use model::id::UserId;
use model::privacy::hold::listing::{self, Fate, Item};
use serde::{Deserialize, Serialize};

/// How many stored bytes one page reads. Their JSON is up to about ten times as large.
const PAGE_BYTES: usize = 512 << 10;

/// One page of what a hold has kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HoldPage {
    pub(crate) user: u64,
    pub(crate) since_ms: u64,
    pub(crate) kept: Vec<KeptRecord>,
    /// Where the next page begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) next: Option<Vec<u8>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeptRecord {
    pub(crate) time_ms: u64,
    pub(crate) fate: Fate,
    /// The user who caused the change, if any.
    pub(crate) by: Option<u64>,
    /// As `yin show key` prints it.
    pub(crate) key: String,
    pub(crate) value: serde_json::Value,
}

/// Returns the page at `from`; `None` unless `user` is under legal hold.
pub(super) fn page(view: &impl View, user: UserId, from: &[u8]) -> Result<Option<HoldPage>, Fault> {
    let Some(since) = view.read(&key::LegalHold { user })? else {
        return Ok(None);
    };
    if from.is_empty() {
        tracing::warn!(target: "audit", user = user.0, "an operator read the data under a legal hold");
    }
    let page = listing::page(view, user, from, PAGE_BYTES)?;
    Ok(Some(HoldPage {
        user: user.0,
        since_ms: since.0,
        kept: page.items.iter().map(record).collect::<Result<_, _>>()?,
        next: page.next,
    }))
}

fn record(item: &Item) -> Result<KeptRecord, Fault> {
    let name = key::describe(&item.key);
    Ok(KeptRecord {
        time_ms: item.time.0,
        fate: item.fate,
        by: item.actor.map(|it| it.0),
        value: json(item).map_err(|error| Fault(format!("the kept {name}: {error}")))?,
        key: name,
    })
}

fn json(item: &Item) -> anyhow::Result<serde_json::Value> {
    let mut value = key::serialize_value(&item.key, &item.value, serde_json::value::Serializer)?;
    // The stored form appends this field, so serde skips it.
    if item.key.starts_with(key::VideoById::TAG) {
        value["remix"] = serde_json::to_value(Video::decode(&item.value)?.remix)?;
    }
    Ok(value)
}
