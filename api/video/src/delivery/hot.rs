//! Blocks of cached slices in memory, which responses share instead of copying them.
//!
//! A block that a connection still references is never evicted, so it counts against the limit. If paused players
//! pin all blocks, no more are loaded, and responses read small private frames instead.
use std::collections::{HashMap, VecDeque};

use bytes::Bytes;

pub(super) const BLOCK_BYTES: usize = 128 << 10;
/// How many blocks one search for a victim inspects.
const SEARCH_MAX: usize = 32;

/// The serial number of a slice's file, and the block's offset in it.
pub(super) type BlockKey = (u64, usize);

/// Evicts by the CLOCK algorithm.
pub(super) struct HotBlocks {
    /// The flag is set if the block was used since the last search passed it.
    blocks: HashMap<BlockKey, (Bytes, bool)>,
    /// May also contain removed keys.
    order: VecDeque<BlockKey>,
    blocks_max: usize,
}

impl HotBlocks {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            blocks: HashMap::new(),
            order: VecDeque::new(),
            blocks_max: bytes_max / BLOCK_BYTES,
        }
    }

    pub(super) fn get(&mut self, key: BlockKey) -> Option<Bytes> {
        let (block, was_used) = self.blocks.get_mut(&key)?;
        *was_used = true;
        Some(block.clone())
    }

    /// Returns whether another block fits, after an eviction if necessary.
    pub(super) fn make_space(&mut self) -> bool {
        for _ in 0..SEARCH_MAX {
            if self.order.len() >= self.blocks_max
                && let Some(key) = self.order.pop_front()
            {
                let entry = self.blocks.get_mut(&key);
                if entry.is_some_and(|(block, used)| std::mem::take(used) || !block.is_unique()) {
                    self.order.push_back(key);
                    continue;
                }
                self.blocks.remove(&key);
            }
            return true;
        }
        false
    }

    /// Returns the shared block, or `None` if there is no space.
    pub(super) fn insert(&mut self, key: BlockKey, block: &Bytes) -> Option<Bytes> {
        self.get(key).or_else(|| {
            self.make_space().then(|| {
                self.order.push_back(key);
                self.blocks.insert(key, (block.clone(), false));
                block.clone()
            })
        })
    }

    /// Frees the blocks of a file of `bytes` bytes, unless they are pinned.
    pub(super) fn remove(&mut self, serial: u64, bytes: usize) {
        for key in (0..bytes).step_by(BLOCK_BYTES).map(|start| (serial, start)) {
            if self.blocks.get(&key).is_some_and(|it| it.0.is_unique()) {
                self.blocks.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pinned_blocks_count_against_the_limit() {
        const BLOCKS_MAX: usize = 512;
        let mut hot = HotBlocks::new(BLOCKS_MAX * BLOCK_BYTES);
        let mut insert = |serial| hot.insert((serial, 0), &vec![1].into());
        let mut pinned: Vec<Bytes> = (0..2_000).filter_map(&mut insert).collect();
        assert_eq!(pinned.len(), BLOCKS_MAX);
        assert_eq!(insert(0).unwrap().as_ptr(), pinned[0].as_ptr());
        pinned.truncate(1);
        assert!((2_000..4_000).all(|serial| insert(serial).is_some()));
        assert!(hot.blocks.len() == BLOCKS_MAX && hot.get((0, 0)).is_some());
    }
}
