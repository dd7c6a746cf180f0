//! `seal.json`: the keys that encrypt the CA's key in the state. Only voters have them.
//!
//! The file holds every key that this node has received, concatenated. A key arrives before the rotation that uses it
//! is committed, and that may never happen, so only the state determines which one is current.
use anyhow::{Result, ensure};
use model::cluster::Identity;
use model::engine::view::View;
use transport::identity::{Authority, SealKey};

use super::{Base64, DataDirectory};

const FILE: &str = "seal.json";

impl DataDirectory {
    /// Returns the stored keys, oldest first.
    pub fn seal_keys(&self) -> Result<Vec<SealKey>> {
        let stored = self
            .load::<Base64>(FILE)?
            .map(|it| it.0)
            .unwrap_or_default();
        let (keys, rest) = stored.as_chunks();
        ensure!(rest.is_empty(), self.corrupt_file(FILE));
        Ok(keys.iter().copied().map(SealKey).collect())
    }

    /// Returns the authority in `view` and its seal key; `None` if this node lacks that key.
    pub fn unseal(&self, view: &impl View) -> Result<Option<(Authority, SealKey)>> {
        model::cluster::identity(view)?.map_or(Ok(None), |it| self.unseal_identity(&it))
    }

    /// Like [`Self::unseal`], for an identity that is not in the state yet.
    pub fn unseal_identity(&self, it: &Identity) -> Result<Option<(Authority, SealKey)>> {
        Ok(self.seal_keys()?.into_iter().rev().find_map(|key| {
            let opened =
                Authority::unseal(&it.cluster_id, &it.ca_certificate, &it.sealed_ca_key, &key);
            Some((opened.ok()?, key))
        }))
    }

    /// Stores the first key of a new cluster.
    pub fn save_seal_key(&self, key: &SealKey) -> Result<()> {
        self.save(FILE, &Base64(key.0.to_vec()))
    }

    /// Stores a further key. An unreadable file is replaced.
    pub fn add_seal_key(&self, key: &SealKey) -> Result<()> {
        let _changing = self.changing.lock();
        let keys = self.seal_keys().unwrap_or_else(|error| {
            tracing::warn!(error = format!("{error:#}"), "replacing {FILE}");
            Vec::new()
        });
        let keys = keys.iter().filter(|it| *it != key).chain([key]);
        self.save(FILE, &Base64(keys.flat_map(|it| it.0).collect()))
    }
}
