//! The durations in an initialization segment. RFC 8216, section 3.3, requires zero in the headers of the movie and
//! its tracks; `mehd` has the length instead.

use super::box_writer::{Header, part};
use super::boxes::children;
use crate::invalid::InvalidVideo;

/// Returns `segment` with conforming durations. Renditions from before release 0.14 store those of their progressive
/// file. A conforming segment is returned unchanged.
///
/// # Errors
/// [`InvalidVideo`] if it does not consist of boxes.
pub fn conforming_initialization(segment: &[u8]) -> Result<Vec<u8>, InvalidVideo> {
    rewrite(segment, 0, 0)
}

/// `duration` is that of the enclosing movie.
fn rewrite(parent: &[u8], depth: usize, duration: u64) -> Result<Vec<u8>, InvalidVideo> {
    let mut out = Vec::new();
    for child in children(parent) {
        let (name, body) = child?;
        match (depth, &name) {
            (0, b"moov") => {
                let duration = Header::parse(body, b"mvhd")?.duration;
                part(&mut out, &name, &[], &rewrite(body, 1, duration)?);
            }
            (1, b"trak") | (2, b"mdia") => {
                part(&mut out, &name, &[], &rewrite(body, depth + 1, duration)?);
            }
            (1, b"mvhd") | (2, b"tkhd") | (3, b"mdhd") => {
                let mut header = Header::parse(parent, &name)?;
                header.duration = 0;
                header.write(&mut out, &name, header.rest);
            }
            (1, b"mvex") if duration > 0 => {
                let mut mehd = Vec::new();
                part(&mut mehd, b"mehd", &[1 << 24], &duration.to_be_bytes());
                part(&mut out, &name, &[], &[&mehd, body].concat());
            }
            _ => part(&mut out, &name, &[], body),
        }
    }
    Ok(out)
}
