//! The trait that every row of the key table implements.
use smallvec::SmallVec;

use super::part::KeyPart;
use crate::engine::record::Record;
use crate::error::Fault;

/// The stored form of a key. Up to 48 bytes need no allocation, which is enough for all keys of a like.
pub type KeyBytes = SmallVec<u8, 48>;

/// A typed key. Its bytes sort like its parts, and it names the type of its value.
pub trait Key: Sized {
    /// The first one or two bytes of every key of this kind.
    const TAG: &'static [u8];
    /// The name that error messages and test transcripts show.
    const NAME: &'static str;
    type Value: Record;

    /// Appends the parts, without the tag.
    fn write_parts(&self, out: &mut KeyBytes);
    /// Reads the parts from the front of `rest`.
    fn read_parts(rest: &mut &[u8]) -> Option<Self>;

    /// Returns the stored form. A short key stays on the stack.
    fn bytes(&self) -> KeyBytes {
        let mut out = KeyBytes::new();
        Self::TAG.iter().for_each(|byte| out.push(*byte));
        self.write_parts(&mut out);
        out
    }

    /// Returns the stored form in a vector.
    fn encode(&self) -> Vec<u8> {
        self.bytes().to_vec()
    }

    /// Reads what [`Key::encode`] wrote.
    ///
    /// # Errors
    /// [`Fault`] when the bytes are not such a key.
    fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        let parts = bytes.strip_prefix(Self::TAG);
        let parsed =
            parts.and_then(|mut rest| Self::read_parts(&mut rest).filter(|_| rest.is_empty()));
        parsed.ok_or_else(|| {
            Fault(format!(
                "these bytes are not a {} key: {bytes:02x?}",
                Self::NAME
            ))
        })
    }

    /// Returns the common first bytes of all keys of this kind that begin with `parts`. Pass `()`
    /// for all keys of the kind, a tuple for several parts.
    fn prefix(parts: impl KeyPart) -> Vec<u8> {
        let mut out = KeyBytes::new();
        Self::TAG.iter().for_each(|byte| out.push(*byte));
        parts.write(&mut out);
        out.to_vec()
    }
}
