//! The syntax of MP4: nested boxes with big-endian numbers.

use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;

/// The four letters that name a box.
pub(super) type FourCc = [u8; 4];

/// Returns the boxes in the body of a box.
///
/// Ends without an error where fewer than eight bytes are left, or at a size of zero, which QuickTime
/// writes as an end mark. A box that is larger than its parent is an error.
pub(super) fn children(body: &[u8]) -> ChildBoxes<'_> {
    ChildBoxes { rest: body }
}

pub(super) struct ChildBoxes<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for ChildBoxes<'a> {
    type Item = Result<(FourCc, &'a [u8]), InvalidVideo>;

    fn next(&mut self) -> Option<Self::Item> {
        let rest = std::mem::take(&mut self.rest);
        let (short, name) = header(rest)?;
        let (start, size) = match short {
            0 => return None,
            1 => (16, long_size(rest)?),
            short => (8, u64::from(short)),
        };
        let Some(size) = usize::try_from(size)
            .ok()
            .filter(|size| (start..=rest.len()).contains(size))
        else {
            let name = String::from_utf8_lossy(&name).into_owned();
            return Some(Err(InvalidVideo::corrupt(format!(
                "its box {name:?} is larger than the enclosing box"
            ))));
        };
        self.rest = &rest[size..];
        Some(Ok((name, &rest[start..size])))
    }
}

/// Reads the short size and the name of a box.
pub(super) fn header(bytes: &[u8]) -> Option<(u32, FourCc)> {
    let size = bytes.first_chunk::<4>()?;
    let name = bytes.get(4..)?.first_chunk::<4>()?;
    Some((u32::from_be_bytes(*size), *name))
}

/// Reads the long size, which follows the header of a box with a short size of 1.
pub(super) fn long_size(bytes: &[u8]) -> Option<u64> {
    bytes
        .get(8..)?
        .first_chunk::<8>()
        .map(|size| u64::from_be_bytes(*size))
}

/// Returns the first child with this name.
pub(super) fn child<'a>(body: &'a [u8], name: &FourCc) -> Result<Option<&'a [u8]>, InvalidVideo> {
    for part in children(body) {
        let (found, body) = part?;
        if found == *name {
            return Ok(Some(body));
        }
    }
    Ok(None)
}

/// Returns the first child with this name, or an error if there is none.
pub(super) fn needed<'a>(body: &'a [u8], name: &FourCc) -> Result<&'a [u8], InvalidVideo> {
    child(body, name)?.ok_or_else(|| {
        InvalidVideo::corrupt(format!(
            "its box {:?} is missing",
            String::from_utf8_lossy(name)
        ))
    })
}

/// Returns number `number` of a list of big-endian 32-bit words.
pub(super) fn word(list: &[u8], number: usize) -> Option<u32> {
    let at = number.checked_mul(4)?;
    list.get(at..)?
        .first_chunk::<4>()
        .map(|bytes| u32::from_be_bytes(*bytes))
}

/// Reads a counter and the list behind it, with `record` bytes per entry. Rejects a list that is
/// longer than its box.
pub(super) fn list<'a>(
    reader: &mut ByteReader<'a>,
    record: usize,
) -> Result<&'a [u8], InvalidVideo> {
    let count = reader.u32()?;
    let bytes = usize::try_from(count)
        .ok()
        .and_then(|count| count.checked_mul(record));
    let bytes = bytes.filter(|bytes| *bytes <= reader.rest().len());
    match bytes {
        Some(bytes) => reader.take(bytes),
        None => Err(InvalidVideo::corrupt(format!(
            "one of its tables claims {count} entries that are not there"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::{ByteReader, children, list, word};

    fn boxed(name: &[u8; 4], body: &[u8]) -> Vec<u8> {
        let mut bytes = u32::try_from(body.len() + 8)
            .unwrap()
            .to_be_bytes()
            .to_vec();
        bytes.extend(name);
        bytes.extend(body);
        bytes
    }

    #[test]
    fn children_in_order_with_long_sizes() {
        let mut body = boxed(b"aaaa", b"1");
        body.extend([0, 0, 0, 1]);
        body.extend(b"bbbb");
        body.extend(18_u64.to_be_bytes());
        body.extend(b"23");
        let found: Vec<_> = children(&body).map(Result::unwrap).collect();
        assert_eq!(found, [(*b"aaaa", &b"1"[..]), (*b"bbbb", &b"23"[..])]);
    }

    #[test]
    fn a_wrong_size_ends_the_iteration_with_an_error() {
        for size in [2_u32, 7, 10, u32::MAX] {
            let mut body = boxed(b"aaaa", b"1");
            body[..4].copy_from_slice(&size.to_be_bytes());
            let found: Vec<_> = children(&body).collect();
            assert_eq!(found.len(), 1, "size {size}");
            assert!(found[0].is_err(), "size {size}");
        }
        assert_eq!(children(&[0; 12]).count(), 0, "a zero ends a list");
        assert_eq!(children(&[0, 0, 0]).count(), 0);
    }

    #[test]
    fn a_list_is_never_larger_than_its_box() {
        let body = [0, 0, 0, 2, 0, 0, 0, 7, 0, 0, 0, 9];
        let words = list(&mut ByteReader::new(&body), 4).unwrap();
        assert_eq!(
            (word(words, 0), word(words, 1), word(words, 2)),
            (Some(7), Some(9), None)
        );
        assert!(list(&mut ByteReader::new(&body), 8).is_err());
        assert!(list(&mut ByteReader::new(&[0xff; 8]), 12).is_err());
    }
}
