//! Tags, with which keys begin: one byte from 0x01 to 0xfd, or [`ESCAPE`] and a second byte.

/// The first byte of all two-byte tags. It is not a tag itself, so no tag is a prefix of another.
pub const ESCAPE: u8 = 0xfe;
/// Every [`index`] is below this.
pub const INDEXES: usize = 512;

/// Returns the tag of `key`.
#[must_use]
pub fn of(key: &[u8]) -> &[u8] {
    match key {
        [ESCAPE, _, ..] => &key[..2],
        [_, ..] => &key[..1],
        [] => key,
    }
}

/// Returns the position of the tag of `key` in an array with one element for each tag.
#[must_use]
pub const fn index(key: &[u8]) -> usize {
    match *key {
        [ESCAPE, second, ..] => 256 + second as usize,
        [first, ..] => first as usize,
        [] => 0,
    }
}

/// Returns the stored form of a big-endian number in the key table. An invalid one fails the build.
pub(super) const fn stored(number: &[u8; 2]) -> &[u8] {
    match number {
        [0, 0x01..ESCAPE] => number.split_at(1).1,
        [ESCAPE, _] => number,
        _ => panic!("a tag is 0x01 to 0xfd, or 0xfe00 to 0xfeff"),
    }
}
