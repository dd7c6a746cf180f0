//! Reads strings and sets from a Redis dump (RDB, versions 1 to 12).
//!
//! ```text
//! REDIS0011            the version
//! FA text text         facts about the server
//! FE number            the database of the following keys
//! FC time              when the next key expires
//! type key value       the type specifies how the value is written
//! FF checksum
//! ```
//!
//! The format: <https://rdb.fnordig.de/file_format.html>, and `rdb.h` of Redis for the later types.
use std::io::{BufReader, Read};

use anyhow::{Context as _, Result, bail, ensure};

/// The longest text that Redis stores.
const TEXT_BYTES_MAX: u64 = 512 << 20;

/// The value of a key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RedisValue {
    Text(Vec<u8>),
    Set(Vec<Vec<u8>>),
    /// A value of another type. It was skipped.
    Other,
}

/// Calls `each` with every key and its value.
///
/// # Errors
/// When this is no such dump, it has a type that cannot be skipped, or `each` fails.
pub(crate) fn read_keys(
    dump: impl Read,
    mut each: impl FnMut(&[u8], RedisValue) -> Result<()>,
) -> Result<()> {
    let mut dump = RdbReader(BufReader::new(dump));
    let magic = dump.array::<9>()?;
    ensure!(
        magic.starts_with(b"REDIS"),
        "this is not a Redis dump: specify an RDB file, usually dump.rdb"
    );
    loop {
        match dump.byte()? {
            0xff => return Ok(()),
            0xfe | 0xf8 => {
                dump.length()?;
            }
            0xfd => {
                dump.array::<4>()?;
            }
            0xfc => {
                dump.array::<8>()?;
            }
            0xfb => {
                dump.length()?;
                dump.length()?;
            }
            0xfa => {
                dump.text()?;
                dump.text()?;
            }
            0xf9 => {
                dump.byte()?;
            }
            0xf5 => {
                dump.text()?;
            }
            0xf4 => {
                for _ in 0..3 {
                    dump.length()?;
                }
            }
            kind => {
                let key = dump.text()?;
                let value = dump.value(kind)?;
                each(&key, value)?;
            }
        }
    }
}

struct RdbReader<R>(R);

impl<R: Read> RdbReader<R> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.0.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    fn byte(&mut self) -> Result<u8> {
        Ok(self.array::<1>()?[0])
    }

    fn bytes(&mut self, count: u64) -> Result<Vec<u8>> {
        ensure!(
            count <= TEXT_BYTES_MAX,
            "a string of {count} bytes is too long: the dump is corrupt"
        );
        let mut bytes = Vec::new();
        self.0.by_ref().take(count).read_to_end(&mut bytes)?;
        ensure!(bytes.len() as u64 == count, "the dump is truncated");
        Ok(bytes)
    }

    /// Reads a length. For a specially encoded string (integer or compressed), the inner `Err` has the encoding.
    fn length_or_form(&mut self) -> Result<std::result::Result<u64, u8>> {
        let first = self.byte()?;
        let low = first & 0x3f;
        Ok(match first >> 6 {
            0 => Ok(u64::from(low)),
            1 => Ok(u64::from(low) << 8 | u64::from(self.byte()?)),
            2 if low == 0 => Ok(u64::from(u32::from_be_bytes(self.array()?))),
            2 => Ok(u64::from_be_bytes(self.array()?)),
            _ => Err(low),
        })
    }

    fn length(&mut self) -> Result<u64> {
        match self.length_or_form()? {
            Ok(length) => Ok(length),
            Err(form) => bail!("expected a length, found encoding {form}: the dump is corrupt"),
        }
    }

    /// Reads a string, which may be encoded as an integer or compressed.
    fn text(&mut self) -> Result<Vec<u8>> {
        let number = match self.length_or_form()? {
            Ok(length) => return self.bytes(length),
            Err(0) => i32::from(i8::from_le_bytes(self.array()?)),
            Err(1) => i32::from(i16::from_le_bytes(self.array()?)),
            Err(2) => i32::from_le_bytes(self.array()?),
            Err(3) => {
                let packed = self.length()?;
                let size = self.length()?;
                let packed = self.bytes(packed)?;
                return unpack(&packed, size);
            }
            Err(form) => bail!("a string has the unknown encoding {form}"),
        };
        Ok(number.to_string().into_bytes())
    }

    fn value(&mut self, kind: u8) -> Result<RedisValue> {
        match kind {
            0 => return Ok(RedisValue::Text(self.text()?)),
            2 => {
                let count = self.length()?;
                let members = (0..count).map(|_| self.text());
                return Ok(RedisValue::Set(members.collect::<Result<_>>()?));
            }
            11 => return Ok(RedisValue::Set(numbers(&self.text()?)?)),
            20 => return Ok(RedisValue::Set(listpack(&self.text()?)?)),
            // Lists of texts.
            1 | 14 => {
                for _ in 0..self.length()? {
                    self.text()?;
                }
            }
            // Hashes, and lists whose parts have a mark each.
            4 | 18 => {
                for _ in 0..self.length()? {
                    if kind == 4 {
                        self.text()?;
                    } else {
                        self.length()?;
                    }
                    self.text()?;
                }
            }
            // Sorted sets with their scores as numbers.
            5 => {
                for _ in 0..self.length()? {
                    self.text()?;
                    self.array::<8>()?;
                }
            }
            // Small lists, hashes and sorted sets, packed into one text.
            9 | 10 | 12 | 13 | 16 | 17 => {
                self.text()?;
            }
            _ => bail!(
                "a key has type {kind}, which GoYin does not use: copy GoYin's keys to a separate server, and \
                 dump that server"
            ),
        }
        Ok(RedisValue::Other)
    }
}

/// Reads a set of numbers: their width in bytes, their count, and the numbers, all little-endian.
fn numbers(packed: &[u8]) -> Result<Vec<Vec<u8>>> {
    let Some((head, numbers)) = packed.split_first_chunk::<8>() else {
        bail!("an integer set is truncated");
    };
    let width = usize::from(head[0]);
    ensure!(
        [2, 4, 8].contains(&width),
        "an integer set has the invalid width of {width} bytes"
    );
    Ok(numbers.chunks_exact(width).map(number).collect())
}

/// Returns a little-endian number of up to eight bytes as text.
fn number(bytes: &[u8]) -> Vec<u8> {
    let is_negative = bytes.last().is_some_and(|byte| byte & 0x80 != 0);
    let mut wide = if is_negative { [0xff; 8] } else { [0; 8] };
    wide[..bytes.len()].copy_from_slice(bytes);
    i64::from_le_bytes(wide).to_string().into_bytes()
}

/// Reads a listpack. Redis 7.2 and later write small sets so, if not all members are numbers:
///
/// ```text
/// size (4 bytes), count (2 bytes), elements, FF
/// element: its form, its contents, and the size of both in groups of 7 bits
/// ```
fn listpack(packed: &[u8]) -> Result<Vec<Vec<u8>>> {
    let broken = "a listpack is truncated";
    let mut rest = packed.get(6..).context(broken)?;
    let mut elements = Vec::new();
    while *rest.first().context(broken)? != 0xff {
        let (element, size) = listpack_element(rest).context(broken)?;
        let groups = match size {
            0..0x80 => 1,
            0x80..0x4000 => 2,
            0x4000..0x20_0000 => 3,
            0x20_0000..0x1000_0000 => 4,
            _ => 5,
        };
        rest = rest.get(size + groups..).context(broken)?;
        elements.push(element);
    }
    Ok(elements)
}

/// Returns the first element as text, and the size of form and contents. `None` if it is cut off or unknown.
fn listpack_element(rest: &[u8]) -> Option<(Vec<u8>, usize)> {
    let text = |start: usize, length: usize| {
        let end = start + length;
        Some((rest.get(start..end)?.to_vec(), end))
    };
    let whole_number = |width: usize| Some((number(rest.get(1..=width)?), 1 + width));
    let form = *rest.first()?;
    match form {
        0..0x80 => Some((form.to_string().into_bytes(), 1)),
        0x80..0xc0 => text(1, usize::from(form & 0x3f)),
        // 13 bits with a sign.
        0xc0..0xe0 => {
            let bits = i16::from(form & 0x1f) << 8 | i16::from(*rest.get(1)?);
            let signed = if bits < 0x1000 { bits } else { bits - 0x2000 };
            Some((signed.to_string().into_bytes(), 2))
        }
        0xe0..0xf0 => text(
            2,
            usize::from(form & 0x0f) << 8 | usize::from(*rest.get(1)?),
        ),
        0xf0 => {
            let length = u32::from_le_bytes(rest.get(1..5)?.try_into().ok()?);
            text(5, usize::try_from(length).ok()?)
        }
        0xf1 => whole_number(2),
        0xf2 => whole_number(3),
        0xf3 => whole_number(4),
        0xf4 => whole_number(8),
        _ => None,
    }
}

/// Unpacks LZF: a control byte is followed by new bytes, or specifies which earlier ones repeat.
fn unpack(packed: &[u8], size: u64) -> Result<Vec<u8>> {
    ensure!(
        size <= TEXT_BYTES_MAX,
        "a string of {size} bytes is too long: the dump is corrupt"
    );
    let mut bytes: Vec<u8> = Vec::new();
    let mut rest = packed.iter().copied();
    let mut next = || rest.next();
    while let Some(control) = next() {
        let control = usize::from(control);
        if control < 32 {
            for _ in 0..=control {
                let Some(byte) = next() else {
                    bail!("a compressed string is truncated");
                };
                bytes.push(byte);
            }
            continue;
        }
        let mut length = control >> 5;
        if length == 7 {
            length += usize::from(next().unwrap_or(0));
        }
        let back = (control & 0x1f) << 8 | usize::from(next().unwrap_or(0));
        let Some(start) = bytes.len().checked_sub(back + 1) else {
            bail!("a compressed string refers to bytes before its start");
        };
        // The source and destination may overlap.
        for place in start..start + length + 2 {
            bytes.push(bytes[place]);
        }
    }
    ensure!(
        bytes.len() as u64 == size,
        "a compressed string has the wrong length"
    );
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_and_sets_are_found_among_other_keys() {
        let mut dump = b"REDIS0010\xfa\x01v\xc0\x07\xfe\x02\xfb\x05\x00".to_vec();
        // A set of numbers, one of texts, and a list that is skipped.
        dump.extend(b"\x0b\x01a\x18\x08\0\0\0\x02\0\0\0\xff\xff\xff\xff\xff\xff\xff\xff");
        dump.extend(1_693_512_896_484_478_976_i64.to_le_bytes());
        dump.extend(b"\x02\x01b\x02\x02xy\xc1\x2c\x01");
        dump.extend(b"\x12\x01l\x01\x02\x03xyz");
        // A listpack with 12, -5, a text, and an id of GoYin.
        dump.extend(b"\x14\x01p\x1b\0\0\0\0\x04\0\x0c\x01\xdf\xfb\x02\x83abc\x04\xf4");
        dump.extend(1_693_512_896_484_478_976_i64.to_le_bytes());
        dump.extend(b"\x09\xff");
        // `aaaaaaaaab`, packed: one `a`, eight more from one byte back, and `b`.
        dump.extend(b"\x00\x01t\xc3\x06\x0a\x00a\xc0\x00\x00b");
        dump.push(0xff);
        let mut found = Vec::new();
        read_keys(dump.as_slice(), |key, value| {
            found.push((String::from_utf8_lossy(key).into_owned(), value));
            Ok(())
        })
        .unwrap();
        let set = |texts: &[&str]| {
            RedisValue::Set(texts.iter().map(|it| it.as_bytes().to_vec()).collect())
        };
        let expected = [
            ("a", set(&["-1", "1693512896484478976"])),
            ("b", set(&["xy", "300"])),
            ("l", RedisValue::Other),
            ("p", set(&["12", "-5", "abc", "1693512896484478976"])),
            ("t", RedisValue::Text(b"aaaaaaaaab".to_vec())),
        ];
        assert_eq!(found, expected.map(|(key, value)| (key.to_owned(), value)));
    }

    #[test]
    fn corruption_is_reported() {
        let cases: [(&[u8], &str); 5] = [
            (b"hello, world", "not a Redis dump"),
            (b"REDIS0010\x00\x01a\x05ab", "is truncated"),
            (b"REDIS0010\x0f\x01a", "type 15"),
            (
                b"REDIS0010\x14\x01a\x08\0\0\0\0\x01\0\x83a",
                "listpack is truncated",
            ),
            (
                b"REDIS0010\x00\x01a\xc3\x02\x03\x20\x00",
                "before its start",
            ),
        ];
        for (dump, expected) in cases {
            let error = read_keys(dump, |_, _| Ok(())).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
