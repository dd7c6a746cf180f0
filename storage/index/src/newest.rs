//! Finds the newest users or videos. Their numbers are consecutive, except where a restore started a new timeline.
use model::cluster::timeline::IDS_SKIPPED;
use model::engine::key::Key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::SLOT_BITS;

/// Returns the number at which the newest `count` records begin. `last` is their watermark.
/// Each ring's capacity divides [`IDS_SKIPPED`], so its slots remain consecutive.
pub(crate) fn start<K: Key>(
    view: &impl View,
    last: u64,
    count: u64,
    id: fn(&K) -> u64,
) -> Result<u64, Fault> {
    let first = (last % IDS_SKIPPED + 1).saturating_sub(count);
    for skips in 0..=last / IDS_SKIPPED {
        let number = skips * IDS_SKIPPED + first;
        let next = view
            .list_from::<K>((), K::prefix(number << SLOT_BITS))
            .next()
            .transpose()?;
        if next.is_some_and(|(key, _)| (id(&key) >> SLOT_BITS) / IDS_SKIPPED == skips) {
            return Ok(number);
        }
    }
    Ok(last + 1)
}
