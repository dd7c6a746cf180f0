//! Writes the cleaned form of a WebM or Matroska file: header, `Info`, `Tracks`, a seek index, and clusters of known
//! size with the blocks of the kept tracks. Live recordings get the duration and index that they lack.
//!
//! The blocks are read twice: first to compute sizes and the index, then to copy them.

use std::fs::File;
use std::io::Write;

use super::allowlist::{KeptTrack, filtered, kept_tracks};
use super::ebml::{Block, Elements, element, element_header, number, uint};
use super::id::{
    BLOCK, BLOCK_ADDITIONS, BLOCK_GROUP, CLUSTER, CLUSTER_TIME, DOC_TYPE, DURATION, HEADER, INFO,
    REFERENCE, SEGMENT, SIMPLE_BLOCK, TICK_NS, TRACKS,
};
use super::scan::SegmentScan;
use crate::clip::VideoLimits;
use crate::container::Container;
use crate::invalid::InvalidVideo;
use crate::samples::{SampleCopier, TrackDigest};

const DOC_TYPE_VERSION: u32 = 0x4287;
const DOC_TYPE_READ_VERSION: u32 = 0x4285;
const MUXING_APP: u32 = 0x4D80;
const WRITING_APP: u32 = 0x5741;
const BLOCK_DURATION: u32 = 0x9B;
const DISCARD_PADDING: u32 = 0x75A2;
const CUES: u32 = 0x1C53_BB6B;
const CUE: u32 = 0xBB;
const CUE_TIME: u32 = 0xB3;
const CUE_PLACE: u32 = 0xB7;
const CUE_TRACK: u32 = 0xF7;
const CUE_CLUSTER: u32 = 0xF1;

/// The limit for an element that is read into memory: `Tracks`, or the alpha channel of a frame.
const ELEMENT_BYTES_MAX: u64 = 2 << 20;
/// One per second for a day, which takes 3 MB.
const CUES_MAX: usize = 24 * 60 * 60;

/// Writes the cleaned form of a file that [`super::read`] has accepted.
pub(crate) fn remux(
    file: &mut File,
    kind: Container,
    limits: &VideoLimits,
    out: &mut impl Write,
) -> Result<(), InvalidVideo> {
    let source = Source::read(file, limits)?;
    let mut layout = Layout::default();
    let second = (1_000_000_000 / source.scan.tick_ns.max(1)).max(1);
    source.walk(file, |packet| {
        layout.add(packet, second);
        Ok(())
    })?;
    out.write_all(&source.front(kind, &layout))?;
    let mut copier = SampleCopier::new(file)?;
    let mut sizes = layout.cluster_sizes.iter();
    source.walk(file, |packet| {
        if packet.opens_cluster {
            out.write_all(&element_header(CLUSTER, *sizes.next().unwrap_or(&0)))?;
            out.write_all(&uint(CLUSTER_TIME, packet.cluster_time))?;
        }
        out.write_all(&packet.header())?;
        source.copy(packet, &mut copier, out)
    })
}

/// Returns the digests of the video and the audio track; see [`crate::compare_samples`].
pub(crate) fn digests(
    file: &mut File,
    limits: &VideoLimits,
) -> Result<[TrackDigest; 2], InvalidVideo> {
    let source = Source::read(file, limits)?;
    let mut digests: [TrackDigest; 2] = Default::default();
    let mut copier = SampleCopier::new(file)?;
    source.walk(file, |packet| {
        let digest = &mut digests[packet.track];
        let block = &packet.block;
        let tick_ns = source.scan.tick_ns;
        digest.add_numbers(&[tick_ns, packet.time(), block.is_key.into(), block.bytes]);
        source.copy(packet, &mut copier, digest)
    })?;
    Ok(digests)
}

/// The file that is cleaned.
struct Source {
    limits: VideoLimits,
    scan: SegmentScan,
    /// The video track, then the audio track if there is one.
    tracks: Vec<KeptTrack>,
}

/// A block of a kept track.
struct Packet {
    /// The index in [`Source::tracks`].
    track: usize,
    block: Block,
    /// The other kept elements of its group; `None` for a simple block.
    group: Option<Vec<u8>>,
    /// In ticks.
    cluster_time: u64,
    /// It is the first kept block of its cluster.
    opens_cluster: bool,
}

impl Source {
    fn read(file: &mut File, limits: &VideoLimits) -> Result<Self, InvalidVideo> {
        let limits = VideoLimits {
            index_bytes_max: ELEMENT_BYTES_MAX,
            ..*limits
        };
        let scan = SegmentScan::read(file, &limits)?;
        let video = scan.track.as_ref().ok_or(InvalidVideo::NoVideoTrack)?;
        let tracks = kept_tracks(&scan.tracks_body, video)?;
        if scan.is_laced && tracks[0].nal_format.is_some() {
            return Err(InvalidVideo::uncleanable("its blocks hold several frames"));
        }
        Ok(Self {
            limits,
            scan,
            tracks,
        })
    }

    /// Calls `visit` for each block of the kept tracks, in file order.
    fn walk(
        &self,
        file: &mut File,
        mut visit: impl FnMut(&Packet) -> Result<(), InvalidVideo>,
    ) -> Result<(), InvalidVideo> {
        let mut elements = Elements::new(file, &self.limits)?;
        let mut segment_end = None;
        let mut cluster_time = 0;
        let mut opens_cluster = true;
        while segment_end.is_none_or(|end| elements.at < end)
            && let Some((id, size)) = elements.next()?
        {
            let mut block = None;
            let mut group = None;
            match id {
                SEGMENT if segment_end.is_some() => {
                    return Err(InvalidVideo::uncleanable("it contains several recordings"));
                }
                SEGMENT => segment_end = Some(elements.open_end(size)?),
                CLUSTER => opens_cluster = true,
                CLUSTER_TIME => {
                    cluster_time = number(&elements.body(size)?);
                    opens_cluster = true;
                }
                SIMPLE_BLOCK => block = elements.block(size)?,
                BLOCK_GROUP => block = self.group(&mut elements, size, group.insert(Vec::new()))?,
                _ => elements.skip(size)?,
            }
            if let Some(block) = block
                && let Some(track) = self
                    .tracks
                    .iter()
                    .position(|kept| kept.number == block.track)
            {
                visit(&Packet {
                    track,
                    block,
                    group,
                    cluster_time,
                    opens_cluster: std::mem::take(&mut opens_cluster),
                })?;
            }
        }
        Ok(())
    }

    /// Returns the block of a group, and appends its other allowlisted elements to `kept`.
    fn group(
        &self,
        elements: &mut Elements<'_>,
        size: Option<u64>,
        kept: &mut Vec<u8>,
    ) -> Result<Option<Block>, InvalidVideo> {
        let end = elements.end(size)?;
        let mut block = None;
        let mut is_key = true;
        while elements.at < end
            && let Some((id, size)) = elements.next()?
        {
            is_key &= id != REFERENCE;
            match id {
                BLOCK => block = elements.block(size)?,
                REFERENCE | BLOCK_DURATION | DISCARD_PADDING
                    if size.is_some_and(|size| size <= 8) =>
                {
                    kept.extend(element(id, &elements.body(size)?));
                }
                BLOCK_ADDITIONS if self.tracks[0].has_additions => {
                    kept.extend(element(id, &filtered(id, &elements.body(size)?)));
                }
                _ => elements.skip(size)?,
            }
            let what = "the size of a block's additions in bytes";
            InvalidVideo::at_most(what, kept.len() as u64, ELEMENT_BYTES_MAX)?;
        }
        Ok(block.map(|block| Block { is_key, ..block }))
    }

    /// Copies a block after its track number, and the rest of its group.
    fn copy(
        &self,
        packet: &Packet,
        copier: &mut SampleCopier,
        out: &mut impl Write,
    ) -> Result<(), InvalidVideo> {
        let Block { at, bytes, .. } = packet.block;
        out.write_all(&packet.block.time.to_be_bytes())?;
        out.write_all(&[packet.block.flags])?;
        copier.copy(at..at + bytes, self.tracks[packet.track].nal_format, out)?;
        Ok(out.write_all(packet.group.as_deref().unwrap_or_default())?)
    }

    /// Returns everything before the first cluster.
    fn front(&self, kind: Container, layout: &Layout) -> Vec<u8> {
        let doc_type: &[u8] = if kind == Container::WEBM {
            b"webm"
        } else {
            b"matroska"
        };
        let header = [
            element(DOC_TYPE, doc_type),
            uint(DOC_TYPE_VERSION, 4),
            uint(DOC_TYPE_READ_VERSION, 2),
        ];
        let mut info = uint(TICK_NS, self.scan.tick_ns);
        if self.duration() > 0.0 {
            info.extend(element(DURATION, &self.duration().to_be_bytes()));
        }
        info.extend(
            [MUXING_APP, WRITING_APP]
                .map(|id| element(id, b"yin"))
                .concat(),
        );
        // Players wait for the blocks of an audio track, even if it has none.
        let tracks = self.tracks.iter().take(1 + usize::from(layout.has_audio));
        let tracks: Vec<_> = tracks.map(|track| track.entry.as_slice()).collect();
        let mut segment = [element(INFO, &info), element(TRACKS, &tracks.concat())].concat();
        if !layout.cues.is_empty() {
            let first_cluster = segment.len() + layout.index(0).len();
            segment.extend(layout.index(first_cluster as u64));
        }
        let bytes = segment.len() as u64 + layout.bytes();
        [
            element(HEADER, &header.concat()),
            element_header(SEGMENT, bytes),
            segment,
        ]
        .concat()
    }

    /// In ticks. In a live recording, the last frame gets the average duration of the others.
    fn duration(&self) -> f64 {
        if self.scan.duration > 0.0 {
            return self.scan.duration;
        }
        let (first, last) = self.scan.times.unwrap_or_default();
        let picture = (last - first) / self.scan.pictures.saturating_sub(1).max(1);
        self.scan.last.max(last.saturating_add(picture)) as f64
    }
}

impl Packet {
    /// In ticks.
    fn time(&self) -> u64 {
        self.cluster_time
            .saturating_add_signed(self.block.time.into())
    }

    /// Returns the size of what [`Source::copy`] writes.
    fn copied_bytes(&self) -> u64 {
        3 + self.block.bytes + self.group.as_ref().map_or(0, Vec::len) as u64
    }

    /// Returns the element headers and the new track number.
    fn header(&self) -> Vec<u8> {
        let id = self.group.as_ref().map_or(SIMPLE_BLOCK, |_| BLOCK);
        let mut header = element_header(id, 4 + self.block.bytes);
        header.push(if self.track == 0 { 0x81 } else { 0x82 });
        if self.group.is_none() {
            return header;
        }
        let bytes = header.len() as u64 + self.copied_bytes();
        [element_header(BLOCK_GROUP, bytes), header].concat()
    }
}

/// The clusters of the new file.
#[derive(Default)]
struct Layout {
    /// The size of each cluster's body.
    cluster_sizes: Vec<u64>,
    /// The offset of the last cluster from the first.
    last_cluster: u64,
    /// Keyframes that players can seek to: the time in ticks, and the offset of the cluster from the first.
    cues: Vec<(u64, u64)>,
    has_audio: bool,
}

impl Layout {
    /// Adds the next block. `second` is in ticks: one cue per second is enough.
    fn add(&mut self, packet: &Packet, second: u64) {
        if packet.opens_cluster {
            self.last_cluster = self.bytes();
            let time = uint(CLUSTER_TIME, packet.cluster_time);
            self.cluster_sizes.push(time.len() as u64);
        }
        if let Some(size) = self.cluster_sizes.last_mut() {
            *size += packet.header().len() as u64 + packet.copied_bytes();
        }
        self.has_audio |= packet.track == 1;
        let is_due = self.cues.last().is_none_or(|(time, cluster)| {
            packet.time() >= time.saturating_add(second) && *cluster != self.last_cluster
        });
        if packet.track == 0 && packet.block.is_key && is_due && self.cues.len() < CUES_MAX {
            self.cues.push((packet.time(), self.last_cluster));
        }
    }

    /// Returns the size of all clusters.
    fn bytes(&self) -> u64 {
        let whole = |size: &u64| element_header(CLUSTER, *size).len() as u64 + size;
        self.last_cluster + self.cluster_sizes.last().map_or(0, whole)
    }

    /// Returns `Cues`. Its length does not depend on `first_cluster`, the offset of the clusters in the segment.
    fn index(&self, first_cluster: u64) -> Vec<u8> {
        let cue = |(time, cluster): &(u64, u64)| {
            let offset = element(CUE_CLUSTER, &(first_cluster + cluster).to_be_bytes());
            let place = element(CUE_PLACE, &[uint(CUE_TRACK, 1), offset].concat());
            element(CUE, &[uint(CUE_TIME, *time), place].concat())
        };
        element(CUES, &self.cues.iter().flat_map(cue).collect::<Vec<_>>())
    }
}
