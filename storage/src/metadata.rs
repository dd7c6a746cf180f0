//! Stores a few KiB of metadata beside the log and the state, always replaced as a whole. A node stores
//! it as a file in its data directory. Tests and simulations use the in-memory implementation.
use std::sync::Arc;

use model::error::Fault;
use parking_lot::Mutex;

/// Metadata that survives a restart of the process.
pub trait MetadataStore: Send + Sync + 'static {
    /// Returns the metadata that was saved last, or `None` before the first save.
    fn load(&self) -> Result<Option<Vec<u8>>, Fault>;

    /// Replaces the metadata. Returns when a power cut can no longer undo that.
    ///
    /// # Errors
    /// When the disk fails. Then either the old or the new metadata is stored.
    fn save(&self, metadata: &[u8]) -> Result<(), Fault>;
}

/// Metadata in memory. Clones share it.
#[derive(Clone, Default)]
pub struct MemoryMetadata {
    saved: Arc<Mutex<Option<Vec<u8>>>>,
}

impl MemoryMetadata {
    /// Returns independent metadata with the same content, like a copied disk.
    #[must_use]
    pub fn copy(&self) -> Self {
        let saved = self.saved.lock();
        Self {
            saved: Arc::new(Mutex::new(saved.clone())),
        }
    }
}

impl MetadataStore for MemoryMetadata {
    fn load(&self) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.saved.lock().clone())
    }

    fn save(&self, metadata: &[u8]) -> Result<(), Fault> {
        *self.saved.lock() = Some(metadata.to_vec());
        Ok(())
    }
}
