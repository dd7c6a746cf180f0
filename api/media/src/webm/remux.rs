//! Completes live recordings, as browsers make them. They lack their length and an index for seeking, so
//! they are stored with both in front. The recorded clusters stay as they are.

use std::fs::File;
use std::ops::Range;

use super::SegmentScan;
use super::ebml::{Elements, parts, vint};
use super::id::{CLUSTER, DURATION, HEADER, INFO, SEGMENT, TRACKS};
use crate::{InvalidVideo, Remuxed, VideoLimits};

const SEEK_HEAD: u32 = 0x114D_9B74;
const VOID: u32 = 0xEC;
const CHECKSUM: u32 = 0xBF;
const CUES: u32 = 0x1C53_BB6B;
const CUE: u32 = 0xBB;
const CUE_TIME: u32 = 0xB3;
const CUE_PLACE: u32 = 0xB7;
const CUE_TRACK: u32 = 0xF7;
const CUE_CLUSTER: u32 = 0xF1;

/// Limit for everything before the first cluster. Recorders write a few hundred bytes.
const HEAD_BYTES_MAX: u64 = 1 << 20;
/// One per second for a day, which takes 3 MB.
const CUES_MAX: usize = 24 * 60 * 60;

/// See [`crate::wants_remux`].
pub(crate) fn wants_remux(first: &[u8]) -> bool {
    let segment = || {
        let (size, header) = vint(first.strip_prefix(&HEADER.to_be_bytes())?)?;
        let segment = header.get(usize::try_from(size).ok()?..)?;
        segment.strip_prefix(&SEGMENT.to_be_bytes())
    };
    let unknown = |size: &[u8]| {
        let (value, rest) = vint(size)?;
        Some(value == (1 << (7 * (size.len() - rest.len()))) - 1)
    };
    segment().and_then(unknown).unwrap_or(false)
}

/// Returns how to store a live recording in WebM or Matroska; `None` if there is nothing to add. See
/// [`crate::remux`].
pub(crate) fn remux(file: &mut File) -> Result<Option<Remuxed>, InvalidVideo> {
    Ok(LiveRecording::read(file)?.and_then(LiveRecording::remux))
}

#[derive(Default)]
struct LiveRecording {
    /// The first element, which says that the file is WebM.
    header: Vec<u8>,
    /// The body of `Info`.
    info: Vec<u8>,
    /// Other elements before the first cluster, except those that contain offsets.
    head: Vec<u8>,
    /// From the first cluster to the end of the file.
    clusters: Range<u64>,
    /// An index behind the clusters. Players of a live recording don't look there.
    late_cues: Option<Range<u64>>,
    cues: Vec<Cue>,
    scan: SegmentScan,
}

/// A keyframe that players can jump to.
struct Cue {
    /// In ticks.
    time: u64,
    /// Offset of its cluster from the first cluster.
    cluster: u64,
}

impl LiveRecording {
    /// Returns `None` for a file that is complete, or that contains several recordings.
    fn read(file: &mut File) -> Result<Option<Self>, InvalidVideo> {
        let limits = VideoLimits {
            index_bytes_max: HEAD_BYTES_MAX,
            ..VideoLimits::default()
        };
        let mut elements = Elements::new(file, &limits)?;
        let mut recording = Self {
            scan: SegmentScan::new(),
            ..Self::default()
        };
        let mut is_open = false;
        // Start of the open cluster, until a cue points to it.
        let mut cluster = None;
        loop {
            let start = elements.at;
            let Some((id, size)) = elements.next()? else {
                recording.clusters.end = start;
                return Ok(Some(recording));
            };
            match id {
                HEADER if start == 0 => recording.header = element(id, &elements.body(size)?),
                SEGMENT if size.is_none() && !is_open => is_open = true,
                CUES if recording.clusters.start > 0 && recording.late_cues.is_none() => {
                    elements.skip(size)?;
                    recording.late_cues = Some(start..elements.at);
                }
                HEADER | SEGMENT | CUES => return Ok(None),
                CLUSTER if recording.late_cues.is_some() => return Ok(None),
                CLUSTER => {
                    elements.open_end(size)?;
                    if recording.clusters.start == 0 {
                        recording.clusters.start = start;
                    }
                    cluster = Some(start);
                }
                _ if recording.clusters.start == 0 => recording.head(id, &elements.body(size)?)?,
                _ => recording.scan.element(&mut elements, id, size)?,
            }
            if let Some(time) = recording.scan.key.take()
                && let Some(at) = cluster
                && recording.is_next(time)
            {
                InvalidVideo::at_most(
                    "the number of seek points",
                    recording.cues.len() as u64 + 1,
                    CUES_MAX as u64,
                )?;
                recording.cues.push(Cue {
                    time,
                    cluster: at - recording.clusters.start,
                });
                cluster = None;
            }
        }
    }

    /// Adds an element that comes before the first cluster.
    fn head(&mut self, id: u32, body: &[u8]) -> Result<(), InvalidVideo> {
        match id {
            INFO => {
                self.scan.info(body)?;
                self.info = body.to_vec();
                return Ok(());
            }
            TRACKS => self.scan.tracks(body)?,
            SEEK_HEAD | VOID => return Ok(()),
            _ => {}
        }
        self.head.extend(element(id, body));
        let bytes = self.head.len() as u64;
        InvalidVideo::at_most("the size of its index in bytes", bytes, HEAD_BYTES_MAX)
    }

    /// One cue per second is enough.
    fn is_next(&self, time: u64) -> bool {
        let second = 1_000_000_000 / self.scan.tick_ns.max(1);
        self.cues
            .last()
            .is_none_or(|last| time >= last.time.saturating_add(second.max(1)))
    }

    /// Returns `None` if the new file would tell players nothing new.
    fn remux(self) -> Option<Remuxed> {
        let track = self.scan.track.as_ref()?.number;
        if self.cues.is_empty() {
            return None;
        }
        let mut info = element(DURATION, &self.duration().to_be_bytes());
        for (id, body) in parts(&self.info).map_while(Result::ok) {
            if id != DURATION && id != CHECKSUM {
                info.extend(element(id, body));
            }
        }
        let mut segment = element(INFO, &info);
        segment.extend(self.head);
        let cues_bytes = cues(&self.cues, track, 0).len();
        let clusters = segment.len() + cues_bytes;
        segment.extend(cues(&self.cues, track, clusters as u64));

        let Range { start, end } = self.clusters;
        let late = self.late_cues.unwrap_or(end..end);
        let mut kept = vec![start..late.start, late.end..end];
        kept.retain(|part| !part.is_empty());
        let bytes = segment.len() as u64 + (end - start) - (late.end - late.start);
        let mut front = self.header;
        front.extend(SEGMENT.to_be_bytes());
        front.extend((1_u64 << 56 | bytes).to_be_bytes());
        front.extend(segment);
        Some(Remuxed { front, parts: kept })
    }

    /// In ticks. The last picture gets the average duration of the others.
    fn duration(&self) -> f64 {
        if self.scan.duration > 0.0 {
            return self.scan.duration;
        }
        let (first, last) = self.scan.times.unwrap_or_default();
        let picture = (last - first) / (self.scan.pictures - 1).max(1);
        self.scan.last.max(last.saturating_add(picture)) as f64
    }
}

/// Returns the index. `clusters` is the offset of the first cluster in the segment; the index has the same
/// length for every offset.
fn cues(cues: &[Cue], track: u64, clusters: u64) -> Vec<u8> {
    let number = |id: u32, value: u64| element(id, &value.to_be_bytes());
    let cue = |cue: &Cue| {
        let place = [
            number(CUE_TRACK, track),
            number(CUE_CLUSTER, clusters + cue.cluster),
        ];
        let parts = [
            number(CUE_TIME, cue.time),
            element(CUE_PLACE, &place.concat()),
        ];
        element(CUE, &parts.concat())
    };
    element(CUES, &cues.iter().flat_map(cue).collect::<Vec<_>>())
}

fn element(id: u32, body: &[u8]) -> Vec<u8> {
    let id = id.to_be_bytes();
    let zeros = id.iter().take_while(|byte| **byte == 0).count();
    let size = match u8::try_from(body.len()) {
        // 127 would mean "unknown".
        Ok(size @ 0..127) => vec![0x80 | size],
        _ => (1_u64 << 56 | body.len() as u64).to_be_bytes().to_vec(),
    };
    [&id[zeros..], &size, body].concat()
}
