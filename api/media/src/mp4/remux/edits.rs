//! Edit lists, which say when a track begins: read from a fragmented file, written for a plain one.

use crate::byte_reader::ByteReader;
use crate::invalid::InvalidVideo;
use crate::mp4::box_writer::{number, part};
use crate::mp4::boxes::child;

/// Normal speed.
const ONE: u32 = 0x0001_0000;

/// A pause, then the track from one moment to its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Edit {
    /// How long the pause lasts, in the movie's timescale.
    pub(super) delay: u64,
    /// The first moment that is shown, in the track's timescale.
    pub(super) from: u64,
    /// How long the track is shown from there, in the movie's timescale.
    pub(super) lasts: u64,
}

impl Edit {
    /// Ignores the duration of the edit: ffmpeg 7.0 writes 0 before fragments (`movenc.c`,
    /// `mov_write_edts_tag`), and its reader shows all fragments in any case (`mov.c`, `mov_read_trun`).
    pub(super) fn read(trak: &[u8]) -> Result<Self, InvalidVideo> {
        let mut edit = Self::default();
        let edts = child(trak, b"edts")?.unwrap_or_default();
        let Some(elst) = child(edts, b"elst")? else {
            return Ok(edit);
        };
        let mut reader = ByteReader::new(elst);
        let (version, _) = reader.version_and_flags()?;
        let mut has_piece = false;
        for _ in 0..reader.u32()? {
            let lasts = reader.u32_or_u64(version)?;
            let from = if version == 0 {
                i64::from(reader.i32()?)
            } else {
                reader.u64()?.cast_signed()
            };
            let speed = reader.u32()?;
            match (u64::try_from(from), has_piece) {
                (Ok(from), false) if speed == ONE => {
                    edit.from = from;
                    has_piece = true;
                }
                (Err(_), false) => edit.delay = edit.delay.saturating_add(lasts),
                _ => {
                    return Err(InvalidVideo::uncleanable(
                        "it is fragmented and has an edit list with several parts",
                    ));
                }
            }
        }
        Ok(edit)
    }

    /// Returns the pause and the shown part together, in the movie's timescale.
    pub(super) fn total(&self) -> u64 {
        self.delay.saturating_add(self.lasts)
    }

    /// Appends the edit as an `edts` box.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let longest = self.delay.max(self.lasts).max(self.from);
        let is_long = longest > u64::from(i32::MAX.unsigned_abs());
        let mut list = Vec::new();
        let mut entries = 0;
        // A start of -1 means a pause.
        for (lasts, from) in [(self.delay, u64::MAX), (self.lasts, self.from)] {
            if lasts > 0 {
                number(&mut list, lasts, is_long);
                number(&mut list, from, is_long);
                list.extend(ONE.to_be_bytes());
                entries += 1;
            }
        }
        let mut elst = Vec::new();
        part(
            &mut elst,
            b"elst",
            &[u32::from(is_long) << 24, entries],
            &list,
        );
        part(out, b"edts", &[], &elst);
    }
}
