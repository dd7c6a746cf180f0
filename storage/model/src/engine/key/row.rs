//! A row of the key table: the code that it generates, its properties, and its keys as text.
use super::part::part_from_text;
use super::{row, tag};

/// Declares kinds of keys, in the order of their tags.
macro_rules! keys {
    ($(
        #[doc = $doc:literal]
        $tag:literal $name:ident { $($part:ident: $type:ty),* } => $value:ty
            [$owner:ident, $export:ident $(($path:literal))?, $restore:ident $(, $paging:ident)*];
    )*) => {
        $(
            #[doc = $doc]
            #[derive(Clone, Debug, PartialEq, Eq)]
            pub struct $name { $(pub $part: $type),* }

            impl Key for $name {
                const TAG: &'static [u8] = tag::stored(&u16::to_be_bytes($tag));
                const NAME: &'static str = stringify!($name);
                type Value = $value;

                fn write_parts(&self, _out: &mut KeyBytes) {
                    $( self.$part.write(_out); )*
                }

                fn read_parts(_rest: &mut &[u8]) -> Option<Self> {
                    Some(Self { $( $part: <$type>::read(_rest)? ),* })
                }
            }
        )*

        pub(super) const ROWS: &[Row] = &[$(
            Row {
                tag: $name::TAG,
                name: stringify!($name),
                parts: &[$((stringify!($part), stringify!($type))),*],
                value: stringify!($value),
                purpose: $doc,
                owner: Owner::$owner,
                export: Export::$export $(($path))?,
                restore: Restore::$restore,
                paging: &[$(Paging::$paging),*],
                describe: |bytes| $name::decode(bytes).ok().map(|key| format!("{key:?}")),
                describe_value: |bytes| {
                    <$value as Record>::decode(bytes).ok().map(|value| format!("{value:?}"))
                },
            }
        ),*];

        pub(super) fn serialize<S: serde::Serializer>(key: &[u8], value: &[u8], out: S) -> Result<S::Ok, S::Error> {
            use serde::ser::{Error as _, Serialize as _};
            match tag::of(key) {
                $($name::TAG => <$value as Record>::decode(value).map_err(S::Error::custom)?.serialize(out),)*
                _ => Err(S::Error::custom("the key is unknown")),
            }
        }
    };
}
pub(super) use keys;

/// One row of the key table.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub tag: &'static [u8],
    pub name: &'static str,
    /// Name and type of each part.
    pub parts: &'static [(&'static str, &'static str)],
    pub value: &'static str,
    pub purpose: &'static str,
    pub owner: Owner,
    pub export: Export,
    pub restore: Restore,
    pub paging: &'static [Paging],
    /// Returns the key as text if the bytes are a key of this kind.
    pub describe: fn(&[u8]) -> Option<String>,
    /// Returns the value of such a key as text.
    pub describe_value: fn(&[u8]) -> Option<String>,
}

/// Whose purge removes a key. `yin verify` reports a key that remains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The user whose id is the first part.
    User,
    /// The video whose id is the first part.
    Video,
    /// A part names a user or a video, but the key is retained, or is removed by a rule of its own.
    Custom,
    /// No part names a user or a video.
    Global,
}

/// Where a user's export has the content of a key, or why it is omitted. A value can name a user, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Export {
    /// A path that the export's `README.txt` describes. A [legal hold](crate::privacy::hold) keeps the earlier values
    /// of such a key, so an existing kind needs a new feature level to become one, or to stop being one.
    File(&'static str),
    /// It names no user.
    Impersonal,
    /// An index or a count of exported data.
    Derived,
    /// A temporary record of a request, an upload, a push or a job.
    Temporary,
    Secret,
    /// A former id, URL or list position.
    Former,
    /// A moderators' record, which would reveal reports or legal holds.
    Confidential,
    /// A record of a deletion or of an exported decision, or a deleted message that is kept briefly for a report.
    Deleted,
    /// Data of an account on another server.
    Remote,
}

/// What the restore of an earlier moment does with later changes of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restore {
    /// An earlier value could grant access or show withdrawn content, so the key has a rule in [`crate::restore`].
    Rule,
    /// The journal or the rule of another key maintains it.
    Indirect,
    /// The new cluster replaces or discards it.
    Replaced,
    /// It holds ordinary writes of users or staff, which a restore is meant to undo.
    Undone,
    /// It is rolled back, which gives nobody access.
    Bookkeeping,
}

/// The role of a key in lists that requests scan, and whose entries can be hidden or deleted: see [`crate::page::gap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Paging {
    /// The keys with the same first part, which has 8 bytes, are a list.
    List,
    /// All keys of the kind are one list.
    OneList,
    /// The key decides whether entries of lists are hidden.
    Hides,
}

impl Row {
    /// Returns the prefix of the list that `key`, which is of this kind, belongs to.
    pub(crate) fn list_prefix<'k>(&self, key: &'k [u8]) -> Option<&'k [u8]> {
        self.paging.iter().find_map(|role| match role {
            Paging::List => key.get(..self.tag.len() + size_of::<u64>()),
            Paging::OneList => key.get(..self.tag.len()),
            Paging::Hides => None,
        })
    }

    /// Returns the common first bytes of all keys of this kind that begin with `parts`. These are texts:
    /// decimal numbers, hashes as hexadecimal digits, and names as they are.
    ///
    /// # Errors
    /// If `parts` do not fit this kind; the message lists the expected parts.
    pub fn prefix(&self, parts: &[String]) -> Result<Vec<u8>, String> {
        let mut out = self.tag.to_vec();
        let known = self.parts.iter().map(|(_, kind)| *kind);
        for (part, kind) in parts
            .iter()
            .zip(known.map(Some).chain(std::iter::repeat(None)))
        {
            let bytes = kind.and_then(|kind| part_from_text(kind, part));
            out.extend(bytes.ok_or_else(|| format!("{part:?} does not fit: {}", self.usage()))?);
        }
        Ok(out)
    }

    /// Returns the name of the kind and of its parts, for example `Favorite VIDEO USER`.
    #[must_use]
    pub fn usage(&self) -> String {
        let parts = self.parts.iter().map(|(name, _)| name.to_uppercase());
        let words: Vec<String> = std::iter::once(self.name.to_owned()).chain(parts).collect();
        words.join(" ")
    }

    /// Arranges `rows` by [`tag::index`]. A repeated tag fails the build.
    pub(super) const fn by_tag(mut rows: &[Self]) -> [Option<&Self>; tag::INDEXES] {
        let mut indexed = [None; tag::INDEXES];
        while let [row, rest @ ..] = rows {
            let earlier = indexed[tag::index(row.tag)].replace(row);
            assert!(earlier.is_none(), "two rows have the same tag");
            rows = rest;
        }
        indexed
    }
}

/// Returns a key as text, for transcripts and error messages:
/// `Favorite { video: 1025, user: 2049 }`.
#[must_use]
pub fn describe(key: &[u8]) -> String {
    row(key)
        .and_then(|row| (row.describe)(key))
        .unwrap_or_else(|| format!("unknown key {key:02x?}"))
}

#[cfg(test)]
#[allow(unreachable_pub, dead_code, reason = "`keys!` generates public items")]
mod tests {
    use crate::engine::key::{Export, Key, KeyBytes, KeyPart, Owner, Paging, Restore, Row, tag};
    use crate::engine::memory::Memory;
    use crate::engine::overlay::Changes;
    use crate::engine::read::Read as _;
    use crate::engine::record::Record;
    use crate::id::UserId;

    keys! {
        /// Its tag is the second byte of the next one.
        0x01 Short { user: UserId } => () [User, Derived, Undone];
        /// A list with a two-byte tag.
        0xfe01 Long { user: UserId, number: u64 } => () [User, Derived, Undone, List];
        /// The last possible tag.
        0xfeff Last { user: UserId, number: u64 } => () [User, Derived, Undone, OneList];
    }

    fn row(key: &[u8]) -> Option<&'static Row> {
        Row::by_tag(ROWS)[tag::index(key)]
    }

    #[test]
    fn a_two_byte_tag_identifies_its_kind() {
        let user = UserId(7);
        let number = 9;
        let key = Long { user, number }.encode();
        assert_eq!(key, b"\xfe\x01\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x09");
        assert_eq!(tag::of(&key), Long::TAG);
        assert_eq!(Long::decode(&key).unwrap(), Long { user, number });
        Last::decode(&key).unwrap_err();

        let name = |key: &[u8]| row(key).map(|it| it.name);
        assert_eq!(name(&Short { user }.encode()), Some("Short"));
        assert_eq!(name(&key), Some("Long"));
        assert_eq!(name(Last::TAG), Some("Last"));
        assert_eq!([name(&[]), name(&[0xfe]), name(&[0xfe, 2])], [None; 3]);

        let long = row(&key).unwrap();
        let prefix = &key[..10];
        assert_eq!(Long::prefix(user), prefix);
        assert_eq!(long.list_prefix(&key), Some(prefix));
        let last = Last { user, number }.encode();
        assert_eq!(row(&last).unwrap().list_prefix(&last), Some(Last::TAG));
        assert_eq!(long.prefix(&["7".to_owned()]).unwrap(), prefix);
    }

    #[test]
    fn a_scan_stays_within_its_two_byte_tag() {
        let user = UserId(7);
        let number = 9;
        let mut memory = Memory::default();
        let keys = [
            Long { user, number }.encode(),
            Last { user, number }.encode(),
        ];
        memory.commit(Changes::from(keys.map(|key| (key, Some(().encode())))));
        let listed = memory.list::<Long>((), None).map(|it| it.unwrap().0);
        assert_eq!(Vec::from_iter(listed), [Long { user, number }]);
    }
}
