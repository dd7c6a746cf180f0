//! Implements the API's injectable dependencies: random bytes come from the seed, and blocking work runs
//! inline.

use api_common::runtime::{BlockingExecutor, Random};
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use jobs::rotation::KeyGenerator;
use model::cluster::secrets::{RotateKeys, SigningSecret};
use parking_lot::Mutex;

/// Random bytes from the seed.
pub(crate) struct Seeded(Mutex<Rng>);

impl Seeded {
    pub(crate) fn new(seed: u64, purpose: &str) -> Self {
        Self(Mutex::new(Rng::for_purpose(seed, purpose)))
    }
}

impl Random for Seeded {
    fn fill(&self, bytes: &mut [u8]) {
        let mut rng = self.0.lock();
        for part in bytes.chunks_mut(8) {
            part.copy_from_slice(&rng.next_u64().to_le_bytes()[..part.len()]);
        }
    }
}

/// Simulated nodes have no certificates, so only the signing secret has an effect.
impl KeyGenerator for Seeded {
    fn generate(&mut self, rotation: u64) -> BoxFuture<'_, anyhow::Result<RotateKeys>> {
        Box::pin(async move {
            let mut bytes = [0; 32];
            self.fill(&mut bytes);
            Ok(RotateKeys {
                rotation,
                signing: SigningSecret(bytes),
                issuer: bytes,
                sealed_ca_key: Vec::new(),
            })
        })
    }
}

/// There is only one thread.
pub(crate) struct InPlace;

impl BlockingExecutor for InPlace {
    fn start(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }
}
