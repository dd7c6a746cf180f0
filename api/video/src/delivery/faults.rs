//! Connects delivery with the node's check of stored files. Delivery only suspects a file, because the wrong bytes may
//! have come from a peer. The check reads the file from the bucket, and decides.

/// What the node knows about corrupt files. All keys are those of the bucket.
pub trait FileFaults: Send + Sync + 'static {
    /// Requests a check of a blob that seems to be missing, truncated or corrupt.
    fn suspect(&self, key: &str);
    /// Returns whether the stored blob is confirmed to differ from its record. It is not served then.
    fn is_corrupt(&self, key: &str) -> bool;
    /// Returns a number that grows whenever a blob stops being corrupt. Data derived from files is outdated then.
    fn repairs(&self) -> u64;
}

/// For a node that does not check its files.
pub struct Unchecked;

impl FileFaults for Unchecked {
    fn suspect(&self, _key: &str) {}

    fn is_corrupt(&self, _key: &str) -> bool {
        false
    }

    fn repairs(&self) -> u64 {
        0
    }
}
