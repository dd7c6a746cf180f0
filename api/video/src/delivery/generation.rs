//! Separates what was cached before a key rotation from what is cached after it.
//!
//! A stolen node may have sent altered slices, which cannot be recognised singly. All caches therefore identify a file
//! by its *version*, which every rotation changes. An old slice is then never found, even if a fetch stores it later,
//! a peer still has it, or a crash prevents its deletion.
use model::cluster::secrets::{self, SigningSecret};
use model::engine::view::View;
use model::error::Fault;
use model::video::BlobRef;
use sha2::{Digest as _, Sha256};

/// The period in which one signing secret is in use. In the first, the default, a file's version is its hash.
/// Of two generations that a running node sees, the later one is the greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation {
    /// The rotation whose issuer endorses node certificates; 0 for none.
    pub(super) rotation: u64,
    /// Derived from the secret, because the numbers of rotations can repeat after a recovery. Clients can learn it.
    pub(super) salt: [u8; 32],
}

impl Generation {
    /// Returns the generation of a view.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn of(view: &impl View) -> Result<Self, Fault> {
        let state = secrets::rotation(view)?;
        Ok(Self {
            rotation: state.issuer.map_or(0, |_| state.completed),
            salt: state.signing.map(salt).unwrap_or_default(),
        })
    }

    /// Returns what identifies the content of a file in this generation. All releases must compute the same.
    #[must_use]
    pub fn version(self, blob: &BlobRef) -> [u8; 32] {
        std::array::from_fn(|index| blob.sha256[index] ^ self.salt[index])
    }
}

fn salt(secret: SigningSecret) -> [u8; 32] {
    let hash = Sha256::new_with_prefix("media cache");
    hash.chain_update(secret.0).finalize().into()
}
