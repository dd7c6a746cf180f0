//! The model's keys begin with 0x01 to 0xfe. All other keys are reserved for this store.
use model::engine::overlay::Changes;
use model::error::Fault;

/// The key of the last commit's record.
pub(super) const RECORD: &[u8] = &[0x00];
/// The first possible key of the model.
pub(super) const FIRST: &[u8] = &[0x01];
/// All keys of the model are below this.
pub(super) const END: &[u8] = &[0xff];

pub(super) fn is_models(key: &[u8]) -> bool {
    key >= FIRST && key < END
}

pub(super) fn check(changes: &Changes) -> Result<(), Fault> {
    match changes.keys().find(|key| !is_models(key)) {
        None => Ok(()),
        Some(key) => Err(Fault(format!(
            "the key {key:02x?} is reserved for the store"
        ))),
    }
}

/// Returns the first key of a scan and its end (excluded). `None` when `from` is after all keys with
/// this prefix.
pub(super) fn scan_bounds(prefix: &[u8], from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let begin = from.max(prefix).max(FIRST).to_vec();
    let end = successor(prefix).map_or_else(|| END.to_vec(), |end| end.min(END.to_vec()));
    (begin < end).then_some((begin, end))
}

/// Returns the smallest key after all keys that begin with `prefix`; `None` if there is none.
fn successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let keep = prefix.iter().rposition(|byte| *byte != 0xff)?;
    let mut end = prefix[..=keep].to_vec();
    end[keep] += 1;
    Some(end)
}
