//! The ids of the elements outside a track's description.

pub(super) const HEADER: u32 = 0x1A45_DFA3;
pub(super) const DOC_TYPE: u32 = 0x4282;
pub(super) const SEGMENT: u32 = 0x1853_8067;
pub(super) const CLUSTER: u32 = 0x1F43_B675;
pub(super) const BLOCK_GROUP: u32 = 0xA0;
pub(super) const BLOCK: u32 = 0xA1;
pub(super) const BLOCK_ADDITIONS: u32 = 0x75A1;
pub(super) const REFERENCE: u32 = 0xFB;
pub(super) const SIMPLE_BLOCK: u32 = 0xA3;
pub(super) const CLUSTER_TIME: u32 = 0xE7;
pub(super) const INFO: u32 = 0x1549_A966;
pub(super) const TICK_NS: u32 = 0x2A_D7B1;
pub(super) const DURATION: u32 = 0x4489;
pub(super) const TRACKS: u32 = 0x1654_AE6B;
pub(super) const TRACK: u32 = 0xAE;
pub(super) const TAGS: u32 = 0x1254_C367;
