//! The top level of a file: finds the index and checks that the file is complete.

use std::fs::File;
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::ops::Range;

use super::boxes::{FourCc, header, long_size};
use crate::clip::VideoLimits;
use crate::invalid::InvalidVideo;

/// Positions of the top-level boxes.
pub(super) struct Outline {
    /// The size of the file.
    pub(super) bytes: u64,
    /// The index comes before the pictures.
    pub(super) is_faststart: bool,
    moov: Range<u64>,
    /// Start and body of each `moof`.
    pub(super) moofs: Vec<(u64, Range<u64>)>,
}

impl Outline {
    /// Walks the headers of the top-level boxes; reads 16 bytes of each.
    pub(super) fn read(file: &mut File, limits: &VideoLimits) -> Result<Self, InvalidVideo> {
        let bytes = file.seek(SeekFrom::End(0))?;
        let mut headers = BoxHeaders::new(file)?;
        let mut at = 0;
        let mut parts = 0;
        let mut moof_bytes = 0;
        let mut moov = None;
        let mut mdat = None;
        let mut moofs = Vec::new();
        while bytes - at >= 8 {
            parts += 1;
            InvalidVideo::at_most("the number of its parts", parts, limits.parts_max)?;
            let Some((name, body)) = headers.part(at, bytes)? else {
                // Some phones append bytes that are no box. They are ignored if the video is
                // complete.
                if moov.is_some() && mdat.is_some() {
                    break;
                }
                return Err(if at == 0 {
                    InvalidVideo::NotVideo
                } else {
                    InvalidVideo::corrupt("it has bytes between its parts")
                });
            };
            if body.end > bytes {
                return Err(InvalidVideo::Truncated {
                    needs: body.end,
                    bytes,
                });
            }
            let next = body.end;
            match &name {
                b"moov" => moov = moov.or(Some((at, body))),
                b"mdat" => mdat = mdat.or(Some(at)),
                b"moof" => {
                    moof_bytes += body.end - body.start;
                    InvalidVideo::at_most(
                        "the size of its index in bytes",
                        moof_bytes,
                        limits.index_bytes_max,
                    )?;
                    moofs.push((at, body));
                }
                _ => {}
            }
            at = next;
        }
        let Some((moov_at, moov)) = moov else {
            return Err(InvalidVideo::corrupt(
                "it has no index: the recording was not finished",
            ));
        };
        let is_faststart = mdat.is_none_or(|mdat| moov_at < mdat);
        Ok(Self {
            bytes,
            is_faststart,
            moov,
            moofs,
        })
    }

    /// Reads the index of the file into memory.
    pub(super) fn moov(
        &self,
        file: &mut File,
        limits: &VideoLimits,
    ) -> Result<Vec<u8>, InvalidVideo> {
        InvalidVideo::at_most(
            "the size of its index in bytes",
            self.moov.end - self.moov.start,
            limits.index_bytes_max,
        )?;
        body(file, &self.moov)
    }
}

/// Visits the name and the body of each complete top-level box. Unlike [`Outline::read`], accepts a truncated file.
pub(crate) fn visit_boxes(
    file: &mut File,
    limits: &VideoLimits,
    mut visit: impl FnMut(FourCc, Range<u64>),
) -> Result<(), InvalidVideo> {
    let bytes = file.seek(SeekFrom::End(0))?;
    let mut headers = BoxHeaders::new(file)?;
    let mut at = 0;
    for _ in 0..limits.parts_max {
        let Some((name, body)) = headers.part(at, bytes)?.filter(|it| it.1.end <= bytes) else {
            break;
        };
        at = body.end;
        visit(name, body);
    }
    Ok(())
}

/// Reads the body of a box. Its size must have been checked against the file and a limit.
pub(super) fn body(file: &mut File, range: &Range<u64>) -> Result<Vec<u8>, InvalidVideo> {
    file.seek(SeekFrom::Start(range.start))?;
    let mut bytes = Vec::new();
    file.by_ref()
        .take(range.end - range.start)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// A box: its name and where its body is.
type BoxRange = (FourCc, Range<u64>);

/// Reads the headers of boxes through a buffer, since a file may have a million small boxes.
struct BoxHeaders<'f> {
    file: BufReader<&'f mut File>,
    at: u64,
}

impl<'f> BoxHeaders<'f> {
    fn new(file: &'f mut File) -> Result<Self, InvalidVideo> {
        file.seek(SeekFrom::Start(0))?;
        Ok(Self {
            file: BufReader::with_capacity(4096, file),
            at: 0,
        })
    }

    /// Returns the box at `at`; `None` if no box can begin there.
    fn part(&mut self, at: u64, bytes: u64) -> Result<Option<BoxRange>, InvalidVideo> {
        let mut first = Vec::with_capacity(16);
        self.file
            .seek_relative(at.wrapping_sub(self.at).cast_signed())?;
        self.file.by_ref().take(16).read_to_end(&mut first)?;
        self.at = at + first.len() as u64;
        Ok(part(&first, at, bytes))
    }
}

fn part(first: &[u8], at: u64, bytes: u64) -> Option<BoxRange> {
    let (short, name) = header(first)?;
    let (start, end) = match short {
        // The box reaches to the end of the file.
        0 if name != [0; 4] => (8, Some(bytes)),
        1 => (16, long_size(first).and_then(|size| at.checked_add(size))),
        short => (8, Some(at + u64::from(short))),
    };
    let is_name = name
        .iter()
        .all(|byte| (0x20..0x7f).contains(byte) || *byte == 0xa9);
    end.filter(|end| is_name && *end >= at + start)
        .map(|end| (name, at + start..end))
}
