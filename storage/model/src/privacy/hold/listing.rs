//! Lists what a legal hold has kept, for the operator.
use serde::{Deserialize, Serialize};

use crate::engine::key::{self, Key};
use crate::engine::read::{Read, decode};
use crate::engine::record::Record;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::purge::Part;
use crate::time::Timestamp;
use crate::video::viewing;

/// A record that only the hold keeps, or will keep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// When it met its fate; for cleared views, when they were recorded.
    pub time: Timestamp,
    pub fate: Fate,
    /// The user who caused that, if it is known.
    pub actor: Option<UserId>,
    /// The stored form of the record's key.
    pub key: Vec<u8>,
    /// The stored form of its value.
    pub value: Vec<u8>,
}

/// What would have become of an [`Item`] without the hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// It belongs to a deleted video, whose purge waits.
    Deleted,
    /// It has views from before the user cleared the history. They are copied when they expire.
    Cleared,
    /// It describes a file that was replaced or released.
    Replaced,
    Changed,
    Removed,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    pub items: Vec<Item>,
    /// Where the next page begins; `None` after the last one.
    pub next: Option<Vec<u8>>,
}

/// Returns deleted videos, cleared views, replaced files and then copies, from the position `from` on, which is empty
/// at first. A page ends when it has read `bytes_max`, so it can be empty without being the last.
pub fn page(view: &impl View, user: UserId, from: &[u8], bytes_max: usize) -> Result<Page, Fault> {
    let generation = viewing::preferences(view, user)?.generation;
    // In the order of keys, so that a key suffices as a position.
    let prefixes = [
        Some(key::QueuedPurge::prefix((Part::Video, user))),
        (generation != 0).then(|| key::ViewBatch::prefix(())),
        Some(key::ReplacedOf::prefix(user)),
        Some(key::KeptCopy::prefix(user)),
    ];
    let mut page = Page::default();
    let mut bytes = 0;
    for prefix in prefixes.into_iter().flatten() {
        let start = from.max(&prefix);
        if !start.starts_with(&prefix) {
            continue;
        }
        for pair in view.scan(&prefix, start) {
            let (key, value) = pair?;
            if bytes >= bytes_max.max(1) {
                page.next = Some(key.to_vec());
                return Ok(page);
            }
            let items = match key::tag::of(&key) {
                key::QueuedPurge::TAG => deleted_video(view, &key, &value)?,
                key::ViewBatch::TAG => cleared_views(user, generation, &key, &value)?,
                key::ReplacedOf::TAG => vec![file(view, &key, &value)?],
                _ => vec![copy(&key, &value)?],
            };
            let listed: usize = items.iter().map(|it| it.value.len()).sum();
            bytes += key.len() + value.len().max(listed);
            page.items.extend(items);
        }
    }
    Ok(page)
}

impl Item {
    fn new(time: Timestamp, fate: Fate, key: &[u8], value: &[u8]) -> Self {
        Self {
            time,
            fate,
            actor: None,
            key: key.to_vec(),
            value: value.to_vec(),
        }
    }
}

fn deleted_video(view: &impl View, key: &[u8], value: &[u8]) -> Result<Vec<Item>, Fault> {
    let video = key::QueuedPurge::decode(key)?.video;
    let queued = decode::<key::QueuedPurge>(value)?.queued;
    let prefixes = [
        key::VideoById::prefix(video),
        key::DetailsOf::prefix(video),
        key::CaptionsOf::prefix(video),
    ];
    let pairs = prefixes.iter().flat_map(|prefix| view.scan(prefix, &[]));
    pairs
        .map(|pair| pair.map(|(key, value)| Item::new(queued, Fate::Deleted, &key, &value)))
        .collect()
}

fn cleared_views(
    user: UserId,
    generation: u16,
    key: &[u8],
    value: &[u8],
) -> Result<Vec<Item>, Fault> {
    let mut batch = decode::<key::ViewBatch>(value)?;
    batch
        .groups
        .retain(|it| it.user == user && it.generation != generation);
    let item = || Item::new(batch.created, Fate::Cleared, key, &batch.encode());
    Ok(Vec::from_iter((!batch.groups.is_empty()).then(item)))
}

fn file(view: &impl View, key: &[u8], value: &[u8]) -> Result<Item, Fault> {
    let blob = key::ReplacedOf::decode(key)?.key;
    let missing = || {
        Fault(format!(
            "the kept blob {blob} is not replaced: run `yin verify`"
        ))
    };
    let since = view.read(&key::ReplacedBlob { key: blob.clone() })?;
    Ok(Item::new(
        since.ok_or_else(missing)?,
        Fate::Replaced,
        key,
        value,
    ))
}

fn copy(key: &[u8], value: &[u8]) -> Result<Item, Fault> {
    let copy = decode::<key::KeptCopy>(value)?;
    Ok(Item {
        time: key::KeptCopy::decode(key)?.time,
        fate: if copy.is_removed {
            Fate::Removed
        } else {
            Fate::Changed
        },
        actor: copy.actor,
        key: copy.key,
        value: copy.value,
    })
}
