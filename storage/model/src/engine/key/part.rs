//! The stored forms of the parts of keys.
use super::KeyBytes;
use crate::account::token::TokenHash;
use crate::engine::command::RequestId;
use crate::engine::idempotency::IdempotencyKey;
use crate::id::{CommentId, MessageId, NodeId, UserId, VideoId};
use crate::moderation::FileHash;
use crate::privacy::purge::Part;
use crate::time::Timestamp;
use crate::video::job::Task;

/// A part of a key. All parts have a fixed width except text, which must be the last part.
pub trait KeyPart: Sized {
    fn write(&self, out: &mut KeyBytes);
    fn read(rest: &mut &[u8]) -> Option<Self>;
}

/// Inverts the order of a part, so that the newest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Newest<T>(pub T);

/// Returns the stored form of a part of this type.
pub(super) fn part_from_text(kind: &str, text: &str) -> Option<Vec<u8>> {
    match kind {
        "String" => Some(text.as_bytes().to_vec()),
        "FileHash" | "IdempotencyKey" | "RequestId" | "TokenHash" => {
            let pairs = text.as_bytes().chunks(2);
            let bytes = pairs.map(|pair| {
                let digits = std::str::from_utf8(pair).ok().filter(|it| it.len() == 2);
                u8::from_str_radix(digits?, 16).ok()
            });
            bytes.collect()
        }
        _ => {
            let number: u64 = text.parse().ok()?;
            let is_inverted = kind.starts_with("Newest");
            let stored = if is_inverted { !number } else { number };
            Some(stored.to_be_bytes().to_vec())
        }
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (part, tail) = rest.split_first_chunk::<N>()?;
    *rest = tail;
    Some(*part)
}

impl KeyPart for u64 {
    fn write(&self, out: &mut KeyBytes) {
        out.extend_from_slice_copy(&self.to_be_bytes());
    }
    fn read(rest: &mut &[u8]) -> Option<Self> {
        take(rest).map(Self::from_be_bytes)
    }
}

/// Implements [`KeyPart`] for id and time types by the number inside, and for their [`Newest`] form.
macro_rules! wrapped {
    ($($wrapper:ident)*) => {$(
        impl KeyPart for $wrapper {
            fn write(&self, out: &mut KeyBytes) {
                self.0.write(out);
            }
            fn read(rest: &mut &[u8]) -> Option<Self> {
                u64::read(rest).map($wrapper)
            }
        }

        impl KeyPart for Newest<$wrapper> {
            fn write(&self, out: &mut KeyBytes) {
                (!self.0.0).write(out);
            }
            fn read(rest: &mut &[u8]) -> Option<Self> {
                u64::read(rest).map(|inverted| Self($wrapper(!inverted)))
            }
        }
    )*};
}

wrapped! { CommentId MessageId NodeId Timestamp UserId VideoId }

impl KeyPart for Newest<u64> {
    fn write(&self, out: &mut KeyBytes) {
        (!self.0).write(out);
    }
    fn read(rest: &mut &[u8]) -> Option<Self> {
        u64::read(rest).map(|inverted| Self(!inverted))
    }
}

/// Implements [`KeyPart`] for enums by the variant's index in their `ALL`.
macro_rules! numbered {
    ($($name:ident)*) => {$(
        impl KeyPart for $name {
            fn write(&self, out: &mut KeyBytes) {
                (*self as u64).write(out);
            }
            fn read(rest: &mut &[u8]) -> Option<Self> {
                let number = usize::try_from(u64::read(rest)?).ok()?;
                Self::ALL.get(number).copied()
            }
        }
    )*};
}

numbered! { Part Task }

impl KeyPart for TokenHash {
    fn write(&self, out: &mut KeyBytes) {
        out.extend_from_slice_copy(&self.0);
    }
    fn read(rest: &mut &[u8]) -> Option<Self> {
        take(rest).map(Self)
    }
}

impl KeyPart for FileHash {
    fn write(&self, out: &mut KeyBytes) {
        out.extend_from_slice_copy(self);
    }
    fn read(rest: &mut &[u8]) -> Option<Self> {
        take(rest)
    }
}

impl KeyPart for RequestId {
    fn write(&self, out: &mut KeyBytes) {
        out.extend_from_slice_copy(&self.0);
    }
    fn read(rest: &mut &[u8]) -> Option<Self> {
        take(rest).map(Self)
    }
}

impl KeyPart for IdempotencyKey {
    fn write(&self, out: &mut KeyBytes) {
        out.extend_from_slice_copy(&self.0);
    }
    fn read(rest: &mut &[u8]) -> Option<Self> {
        take(rest).map(Self)
    }
}

impl KeyPart for String {
    fn write(&self, out: &mut KeyBytes) {
        out.extend_from_slice_copy(self.as_bytes());
    }
    fn read(rest: &mut &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(std::mem::take(rest)).ok()?;
        Some(text.to_owned())
    }
}

impl KeyPart for () {
    fn write(&self, _out: &mut KeyBytes) {}
    fn read(_rest: &mut &[u8]) -> Option<Self> {
        Some(())
    }
}

impl<A: KeyPart, B: KeyPart> KeyPart for (A, B) {
    fn write(&self, out: &mut KeyBytes) {
        self.0.write(out);
        self.1.write(out);
    }
    fn read(rest: &mut &[u8]) -> Option<Self> {
        Some((A::read(rest)?, B::read(rest)?))
    }
}
