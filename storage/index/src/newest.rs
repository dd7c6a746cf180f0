//! Finds the newest users or videos. Their numbers are consecutive, except where a restore started a new timeline.
use model::engine::key::Key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::SLOT_BITS;

/// A timeline skips a multiple of this many numbers (`model::cluster::timeline`). Each ring's capacity divides it, so
/// slots remain consecutive.
const SKIPPED: u64 = 1_000_000_000;

/// Returns the number at which the newest `count` records begin. `last` is their watermark.
pub(crate) fn start<K: Key>(
    view: &impl View,
    last: u64,
    count: u64,
    id: fn(&K) -> u64,
) -> Result<u64, Fault> {
    let first = (last % SKIPPED + 1).saturating_sub(count);
    for skips in 0..=last / SKIPPED {
        let number = skips * SKIPPED + first;
        let next = view
            .list_from::<K>((), K::prefix(number << SLOT_BITS))
            .next()
            .transpose()?;
        if next.is_some_and(|(key, _)| (id(&key) >> SLOT_BITS) / SKIPPED == skips) {
            return Ok(number);
        }
    }
    Ok(last + 1)
}
