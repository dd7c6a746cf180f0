//! The issuer key, which endorses node certificates once the CA's key may be stolen.
//!
//! Each key rotation generates an Ed25519 key, which the previous one signs. A certificate carries the latest keys of
//! this chain in an extension, with the signature of the last one. A node that knows any key of the chain can therefore
//! verify it, whereas the holder of an earlier key cannot sign for a later one. See
//! `docs/decisions/0088-a-rotating-issuer-key-endorses-node-certificates.md`.
use rcgen::CustomExtension;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::identity::{self, Error};
use crate::network::PeerId;

/// The number of keys in a certificate, at 97 bytes each. A node that has missed this many rotations must join anew.
pub const CHAIN_MAX: usize = 32;
/// In the arc for UUIDs (ITU-T X.667), which needs no registration.
const EXTENSION: [u64; 3] = [2, 25, 0x7969_6e69_7373];

/// The public key of an issuer, ordered by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IssuerKey {
    /// The number of the rotation that generated it.
    pub rotation: u64,
    pub public: [u8; 32],
}

/// What a node's certificate states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    pub peer: PeerId,
    /// How often the certificate was renewed.
    pub renewals: u64,
    /// SHA-256 of its public key.
    pub key: [u8; 32],
    /// The rotation of the first of `endorsers`; 0 if there are none.
    pub rotation: u64,
    /// The issuer keys whose signatures lead to the certificate, newest first.
    pub endorsers: Vec<[u8; 32]>,
}

/// An issuer's private key.
#[derive(Serialize, Deserialize)]
pub(crate) struct Issuer {
    seed: [u8; 32],
    rotation: u64,
    /// Its predecessors, newest first.
    chain: Vec<Link>,
}

/// A public key, and its signature of the next key or of a certificate.
#[derive(Clone, Serialize, Deserialize)]
struct Link {
    key: [u8; 32],
    signature: Vec<u8>,
}

/// The signed statements. The order of variants is permanent.
#[derive(Serialize)]
enum Statement {
    Successor([u8; 32]),
    Certificate {
        peer: PeerId,
        renewals: u64,
        key: [u8; 32],
        rotation: u64,
    },
}

impl Credential {
    /// Reads a certificate (DER), and verifies its endorsement. Does not check the CA's signature.
    ///
    /// # Errors
    /// When it cannot be read, or names no node of this cluster. An invalid endorsement is treated like a missing one.
    pub fn of(certificate: &[u8], cluster_id: &str) -> Result<Self, Error> {
        let parsed = identity::parse(certificate)?;
        let peer = identity::peer_of(certificate, cluster_id)?;
        let renewals = identity::renewals_of(certificate)?;
        let key = Sha256::digest(&parsed.public_key().subject_public_key.data).into();
        let mut extensions = parsed.extensions().iter();
        let (rotation, chain): (u64, Vec<Link>) = extensions
            .find(|it| it.oid.iter().is_some_and(|arcs| arcs.eq(EXTENSION)))
            .and_then(|it| postcard::from_bytes(it.value).ok())
            .unwrap_or_default();
        let mut statement = Statement::Certificate {
            peer,
            renewals,
            key,
            rotation,
        };
        let verified = chain.iter().take(CHAIN_MAX).map_while(|link| {
            let signed = std::mem::replace(&mut statement, Statement::Successor(link.key));
            let signer = UnparsedPublicKey::new(&ED25519, link.key);
            signer.verify(&encode(&signed), &link.signature).ok()?;
            Some(link.key)
        });
        let endorsers: Vec<_> = verified.collect();
        Ok(Self {
            peer,
            renewals,
            key,
            rotation: if endorsers.is_empty() { 0 } else { rotation },
            endorsers,
        })
    }

    /// Returns the key that has endorsed the certificate itself.
    pub fn issuer(&self) -> Option<IssuerKey> {
        let rotation = self.rotation;
        let public = *self.endorsers.first()?;
        Some(IssuerKey { rotation, public })
    }
}

impl Issuer {
    /// Generates the key of a rotation, and has the previous one sign it.
    pub(crate) fn after(previous: Option<&Self>, rotation: u64) -> Self {
        let mut next = Self {
            seed: identity::random(),
            rotation,
            chain: Vec::new(),
        };
        if let Some(previous) = previous {
            next.chain = previous.sign(&Statement::Successor(next.key().public));
            next.chain.truncate(CHAIN_MAX - 1);
        }
        next
    }

    pub(crate) fn key(&self) -> IssuerKey {
        let public = self.pair().public_key().as_ref().try_into();
        IssuerKey {
            rotation: self.rotation,
            public: public.expect("an Ed25519 key has 32 bytes"),
        }
    }

    /// Returns the extension for the certificate of the public key with the SHA-256 `key`.
    pub(crate) fn endorse(&self, peer: PeerId, renewals: u64, key: [u8; 32]) -> CustomExtension {
        let rotation = self.rotation;
        let chain = self.sign(&Statement::Certificate {
            peer,
            renewals,
            key,
            rotation,
        });
        CustomExtension::from_oid_content(&EXTENSION, encode(&(rotation, chain)))
    }

    fn sign(&self, statement: &Statement) -> Vec<Link> {
        let link = Link {
            key: self.key().public,
            signature: self.pair().sign(&encode(statement)).as_ref().to_vec(),
        };
        [vec![link], self.chain.clone()].concat()
    }

    fn pair(&self) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&self.seed).expect("any 32 bytes are a seed")
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("plain data can be encoded")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::{Authority, CertificateRequest};

    #[test]
    fn a_chain_counts_only_as_far_as_its_signatures_are_valid() {
        let mut authority = Authority::generate("c").unwrap();
        let keys: Vec<_> = (1..=40).map(|it| authority.rotate(it).public).collect();
        let endorsers = |authority: &Authority| {
            let csr = CertificateRequest::generate().unwrap().csr;
            let certificate = authority.sign(&csr, PeerId(1)).unwrap();
            Credential::of(&certificate, "c").unwrap().endorsers
        };
        let latest = keys.into_iter().rev().take(CHAIN_MAX);
        assert_eq!(endorsers(&authority), Vec::from_iter(latest));

        // A thief copies the public chain from a node's certificate.
        let thief = authority.issuer.as_mut().unwrap();
        thief.seed = [1; 32];
        let own = thief.key().public;
        assert_eq!(endorsers(&authority), [own]);
    }
}
