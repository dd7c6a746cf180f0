//! The table of all keys: what is stored, under which bytes, in which order.
//!
//! A key is a [`tag`] and its parts in big-endian form, so the bytes sort like the parts.
//! [`Newest`] inverts a part, so that a forward scan returns the newest entry first. Keys that
//! belong to an object begin with its 8-byte id, so a 9-byte prefix filter serves nearly every
//! scan. After a two-byte tag it covers 7 bytes of the id, which suffices: the last holds only slot bits.
//!
//! Tags are permanent: never renumber a tag, never reuse one, never change the parts of its key.
#![allow(unused_qualifications, reason = "both tables define the same names")]
mod long;
mod part;
mod row;
mod short;
pub mod tag;
mod typed;

pub use self::long::*;
pub use self::part::{KeyPart, Newest};
pub use self::row::{Export, Owner, Paging, Restore, Row, describe};
pub use self::short::*;
pub use self::typed::{Key, KeyBytes};

/// Every kind of key, in the order of tags.
pub const TABLE: &[Row] = &{
    let mut rows = [short::ROWS[0]; short::ROWS.len() + long::ROWS.len()];
    let (first, second) = rows.split_at_mut(short::ROWS.len());
    first.copy_from_slice(short::ROWS);
    second.copy_from_slice(long::ROWS);
    rows
};

/// Returns the row of the kind that `key` belongs to.
#[must_use]
pub fn row(key: &[u8]) -> Option<&'static Row> {
    static ROWS: [Option<&Row>; tag::INDEXES] = Row::by_tag(TABLE);
    ROWS[tag::index(key)]
}

/// Writes the record `value`, which is stored under `key`, to `out`, for example as JSON.
///
/// # Errors
/// If the key is unknown, the record is corrupt, or `out` cannot represent it.
pub fn serialize_value<S: serde::Serializer>(
    key: &[u8],
    value: &[u8],
    out: S,
) -> Result<S::Ok, S::Error> {
    match tag::of(key) {
        [_] => short::serialize(key, value, out),
        _ => long::serialize(key, value, out),
    }
}
